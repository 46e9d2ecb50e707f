//! A pod of a rehearsal starts only where packet filter and DNS server confine it.

use super::Driver;
use super::sandbox::SandboxError;
use crate::limits::POLICY_WAIT;
use crate::pods::view::PodAddresses;
use pontoon_dns::internal::ConfinedPod;
use pontoon_types::internal::scratch::{ORIGINAL, is_scratch};
use std::net::IpAddr;

impl Driver {
    /// Comes after the wait for the pod's network policies. Other pods pass at once.
    pub(super) async fn await_confinement(&self, place: &PodAddresses) -> Result<(), SandboxError> {
        if !is_scratch(&self.view.pod.namespace) {
            return Ok(());
        }
        let network = &self.node.network;
        let Some(policies) = network.policies.as_ref().filter(|_| !place.host) else {
            return Err(SandboxError::NoPolicies);
        };
        self.set_confinement(Some(&place.ips[..]));
        if policies.are_none() {
            return Err(SandboxError::NoIsolation);
        }
        let confirmed = tokio::time::timeout(POLICY_WAIT, network.names.confirmed()).await;
        confirmed.map_err(|_| SandboxError::DnsUnconfined)
    }

    /// Takes the pod's addresses, or `None` when it gives them up.
    pub(super) fn set_confinement(&self, ips: Option<&[IpAddr]>) {
        let (own, network) = (&self.view.pod, &self.node.network);
        let Some(policies) = network
            .policies
            .as_ref()
            .filter(|_| is_scratch(&own.namespace))
        else {
            return;
        };
        match ips {
            Some(_) => policies.confined.lock().insert(own.uid.clone()),
            None => policies.confined.lock().remove(&own.uid),
        };
        let pod = self.snapshot().pod;
        let original = pod
            .metadata
            .annotations
            .as_ref()
            .and_then(|it| it.get(ORIGINAL));
        let confined = ips.map(|ips| ConfinedPod {
            ips: ips.to_vec(),
            namespace: own.namespace.clone(),
            original: original.cloned().unwrap_or_default(),
        });
        network.names.confine(&own.uid, confined);
    }
}
