//! Renewal of the node's certificate: over mTLS while it is valid, and otherwise with its key (ADR 49).

use super::{EPOCH, EnrolError, Member};
use crate::limits::{RENEW_CHECK_PERIOD, RENEW_PERIOD, RENEW_TIMEOUT};
use crate::metrics;
use pontoon_client::Transport;
use pontoon_client::transport::Config;
use pontoon_identity::authority::node_request;
use pontoon_identity::enrolment::EnrolmentError;
use pontoon_identity::internal::KeyProof;
use pontoon_identity::{Credentials, EpochFile, tls};
use pontoon_wire::internal::pontoon::v1::join_client::JoinClient;
use pontoon_wire::internal::pontoon::v1::{RenewRequest, RenewResponse, RenewWithKeyRequest};
use std::sync::Arc;
use std::time::Duration;

impl Member {
    /// Keeps the certificate fresh for as long as the agent lives. Open connections go on; new ones
    /// show the new one.
    pub async fn stay_fresh(self: Arc<Self>) {
        let (mut attempts, mut next) = (0, Duration::ZERO);
        // A new certificate that is invalid at once means that this clock is the wrong one.
        let mut is_clock_wrong = false;
        loop {
            let now = self.world.clock().monotonic();
            is_clock_wrong &= !self.has_valid_certificate();
            let is_urgent = !self.has_valid_certificate() && !is_clock_wrong;
            let is_due = self.presented.validity().needs_rotation(self.world.now());
            if is_due && (now >= next || is_urgent) {
                is_clock_wrong = self.try_renewal(attempts).await && !self.has_valid_certificate();
                attempts += 1;
                next = now + self.world.entropy().jitter(RENEW_PERIOD);
            }
            let end = self.presented.validity().not_after;
            metrics::certificate_lasts(end.duration_since(self.world.now()));
            tokio::time::sleep(self.world.entropy().jitter(RENEW_CHECK_PERIOD)).await;
        }
    }

    pub(super) fn has_valid_certificate(&self) -> bool {
        let validity = self.presented.validity();
        (validity.not_before..=validity.not_after).contains(&self.world.now())
    }

    /// Logs the result, and says whether it succeeded.
    pub(super) async fn try_renewal(&self, attempt: usize) -> bool {
        let _turn = self.renewing.lock().await;
        let renewed = self.renew(attempt).await;
        match &renewed {
            Ok(()) => tracing::info!("the node's certificate is renewed"),
            Err(error) => {
                metrics::renewal_failed();
                tracing::error!(%error, until = %self.presented.validity().not_after, "the node's certificate cannot be renewed; it is tried again");
            }
        }
        renewed.is_ok()
    }

    /// The caller holds `renewing`.
    pub(super) async fn renew(&self, attempt: usize) -> Result<(), EnrolError> {
        let (key, csr) = node_request(&self.enrolment().node())?;
        let asked = tokio::time::timeout(RENEW_TIMEOUT, Box::pin(self.request(csr, attempt)));
        let given = asked.await.map_err(|_| EnrolError::Slow)??;
        let credentials =
            Credentials::from_pem("the node's new certificate", given.certificate, key)?;
        // Shown only when it is kept: else a restart would come back with the old one.
        self.keep(|enrolment| {
            enrolment.renew(&credentials, &given.cluster_certificate);
            enrolment.servers.clone_from(&given.servers);
        })?;
        self.presented.replace(&credentials)?;
        self.transport.learn(&given.servers);
        Ok(())
    }

    async fn request(&self, csr: String, attempt: usize) -> Result<RenewResponse, EnrolError> {
        // The server's clock decides, and it may accept what is invalid by this one.
        let mut client = JoinClient::new(self.transport.separate());
        let answer = client.renew(RenewRequest { csr: csr.clone() }).await;
        if answer.is_ok() || self.has_valid_certificate() {
            return Ok(answer?.into_inner());
        }
        let proof = KeyProof::new(&self.enrolment().credentials()?, csr)?;
        let request = RenewWithKeyRequest {
            certificate: proof.certificate,
            csr: proof.csr,
            signature: proof.signature.into(),
        };
        let mut client = JoinClient::new(self.anonymous(attempt)?.separate());
        Ok(client.renew_with_key(request).await?.into_inner())
    }

    /// A transport that shows no certificate. Each attempt begins with another server.
    fn anonymous(&self, attempt: usize) -> Result<Transport, EnrolError> {
        let mut servers = self.transport.servers();
        let first = attempt % servers.len().max(1);
        servers.rotate_left(first);
        let transport = Transport::new(&Config {
            servers,
            server_name: None,
            tls: tls::client(&self.roots, None, tls::GRPC_PROTOCOLS, &self.world)?,
            user_agent: self.user_agent.clone(),
        })?;
        let epochs = EpochFile::following(&self.directory.join(EPOCH), &self.roots);
        transport.refuse_superseded(epochs.map_err(EnrolmentError::from)?);
        Ok(transport)
    }
}
