//! A start needs memory for the current objects, and not for their past.

use crate::store::Store;
use bytes::Bytes;
use pontoon_state::kv::{Batch, Family, Kv, KvError, Pair};
use pontoon_state::{Key, Machine, MemKv, Transaction, encode};
use serde_json::json;
use std::sync::Arc;

/// Fails a read of more than 2 MiB.
struct SmallReads(Arc<MemKv>);

fn small(pairs: Vec<Pair>) -> Result<Vec<Pair>, KvError> {
    match pairs.iter().map(|(_, value)| value.len()).sum::<usize>() {
        bytes if bytes > 2 << 20 => Err(KvError::Storage(format!("{bytes} bytes at once"))),
        _ => Ok(pairs),
    }
}

impl Kv for SmallReads {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.0.get(family, key)
    }

    fn scan(
        &self,
        family: Family,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Pair>, KvError> {
        small(self.0.scan(family, from, until, limit)?)
    }

    fn page(&self, family: Family, from: &[u8], bytes: usize) -> Result<Vec<Pair>, KvError> {
        small(self.0.page(family, from, bytes)?)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.0.write(batch)
    }
}

#[test]
fn a_start_reads_many_large_versions_in_small_pages() {
    let (mut store, text) = (Store::new(), "x".repeat(300_000));
    for version in 0..20 {
        let name = ["a", "b"][version % 2];
        let object = json!({"metadata": {"name": name}, "version": version, "text": text});
        let key = Key::new("configmaps", "n", name);
        store.one(Transaction::default().put(key, encode(&object).unwrap()));
    }
    let started = Machine::open(Arc::new(SmallReads(store.kv))).unwrap();
    assert_eq!(started.view().digest(), store.machine.view().digest());
}
