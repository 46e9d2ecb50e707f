//! The pods behind one port of a service, and whose turn it is.

use crate::hold::Gate;
use crate::limits::{CONNECT_SHORT_TIMEOUT, CONNECT_TIMEOUT};
use crate::pod::Pod;
use arc_swap::ArcSwap;
use pontoon_routes::Target;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Service {
    /// Requests since the last tally.
    pub(crate) requests: AtomicU64,
    pods: ArcSwap<Vec<Arc<Pod>>>,
    turn: AtomicUsize,
    pub(crate) gate: Arc<Gate>,
}

impl Service {
    /// Pods that stay keep their connections. Those to other pods close after their requests.
    pub(crate) fn set(&self, addresses: &[SocketAddr]) {
        let before = self.pods.load_full();
        let mut left: HashMap<_, _> = before.iter().map(|pod| (pod.address, pod)).collect();
        let pods = addresses.iter().map(|address| {
            left.remove(address)
                .map_or_else(|| Pod::new(*address), Arc::clone)
        });
        self.pods.store(Arc::new(pods.collect()));
        self.gate.set_served(!addresses.is_empty());
        left.values().for_each(|pod| pod.retire());
    }

    /// The next pod that is not `unreachable`. A suspected one is taken only if no other is left.
    /// `failed` has just failed the request, so the pods of other nodes go first.
    pub(crate) fn next(
        &self,
        unreachable: &[SocketAddr],
        failed: Option<SocketAddr>,
    ) -> Option<Arc<Pod>> {
        let pods = self.pods.load();
        let start = self.turn.fetch_add(1, Relaxed).checked_rem(pods.len())?;
        let in_turn = pods[start..].iter().chain(&pods[..start]);
        let left = in_turn
            .enumerate()
            .filter(|(_, pod)| !unreachable.contains(&pod.address));
        let (skipped, pod) = match failed {
            None => left
                .clone()
                .find(|(_, pod)| pod.is_sound())
                .or_else(|| left.clone().next()),
            Some(failed) => left.min_by_key(|(_, pod)| {
                (
                    !pod.is_sound(),
                    share_node(pod.address, failed),
                    pod.address == failed,
                )
            }),
        }?;
        if skipped > 0 {
            // Otherwise this pod would get the turns of all that were skipped.
            self.turn.fetch_add(skipped, Relaxed);
        }
        Some(Arc::clone(pod))
    }

    /// Whether it is the host of a URL, and that name leads to the gateway itself.
    pub(crate) fn is_gateway(&self) -> bool {
        matches!(&self.pods.load()[..], [only] if only.address.ip() == Target::OWN_ADDRESS)
    }

    pub(crate) fn count_request(&self) {
        self.requests.fetch_add(1, Relaxed);
    }

    pub(crate) fn named(&self, id: u64) -> Option<Arc<Pod>> {
        self.pods
            .load()
            .iter()
            .find(|pod| pod.id == id && pod.is_sound())
            .cloned()
    }

    /// The time to connect, after so many pods were unreachable.
    pub(crate) fn patience(&self, unreachable: usize) -> Duration {
        if self.pods.load().len() > unreachable + 1 {
            CONNECT_SHORT_TIMEOUT
        } else {
            CONNECT_TIMEOUT
        }
    }
}

/// Each node has a /24 for its pods.
fn share_node(one: SocketAddr, other: SocketAddr) -> bool {
    matches!((one, other), (SocketAddr::V4(one), SocketAddr::V4(other))
        if one.ip().octets()[..3] == other.ip().octets()[..3])
}
