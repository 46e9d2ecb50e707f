//! Compares the state machine with a simple model: what is committed, refused, remembered and
//! forgotten.

use crate::store::{self, Store, transact, writing};
use bytes::Bytes;
use pontoon_state::apply::History;
use pontoon_state::{
    Command, Done, Entry, Feed, Key, Machine, Outcome, Precondition, Refusal, RequestTag,
    Transaction, View, WatchEnd, Write, encode, invariant,
};
use pontoon_types::{Revision, Term};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

fn key(name: u8) -> Key {
    Key::new(
        if name.is_multiple_of(2) {
            "pods"
        } else {
            "configmaps"
        },
        if name < 4 { "a" } else { "b" },
        &format!("n{name}"),
    )
}

fn object(name: u8, value: u8) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Thing",
        "metadata": {
            "name": format!("n{name}"), "uid": format!("uid-{name}"), "labels": {"value": value.to_string()},
            "ownerReferences": [{"apiVersion": "v1", "kind": "Owner", "name": "o", "uid": format!("owner-{}", value % 3)}],
        },
        "spec": {"nodeName": if value.is_multiple_of(2) { "" } else { "node" }, "value": value},
    })
}

fn put(name: u8, value: u8) -> Write {
    Write::Put(key(name), encode(&object(name, value)).unwrap())
}

#[test]
fn a_transaction_commits_whole_at_one_revision() {
    let mut fixture = Store::new();
    let transaction = writing(vec![put(0, 1), put(1, 1)]);
    let (revision, objects) = fixture.one(transaction).committed().unwrap();
    assert_eq!(revision, Revision(1));
    for object in objects.into_iter().flatten() {
        assert_eq!(object.revision, revision);
        assert_eq!(object.value().unwrap()["metadata"]["resourceVersion"], "1");
    }
}

#[test]
fn each_precondition_refuses_what_does_not_hold_and_nothing_is_changed() {
    let mut fixture = Store::new();
    fixture.one(writing(vec![put(0, 1)]));
    let before = invariant::digest(&fixture.machine.view());
    let failing = [
        Precondition::Absent(key(0)),
        Precondition::Live(key(1)),
        Precondition::Uid(key(0), "another".into()),
        Precondition::Revision(key(0), Revision(7)),
        Precondition::Revision(key(1), Revision(0)),
    ];
    for precondition in failing {
        let transaction = writing(vec![put(2, 1)])
            .require(Precondition::Live(key(0)))
            .require(precondition.clone());
        let outcome = fixture.one(transaction);
        assert!(
            matches!(
                outcome,
                Outcome::Refused(Refusal::Precondition { index: 1, .. })
            ),
            "{precondition:?}"
        );
    }
    assert_eq!(invariant::digest(&fixture.machine.view()), before);
}

#[test]
fn a_plan_of_another_term_is_fenced() {
    let mut fixture = Store::new();
    let fenced = writing(vec![put(0, 1)]).fenced(Term(2));
    assert_eq!(
        fixture.one(fenced),
        Outcome::Refused(Refusal::Fenced {
            planned: Term(2),
            current: Term(1)
        })
    );
}

#[test]
fn malformed_transactions_are_outcomes() {
    let mut fixture = Store::new();
    let mut misplaced = encode(&object(0, 1)).unwrap();
    misplaced.splice = 3;
    let not_json = pontoon_state::encoding::Encoded {
        json: Bytes::from_static(b"{{"),
        splice: 1,
    };
    for writes in [
        vec![put(0, 1), put(0, 2)],
        vec![Write::Put(key(0), misplaced)],
        vec![Write::Put(key(0), not_json)],
        vec![Write::Delete(Key::new("pods", "a", ""))],
        vec![Write::Delete(Key::new("pods", "a\0b", "x"))],
    ] {
        let outcome = fixture.one(writing(writes));
        assert!(
            matches!(outcome, Outcome::Refused(Refusal::Malformed(_))),
            "{outcome:?}"
        );
    }
    assert_eq!(fixture.machine.view().revision(), Revision(0));
}

#[test]
fn writing_what_is_there_takes_no_revision() {
    let mut fixture = Store::new();
    fixture.one(writing(vec![put(0, 1)]));
    let applied = fixture.apply(&[transact(writing(vec![put(0, 1)]))]);
    assert_eq!(
        (applied.view.revision(), applied.changes.len()),
        (Revision(1), 0)
    );
}

