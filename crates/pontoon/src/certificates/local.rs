//! A server that listens on all addresses of its machine has them all in its certificate.

use super::{Certificates, Subject};
use crate::limits::{CERTIFIED_ADDRESSES, CERTIFIED_LOOK_PERIOD};
use pontoon_network::interfaces::Interfaces;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

impl Certificates {
    /// Adds the machine's addresses at once. The future follows their changes until `stop`.
    pub(crate) fn follow_machine(
        self: Arc<Self>,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> {
        let first = self.look_at_machine();
        async move {
            let (mut looked, mut has_warned) = (first, false);
            loop {
                if let (Err(error), false) = (&looked, has_warned) {
                    tracing::warn!(%error, "the certificate lacks the machine's other addresses: add those that clients use with --tls-san");
                }
                has_warned = looked.is_err();
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = tokio::time::sleep(CERTIFIED_LOOK_PERIOD) => looked = self.look_at_machine(),
                }
            }
        }
    }

    fn look_at_machine(&self) -> anyhow::Result<()> {
        // IPv4 comes first in the order, so the limit leaves out IPv6 first.
        let all: BTreeSet<IpAddr> = Interfaces::read()?.addresses().collect();
        self.cover(all.into_iter().take(CERTIFIED_ADDRESSES).collect())
    }

    /// Makes the API's certificate anew if it lacks one of these addresses.
    fn cover(&self, addresses: BTreeSet<IpAddr>) -> anyhow::Result<()> {
        if addresses.is_subset(&self.local.lock()) {
            return Ok(());
        }
        *self.local.lock() = addresses;
        for (subject, presented) in self.shown.lock().iter() {
            if matches!(subject, Subject::Server(..)) {
                presented.replace(&self.issue(subject)?)?;
                super::observe(subject.as_str(), presented.validity());
            }
        }
        Ok(())
    }
}
