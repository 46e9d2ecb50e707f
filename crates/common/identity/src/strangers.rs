//! Connections that have not shown credentials.
//!
//! A port keeps only so many. When one more comes, the oldest of the address that has most must go.
//! So whoever opens connections and says nothing pushes out only their own, and a newcomer always
//! gets in.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The connections of one port that nobody is known for.
#[derive(Debug, Clone)]
pub struct Strangers(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    free: usize,
    arrivals: u64,
    by_origin: BTreeMap<IpAddr, BTreeMap<u64, oneshot::Sender<()>>>,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub struct Stranger {
    all: Strangers,
    origin: IpAddr,
    number: u64,
}

/// What counts as one sender: an address of IPv4, or a /64 of IPv6, which one machine can have.
#[must_use]
pub fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

impl Strangers {
    /// With room for this many connections, and at least one.
    #[must_use]
    pub fn new(room: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            free: room.max(1),
            arrivals: 0,
            by_origin: BTreeMap::new(),
        })))
    }

    /// Counts a connection. The future ends when the connection must go, and never after the
    /// [`Stranger`] was dropped in time.
    pub fn enter(&self, address: IpAddr) -> (Stranger, impl Future<Output = ()> + Send + use<>) {
        let (evict, evicted) = oneshot::channel();
        let (mut state, origin) = (self.state(), origin(address));
        if state.free == 0 {
            state.evict();
        }
        state.free -= 1;
        state.arrivals += 1;
        let number = state.arrivals;
        state
            .by_origin
            .entry(origin)
            .or_default()
            .insert(number, evict);
        let evicted = async move {
            if evicted.await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        (
            Stranger {
                all: self.clone(),
                origin,
                number,
            },
            evicted,
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn evict(&mut self) {
        let candidates = self
            .by_origin
            .iter()
            .filter_map(|(origin, all)| Some((all.len(), Reverse(*all.keys().next()?), *origin)));
        if let Some((_, Reverse(number), origin)) = candidates.max()
            && let Some(evict) = self.remove(origin, number)
        {
            // The connection may be ending by itself.
            let _ = evict.send(());
        }
    }

    fn remove(&mut self, origin: IpAddr, number: u64) -> Option<oneshot::Sender<()>> {
        let all = self.by_origin.get_mut(&origin)?;
        let removed = all.remove(&number)?;
        if all.is_empty() {
            self.by_origin.remove(&origin);
        }
        self.free += 1;
        Some(removed)
    }
}

impl Drop for Stranger {
    fn drop(&mut self) {
        self.all.state().remove(self.origin, self.number);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::task::{Context, Waker};

    #[test]
    fn the_address_with_most_connections_loses_its_oldest() {
        let strangers = Strangers::new(3);
        let enter = |address: &str| strangers.enter(address.parse().unwrap());
        let (known, never) = enter("192.0.2.2");
        drop(known);
        let addresses = [
            "192.0.2.1",
            "2001:db8::1",
            "2001:db8::2",
            "2001:db8::3",
            "192.0.2.2",
        ];
        let (_kept, all): (Vec<_>, Vec<_>) = addresses.map(enter).into_iter().unzip();
        let is_evicted = |evicted| {
            let mut context = Context::from_waker(Waker::noop());
            Future::poll(std::pin::pin!(evicted), &mut context).is_ready()
        };
        let found: Vec<bool> = all.into_iter().chain([never]).map(is_evicted).collect();
        assert_eq!(found, [false, true, true, false, false, false]);
    }
}
