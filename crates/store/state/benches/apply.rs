//! Measures how long a replica needs to apply a write, without the disk, on one core. The writes
//! create small objects, each with a request id, in batches as on a busy cluster.
//!
//! `cargo bench -p pontoon-state`
#![allow(missing_docs)]

use bytes::Bytes;
use pontoon_state::kv::{Batch, Pair};
use pontoon_state::{
    Command, Entry, Family, Kv, KvError, Machine, Precondition, RequestTag, Transaction, View,
    encode,
};
use pontoon_types::Term;
use serde_json::json;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

const WRITES: u64 = 400_000;
/// The writes that are measured: the last ones.
const MEASURED: u64 = 100_000;
/// Entries that are applied together.
const BATCH: u64 = 64;
/// Clients that write at the same time. Names are out of order by up to this number.
const WRITERS: u64 = 1_024;
/// Views that readers and watchers still hold.
const HELD: usize = 8;

/// A store that accepts every write and keeps nothing.
#[derive(Debug)]
struct Sink;

impl Kv for Sink {
    fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, KvError> {
        Ok(None)
    }

    fn scan(&self, _: Family, _: &[u8], _: Option<&[u8]>, _: usize) -> Result<Vec<Pair>, KvError> {
        Ok(Vec::new())
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        std::hint::black_box(batch);
        Ok(())
    }
}

/// The processor time of this thread.
fn on_core() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat");
    let text = text.expect("Linux counts time per thread");
    let nanos = text.split(' ').next().and_then(|first| first.parse().ok());
    Duration::from_nanos(nanos.expect("the first field is nanoseconds"))
}

fn write(nth: u64) -> Entry {
    // Permutes each group of names.
    let name = format!("k{:08}", nth - nth % WRITERS + (nth * 389) % WRITERS);
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {
            "name": name, "namespace": "bench", "uid": format!("8e1b8a1c-0000-4000-8000-{nth:012}"),
            "creationTimestamp": "2026-12-18T00:00:00Z",
        },
        "data": {"value": "x".repeat(256)},
    });
    let id = (u128::from(nth + 1)).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let key = pontoon_state::Key::new("configmaps", "bench", &name);
    let transaction = Transaction::default()
        .once(Some(RequestTag {
            id: id.to_be_bytes(),
            what: nth,
        }))
        .require(Precondition::Absent(key.clone()))
        .put(key, encode(&object).expect("it has metadata"));
    // Decodes the command as if it came from the log.
    let command = Command::decode(Command::Transact(transaction).encode());
    Entry {
        term: Term(1),
        command: Some(command.expect("it was just encoded")),
    }
}

fn main() {
    let mut machine = Machine::open(Arc::new(Sink)).expect("an empty store opens");
    let mut held: VecDeque<Arc<View>> = VecDeque::new();
    let mut measured = Duration::ZERO;
    for first in (0..WRITES).step_by(usize::try_from(BATCH).expect("a small number")) {
        let entries: Vec<Entry> = (first..first + BATCH).map(write).collect();
        let begun = on_core();
        let applied = machine
            .apply(&entries, Bytes::new())
            .expect("the sink takes all");
        held.push_back(applied.view.clone());
        if held.len() > HELD {
            held.pop_front();
        }
        drop(applied);
        if first >= WRITES - MEASURED {
            measured += on_core() - begun;
        }
    }
    assert_eq!(machine.view().len() as u64, WRITES);
    println!(
        "applying a write, {WRITES} objects in the end: {:.2} µs",
        measured.as_secs_f64() * 1e6 / MEASURED as f64
    );
}
