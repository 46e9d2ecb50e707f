//! Compares a restored store with the store that was backed up. The objects are the same, and
//! nothing of the old history is left.

use futures::executor::block_on;
use pontoon_fixtures::Store as _;
use pontoon_state::apply::PastError;
use pontoon_state::records::{self, Member, Record as _, Revocation, Token, Wish};
use pontoon_state::{
    Command, Digest, Key, Object, Origin, Outcome, Precondition, Refusal, Replica as _,
    RestoreError, Restoring, Solo, Transaction, View, WatchEnd, encode, epoch, invariant,
};
use pontoon_types::Revision;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::sync::Arc;

fn begin_at(solo: &Solo, revision: Revision) {
    let outcome = block_on(solo.submit(Command::Begin(revision)));
    outcome.unwrap().committed().unwrap();
}

fn config_map(name: &str, value: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": name, "uid": format!("uid-{name}"), "labels": {"value": value}},
        "data": {"value": value, "half": 0.5, "metadata": {"resourceVersion": "7"}},
    })
}

fn put(solo: &Solo, name: &str, value: &str) -> Revision {
    let object = encode(&config_map(name, value)).unwrap();
    solo.commit(Transaction::default().put(Key::new("configmaps", "a", name), object))
}

fn member(wish: Wish) -> Member {
    Member {
        wish,
        peer_address: "10.0.0.1:6444".into(),
        api_address: "10.0.0.1:6443".into(),
        version: "1".into(),
        level: 1,
        since: String::new(),
    }
}

fn origin(view: &View) -> Origin {
    let ids = records::members(view).into_iter().map(|(id, _)| id);
    Origin {
        revision: view.revision(),
        digest: view.objects_digest(),
        last_member: ids.max().unwrap_or(1),
    }
}

fn begin(view: &View) -> Revision {
    epoch::next(view.revision(), 1_800_000_000, 1_800_000_000).unwrap()
}

/// Restores a backup of `view`.
fn restored(view: &View) -> Arc<Solo> {
    let solo = Solo::new();
    begin_at(&solo, begin(view));
    let mut restoring = Restoring::new(origin(view));
    for object in view.iter() {
        let added = restoring.add(object.key.clone(), object.revision, object.json.clone());
        if let Some(full) = added.unwrap() {
            solo.commit(full);
        }
    }
    let last = restoring.finish(&member(Wish::Voter)).unwrap();
    solo.commit(last);
    solo
}

fn without_revision(object: &Object) -> Value {
    let mut value = object.value().unwrap();
    value["metadata"]
        .as_object_mut()
        .unwrap()
        .remove("resourceVersion");
    value
}

#[test]
fn nothing_that_the_old_history_handed_out_holds_in_the_restored_one() {
    let old = Solo::new();
    let first = put(&old, "x", "1");
    let second = put(&old, "x", "2");
    put(&old, "y", "1");
    let backup = old.view();
    // This write is lost with the old cluster, but clients have seen it.
    let lost = put(&old, "x", "3");
    let new = restored(&backup);
    let view = new.view();
    let key = Key::new("configmaps", "a", "x");
    for known in [
        Revision(0),
        first,
        second,
        backup.revision(),
        lost,
        Revision(lost.0 + (1 << 40)),
    ] {
        assert!(known < view.compacted());
        assert!(
            matches!(new.watch(known), Err(WatchEnd::Expired(_))),
            "a watch from {known}"
        );
        let page = new.history().list_at("configmaps", None, None, 10, known);
        assert!(
            matches!(page, Err(PastError::Compacted(_))),
            "a page at {known}"
        );
        let read = new.history().get_at(&key, known);
        assert!(
            matches!(read, Err(PastError::Compacted(_))),
            "a read at {known}"
        );
        let write = Transaction::default()
            .require(Precondition::Revision(key.clone(), known))
            .delete(key.clone());
        let refused = block_on(new.propose(write)).unwrap();
        assert!(
            matches!(refused, Outcome::Refused(Refusal::Precondition { .. })),
            "a write against {known}"
        );
    }
    let found = view.get(&key).unwrap();
    assert_eq!(without_revision(found), config_map("x", "2"));
    assert!(found.revision > begin(&backup));
    // Watches work in the restored history.
    let mut watch = new.watch(view.revision()).unwrap();
    let next = put(&new, "z", "1");
    assert_eq!(watch.poll().unwrap().unwrap()[0].revision, next);
}

#[test]
fn a_history_begins_elsewhere_only_where_nothing_was_written() {
    let refused = |solo: &Solo, at: u64| {
        let outcome = block_on(solo.submit(Command::Begin(Revision(at)))).unwrap();
        assert!(
            matches!(outcome, Outcome::Refused(Refusal::Malformed(_))),
            "{outcome:?}"
        );
    };
    let solo = Solo::new();
    refused(&solo, 0);
    refused(&solo, 1 << 53);
    begin_at(&solo, Revision(1 << 40));
    assert_eq!(
        (solo.view().revision(), solo.view().compacted()),
        (Revision(1 << 40), Revision(1 << 40))
    );
    assert_eq!(put(&solo, "x", "1"), Revision((1 << 40) + 1));
    refused(&solo, 1 << 41);
    let used = Solo::new();
    put(&used, "x", "1");
    refused(&used, 1 << 40);
    let command = Command::Begin(Revision(1 << 40));
    assert_eq!(Command::decode(command.encode()).unwrap(), command);
}

