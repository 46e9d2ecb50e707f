//! What is on disk is sealed, each thing in its place, and can be sealed anew.

use crate::disks::{append_one, data_dir, entries, log_in_memory, open_state, put, segment_paths};
use crate::vault;
use crate::vault::Sealed;
use bytes::Bytes;
use pontoon_identity::Keyring;
use pontoon_state::kv::Batch;
use pontoon_state::{Family, Kv as _, KvError};
use pontoon_storage::disk::{Disk as _, MemoryDisk};
use pontoon_storage::{Log, OpenError, Snapshots, StateStore, StorageError};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const CANARY: &[u8] = b"a canary that sings in the clear";

fn get(store: &StateStore, key: &[u8]) -> Result<Option<Bytes>, KvError> {
    store.get(Family::Versions, key)
}

fn files(root: &Path) -> Vec<PathBuf> {
    entries(root)
        .into_iter()
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

fn hold(root: &Path, bytes: &[u8]) -> bool {
    files(root).iter().any(|path| {
        let content = fs::read(path).unwrap();
        content.windows(bytes.len()).any(|window| window == bytes)
    })
}

#[test]
fn no_file_of_log_state_or_snapshots_holds_what_was_written() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    let snapshots = Snapshots::open(&data).unwrap();
    let log = Log::open(&data, vault::vault()).unwrap();
    append_one(&log, 0, CANARY);
    put(&store, "key-in-the-clear", CANARY);
    assert!(!hold(root.path(), CANARY), "unflushed");
    snapshots.take(&store, b"1").unwrap().finish("1").unwrap();
    assert!(!hold(root.path(), CANARY), "in tables");
    assert!(hold(root.path(), b"key-in-the-clear"), "the search finds");
    drop((log, store));
    let log = Log::open(&data, vault::vault()).unwrap();
    assert_eq!(log.read(0..1).unwrap()[0].payload, CANARY);
}

/// Exchanges two values below the store, as who has the disk could.
fn exchange(root: &Path, one: &[u8], other: &[u8]) {
    let path = root.join("state/generation-00000001");
    let names = Family::ALL.map(Family::name);
    let db = rocksdb::DB::open_cf(&rocksdb::Options::default(), path, names).unwrap();
    let family = db.cf_handle(Family::Versions.name()).unwrap();
    let value = |key| db.get_cf(family, key).unwrap().unwrap();
    let (first, second) = (value(one), value(other));
    db.put_cf(family, one, second).unwrap();
    db.put_cf(family, other, first).unwrap();
}

#[test]
fn a_value_in_anothers_place_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "3")] {
        put(&store, key, value);
    }
    drop((store, data));
    exchange(root.path(), b"a", b"b");
    let (_data, store) = open_state(root.path());
    for moved in [b"a", b"b"] {
        let error = get(&store, moved).unwrap_err();
        assert!(matches!(error, KvError::Corrupt(_)), "{error}");
    }
    store
        .scan(Family::Versions, b"", None, 10)
        .expect_err("a scan meets them too");
    assert_eq!(get(&store, b"c").unwrap().unwrap(), b"3"[..]);
}

#[test]
fn a_store_whose_key_is_missing_says_so_and_is_not_taken_for_damaged() {
    let root = tempfile::tempdir().unwrap();
    let (data, store) = open_state(root.path());
    let log = Log::open(&data, vault::vault()).unwrap();
    put(&store, "a", "1");
    append_one(&log, 0, b"entry");
    drop((store, log));
    let contents = || -> Vec<_> {
        let paths = files(&root.path().join("log"));
        paths.iter().map(|path| fs::read(path).unwrap()).collect()
    };
    let before = contents();
    let other = vault::of(Keyring::generate().unwrap());
    let error = Log::open(&data, other.clone()).unwrap_err();
    assert!(
        matches!(&error, OpenError::Storage(StorageError::UnknownKey(why)) if why.contains("entry 0")),
        "{error}"
    );
    assert!(before == contents(), "nothing was changed");
    let store = StateStore::open(&data, other).unwrap();
    let error = get(&store, b"a").unwrap_err();
    assert!(matches!(error, KvError::Storage(_)), "{error}");
    assert!(error.to_string().contains("keyring"), "{error}");
}

fn reseal(store: &StateStore) -> (usize, usize) {
    let (mut from, mut values, mut steps) = (Vec::new(), 0, 0);
    loop {
        let step = store.reseal(&from).unwrap();
        values += step.values;
        steps += 1;
        match step.next {
            Some(next) => from = next,
            None => return (values, steps),
        }
    }
}

