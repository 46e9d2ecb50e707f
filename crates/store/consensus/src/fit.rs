//! Log and state of one replica, made to follow each other before Raft gets them.

use crate::disk::RaftLog;
use crate::state_machine::Progress;
use pontoon_state::KvError;

/// Checks that a log and a state can be of one replica, and drops from the log what the state contradicts.
///
/// The log goes on from where the state is, or before: the state is durable up to where the log is purged, and a replica has saved a
/// vote before it has anything to apply.
///
/// A snapshot that takes the place of entries nobody committed has them truncated first, and a truncation is durable only with what
/// is written next. Where the replica ended in between, they are there again. What is applied is committed, so whatever follows another
/// entry at its place is not (Raft, figure 13, rule 7). openraft takes such a log for a corrupt one.
///
/// # Errors
/// [`KvError::Corrupt`] when they are not of one replica; [`KvError::Storage`] when the log cannot be read or written.
pub(crate) fn fit(log: &dyn RaftLog, applied: Progress) -> Result<(), KvError> {
    let purged = log.purged().map_or(0, |purged| purged.index);
    if purged > applied.index {
        return Err(KvError::Corrupt(format!(
            "the state has entries up to {}, and the log begins behind {purged}",
            applied.index
        )));
    }
    if applied == Progress::default() {
        return Ok(());
    }
    if log.last().is_none() && log.vote()?.is_none() {
        return Err(KvError::Corrupt(format!(
            "the log is gone, and the state has entries up to {}",
            applied.index
        )));
    }
    let there = log.read(applied.index..applied.index + 1, usize::MAX)?;
    match there.first().map(|entry| entry.position.term) {
        Some(term) if term > applied.term => Err(KvError::Corrupt(format!(
            "the state has applied entry {} of term {}, and the log has one of term {term} there",
            applied.index, applied.term
        ))),
        Some(term) if term < applied.term => {
            tracing::info!(
                from = applied.index,
                through = log.last().map(|last| last.index),
                "entries are dropped that were never committed: a snapshot took their place"
            );
            Ok(log.truncate_after(applied.index.checked_sub(1))?)
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::disk::Disk;
    use pontoon_identity::{Keyring, Vault};
    use pontoon_storage::{Identity, Position, Record};

    /// A replica's disk whose log has entries 1 to 9 of term 7.
    fn disk(root: &tempfile::TempDir) -> Disk {
        let vault = Vault::in_memory(Keyring::generate().unwrap()).unwrap();
        let identity = Identity {
            cluster: "fit".into(),
            node: 1,
        };
        let disk = Disk::open(root.path(), &identity, &vault.into()).unwrap();
        let records = (1..10).map(|index| Record {
            position: Position { term: 7, index },
            payload: "x".into(),
        });
        let flushed = Box::new(|result: Result<(), _>| result.unwrap());
        disk.log.append(records.collect(), flushed).unwrap();
        disk
    }

    fn left(term: u64, index: u64) -> Result<Option<u64>, KvError> {
        let root = tempfile::tempdir().unwrap();
        let disk = disk(&root);
        fit(&*disk.log, Progress { term, index })?;
        Ok(disk.log.last().map(|last| last.index))
    }

    #[test]
    fn entries_that_a_snapshot_took_the_place_of_are_dropped() {
        assert_eq!(left(8, 5).unwrap(), Some(4));
        assert_eq!(left(8, 9).unwrap(), Some(8));
    }

    #[test]
    fn entries_behind_an_applied_one_stay() {
        assert_eq!(left(7, 5).unwrap(), Some(9));
        assert_eq!(left(8, 10).unwrap(), Some(9));
    }

    #[test]
    fn a_log_that_contradicts_what_was_committed_is_refused() {
        let error = left(6, 5).unwrap_err().to_string();
        assert!(error.contains("of term 7 there"), "{error}");
    }
}