#[test]
fn a_request_is_done_once_whatever_came_between_and_told_when() {
    let mut fixture = Store::new();
    let request = writing(vec![put(0, 1)])
        .require(Precondition::Absent(key(0)))
        .once(Some(tag(7)));
    let repeated = Outcome::Refused(Refusal::Repeated(Revision(1)));
    // This also holds within one batch, and before the preconditions are checked.
    let both = fixture.apply(&[transact(request.clone()), transact(request.clone())]);
    assert_eq!(both.outcomes[1], Some(repeated.clone()));
    assert_eq!(both.view.revision(), Revision(1));
    fixture.one(Transaction::default().delete(key(0)));
    assert_eq!(fixture.one(request.clone()), repeated);
    // A restart forgets nothing.
    fixture.machine = Machine::open(fixture.kv.clone()).unwrap();
    assert_eq!(fixture.one(request.clone()), repeated);
    let done = Done {
        what: 7,
        revision: Revision(1),
    };
    assert_eq!(fixture.machine.view().done(&tag(7).id), Some(done));
    assert!(fixture.one(request.once(Some(tag(8)))).committed().is_ok());
}

#[test]
fn what_was_refused_or_changed_nothing_is_not_remembered() {
    let mut fixture = Store::new();
    let absent = Transaction::default()
        .require(Precondition::Live(key(0)))
        .put(key(0), encode(&object(0, 1)).unwrap())
        .once(Some(tag(1)));
    assert!(fixture.one(absent).committed().is_err());
    let nothing = Transaction::default().delete(key(0)).once(Some(tag(2)));
    assert!(fixture.one(nothing).committed().is_ok());
    let view = fixture.machine.view();
    assert_eq!((view.done(&tag(1).id), view.done(&tag(2).id)), (None, None));
}

#[derive(Debug, Clone)]
enum Step {
    Put(u8, u8),
    Delete(u8),
    CreateOnly(u8, u8),
    Both(u8, u8, u8),
    /// A put with the id of this request.
    Once(u8, u8, u8),
    Compact(u8),
}

fn tag(request: u8) -> RequestTag {
    RequestTag {
        id: [request; 16],
        what: request.into(),
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..8_u8, 0..5_u8).prop_map(|(name, value)| Step::Put(name, value)),
        2 => (0..8_u8).prop_map(Step::Delete),
        2 => (0..8_u8, 0..5_u8).prop_map(|(name, value)| Step::CreateOnly(name, value)),
        2 => (0..4_u8, 4..8_u8, 0..5_u8).prop_map(|(one, other, value)| Step::Both(one, other, value)),
        3 => (0..8_u8, 0..5_u8, 0..12_u8).prop_map(|(name, value, request)| Step::Once(name, value, request)),
        1 => (0..100_u8).prop_map(Step::Compact),
    ]
}

fn entry(step: &Step, view_revision: Revision) -> Entry {
    match step {
        Step::Put(name, value) => transact(writing(vec![put(*name, *value)])),
        Step::Delete(name) => transact(writing(vec![Write::Delete(key(*name))])),
        Step::CreateOnly(name, value) => {
            transact(writing(vec![put(*name, *value)]).require(Precondition::Absent(key(*name))))
        }
        Step::Both(one, other, value) => {
            transact(writing(vec![put(*one, *value), put(*other, *value)]))
        }
        Step::Once(name, value, request) => {
            transact(writing(vec![put(*name, *value)]).once(Some(tag(*request))))
        }
        Step::Compact(percent) => {
            let target = view_revision.0 * u64::from(*percent) / 100;
            store::entry(Command::Compact(Revision(target)))
        }
    }
}

/// The model: the stored values by key, and the requests that were done.
fn model(model: &mut BTreeMap<Key, u8>, done: &mut BTreeSet<u8>, step: &Step) {
    match step {
        Step::Once(name, value, request) => {
            // A request that changes nothing does not count as done.
            if !done.contains(request) && model.insert(key(*name), *value) != Some(*value) {
                done.insert(*request);
            }
        }
        Step::Put(name, value) => drop(model.insert(key(*name), *value)),
        Step::Delete(name) => drop(model.remove(&key(*name))),
        Step::CreateOnly(name, value) => drop(model.entry(key(*name)).or_insert(*value)),
        Step::Both(one, other, value) => {
            model.insert(key(*one), *value);
            model.insert(key(*other), *value);
        }
        Step::Compact(_) => {}
    }
}

