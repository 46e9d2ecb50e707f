//! A read that fails once is no loss; one that goes on failing is.

use crate::vault;
use pontoon_storage::disk::{MemoryDisk, Operation, Verdict};
use pontoon_storage::log::{Settings, Syncing};
use pontoon_storage::{Log, OpenError, Position, Record, StorageError};
use std::path::Path;
use std::sync::Arc;

fn open(disk: &MemoryDisk) -> Result<Arc<Log>, OpenError> {
    let settings = Settings {
        segment_bytes: 1 << 16,
        syncing: Syncing::Inline,
    };
    Log::open_on(
        Arc::new(disk.clone()),
        Path::new("/"),
        settings,
        vault::vault(),
    )
}

/// A disk with a log of one entry.
fn disk() -> MemoryDisk {
    let disk = MemoryDisk::new();
    let record = Record {
        position: Position { term: 1, index: 0 },
        payload: "kept".into(),
    };
    let log = open(&disk).unwrap();
    log.append(vec![record], Box::new(|durable| durable.unwrap()))
        .unwrap();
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
