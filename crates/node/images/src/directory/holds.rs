//! What must not be collected at this moment.
//!
//! A hold protects everything that was touched since it began. The collector removes under the same
//! lock that a touch takes, so a blob that somebody has seen is there.

use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct Holds(Arc<Mutex<Held>>);

#[derive(Debug, Default)]
struct Held {
    last: u64,
    live: BTreeSet<u64>,
    touched: HashMap<String, u64>,
}

/// Protects what is touched until it is dropped.
#[derive(Debug)]
pub struct Hold {
    holds: Holds,
    number: u64,
}

impl Holds {
    pub fn hold(&self) -> Hold {
        let mut held = self.0.lock();
        held.last += 1;
        let number: u64 = held.last;
        held.live.insert(number);
        Hold {
            holds: self.clone(),
            number,
        }
    }

    /// Protects a blob or a layer for all holds of this moment.
    pub fn touch(&self, hex: &str) {
        let mut held = self.0.lock();
        if !held.live.is_empty() {
            let now: u64 = held.last;
            held.touched.insert(hex.to_owned(), now);
        }
    }

    /// All that is protected at this moment.
    pub fn touched(&self) -> Vec<String> {
        self.0.lock().touched.keys().cloned().collect()
    }

    /// Removes a thing unless it is protected. `remove` must be quick.
    pub fn unless_held<T>(&self, hex: &str, remove: impl FnOnce() -> T) -> Option<T> {
        let held = self.0.lock();
        if held.touched.contains_key(hex) {
            return None;
        }
        Some(remove())
    }
}

impl Drop for Hold {
    /// What only this hold and older ones protected becomes free.
    fn drop(&mut self) {
        let mut held = self.holds.0.lock();
        held.live.remove(&self.number);
        match held.live.first().copied() {
            None => held.touched.clear(),
            Some(oldest) => held.touched.retain(|_, touched| *touched >= oldest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_protects_what_was_touched_since_it_began() {
        let holds = Holds::default();
        let free = |hex: &str| holds.unless_held(hex, || ()).is_some();
        holds.touch("before");
        let first = holds.hold();
        holds.touch("a");
        let second = holds.hold();
        holds.touch("b");
        assert!(free("before") && !free("a") && !free("b"));
        drop(first);
        assert!(free("a") && !free("b"));
        drop(second);
        assert!(free("b"));
    }
}
