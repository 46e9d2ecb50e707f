//! How much is served at once, and each user's share of it. Watches count apart, so that informers
//! cannot starve requests; backups too, which keep a view.
//!
//! A user's share shrinks as the gate fills (Choudhury and Hahne's dynamic thresholds). So greedy
//! users get equal shares, and places stay free for users who hold few.

use crate::error::VerbError;
use crate::limits::{
    CONCURRENT_BACKUPS, CONCURRENT_REQUESTS, CONCURRENT_WATCHES, LISTS_PER_USER,
    PLACES_PER_FREE_PLACE, RETRY_AFTER,
};
use crate::metrics::{Open, refused};
use parking_lot::Mutex;
use pontoon_identity::Identity;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The gates.
#[derive(Debug)]
pub(crate) struct Gates {
    requests: Arc<Mutex<Gate>>,
    watches: Arc<Mutex<Gate>>,
    backups: Arc<Semaphore>,
}

#[derive(Debug)]
struct Gate {
    free: usize,
    /// Only users who hold a place.
    shares: HashMap<Arc<str>, Share>,
}

#[derive(Debug, Default)]
struct Share {
    held: usize,
    lists: Option<Arc<Semaphore>>,
}

/// One place of a gate.
#[derive(Debug)]
pub(crate) struct Permit {
    gate: Arc<Mutex<Gate>>,
    user: Arc<str>,
}

/// Leave to watch, kept as long as the watch lives.
pub(crate) struct WatchPermit {
    _permit: Permit,
    _open: Open,
}

impl Gates {
    pub(crate) fn new() -> Self {
        Self::with(CONCURRENT_REQUESTS, CONCURRENT_WATCHES)
    }

    pub(crate) fn with(requests: usize, watches: usize) -> Self {
        let gate = |free| {
            Arc::new(Mutex::new(Gate {
                free,
                shares: HashMap::new(),
            }))
        };
        Self {
            requests: gate(requests),
            watches: gate(watches),
            backups: Arc::new(Semaphore::new(CONCURRENT_BACKUPS)),
        }
    }

    /// Leave to serve a request.
    ///
    /// # Errors
    /// 429 when the user's share is used up.
    pub(crate) fn request(&self, identity: &Identity) -> Result<Permit, VerbError> {
        Permit::take(&self.requests, &identity.user).ok_or_else(|| full("requests"))
    }

    /// Waits behind the user's own lists. The caller holds a [`Gates::request`].
    pub(crate) async fn turn_to_list(&self, identity: &Identity) -> Option<OwnedSemaphorePermit> {
        let lists = {
            let mut gate = self.requests.lock();
            let share = gate.shares.get_mut(identity.user.as_str())?;
            share
                .lists
                .get_or_insert_with(|| Arc::new(Semaphore::new(LISTS_PER_USER)))
                .clone()
        };
        lists.acquire_owned().await.ok()
    }

    /// Leave to make a backup, kept while it is sent.
    ///
    /// # Errors
    /// 429 when others are being made.
    pub(crate) fn backup(&self) -> Result<OwnedSemaphorePermit, VerbError> {
        self.backups
            .clone()
            .try_acquire_owned()
            .map_err(|_| full("backups"))
    }

    /// Leave to watch.
    ///
    /// # Errors
    /// 429 when the user's share is used up.
    pub(crate) fn watch(&self, identity: &Identity) -> Result<WatchPermit, VerbError> {
        let permit = Permit::take(&self.watches, &identity.user).ok_or_else(|| full("watches"))?;
        Ok(WatchPermit {
            _permit: permit,
            _open: Open::watch(),
        })
    }
}

impl Permit {
    fn take(gate: &Arc<Mutex<Gate>>, user: &str) -> Option<Self> {
        let user: Arc<str> = user.into();
        let mut locked = gate.lock();
        let held = locked.shares.get(&user).map_or(0, |share| share.held);
        if held >= PLACES_PER_FREE_PLACE * locked.free {
            return None;
        }
        locked.free -= 1;
        locked.shares.entry(user.clone()).or_default().held += 1;
        Some(Self {
            gate: gate.clone(),
            user,
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut gate = self.gate.lock();
        gate.free += 1;
        match gate.shares.get_mut(&self.user) {
            Some(share) if share.held > 1 => share.held -= 1,
            _ => drop(gate.shares.remove(&self.user)),
        }
    }
}

fn full(what: &'static str) -> VerbError {
    refused(what);
    VerbError::TooManyRequests {
        message: format!("the server serves too many {what}, please try again later"),
        retry_after: RETRY_AFTER,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::authenticate::administrator;
    use crate::respond;
    use futures::FutureExt as _;

    #[test]
    fn a_full_gate_refuses_with_429_and_watches_count_apart() {
        let user = administrator("a");
        let gates = Gates::with(1, 1);
        let held = gates.request(&user).unwrap();
        let error = gates.request(&user).unwrap_err();
        assert_eq!(respond::http_code(&error), 429);
        assert_eq!(respond::retry_after(&error), Some(1));
        let watch = gates.watch(&user).unwrap();
        assert!(gates.watch(&user).is_err());
        drop((held, watch));
        assert!(gates.request(&user).is_ok() && gates.watch(&user).is_ok());
    }

    #[test]
    fn a_greedy_user_leaves_places_and_turns_to_the_others() {
        let (gates, greedy, modest) = (
            Gates::new(),
            administrator("greedy"),
            administrator("modest"),
        );
        let all =
            |user| -> Vec<Permit> { std::iter::from_fn(|| gates.request(user).ok()).collect() };
        let (many, few) = (all(&greedy), all(&modest));
        assert_eq!((many.len(), few.len()), (1_067, 119));
        let turns: Vec<_> =
            std::iter::from_fn(|| gates.turn_to_list(&greedy).now_or_never()).collect();
        assert_eq!(turns.len(), LISTS_PER_USER);
        assert!(gates.turn_to_list(&modest).now_or_never().is_some());
        drop((many, few));
        assert!(gates.requests.lock().shares.is_empty());
    }
}
