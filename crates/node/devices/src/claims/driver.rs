//! The calls to a DRA driver. Each has its own connection, so the driver can restart in between.

use super::{Claim, ClaimError, Device};
use crate::limits::CLAIM_ANSWER_BYTES;
use crate::proto::dra::{self, Order, Preparations, Releases};
use pontoon_runtime::records::is_file_name;
use std::path::PathBuf;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};

/// The versions of the protocol, the preferred one first.
const SERVICES: [&str; 2] = ["v1.DRAPlugin", "v1beta1.DRAPlugin"];

/// A driver that has registered. During its update two can have one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Driver {
    /// As in claims and slices.
    pub name: String,
    endpoint: PathBuf,
    service: &'static str,
}

pub(super) struct Connection {
    channel: Channel,
    service: &'static str,
}

impl Driver {
    /// From what it says at its registration.
    ///
    /// # Errors
    /// Why it is refused, in words.
    pub fn new(name: String, endpoint: PathBuf, services: &[String]) -> Result<Self, String> {
        if !is_file_name(&name) {
            return Err(format!("the name \"{name:.100}\" must be a DNS subdomain"));
        }
        let service = SERVICES
            .into_iter()
            .find(|known| services.iter().any(|it| it == known));
        let service =
            service.ok_or_else(|| format!("the driver must support {}", SERVICES.join(" or ")))?;
        Ok(Self {
            name,
            endpoint,
            service,
        })
    }

    /// Whether it takes connections. A driver that was killed leaves its sockets behind.
    pub async fn listens(&self) -> bool {
        tokio::net::UnixStream::connect(&self.endpoint)
            .await
            .is_ok()
    }

    pub(super) async fn connect(&self) -> Option<Connection> {
        let endpoint = Endpoint::from_shared(format!("unix://{}", self.endpoint.display()));
        let channel = endpoint.ok()?.connect().await.ok()?;
        Some(Connection {
            channel,
            service: self.service,
        })
    }
}

impl Connection {
    pub(super) async fn prepare(self, claim: &Claim) -> Result<Vec<Device>, ClaimError> {
        let mut answer: Preparations = self.call("NodePrepareResources", claim).await?;
        let own = answer
            .by_uid
            .remove(&claim.uid)
            .ok_or(ClaimError::Skipped)?;
        if !own.error.is_empty() {
            return Err(ClaimError::Driver(own.error));
        }
        let devices = own.devices.into_iter();
        Ok(devices
            .map(|dra::Device { requests, cdi }| Device { requests, cdi })
            .collect())
    }

    pub(super) async fn unprepare(self, claim: &Claim) -> Result<(), ClaimError> {
        let mut answer: Releases = self.call("NodeUnprepareResources", claim).await?;
        let error = answer
            .by_uid
            .remove(&claim.uid)
            .ok_or(ClaimError::Skipped)?
            .error;
        if error.is_empty() {
            Ok(())
        } else {
            Err(ClaimError::Driver(error))
        }
    }

    async fn call<A: prost::Message + Default + 'static>(
        self,
        method: &'static str,
        claim: &Claim,
    ) -> Result<A, ClaimError> {
        let Claim {
            namespace,
            name,
            uid,
            ..
        } = claim.clone();
        let claims = vec![dra::Claim {
            namespace,
            uid,
            name,
        }];
        let path = format!("/k8s.io.kubelet.pkg.apis.dra.{}/{method}", self.service);
        let path = path.try_into().expect("all its parts are constants");
        let mut client = Grpc::new(self.channel).max_decoding_message_size(CLAIM_ANSWER_BYTES);
        client.ready().await?;
        let request = tonic::Request::new(Order { claims });
        match client
            .unary(request, path, tonic_prost::ProstCodec::default())
            .await
        {
            Ok(answer) => Ok(answer.into_inner()),
            Err(status) => Err(ClaimError::Call {
                method,
                status: Box::new(status),
            }),
        }
    }
}
