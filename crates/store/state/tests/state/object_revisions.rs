//! Each change of a transaction has its own revision, and nobody sees a part of a transaction.

use crate::store::{Store, transact, writing};
use pontoon_fixtures::raise_level;
use pontoon_state::apply::History as _;
use pontoon_state::kv::{Batch, Family, Kv as _};
use pontoon_state::level::LEVEL;
use pontoon_state::{Command, Feed, Key, Machine, Precondition, Transaction, Write, encode};
use pontoon_types::Revision;
use proptest::prelude::*;
use serde_json::json;
use std::sync::Arc;

fn key(name: u8) -> Key {
    Key::new("pods", "n", &name.to_string())
}

fn put(name: u8, value: u8) -> Write {
    let object =
        json!({"metadata": {"name": name.to_string()}, "text": value.to_string().repeat(300)});
    Write::Put(key(name), encode(&object).unwrap())
}

/// Its next transaction begins at revision 2.
fn upgraded() -> Store {
    let mut store = Store::new();
    store.one(raise_level(LEVEL));
    store
}

/// Each change after a revision: its own revision, that of its transaction, and its object.
fn watched(feed: &Arc<Feed>, after: u64) -> Vec<(u64, u64, Key)> {
    let mut watch = feed.watch(Revision(after)).unwrap();
    let (mut previous, mut seen) = (watch.revision(), Vec::new());
    while let Some(sets) = watch.poll().unwrap() {
        for set in sets {
            for (index, change) in set.changes.iter().enumerate() {
                let own = set.revision_of(previous, index);
                seen.push((own.0, set.revision.0, change.object().key.clone()));
            }
            previous = set.revision;
        }
    }
    seen
}

fn transactions() -> impl Strategy<Value = Vec<Transaction>> {
    let writes = proptest::collection::btree_map(0..5_u8, 0..3_u8, 1..5).prop_map(|writes| {
        let write = |(name, value)| match value {
            0 => Write::Delete(key(name)),
            _ => put(name, value),
        };
        writing(writes.into_iter().map(write).collect())
    });
    proptest::collection::vec(writes, 1..8)
}

proptest! {
    #[test]
    fn a_watch_resumes_after_any_change_from_memory_and_from_disk(log in transactions()) {
        let mut store = upgraded();
        let live = Arc::new(Feed::new(store.machine.view(), Arc::new(store.machine.past())));
        let applied = store.apply(&Vec::from_iter(log.into_iter().map(transact)));
        live.publish(applied.view, applied.changes);
        let reopened = Machine::open(store.kv).unwrap();
        let stored = Arc::new(Feed::new(reopened.view(), Arc::new(reopened.past())));
        let all = watched(&live, 1);
        prop_assert!(all.is_sorted_by(|one, next| one.0 < next.0));
        for feed in [&live, &stored] {
            for (index, (own, transaction, _)) in all.iter().enumerate() {
                prop_assert_eq!(&watched(feed, *own)[..], &all[index + 1..]);
                let first = all.iter().position(|it| it.1 == *transaction).unwrap();
                prop_assert_eq!(&watched(feed, transaction - 1)[..], &all[first..]);
            }
        }
    }

    #[test]
    fn reads_and_compactions_keep_to_whole_transactions(log in transactions(), cut in 1..30_u64) {
        let mut store = upgraded();
        let mut views = vec![store.machine.view()];
        views.extend(log.into_iter().map(|it| store.apply(&[transact(it)]).view));
        views.dedup_by_key(|view| view.revision());
        store.run(Command::Compact(Revision(cut)));
        let reopened = Machine::open(store.kv).unwrap();
        let kept = views.iter().rposition(|view| view.revision().0 <= cut).unwrap();
        prop_assert_eq!(reopened.view().compacted(), views[kept].revision());
        for pair in views[kept..].windows(2) {
            let end = pair[1].revision().0;
            for at in pair[0].revision().0..=end {
                let is_before = at == pair[0].revision().0 || at == end - 1;
                let expected = pair[usize::from(!is_before)].list("pods", None).cloned();
                let found = reopened.past().list_at("pods", None, None, 10, Revision(at));
                prop_assert_eq!(found.unwrap(), Vec::from_iter(expected), "at {}", at);
            }
        }
    }
}

#[test]
fn the_revision_of_a_transaction_stays_a_precondition_after_compaction_and_restart() {
    let mut store = upgraded();
    let outcome = store.one(writing(vec![put(1, 1), put(2, 1), put(3, 1)]));
    let (revision, objects) = outcome.committed().unwrap();
    let own = Vec::from_iter(objects.iter().flatten().map(|it| it.revision.0));
    assert_eq!((revision.0, own), (5, vec![2, 3, 5]));
    let holding = |store: &mut Store| {
        Vec::from_iter((1..=6).filter(|revision| {
            let condition = Precondition::Revision(key(1), Revision(*revision));
            let outcome = store.one(Transaction::default().require(condition));
            outcome.committed().is_ok()
        }))
    };
    assert_eq!(holding(&mut store), [2, 5]);
    store.run(Command::Compact(revision));
    let mut store = Store::open(store.kv);
    assert_eq!(holding(&mut store), [2, 5]);
    store.one(writing(vec![put(1, 2)]));
    assert_eq!(holding(&mut store), [6]);
}

#[test]
fn objects_share_a_revision_until_the_last_server_is_upgraded_however_the_log_is_batched() {
    let pair = |value| writing(vec![put(1, value), put(2, value)]);
    let log = [raise_level(11), pair(1), raise_level(LEVEL), pair(2)].map(transact);
    for size in 1..=log.len() {
        let mut store = Store::new();
        for batch in log.chunks(size) {
            store.apply(batch);
        }
        let reopened = Machine::open(store.kv).unwrap();
        let feed = Arc::new(Feed::new(reopened.view(), Arc::new(reopened.past())));
        let pods = watched(&feed, 0)
            .into_iter()
            .filter(|it| &*it.2.resource == "pods");
        let revisions = Vec::from_iter(pods.map(|(own, transaction, _)| (own, transaction)));
        assert_eq!(
            revisions,
            [(2, 2), (2, 2), (5, 7), (7, 7)],
            "batches of {size}"
        );
    }
}

#[test]
fn a_store_that_lost_any_change_of_a_transaction_does_not_open() {
    for lost in 1..=3 {
        let mut store = upgraded();
        store.one(writing(vec![put(1, 1), put(2, 1), put(3, 1)]));
        let mut batch = Batch::default();
        batch.delete(Family::History, store.all(Family::History)[lost].0.to_vec());
        store.kv.write(batch).unwrap();
        assert!(Machine::open(store.kv).is_err(), "change {lost}");
    }
}
