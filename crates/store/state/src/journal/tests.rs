#![allow(clippy::unwrap_used)]

use super::*;
use crate::limits::{JOURNAL_BYTES, JOURNAL_ENTRY_BYTES};
use crate::records::Wish;
use crate::{Command, Kv as _, Machine, MemKv, Object, Outcome, Transaction, View, encode};
use pontoon_types::{Revision, Term};
use serde_json::json;
use std::sync::Arc;

const HOUR: i64 = 3_600_000;

fn key(name: &str) -> Key {
    Key::new("configmaps", "n", name)
}

fn put(name: &str, value: &str) -> Transaction {
    let object = json!({"metadata": {"name": name, "uid": name}, "data": {"k": value}});
    Transaction::default().put(key(name), encode(&object).unwrap())
}

fn note(user: &str, tool: &str, time: i64) -> Note {
    let author = Author {
        time,
        user: user.into(),
        tool: tool.into(),
        ..Author::default()
    };
    Note {
        author,
        writes: vec![0],
        ..Note::default()
    }
}

fn noted(mut transaction: Transaction, note: &Note) -> Command {
    transaction.writes.push(note.write());
    Command::Transact(transaction)
}

fn apply(machine: &mut Machine<MemKv>, commands: &[Command]) -> Vec<Option<Outcome>> {
    let entries = commands.iter().map(|command| crate::Entry {
        term: Term(1),
        command: Some(Command::decode(command.encode()).unwrap()),
    });
    let entries: Vec<_> = entries.collect();
    machine.apply(&entries, Bytes::new()).unwrap().outcomes
}

fn all(kv: &Arc<MemKv>) -> Vec<Entry> {
    let entries = Journal::new(kv.clone()).entries(Revision(0)..=Revision(u64::MAX));
    entries.unwrap().map(Result::unwrap).collect()
}

fn pairs(kv: &MemKv) -> Vec<crate::kv::Pair> {
    kv.scan(Family::Meta, &[PREFIX], None, usize::MAX).unwrap()
}

fn story() -> Vec<Command> {
    let mut deletion = note("ann", "kubectl", 3 * HOUR);
    deletion.dependents = vec![key("b").encode().into(), key("none").encode().into()];
    vec![
        noted(put("a", "1"), &note("ann", "kubectl", 1)),
        Command::Transact(put("b", "1")),
        noted(put("a", "2"), &note("bob", "helm", 2)),
        noted(put("a", "2"), &note("bob", "helm", 3)),
        noted(put("c", "1"), &note("ann", "kubectl", 4)),
        noted(Transaction::default().delete(key("a")), &deletion),
    ]
}

#[test]
fn entries_keep_the_old_objects_past_compaction_and_a_restart() {
    let kv = Arc::new(MemKv::default());
    let mut machine = Machine::open(kv.clone()).unwrap();
    apply(&mut machine, &story());
    apply(&mut machine, &[Command::Compact(Revision(5))]);
    assert_eq!(Machine::open(kv.clone()).unwrap().view().len(), 2);
    let (journal, mut seen) = (Journal::new(kv.clone()), Vec::new());
    for entry in all(&kv) {
        for item in &entry.items {
            let [before, after] = [item.before, item.after].map(|body| {
                let json = journal.body(body).unwrap().unwrap_or("{}".into());
                serde_json::from_slice::<serde_json::Value>(&json).unwrap()["data"]["k"].take()
            });
            let (revision, user, name) = (entry.revision, &entry.author.user, &item.key.name);
            let action = item.action;
            seen.push(format!(
                "{revision} {user} {action:?} {name} {before} {after}"
            ));
        }
    }
    let expected = [
        r#"5 ann Deleted a "2" null"#,
        r#"5 ann Cascaded b "1" null"#,
        "4 ann Created c null null",
        r#"3 bob Changed a "1" "2""#,
        "1 ann Created a null null",
    ];
    assert_eq!(seen, expected);
}

#[test]
fn batches_and_restarts_do_not_change_what_is_stored() {
    let (one, other) = (Arc::new(MemKv::default()), Arc::new(MemKv::default()));
    let mut commands = story();
    let expiry = Note {
        expire_before: HOUR,
        ..Note::default()
    };
    commands.push(noted(Transaction::default(), &expiry));
    apply(&mut Machine::open(one.clone()).unwrap(), &commands);
    for command in commands {
        apply(&mut Machine::open(other.clone()).unwrap(), &[command]);
    }
    assert_eq!(pairs(&one), pairs(&other));
    let left: Vec<_> = all(&one).iter().map(|it| (it.revision.0, it.cut)).collect();
    assert_eq!(left, [(5, Some(4))]);
    assert_eq!(pairs(&one).len(), 5, "entry, two bodies, segment, extent");
    assert_eq!(Journal::new(one).extent().unwrap().expired, Some(4));
}

const UUID: &str = "0f8fad5b-d9cb-469f-a165-70867728950e";

fn server_at(id: &str, level: u32) -> Command {
    Command::Transact(crate::level::tests::record(id, Wish::Voter, level))
}

fn create(name: &str, uid: &str) -> Command {
    let object = encode(&json!({"metadata": {"name": name, "uid": uid}})).unwrap();
    let put = Transaction::default().put(key(name), object);
    noted(put, &note("ann", "kubectl", 1))
}