fn values(view: &View) -> BTreeMap<Key, u8> {
    view.iter()
        .map(|object| {
            (
                object.key.clone(),
                u8::try_from(object.value().unwrap()["spec"]["value"].as_u64().unwrap()).unwrap(),
            )
        })
        .collect()
}

fn drain(feed: &Arc<Feed>, after: Revision) -> Result<Vec<(Revision, usize)>, WatchEnd> {
    let mut watch = feed.watch(after)?;
    let mut seen = Vec::new();
    while let Some(sets) = watch.poll()? {
        seen.extend(sets.iter().map(|set| (set.revision, set.changes.len())));
    }
    Ok(seen)
}

proptest! {
    #[test]
    fn the_machine_follows_the_model_and_reloads_as_it_was(steps in proptest::collection::vec(step(), 1..60)) {
        let mut fixture = Store::new();
        let (mut expected, mut done) = (BTreeMap::new(), BTreeSet::new());
        for step in &steps {
            let revision = fixture.machine.view().revision();
            fixture.apply(&[entry(step, revision)]);
            model(&mut expected, &mut done, step);
            let view = fixture.machine.view();
            prop_assert_eq!(values(&view), expected.clone());
            let known = (0..12).filter(|request| view.done(&tag(*request).id).is_some());
            prop_assert_eq!(known.collect::<BTreeSet<u8>>(), done.clone());
            prop_assert_eq!(invariant::violations(&view), Vec::<String>::new());
        }
        let reloaded = Machine::open(fixture.kv.clone()).unwrap();
        prop_assert_eq!(invariant::digest(&reloaded.view()), invariant::digest(&fixture.machine.view()));
        prop_assert_eq!(reloaded.applied().unwrap(), Some(Bytes::from_static(b"applied")));
    }

    #[test]
    fn batches_do_not_matter(steps in proptest::collection::vec(step(), 1..40), cuts in proptest::collection::vec(1..6_usize, 1..40)) {
        let (mut one, mut other) = (Store::new(), Store::new());
        let mut entries = Vec::new();
        for step in &steps {
            let next = entry(step, one.machine.view().revision());
            one.apply(std::slice::from_ref(&next));
            entries.push(next);
        }
        let mut rest = entries.as_slice();
        for cut in cuts.iter().cycle() {
            if rest.is_empty() { break; }
            let alone = |entry: &Entry| matches!(entry.command, Some(Command::Compact(_)));
            let next = rest.iter().position(alone).map_or(rest.len(), |at| at.max(1));
            let (batch, after) = rest.split_at((*cut).min(next));
            other.apply(batch);
            rest = after;
        }
        prop_assert_eq!(invariant::digest(&one.machine.view()), invariant::digest(&other.machine.view()));
    }

    #[test]
    fn a_watch_from_any_retained_revision_sees_every_later_change_once_in_order(
        steps in proptest::collection::vec(step(), 1..50), at in 0..50_usize,
    ) {
        let mut fixture = Store::new();
        let mut committed: Vec<(Revision, usize)> = Vec::new();
        let mut feed = None;
        for (index, step) in steps.iter().enumerate() {
            if index == at.min(steps.len() - 1) {
                // Earlier changes come from the store, later ones from memory.
                feed = Some(Arc::new(Feed::new(fixture.machine.view(), Arc::new(fixture.machine.past()))));
            }
            let revision = fixture.machine.view().revision();
            let applied = fixture.apply(&[entry(step, revision)]);
            committed.extend(applied.changes.iter().map(|set| (set.revision, set.changes.len())));
            if let Some(feed) = &feed {
                feed.publish(applied.view, applied.changes);
            }
        }
        let feed = feed.unwrap();
        let compacted = fixture.machine.view().compacted();
        for after in 0..=fixture.machine.view().revision().0 {
            let expected: Vec<_> = committed.iter().filter(|(revision, _)| revision.0 > after).copied().collect();
            match drain(&feed, Revision(after)) {
                Ok(seen) => prop_assert_eq!(seen, expected),
                Err(WatchEnd::Expired(_)) => prop_assert!(after < compacted.0),
                Err(other) => prop_assert!(false, "{other}"),
            }
        }
    }

    #[test]
    fn the_past_is_as_it_was_until_it_is_compacted(steps in proptest::collection::vec(step(), 1..50)) {
        let mut fixture = Store::new();
        let mut past: Vec<(Revision, BTreeMap<Key, u8>)> = vec![(Revision(0), BTreeMap::new())];
        for step in &steps {
            let revision = fixture.machine.view().revision();
            fixture.apply(&[entry(step, revision)]);
            let view = fixture.machine.view();
            if view.revision() > past.last().unwrap().0 {
                past.push((view.revision(), values(&view)));
            }
        }
        let history = fixture.machine.past();
        for (revision, expected) in past.into_iter().filter(|(revision, _)| *revision >= fixture.machine.view().compacted()) {
            let mut found = BTreeMap::new();
            for resource in ["pods", "configmaps"] {
                let mut after = None;
                loop {
                    let page = history.list_at(resource, None, after.as_ref(), 2, revision).unwrap();
                    let Some(last) = page.last() else { break };
                    after = Some(last.key.clone());
                    for object in page {
                        let alone = history.get_at(&object.key, revision).unwrap();
                        prop_assert_eq!(alone.as_ref(), Some(&object));
                        found.insert(object.key.clone(), u8::try_from(object.value().unwrap()["spec"]["value"].as_u64().unwrap()).unwrap());
                    }
                }
            }
            prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_view_answers_as_a_scan_would(steps in proptest::collection::vec(step(), 1..40), value in 0..5_u8) {
        let mut fixture = Store::new();
        for step in &steps {
            let revision = fixture.machine.view().revision();
            fixture.apply(&[entry(step, revision)]);
        }
        let view = fixture.machine.view();
        let scan = |wanted: &dyn Fn(&pontoon_state::Object) -> bool| -> Vec<Key> {
            view.iter().filter(|object| wanted(object)).map(|object| object.key.clone()).collect()
        };
        let keys = |objects: Vec<&Arc<pontoon_state::Object>>| -> Vec<Key> { objects.into_iter().map(|object| object.key.clone()).collect() };
        let label = value.to_string();
        for namespace in [None, Some("a"), Some("b"), Some("c")] {
            let within = |object: &pontoon_state::Object| namespace.is_none_or(|namespace| &*object.key.namespace == namespace);
            prop_assert_eq!(keys(view.list("pods", namespace).collect()), scan(&|object| &*object.key.resource == "pods" && within(object)));
            prop_assert_eq!(view.count("pods", namespace), view.list("pods", namespace).count());
            prop_assert_eq!(
                keys(view.labelled("configmaps", namespace, "value", &label).collect()),
                scan(&|object| &*object.key.resource == "configmaps" && within(object) && object.meta.labels["value"].as_ref() == label)
            );
        }
        prop_assert_eq!(keys(view.on_node("node").collect()), scan(&|object| object.meta.node.as_deref() == Some("node")));
        prop_assert_eq!(keys(view.owned_by("owner-1").collect()), scan(&|object| &*object.meta.owners[0].uid == "owner-1"));
        let in_a: Vec<_> = ["configmaps", "pods"].into_iter().filter(|resource| view.count(resource, Some("a")) > 0).collect();
        prop_assert_eq!(view.resources_in("a").iter().map(|name| name.to_string()).collect::<Vec<_>>(), in_a);
    }

    #[test]
    fn commands_survive_the_log_and_damage_never_panics(steps in proptest::collection::vec(step(), 1..8), flip in any::<(usize, u8)>()) {
        for step in &steps {
            let command = entry(step, Revision(3)).command.unwrap();
            let bytes = command.encode();
            prop_assert_eq!(&Command::decode(bytes.clone()).unwrap(), &command);
            let mut damaged = bytes.to_vec();
            if !damaged.is_empty() {
                let at = flip.0 % damaged.len();
                damaged[at] ^= flip.1;
            }
            if let Ok(command) = Command::decode(damaged.into()) {
                Store::new().apply(&[store::entry(command)]);
            }
        }
    }
}

#[test]
fn a_live_watcher_that_falls_behind_what_memory_keeps_is_ended() {
    let mut fixture = Store::new();
    let feed = Arc::new(Feed::new(
        fixture.machine.view(),
        Arc::new(fixture.machine.past()),
    ));
    let mut watch = feed.watch(Revision(0)).unwrap();
    let write = |fixture: &mut Store, value: u8| {
        let applied = fixture.apply(&[transact(writing(vec![put(0, value)]))]);
        feed.publish(applied.view, applied.changes);
    };
    write(&mut fixture, 1);
    assert_eq!(watch.poll().unwrap().unwrap().len(), 1);
    for turn in 0..=pontoon_state::limits::FEED_REVISIONS {
        write(&mut fixture, if turn.is_multiple_of(2) { 2 } else { 1 });
    }
    assert!(matches!(watch.poll(), Err(WatchEnd::Expired(Revision(1)))));
}
