//! A store whose cluster comes to compress holds both forms, and behaves as one that never does.

use bytes::Bytes;
use pontoon_state::apply::History as _;
use pontoon_state::kv::{Batch, Family, Kv, KvError, Pair};
use pontoon_state::level::{COMPRESSION, TENANTS};
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Command, Entry, Key, Machine, MemKv, Transaction, encode};
use pontoon_types::{Revision, Term};
use proptest::prelude::*;
use serde_json::json;
use std::sync::Arc;

const TEXT: &str = "a text that repeats";

struct Store(Arc<MemKv>, Machine<MemKv>);

impl Store {
    fn at(level: u32) -> Self {
        let kv = Arc::new(MemKv::default());
        let mut store = Self(kv.clone(), Machine::open(kv).unwrap());
        store.set_level(level, "");
        store
    }

    fn set_level(&mut self, level: u32, version: &str) {
        let member = Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: version.into(),
            level,
            since: String::new(),
        };
        let put = Transaction::default().put(Member::key("1"), member.encoded("1"));
        self.run(&Command::Transact(put));
    }

    /// Returns the entry of the log.
    fn run(&mut self, command: &Command) -> Bytes {
        let stored = command.encode_for(&self.1.view());
        let entry = Entry {
            term: Term(1),
            command: Some(Command::decode(stored.clone()).unwrap()),
        };
        self.1.apply(&[entry], Bytes::new()).unwrap();
        stored
    }

    fn values(&self) -> Vec<(Bytes, Bytes)> {
        self.0
            .scan(Family::Versions, &[], None, usize::MAX)
            .unwrap()
    }
}

fn put(resource: &str, name: u8, value: usize) -> Command {
    let object =
        json!({"metadata": {"name": name.to_string()}, "value": value, "text": TEXT.repeat(40)});
    let key = Key::new(resource, "n", &name.to_string());
    Command::Transact(Transaction::default().put(key, encode(&object).unwrap()))
}

#[test]
fn objects_are_compressed_from_the_level_on_but_secrets_never() {
    for (level, resource, is_compressed) in [
        (TENANTS, "configmaps", false),
        (COMPRESSION, "configmaps", true),
        (COMPRESSION, "secrets", false),
    ] {
        let mut store = Store::at(level);
        let entry = store.run(&put(resource, 1, 1));
        let versions = store.values().into_iter();
        let mut versions = versions.filter(|(key, _)| key.starts_with(resource.as_bytes()));
        for stored in [entry, versions.next().unwrap().1] {
            assert_eq!(
                stored.len() < 40 * TEXT.len(),
                is_compressed,
                "{level} {resource}"
            );
        }
    }
}

struct WithoutScansOfVersions(Arc<MemKv>);

impl Kv for WithoutScansOfVersions {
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
        assert_ne!(family, Family::Versions);
        self.0.scan(family, from, until, limit)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.0.write(batch)
    }
}

#[test]
fn past_changes_are_read_by_key_from_the_level_on() {
    let mut store = Store::at(COMPRESSION);
    let start = store.1.view().revision();
    let delete = Transaction::default().delete(Key::new("configmaps", "n", "1"));
    store.run(&put("configmaps", 1, 1));
    store.run(&put("configmaps", 1, 2));
    store.run(&Command::Transact(delete));
    let kv = Arc::new(WithoutScansOfVersions(store.0));
    let past = Machine::fork(&store.1.view(), kv).past();
    let sets = past.changes_after(start, 10).unwrap();
    let changes = sets.iter().flat_map(|set| &set.changes);
    let sides = changes.map(|it| (it.before.is_some(), it.after.is_some()));
    assert!(sides.eq([(false, true), (true, true), (true, false)]));
}

proptest! {
    #[test]
    fn the_past_and_what_compaction_leaves_do_not_depend_on_the_form(
        steps in prop::collection::vec((0..4_u8, 0..3_u8), 1..40),
        upgrade in 0..40_usize,
    ) {
        let mut stores = [Store::at(TENANTS), Store::at(TENANTS)];
        for (number, (step, name)) in steps.into_iter().enumerate() {
            for (store, level) in stores.iter_mut().zip([TENANTS, COMPRESSION]) {
                if number == upgrade {
                    store.set_level(level, "newer");
                }
                let key = Key::new("configmaps", "n", &name.to_string());
                store.run(&match step {
                    0 => Command::Transact(Transaction::default().delete(key)),
                    1 => Command::Compact(Revision(store.1.view().revision().0.saturating_sub(name.into()))),
                    _ => put("configmaps", name, number),
                });
            }
        }
        let [plain, mixed] = stores.map(|store| {
            let opened = Machine::open(store.0.clone()).unwrap();
            let sets = opened.past().changes_after(opened.view().compacted(), 100).unwrap();
            let changes = sets.iter().flat_map(|set| set.changes.clone());
            let changes: Vec<_> = changes.filter(|it| &*it.object().key.resource == "configmaps").collect();
            let keys: Vec<_> = store.values().into_iter().map(|(key, _)| key).collect();
            (opened.view().list("configmaps", None).cloned().collect::<Vec<_>>(), changes, keys)
        });
        prop_assert_eq!(plain, mixed);
    }
}
