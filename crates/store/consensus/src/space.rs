//! A disk that is almost full takes no more proposals, before a write fails: a failed write would end the process. A follower's
//! takes entries for longer, and then takes none. When space returns, so do both. Reads go on all the while.
//! Deletions and compactions may use the reserve, or a disk that the store has filled would stay full.

use crate::disk::Room;
use crate::limits::{
    DELETION_MARGIN_BYTES, DELETION_MARGIN_FACTOR, DISK_FULL_KEPT, FLOOR_BYTES, RESERVED_BYTES,
    ROOMY_BYTES, SPACE_CHECK, WRITE_COPIES,
};
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_state::internal::quota::is_deletion;
use pontoon_state::{Command, Feed};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// What is known about the space left.
#[derive(Debug)]
pub(crate) struct Space {
    room: Arc<dyn Room>,
    reserved: u64,
    floor: u64,
    seen: Mutex<Option<(Instant, u64)>>,
    /// Whether this member leads without room, and found no other to lead instead.
    stuck: AtomicBool,
    refused: Mutex<Option<Instant>>,
}

/// Too little space is left.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "the disk of member {node} is almost full: {available} bytes are left, {reserved} are kept in reserve"
)]
pub(crate) struct AlmostFull {
    pub node: u64,
    available: u64,
    reserved: u64,
}

impl AlmostFull {
    /// As a refusal that only a person ends.
    pub(crate) fn lasting(&self) -> String {
        format!("{self}; {}", pontoon_wire::NO_ROOM)
    }
}

impl Space {
    pub(crate) const fn new(room: Arc<dyn Room>) -> Self {
        Self {
            room,
            reserved: RESERVED_BYTES,
            floor: FLOOR_BYTES,
            seen: Mutex::new(None),
            stuck: AtomicBool::new(false),
            refused: Mutex::new(None),
        }
    }

    /// Bytes that are left. Asks the system at most once in [`SPACE_CHECK`].
    fn available(&self) -> u64 {
        self.measured_within(SPACE_CHECK)
    }

    /// Bytes that are left. Always asks the system.
    pub(crate) fn measure(&self) -> u64 {
        self.measured_within(Duration::ZERO)
    }

    fn measured_within(&self, max_age: Duration) -> u64 {
        let mut seen = self.seen.lock();
        if let Some((when, available)) = *seen
            && when.elapsed() < max_age
        {
            return available;
        }
        // Where the system does not say, a write will.
        let available = self.room.available_bytes().unwrap_or(u64::MAX);
        *seen = Some((Instant::now(), available));
        available
    }

    /// Whether the store should give up what it can spare: old entries, and copies in the journal.
    pub(crate) fn is_short(&self) -> bool {
        self.available() < ROOMY_BYTES
    }

    /// Whether a leader may take this command. It then counts until the next measurement, so that a
    /// burst does not use up the reserve.
    pub(crate) fn admit(&self, node: u64, feed: &Feed, command: &Bytes) -> Result<(), AlmostFull> {
        let bytes = command.len() as u64;
        if let Err(full) = self.check(node) {
            let margin = match Command::decode(command.clone()) {
                Ok(Command::Compact(_)) => 0,
                Ok(Command::Transact(it)) if is_deletion(&feed.view(), &it) => {
                    let (least, most) = DELETION_MARGIN_BYTES;
                    (bytes * DELETION_MARGIN_FACTOR).clamp(least, most)
                }
                _ => return Err(full),
            };
            self.check_follower(node, margin)?;
        }
        if let Some((_, available)) = self.seen.lock().as_mut() {
            *available = available.saturating_sub(WRITE_COPIES * bytes);
        }
        Ok(())
    }

    /// Whether any proposal may be taken.
    pub(crate) fn check(&self, node: u64) -> Result<(), AlmostFull> {
        self.keep(node, self.reserved)
    }

    pub(crate) fn set_stuck(&self, stuck: bool) {
        self.stuck.store(stuck, Ordering::Relaxed);
    }

    /// Whether a refusal of this leader lasts, because no other member is about to lead.
    pub(crate) fn is_stuck(&self) -> bool {
        self.stuck.load(Ordering::Relaxed)
    }

    /// Records that a request has failed on a full disk, here or at the leader.
    pub(crate) fn note_refusal(&self) {
        *self.refused.lock() = Some(Instant::now());
    }

    /// Whether that has happened so recently that the disk still counts as full.
    pub(crate) fn is_refusing(&self) -> bool {
        self.refused
            .lock()
            .is_some_and(|at| at.elapsed() < DISK_FULL_KEPT)
    }

    /// Whether a follower may take so many bytes. Less is kept free than for proposals: what a majority is to have should not fail on a
    /// disk that still has room for it.
    pub(crate) fn check_follower(&self, node: u64, bytes: u64) -> Result<(), AlmostFull> {
        self.keep(node, self.floor.saturating_add(bytes))
    }

    fn keep(&self, node: u64, reserved: u64) -> Result<(), AlmostFull> {
        let available = self.available();
        if available >= reserved {
            return Ok(());
        }
        Err(AlmostFull {
            node,
            available,
            reserved,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_storage::{DataDir, Identity};

    #[test]
    fn proposals_are_refused_while_the_reserve_is_touched() {
        let root = tempfile::tempdir().unwrap();
        let data = DataDir::open(
            root.path(),
            &Identity {
                cluster: "c".into(),
                node: 1,
            },
        )
        .unwrap();
        let mut space = Space::new(Arc::new(data));
        space.check(1).unwrap();
        space.reserved = u64::MAX;
        let error = space.check(1).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("the disk of member 1 is almost full")
        );
        space.reserved = 0;
        space.check(1).unwrap();
    }
}
