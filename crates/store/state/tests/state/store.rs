//! A state machine with its store in memory.

use bytes::Bytes;
use pontoon_state::apply::Applied;
use pontoon_state::kv::{Family, Kv as _, Pair};
use pontoon_state::{Command, Entry, Machine, MemKv, Outcome, Transaction, Write};
use pontoon_types::Term;
use std::sync::Arc;

pub struct Store {
    pub kv: Arc<MemKv>,
    pub machine: Machine<MemKv>,
}

impl Store {
    pub fn new() -> Self {
        Self::open(Arc::default())
    }

    pub fn open(kv: Arc<MemKv>) -> Self {
        let machine = Machine::open(kv.clone()).unwrap();
        Self { kv, machine }
    }

    pub fn apply(&mut self, entries: &[Entry]) -> Applied {
        let applied = Bytes::from_static(b"applied");
        self.machine.apply(entries, applied).unwrap()
    }

    pub fn run(&mut self, command: Command) -> Outcome {
        self.apply(&[entry(command)]).outcomes.remove(0).unwrap()
    }

    pub fn one(&mut self, transaction: Transaction) -> Outcome {
        self.run(Command::Transact(transaction))
    }

    pub fn all(&self, family: Family) -> Vec<Pair> {
        self.kv.scan(family, &[], None, usize::MAX).unwrap()
    }
}

pub fn entry(command: Command) -> Entry {
    Entry {
        term: Term(1),
        command: Some(command),
    }
}

pub fn transact(transaction: Transaction) -> Entry {
    entry(Command::Transact(transaction))
}

pub fn writing(writes: Vec<Write>) -> Transaction {
    Transaction {
        writes,
        ..Transaction::default()
    }
}
