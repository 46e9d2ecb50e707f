//! The data plane of a node that cannot give pods their network. It refuses every pod and says why.
//!
//! It changes nothing. Pods that an earlier process attached keep their addresses and go on running.

use std::net::IpAddr;

use async_trait::async_trait;
use pontoon_types::name::PodUid;

use crate::dataplane::{
    Attached, Dataplane, DataplaneError, Description, PodAttachment, ServiceDelta, ServiceRule,
};
use crate::linux::{self, Config};
use crate::ranges::first_host;
use crate::upkeep::Faults;

/// A [`Dataplane`] that stands in for a [`linux::LinuxDataplane`] that could not start.
#[derive(Debug)]
pub struct UnavailableDataplane {
    config: Config,
    why: String,
    attached: Vec<Attached>,
}

impl UnavailableDataplane {
    /// `why` is a sentence for the node's condition. A cure may follow after " Next: ".
    ///
    /// # Errors
    /// [`DataplaneError::Ledger`], [`DataplaneError::Config`].
    pub fn new(config: Config, why: String) -> Result<Self, DataplaneError> {
        let attached = linux::attached_earlier(&config)?;
        Ok(Self {
            config,
            why,
            attached,
        })
    }

    fn refusal(&self, operation: &str) -> DataplaneError {
        DataplaneError::Kernel {
            operation: operation.to_owned(),
            detail: self.why.clone(),
        }
    }
}

#[async_trait]
impl Dataplane for UnavailableDataplane {
    async fn attach(&self, _: &PodAttachment) -> Result<Attached, DataplaneError> {
        Err(self.refusal("attach the pod"))
    }

    async fn detach(&self, uid: &PodUid) -> Result<(), DataplaneError> {
        if self.attached.iter().any(|pod| pod.uid == *uid) {
            return Err(self.refusal("detach the pod"));
        }
        Ok(())
    }

    fn attached(&self) -> Vec<Attached> {
        self.attached.clone()
    }

    // Pods of all nodes wait for each node's rules before they end. They must not wait for this one.
    async fn apply_services(&self, _: ServiceDelta) -> Result<(), DataplaneError> {
        Ok(())
    }

    async fn replace_services(&self, _: Vec<ServiceRule>) -> Result<(), DataplaneError> {
        Ok(())
    }

    fn node_address(&self) -> IpAddr {
        let own = self.config.node_address;
        own.unwrap_or(first_host(self.config.pods)).into()
    }

    fn dns_address(&self) -> IpAddr {
        self.config.dns_address.into()
    }

    fn describe(&self) -> Description {
        Description {
            kind: "unavailable",
            gives: Vec::new(),
            lacks: vec![format!("The node is not Ready. {}", self.why)],
        }
    }

    fn faults(&self) -> Option<Faults> {
        Some(Faults {
            unavailable: Some(self.why.clone()),
            ..Faults::default()
        })
    }

    async fn teardown(&self) -> Result<(), DataplaneError> {
        if self.attached.is_empty() {
            return Ok(());
        }
        Err(self.refusal("take the pods' network away"))
    }
}