#[test]
fn entries_become_short_with_the_last_server_to_be_upgraded() {
    let kv = Arc::new(MemKv::default());
    let one_batch = [
        server_at("1", crate::level::SHORT_JOURNAL - 1),
        server_at("2", crate::level::SHORT_JOURNAL),
        create("a", UUID),
        server_at("1", crate::level::SHORT_JOURNAL),
        create("b", UUID),
    ];
    apply(&mut Machine::open(kv.clone()).unwrap(), &one_batch);
    let released =
        b"\x08\x03\x12\x10\x08\x01\x12\x03ann\x1a\x07kubectl\x1a\x36\x0a\x0econfigmaps\0n\0a\x1a\x24";
    let values = pairs(&kv);
    assert_eq!(values[0].1, [released, UUID.as_bytes()].concat());
    assert_eq!(values[0].1.len() - values[1].1.len(), 34);
    let binary = b"\x0f\x8f\xad\x5b\xd9\xcb\x46\x9f\xa1\x65\x70\x86\x77\x28\x95\x0e";
    assert!(values[1].1.ends_with(binary));
    let read = all(&kv).into_iter();
    let read = read.map(|it| (it.author, it.items[0].uid.clone()));
    let expected = (note("ann", "kubectl", 1).author, UUID.to_owned());
    assert_eq!(read.collect::<Vec<_>>(), vec![expected; 2]);
}

#[test]
fn a_uid_of_any_spelling_comes_back_from_a_short_entry() {
    let (upper, bare) = (UUID.to_uppercase(), UUID.replace('-', ""));
    for uid in [
        "",
        "sixteen-letters!",
        &upper,
        &bare,
        &format!("{{{UUID}}}"),
        &UUID.replace('-', "0"),
        &UUID.replace("b-", "-b"),
        &UUID.replace("0f", "+f"),
        &UUID.replace("0f", "é"),
        "00000000-0000-0000-0000-000000000000",
        "ffffffff-ffff-ffff-ffff-ffffffffffff",
    ] {
        let kv = Arc::new(MemKv::default());
        let commands = [
            server_at("1", crate::level::SHORT_JOURNAL),
            create("a", uid),
        ];
        apply(&mut Machine::open(kv.clone()).unwrap(), &commands);
        assert_eq!(all(&kv)[0].items[0].uid, uid);
    }
}

#[test]
fn a_note_that_cannot_be_read_refuses_its_transaction() {
    let mut machine = Machine::open(Arc::new(MemKv::default())).unwrap();
    let (json, splice) = (Bytes::from_static(b"\xff"), 0);
    let broken = put("a", "1").put(NOTE.clone(), Encoded { json, splice });
    let outcomes = apply(&mut machine, &[Command::Transact(broken)]);
    assert!(matches!(outcomes[..], [Some(Outcome::Refused(_))]));
}

/// Records the deletion of objects of one MiB each. They share their memory.
fn delete_large(kv: &MemKv, ledger: &mut Ledger, revision: u64, note: Note, count: usize) {
    static JSON: [u8; 1 << 20] = [0; 1 << 20];
    let before = Some(Arc::new(Object {
        key: key("large"),
        revision: Revision(0),
        meta: crate::Meta::default(),
        json: Bytes::from_static(&JSON),
    }));
    let (after, revision) = (None, Revision(revision));
    let (change, mut batch) = (crate::Change { before, after }, Default::default());
    let view = View {
        revision,
        ..View::default()
    };
    ledger.record(
        &mut batch,
        (view.revision, &view),
        note,
        &vec![&change; count],
    );
    ledger.save(&mut batch);
    kv.write(batch).unwrap();
}

#[test]
fn a_flood_stays_within_the_limit_and_pushes_out_only_its_own_entries() {
    let (kv, mut ledger) = (Arc::new(MemKv::default()), Ledger::default());
    delete_large(&kv, &mut ledger, 1, note("ann", "kubectl", 1), 8);
    delete_large(&kv, &mut ledger, 2, note("bob", "kubectl", 2), 2);
    for n in 3..600 {
        // Under many names, each share of the flood is smaller than Ann's.
        let tool = format!("flood-{}", n % 20);
        delete_large(&kv, &mut ledger, n, note("bob", &tool, 3), 1);
    }
    let bytes: usize = pairs(&kv).iter().map(|(k, v)| k.len() + v.len()).sum();
    assert!((JOURNAL_BYTES * 9 / 10..=JOURNAL_BYTES).contains(&(bytes as u64)));
    let kept: Vec<u64> = all(&kv).iter().map(|entry| entry.revision.0).collect();
    assert_eq!((kept[0], &kept[kept.len() - 2..]), (599, &[2, 1][..]));
    assert!(kept[kept.len() - 3] > 400, "the oldest went first");
    assert_eq!(Journal::new(kv).extent().unwrap().crowded_out, Some(3));
}

#[test]
fn an_entry_that_is_too_large_names_all_objects_and_keeps_those_that_fit() {
    let (kv, mut ledger) = (Arc::new(MemKv::default()), Ledger::default());
    delete_large(&kv, &mut ledger, 1, note("ann", "kubectl", 1), 500);
    let items = all(&kv).remove(0).items;
    let kept = items.iter().filter(|item| item.before.is_some()).count();
    assert_eq!((items.len(), kept), (500, JOURNAL_ENTRY_BYTES >> 20));
}
