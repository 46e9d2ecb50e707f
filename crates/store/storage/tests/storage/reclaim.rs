//! The space of deleted values returns without further writes.

use crate::disks::{entries, open_state, put};
use pontoon_state::kv::Batch;
use pontoon_state::{Family, Kv};
use pontoon_storage::internal::reclaim;
use pontoon_storage::{Snapshots, StateStore, StorageError};
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

const MIB: u64 = 1 << 20;

fn value(key: u8) -> Vec<u8> {
    vec![key; 1 << 20]
}

/// Flushes 40 MiB.
fn fill(store: &StateStore) {
    for key in 0..40 {
        put(store, [key], value(key));
    }
    store.sync().unwrap();
}

fn delete(store: &StateStore, keys: Range<u8>) {
    let mut batch = Batch::default();
    keys.for_each(|key| batch.delete(Family::Versions, vec![key]));
    store.write(batch).unwrap();
}

fn tables(root: &Path) -> BTreeMap<PathBuf, u64> {
    entries(&root.join("state/generation-00000001"))
        .into_iter()
        .filter(|path| path.extension().is_some_and(|it| it == "sst"))
        .map(|path| (path.clone(), fs::metadata(path).unwrap().len()))
        .collect()
}

#[test]
fn garbage_goes_and_one_new_snapshot_is_due() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    let snapshots = Snapshots::open(&data).unwrap();
    let snapshot = |name| snapshots.take(&store, b"").unwrap().finish(name).unwrap();
    fill(&store);
    snapshot("1");
    assert!(!reclaim(&store, &snapshots, u64::MAX).unwrap());
    delete(&store, 4..40);
    assert!(reclaim(&store, &snapshots, 7 * MIB).unwrap());
    snapshot("2");
    assert!(!reclaim(&store, &snapshots, u64::MAX).unwrap());

    drop((store, snapshots, data));
    assert_eq!(tables(root.path()).values().sum::<u64>() / MIB, 4);
    let (_data, store) = open_state(root.path());
    let kept = store.scan(Family::Versions, &[], None, 40).unwrap();
    assert!(kept.into_iter().map(|it| it.1).eq((0..4).map(value)));
}

#[test]
fn nothing_is_written_for_little_garbage_or_without_space() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    let snapshots = Snapshots::open(&data).unwrap();
    fill(&store);
    let before = tables(root.path());
    for (kept, spare) in [(21, u64::MAX), (4, 3 * MIB)] {
        delete(&store, kept..40);
        reclaim(&store, &snapshots, spare).unwrap();
        assert_eq!(tables(root.path()), before, "{kept} MiB are live");
    }
}

#[test]
fn a_damaged_table_is_not_taken_for_garbage() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    fill(&store);
    let (first, _) = tables(root.path()).pop_first().unwrap();
    let file = fs::OpenOptions::new().write(true).open(first).unwrap();
    file.write_all_at(&[0; 512], 3 * MIB / 2).unwrap();
    let result = reclaim(&store, &Snapshots::open(&data).unwrap(), u64::MAX);
    assert!(
        matches!(result, Err(StorageError::Corrupt(_))),
        "{result:?}"
    );
}
