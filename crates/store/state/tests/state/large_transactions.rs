//! A transaction may have more writes than the store reads or compacts at once. It stays whole.

use crate::store::{Store, writing};
use pontoon_state::kv::{Batch, Family, Kv};
use pontoon_state::limits::{COMPACTION_ENTRIES, TRANSACTION_WRITES};
use pontoon_state::{Command, Feed, Key, Transaction, Write, encode};
use pontoon_types::Revision;
use serde_json::json;
use std::ops::Range;
use std::sync::Arc;

const MANY: usize = COMPACTION_ENTRIES + 3;

fn key(number: usize) -> Key {
    Key::new("configmaps", "a", &format!("n{number:05}"))
}

impl Store {
    /// Changes or creates these objects in one transaction.
    fn put(&mut self, numbers: Range<usize>) {
        let value = self.machine.view().revision().0;
        let object =
            encode(&json!({"metadata": {"name": "n", "uid": "u"}, "value": value})).unwrap();
        let writes = numbers.map(|number| Write::Put(key(number), object.clone()));
        self.one(writing(writes.collect())).committed().unwrap();
    }

    fn delete(&mut self, number: usize) {
        let deletion = Transaction::default().delete(key(number));
        self.one(deletion).committed().unwrap();
    }

    /// Compacts everything, and gives the revision that each step reached.
    fn compact(&mut self) -> Vec<u64> {
        let target = self.machine.view().revision();
        let mut steps = Vec::new();
        while self.machine.view().compacted() < target {
            self.run(Command::Compact(target)).committed().unwrap();
            steps.push(self.machine.view().compacted().0);
        }
        steps
    }
}

#[test]
fn a_watch_that_reads_the_store_gets_every_change() {
    let mut store = Store::new();
    let sizes = [1, TRANSACTION_WRITES, 4_096, 2, 4_097, 1];
    for size in sizes {
        store.put(0..size);
    }
    let feed = Feed::new(store.machine.view(), Arc::new(store.machine.past()));
    let mut watch = Arc::new(feed).watch(Revision(0)).unwrap();
    let sets = std::iter::from_fn(|| watch.poll().unwrap()).flatten();
    assert_eq!(sets.map(|set| set.changes.len()).collect::<Vec<_>>(), sizes);
}

#[test]
fn compaction_leaves_only_the_current_objects() {
    let mut store = Store::new();
    store.put(MANY - 3..MANY);
    store.put(0..MANY);
    store.delete(MANY - 1);
    // Servers of all versions must take the same steps.
    assert_eq!(store.compact(), [1, 2, 3]);
    assert_eq!(store.all(Family::History).len(), 0);
    assert_eq!(store.all(Family::Versions).len(), MANY - 1);
}

#[test]
fn a_store_with_a_half_compacted_revision_opens_without_its_deleted_objects() {
    let mut store = Store::new();
    store.put(MANY - 3..MANY);
    let replaced = store.all(Family::Versions);
    store.compact();
    store.put(0..MANY);
    let skipped = store.all(Family::History).split_off(COMPACTION_ENTRIES);
    store.delete(MANY - 1);
    store.compact();
    store.put(MANY - 2..MANY - 1);
    let clean = Family::ALL.map(|family| store.all(family));

    let mut remains = Batch::default();
    for (family, pairs) in [(Family::Versions, replaced), (Family::History, skipped)] {
        for (key, value) in pairs {
            remains.put(family, key.to_vec(), value);
        }
    }
    store.kv.write(remains).unwrap();

    let store = Store::open(store.kv);
    assert!(store.machine.view().get(&key(MANY - 1)).is_none());
    assert!(Family::ALL.map(|family| store.all(family)) == clean);
}
