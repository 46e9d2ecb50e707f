//! A store whose cluster comes to compress holds both forms, and behaves as one that never does.

use crate::store::{Store, entry};
use bytes::Bytes;
use pontoon_fixtures::raise_level;
use pontoon_state::apply::History as _;
use pontoon_state::kv::{Batch, Family, Kv, KvError, Pair};
use pontoon_state::level::{COMPRESSION, TENANTS};
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Command, Key, Machine, MemKv, Transaction, encode};
use pontoon_types::Revision;
use proptest::prelude::*;
use serde_json::json;
use std::sync::Arc;

const TEXT: &str = "a text that repeats";

impl Store {
    fn at(level: u32) -> Self {
        let mut store = Self::new();
        store.through_log(&Command::Transact(raise_level(level)));
        store
    }

    fn upgrade(&mut self, level: u32) {
        let member = Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: "newer".into(),
            level,
            since: String::new(),
        };
        let put = Transaction::default().put(Member::key("1"), member.encoded("1"));
        self.through_log(&Command::Transact(put));
    }

    /// Returns the entry of the log.
    fn through_log(&mut self, command: &Command) -> Bytes {
        let stored = command.encode_for(&self.machine.view());
        self.apply(&[entry(Command::decode(stored.clone()).unwrap())]);
        stored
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
        let entry = store.through_log(&put(resource, 1, 1));
        let versions = store.all(Family::Versions).into_iter();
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
    let start = store.machine.view().revision();
    let delete = Transaction::default().delete(Key::new("configmaps", "n", "1"));
    store.through_log(&put("configmaps", 1, 1));
    store.through_log(&put("configmaps", 1, 2));
    store.through_log(&Command::Transact(delete));
    let kv = Arc::new(WithoutScansOfVersions(store.kv));
    let past = Machine::fork(&store.machine.view(), kv).past();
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
                    store.upgrade(level);
                }
                let key = Key::new("configmaps", "n", &name.to_string());
                store.through_log(&match step {
                    0 => Command::Transact(Transaction::default().delete(key)),
                    1 => Command::Compact(Revision(store.machine.view().revision().0.saturating_sub(name.into()))),
                    _ => put("configmaps", name, number),
                });
            }
        }
        let [plain, mixed] = stores.map(|store| {
            let opened = Machine::open(store.kv.clone()).unwrap();
            let sets = opened.past().changes_after(opened.view().compacted(), 100).unwrap();
            let changes = sets.iter().flat_map(|set| set.changes.clone());
            let changes: Vec<_> = changes.filter(|it| &*it.object().key.resource == "configmaps").collect();
            let keys: Vec<_> = store.all(Family::Versions).into_iter().map(|(key, _)| key).collect();
            (opened.view().list("configmaps", None).cloned().collect::<Vec<_>>(), changes, keys)
        });
        prop_assert_eq!(plain, mixed);
    }
}
