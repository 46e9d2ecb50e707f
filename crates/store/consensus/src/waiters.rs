//! Proposals of this replica whose outcome is awaited.
//!
//! An entry names the proposal it carries. Wherever it was led, it is applied here too, and its outcome is
//! computed here: the answer to a forwarded proposal need not travel, and a lost reply loses nothing.

use crate::limits::WAITING_PROPOSALS;
use crate::types::{Origin, Proposal};
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_state::{Command, Outcome};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::oneshot;

/// All that wait on this replica.
#[derive(Debug)]
pub(crate) struct Waiters {
    node: u64,
    next: AtomicU64,
    waiting: Mutex<HashMap<u64, Waiting>>,
    /// Counts snapshots that took the place of entries.
    obscured: AtomicU64,
}

struct Waiting {
    outcome: oneshot::Sender<Outcome>,
    /// The command's durable form, and the command.
    decoded: Option<(Bytes, Command)>,
}

// Commands hold Secrets.
impl std::fmt::Debug for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}

/// One that waits. It is forgotten when dropped.
#[derive(Debug)]
pub(crate) struct Waiter {
    waiters: Arc<Waiters>,
    pub origin: Origin,
    pub outcome: oneshot::Receiver<Outcome>,
    obscured: u64,
}

impl Waiters {
    /// `first` is random: tokens of an earlier run of this replica are still in its log.
    pub(crate) fn new(node: u64, first: u64) -> Arc<Self> {
        Arc::new(Self {
            node,
            next: AtomicU64::new(first),
            waiting: Mutex::new(HashMap::new()),
            obscured: AtomicU64::new(0),
        })
    }

    /// How many wait.
    pub(crate) fn len(&self) -> usize {
        self.waiting.lock().len()
    }

    /// A new proposal; `None` when too many wait.
    pub(crate) fn register(self: &Arc<Self>, decoded: Option<(Bytes, Command)>) -> Option<Waiter> {
        let token = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, outcome) = oneshot::channel();
        let obscured = self.obscured.load(Ordering::Acquire);
        let mut waiting = self.waiting.lock();
        if waiting.len() >= WAITING_PROPOSALS {
            return None;
        }
        waiting.insert(
            token,
            Waiting {
                outcome: sender,
                decoded,
            },
        );
        Some(Waiter {
            waiters: self.clone(),
            origin: Origin {
                node: self.node,
                token,
            },
            outcome,
            obscured,
        })
    }

    /// A snapshot took the place of entries: those that wait may be among them, and are not seen.
    pub(crate) fn obscure(&self) {
        self.obscured.fetch_add(1, Ordering::AcqRel);
    }

    /// The command of a proposal that waits here, so that `apply` need not decode it. Only the very
    /// same bytes get it: a token alone could be an earlier run's.
    pub(crate) fn take_decoded(&self, proposal: &Proposal) -> Option<Command> {
        if proposal.origin.node != self.node {
            return None;
        }
        let mut waiting = self.waiting.lock();
        let (bytes, command) = waiting.get_mut(&proposal.origin.token)?.decoded.take()?;
        drop(waiting);
        debug_assert!(Command::decode(bytes.clone()).is_ok_and(|it| it == command));
        (bytes == proposal.command).then_some(command)
    }

    /// An entry with `origin` was applied here.
    pub(crate) fn complete(&self, origin: Origin, outcome: Outcome) {
        if origin.node == self.node
            && let Some(waiting) = self.waiting.lock().remove(&origin.token)
        {
            // Whoever waited may have given up meanwhile.
            let _ = waiting.outcome.send(outcome);
        }
    }
}

impl Waiter {
    /// Whether its entry may have been applied here unseen.
    pub(crate) fn is_obscured(&self) -> bool {
        self.waiters.obscured.load(Ordering::Acquire) != self.obscured
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.waiters.waiting.lock().remove(&self.origin.token);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_types::Revision;

    #[test]
    fn only_an_entry_with_the_same_origin_and_bytes_gets_the_kept_command() {
        let waiters = Waiters::new(1, 0);
        let [own, other] = [1, 2].map(|revision| Command::Compact(Revision(revision)));
        for (node, entry, expected) in [(1, &own, Some(&own)), (2, &own, None), (1, &other, None)] {
            let waiter = waiters.register(Some((own.encode(), own.clone()))).unwrap();
            let proposal = Proposal {
                origin: Origin {
                    node,
                    ..waiter.origin
                },
                command: entry.encode(),
            };
            assert_eq!(waiters.take_decoded(&proposal).as_ref(), expected);
        }
    }
}