#[test]
fn old_members_are_removed_tokens_are_gone_and_revocations_stay() {
    let old = Solo::new();
    let token = Token {
        role: "server".into(),
        hash: "00".into(),
        expires: "2030-01-01T00:00:00Z".into(),
        node_name: String::new(),
        used_by: String::new(),
        attempt: String::new(),
    };
    let revocation = Revocation {
        before: "2026-01-01T00:00:00Z".into(),
        reason: "stolen".into(),
        until: String::new(),
        by: String::new(),
    };
    let mut write = Transaction::default()
        .put(Token::key("t"), token.encoded("t"))
        .put(Revocation::key("node/a"), revocation.encoded("node/a"));
    for (id, wish) in [
        ("9", Wish::Voter),
        ("10", Wish::Learner),
        ("2", Wish::Removed),
    ] {
        write = write.put(Member::key(id), member(wish).encoded(id));
    }
    old.commit(write);
    let view = restored(&old.view()).view();
    let wishes: Vec<_> = records::members(&view)
        .into_iter()
        .map(|(id, member)| (id, member.wish))
        .collect();
    let gone = Wish::Removed;
    assert_eq!(
        wishes,
        [(2, gone), (9, gone), (10, gone), (11, Wish::Voter)]
    );
    assert_eq!(Token::all(&view).count(), 0);
    assert_eq!(
        Revocation::all(&view).collect::<Vec<_>>(),
        [("node/a".to_owned(), revocation)]
    );
}

#[test]
fn what_is_not_a_view_is_refused() {
    let old = Solo::new();
    put(&old, "x", "1");
    put(&old, "y", "1");
    let view = old.view();
    let objects: Vec<Arc<Object>> = view.iter().cloned().collect();
    let add = |restoring: &mut Restoring, object: &Object| {
        restoring.add(object.key.clone(), object.revision, object.json.clone())
    };
    // One object is missing.
    let mut restoring = Restoring::new(origin(&view));
    add(&mut restoring, &objects[0]).unwrap();
    let error = restoring.finish(&member(Wish::Voter)).unwrap_err();
    assert!(matches!(error, RestoreError::Digest { .. }), "{error}");
    // One object comes twice, or too early.
    let mut restoring = Restoring::new(origin(&view));
    add(&mut restoring, &objects[1]).unwrap();
    for object in &objects {
        let error = add(&mut restoring, object).unwrap_err().to_string();
        assert!(error.contains("out of order"), "{error}");
    }
    let refused = |change: fn(&mut Object), words: &str| {
        let mut object = (*objects[0]).clone();
        change(&mut object);
        let error = add(&mut Restoring::new(origin(&view)), &object)
            .unwrap_err()
            .to_string();
        assert!(error.contains(words), "{words:?} is to be in {error}");
    };
    refused(
        |object| object.revision = Revision(9),
        "newer than the backup",
    );
    refused(
        |object| object.revision = Revision(2),
        "not the one it was stored at",
    );
    refused(|object| object.json = "{".into(), "cannot be read");
    refused(
        |object| object.key = Key::new("", "a", "x"),
        "cannot be a key",
    );
    refused(
        |object| {
            object.key = Member::key("7");
            object.json = "{\"metadata\":{\"resourceVersion\":\"1\",\"name\":\"7\"}}".into();
        },
        "no member that the backup knows",
    );
}

#[test]
#[allow(deprecated)]
fn a_digest_stands_for_every_object_walked_over_in_pieces() {
    let old = Solo::new();
    for name in ["a", "b", "c", "d", "e"] {
        put(&old, name, "1");
    }
    let view = old.view();
    let (mut digest, mut last, mut count) = (Digest::default(), None, 0);
    loop {
        let piece: Vec<Arc<Object>> = view.behind(last.as_ref()).take(2).cloned().collect();
        let Some(end) = piece.last() else { break };
        last = Some(end.key.clone());
        count += piece.len();
        piece.iter().for_each(|object| digest.add(object));
    }
    assert_eq!((digest, count), (view.objects_digest(), view.len()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn a_restored_store_holds_the_same_objects_under_later_revisions(writes in prop::collection::vec((0_u8..40, 0_u8..4), 1..80)) {
        let old = Solo::new();
        for (name, value) in writes {
            if value == 0 {
                old.remove(Key::new("configmaps", "a", &format!("n{name}")));
            } else {
                put(&old, &format!("n{name}"), &value.to_string());
            }
        }
        let before = old.view();
        let after = restored(&before).view();
        let kept: Vec<(Key, Value)> = before.iter().map(|object| (object.key.clone(), without_revision(object))).collect();
        let found: Vec<(Key, Value)> = after
            .iter()
            .filter(|object| *object.key.resource != *records::MEMBERS)
            .map(|object| (object.key.clone(), without_revision(object)))
            .collect();
        prop_assert_eq!(kept, found);
        prop_assert!(after.iter().all(|object| object.revision > after.compacted() && object.revision <= after.revision()));
        prop_assert!(after.compacted() > before.revision());
        prop_assert_eq!(invariant::violations(&after), Vec::<String>::new());
    }
}
