//! Which keys the log needs: those of the entries that it has, and none of those that are purged.

use crate::disks::{append_one, at, log_in_memory, segment_paths};
use crate::vault;
use crate::vault::Sealed;
use pontoon_identity::KeyId;
use pontoon_storage::disk::{Loss, MemoryDisk};
use pontoon_storage::{Log, OpenError, StorageError};
use std::sync::Arc;

/// Room for some ten entries.
const SEGMENT: u64 = 2_048;

fn open(disk: &MemoryDisk, seal: &Arc<Sealed>) -> Result<Arc<Log>, OpenError> {
    log_in_memory(disk, SEGMENT, seal.clone())
}

fn append(log: &Log, indices: std::ops::Range<u64>) {
    for index in indices {
        append_one(log, index, &[b'x'; 80]);
    }
}

/// A keyring without the keys before `oldest`.
fn without_older(seal: &Sealed, oldest: KeyId) -> Arc<Sealed> {
    let mut keyring = seal.0.keyring();
    keyring.retire_before(oldest);
    vault::of(keyring)
}

#[test]
fn a_log_opens_without_the_key_of_entries_that_are_purged_though_their_segment_is_there() {
    let (disk, seal) = (MemoryDisk::new(), vault::vault());
    let log = open(&disk, &seal).unwrap();
    append(&log, 0..5);
    let rotated = seal.0.rotate(seal.0.newest()).unwrap();
    append(&log, 5..8);
    log.purge(at(4)).unwrap();
    drop(log);
    assert_eq!(
        segment_paths(&disk).len(),
        1,
        "the purged entries are on disk"
    );
    let forgetful = without_older(&seal, rotated);
    let log = open(&disk, &forgetful).unwrap();
    assert_eq!(log.read(0..u64::MAX).unwrap().len(), 3);
    append(&log, 8..30);
    drop(log);
    assert_eq!(open(&disk, &forgetful).unwrap().last(), Some(at(29)));
}

#[test]
fn a_log_opens_without_the_key_of_entries_that_are_truncated() {
    let (disk, seal, with_another) = (MemoryDisk::new(), vault::vault(), vault::vault());
    with_another.0.rotate(with_another.0.newest()).unwrap();
    append(&open(&disk, &seal).unwrap(), 0..2);
    let log = open(&disk, &with_another).unwrap();
    append(&log, 2..4);
    log.truncate_after(Some(1)).unwrap();
    drop(log);
    assert_eq!(open(&disk, &seal).unwrap().last(), Some(at(1)));
}

#[test]
fn an_entry_that_is_left_must_have_its_key() {
    let (disk, seal) = (MemoryDisk::new(), vault::vault());
    let log = open(&disk, &seal).unwrap();
    append(&log, 0..5);
    let rotated = seal.0.rotate(seal.0.newest()).unwrap();
    append(&log, 5..8);
    log.purge(at(3)).unwrap();
    drop(log);
    let error = open(&disk, &without_older(&seal, rotated)).unwrap_err();
    assert!(
        matches!(&error, OpenError::Storage(StorageError::UnknownKey(why)) if why.contains("entry 4 ")),
        "{error}"
    );
    assert!(!error.is_damage());
    assert_eq!(open(&disk, &seal).unwrap().read(0..9).unwrap().len(), 4);
}

#[test]
fn a_key_is_needed_until_the_last_segment_with_it_is_off_the_disk_and_no_power_cut_asks_for_it_later()
 {
    let (disk, seal) = (MemoryDisk::new(), vault::vault());
    let mut log = open(&disk, &seal).unwrap();
    assert_eq!(log.oldest_key(), None);
    let first = seal.0.newest();
    append(&log, 0..15);
    let rotated = seal.0.rotate(first).unwrap();
    let mut free_at = None;
    for index in 15..60 {
        append(&log, index..index + 1);
        log.purge(at(index - 5)).unwrap();
        if index % 7 == 0 {
            log = {
                drop(log);
                open(&disk, &seal).unwrap()
            };
        }
        let oldest = log.oldest_key().unwrap();
        if oldest < rotated.number() {
            assert_eq!((oldest, free_at), (first.number(), None));
            continue;
        }
        free_at.get_or_insert(index);
        let forgetful = without_older(&seal, rotated);
        for seed in 0..20 {
            let found = disk.after_power_failure(Loss::Torn(seed));
            open(&found, &forgetful).unwrap();
        }
    }
    // Entry 14 is purged with entry 19. Its segment holds more.
    assert!(free_at.is_some_and(|index| index > 20), "{free_at:?}");
}
