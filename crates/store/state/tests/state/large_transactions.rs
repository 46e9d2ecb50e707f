//! A transaction may have more writes than the store reads or compacts at once. It stays whole.

use bytes::Bytes;
use pontoon_state::kv::{Batch, Family, Kv, Pair};
use pontoon_state::limits::{COMPACTION_ENTRIES, TRANSACTION_WRITES};
use pontoon_state::{Command, Entry, Feed, Key, Machine, MemKv, Transaction, Write, encode};
use pontoon_types::{Revision, Term};
use serde_json::json;
use std::ops::Range;
use std::sync::Arc;

const MANY: usize = COMPACTION_ENTRIES + 3;

struct Store {
    kv: Arc<MemKv>,
    machine: Machine<MemKv>,
}

fn key(number: usize) -> Key {
    Key::new("configmaps", "a", &format!("n{number:05}"))
}

impl Store {
    fn open(kv: Arc<MemKv>) -> Self {
        let machine = Machine::open(kv.clone()).unwrap();
        Self { kv, machine }
    }

    fn run(&mut self, command: Command) {
        let entry = Entry {
            term: Term(1),
            command: Some(command),
        };
        let mut applied = self.machine.apply(&[entry], Bytes::new()).unwrap();
        let outcome = applied.outcomes.pop().flatten().unwrap();
        outcome.committed().unwrap();
    }

    /// Changes or creates these objects in one transaction.
    fn put(&mut self, numbers: Range<usize>) {
        let value = self.machine.view().revision().0;
        let object =
            encode(&json!({"metadata": {"name": "n", "uid": "u"}, "value": value})).unwrap();
        let writes = numbers.map(|number| Write::Put(key(number), object.clone()));
        self.run(Command::Transact(Transaction {
            writes: writes.collect(),
            ..Transaction::default()
        }));
    }

    fn delete(&mut self, number: usize) {
        self.run(Command::Transact(
            Transaction::default().delete(key(number)),
        ));
    }

    /// Compacts everything, and gives the revision that each step reached.
    fn compact(&mut self) -> Vec<u64> {
        let target = self.machine.view().revision();
        let mut steps = Vec::new();
        while self.machine.view().compacted() < target {
            self.run(Command::Compact(target));
            steps.push(self.machine.view().compacted().0);
        }
        steps
    }

    fn all(&self, family: Family) -> Vec<Pair> {
        self.kv.scan(family, &[], None, usize::MAX).unwrap()
    }
}

#[test]
fn a_watch_that_reads_the_store_gets_every_change() {
    let mut store = Store::open(Arc::default());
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
    let mut store = Store::open(Arc::default());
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
    let mut store = Store::open(Arc::default());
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
