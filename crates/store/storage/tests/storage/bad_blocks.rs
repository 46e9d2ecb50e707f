//! A read that fails once is no loss; one that goes on failing is.

use crate::disks::{append_one, log_in_memory};
use crate::vault;
use pontoon_storage::disk::{MemoryDisk, Operation, Verdict};
use pontoon_storage::{Log, OpenError, StorageError};
use std::sync::Arc;

fn open(disk: &MemoryDisk) -> Result<Arc<Log>, OpenError> {
    log_in_memory(disk, 1 << 16, vault::vault())
}

/// A disk with a log of one entry.
fn disk() -> MemoryDisk {
    let disk = MemoryDisk::new();
    append_one(&open(&disk).unwrap(), 0, b"kept");
    disk
}

/// The next `failures` reads fail with EIO.
fn fail_reads(disk: &MemoryDisk, mut failures: u32) {
    disk.decide(move |operation, _| match operation {
        Operation::Read(_) if failures > 0 => {
            failures -= 1;
            Verdict::BadBlock
        }
        _ => Verdict::Do,
    });
}

#[test]
fn a_read_that_fails_for_a_moment_is_repeated_at_the_start_and_at_work() {
    let disk = disk();
    fail_reads(&disk, 1);
    let log = open(&disk).unwrap();
    fail_reads(&disk, 1);
    assert_eq!(log.read(0..1).unwrap()[0].payload, "kept");
}

#[test]
fn a_block_that_stays_unreadable_is_damage() {
    let disk = disk();
    let log = open(&disk).unwrap();
    fail_reads(&disk, u32::MAX);
    let error = log.read(0..1).unwrap_err();
    assert!(matches!(error, StorageError::Corrupt(_)), "{error}");
    drop(log);
    assert!(open(&disk).unwrap_err().is_damage());
}