#[test]
fn values_are_sealed_anew_and_then_need_no_older_key() {
    let root = tempfile::tempdir().unwrap();
    let data = data_dir(root.path()).unwrap();
    let seal: Arc<Sealed> = vault::vault();
    let store = StateStore::open(&data, seal.clone()).unwrap();
    let keys: Vec<Vec<u8>> = (0..1_000)
        .map(|number| format!("key {number:04}").into_bytes())
        .collect();
    for key in &keys {
        put(&store, key, key);
    }
    assert_eq!(reseal(&store).0, 0, "nothing is older than the first key");
    let rotated = seal.0.rotate(seal.0.newest()).unwrap();
    put(&store, "new", "new");
    let (values, steps) = reseal(&store);
    assert_eq!(values, 1_000);
    assert!(steps > 3, "{steps} steps for a thousand values");
    assert_eq!(reseal(&store).0, 0);
    store.compact_files().unwrap();
    assert!(seal.0.retire_before(rotated).unwrap());
    let found = store.scan(Family::Versions, b"", None, 2_000).unwrap();
    assert_eq!(found.len(), 1_001);
    assert!(
        found
            .iter()
            .filter(|(key, _)| key.starts_with(b"key"))
            .all(|(key, value)| key == value)
    );
}

#[test]
fn the_journal_is_sealed_and_sealed_anew() {
    let root = tempfile::tempdir().unwrap();
    let data = data_dir(root.path()).unwrap();
    let seal = vault::vault();
    let store = StateStore::open(&data, seal.clone()).unwrap();
    let key = vec![pontoon_state::journal::PREFIX, b'b'];
    let mut batch = Batch::default();
    batch.put(Family::Meta, key.clone(), CANARY);
    batch.put(Family::Meta, b"revision".to_vec(), &b"7"[..]);
    store.write(batch).unwrap();
    store.sync().unwrap();
    assert!(!hold(root.path(), CANARY));
    let rotated = seal.0.rotate(seal.0.newest()).unwrap();
    assert_eq!(reseal(&store).0, 1);
    assert!(seal.0.retire_before(rotated).unwrap());
    assert_eq!(store.get(Family::Meta, &key).unwrap().unwrap(), CANARY);
}

#[test]
fn what_is_removed_while_values_are_sealed_anew_stays_removed() {
    let root = tempfile::tempdir().unwrap();
    let data = data_dir(root.path()).unwrap();
    let seal = vault::vault();
    let store = StateStore::open(&data, seal.clone()).unwrap();
    let key = |number: u32| format!("{number:06}").into_bytes();
    for number in 0..5_000 {
        put(&store, key(number), "value");
    }
    seal.0.rotate(seal.0.newest()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0..5_000 {
                let mut batch = Batch::default();
                batch.delete(Family::Versions, key(number));
                store.write(batch).unwrap();
            }
        });
        for _ in 0..5 {
            reseal(&store);
        }
    });
    assert!(
        store
            .scan(Family::Versions, b"", None, 10)
            .unwrap()
            .is_empty()
    );
}

#[test]
fn an_entry_in_anothers_place_is_refused() {
    let disk = MemoryDisk::new();
    let open = || log_in_memory(&disk, 1 << 16, vault::vault()).unwrap();
    let log = open();
    append_one(&log, 0, b"the first one");
    append_one(&log, 1, b"the other one");
    drop(log);
    let log = open();
    assert_eq!(log.read(0..1).unwrap()[0].payload, "the first one");
    let segment = &segment_paths(&disk)[0];
    let content = disk.content(segment);
    let sealed = 13 + vault::OVERHEAD_BYTES;
    let size = (40 + sealed).next_multiple_of(8);
    let file = disk.open(segment).unwrap();
    // Each gets the other's payload, and a checksum that is right: as who has the disk could do.
    for (at, from) in [(512, 512 + size), (512 + size, 512)] {
        let mut record = content[at..at + size].to_vec();
        record[40..40 + sealed].copy_from_slice(&content[from + 40..from + 40 + sealed]);
        let crc = crc32c::crc32c(&record[4..]).to_le_bytes();
        record[..4].copy_from_slice(&crc);
        file.write_at(at as u64, &record).unwrap();
    }
    for index in 0..2 {
        let error = log.read(index..index + 1).unwrap_err();
        assert!(matches!(error, StorageError::Corrupt(_)), "{error}");
    }
}
