//! One at a time for each key: who comes second waits, and then finds the work done.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;

/// The turns of all keys. A key takes memory only while somebody works on it.
#[derive(Debug, Default)]
pub struct Turns {
    keys: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

/// The right to work on a key, until it is dropped.
pub type Turn = OwnedMutexGuard<()>;

impl Turns {
    /// Waits for the turn of a key.
    pub async fn take(&self, key: &str) -> Turn {
        let turn = self.turn(key);
        turn.lock_owned().await
    }

    fn turn(&self, key: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut keys = self.keys.lock();
        if let Some(turn) = keys.get(key).and_then(Weak::upgrade) {
            return turn;
        }
        keys.retain(|_, turn| turn.strong_count() > 0);
        let turn = Arc::new(tokio::sync::Mutex::new(()));
        keys.insert(key.to_owned(), Arc::downgrade(&turn));
        turn
    }
}
