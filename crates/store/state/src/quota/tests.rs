#![allow(clippy::unwrap_used)]

use super::*;
use crate::journal::Note;
use crate::level::{LEVEL, tests::record};
use crate::records::Wish;
use crate::{Key, RequestTag, Solo, encode, invariant};
use futures::executor::block_on;
use pontoon_types::Term;
use serde_json::{Value, json};

const QUOTA: u64 = 4 << 20;
const LARGE: usize = 100_000;

fn setting(bytes: u64) -> Capacity {
    let source = Source::Setting;
    Capacity { bytes, source }
}

fn store() -> Arc<Solo> {
    let store = Solo::new();
    assert!(takes(&store, record("1", Wish::Voter, LEVEL)));
    enforce(&store, QUOTA);
    store
}

fn enforce(store: &Solo, bytes: u64) {
    store.quota().unwrap().enforce(1, setting(bytes));
}

fn write(resource: &str, metadata: Value, bytes: usize, name: &str) -> Transaction {
    let object = json!({"metadata": metadata, "data": "x".repeat(bytes)});
    Transaction::default().put(Key::new(resource, "shop", name), encode(&object).unwrap())
}

fn put(resource: &str, name: &str, bytes: usize) -> Transaction {
    write(resource, json!({"name": name}), bytes, name)
}

fn mark(name: &str, bytes: usize) -> Transaction {
    let metadata = json!({"name": name, "deletionTimestamp": "2026-01-01T00:00:00Z"});
    write("configmaps", metadata, bytes, name)
}

fn pod(owner: &str, number: usize, bytes: usize) -> Transaction {
    let name = format!("{owner}-{number}");
    let owners = json!([{"uid": owner, "controller": true}]);
    let metadata = json!({"name": name, "ownerReferences": owners});
    write("pods", metadata, bytes, &name).fenced(Term(1))
}

fn takes(store: &Solo, transaction: Transaction) -> bool {
    block_on(store.propose(transaction)).is_ok_and(|it| it.committed().is_ok())
}

/// Writes until a refusal, and returns how many were taken.
fn flood(store: &Solo, make: impl Fn(usize) -> Transaction) -> usize {
    (0..100_000).find(|it| !takes(store, make(*it))).unwrap()
}

fn fill(store: &Solo) {
    flood(store, |it| put("configmaps", &it.to_string(), LARGE));
    flood(store, |it| put("secrets", &it.to_string(), 0));
}

#[test]
fn a_full_store_refuses_growth_and_takes_what_frees_it() {
    let store = store();
    fill(&store);
    let used = used_bytes(&store.view());
    assert!((QUOTA - 2_000..=QUOTA).contains(&used), "{used}");
    let refusal = check(&*store, &put("configmaps", "0", 2 * LARGE))
        .unwrap_err()
        .to_string();
    assert!(
        refusal.contains("4 MiB, set by --store-quota of member 1"),
        "{refusal}"
    );
    assert!(refusal.contains("are configmaps (3 MiB), secrets") && !refusal.contains("shop"));
    assert!(takes(&store, put("configmaps", "0", LARGE)));
    assert!(takes(&store, put("configmaps", "0", LARGE + 5_000)));
    assert!(takes(&store, put("configmaps", "0", 0)));
    let delete = Transaction::default().delete(Key::new("configmaps", "shop", "1"));
    assert!(takes(&store, delete));
    assert!(takes(&store, put("configmaps", "new", LARGE)));
    assert_eq!(invariant::violations(&store.view()), Vec::<String>::new());
}

#[test]
fn tiny_objects_and_labels_count_with_their_overhead() {
    assert!(flood(&store(), |it| put("secrets", &it.to_string(), 0)) < 4_096);
    let labels: Value = (0..1_000).map(|it| (it.to_string(), "")).collect();
    let labelled = |it: usize| write("secrets", json!({"labels": labels}), 0, &it.to_string());
    assert!(flood(&store(), labelled) < 30);
}

#[test]
fn writes_under_way_count() {
    let store = store();
    let admit = |name: usize| {
        let write = put("configmaps", &name.to_string(), 1_000_000);
        store.quota().unwrap().admit(|| store.view(), &write).ok()
    };
    let held: Vec<_> = (0..10).map_while(admit).collect();
    assert_eq!(held.len(), 4);
    drop(held);
    assert!(admit(0).is_some());
}

#[test]
fn no_flood_stops_what_matters_more_and_all_of_them_end() {
    let store = store();
    assert!(takes(&store, pod("web", 0, 3_000)));
    assert!(takes(&store, put("deployments.apps", "runaway", 0)));
    fill(&store);
    flood(&store, |it| put("secrets", "0", it * 8_000));
    assert!(takes(&store, pod("large", 0, 1_000_000)), "after changes");
    flood(&store, |it| pod("runaway", it, LARGE));
    flood(&store, |it| put("events", &it.to_string(), 0));
    assert!(takes(&store, pod("web", 1, 3_000)), "a replacement");
    flood(&store, |it| pod(&format!("job{it}"), 0, 3_000));
    assert!(
        takes(&store, put("deployments.apps", "runaway", 500)),
        "a scale"
    );
    let mut report = pod("web", 0, 20_000);
    report.fence = None;
    report.writes.extend(put("events", "started", 500).writes);
    assert!(takes(&store, report));
    flood(&store, |it| put("nodes", &it.to_string(), 50_000));
    flood(&store, |it| put("nodes", &format!("small{it}"), 0));
    assert!(used_bytes(&store.view()) <= QUOTA + 4 * QUOTA_STEP_BYTES + 100);
    assert!(takes(&store, mark("1", LARGE + 2_000)));
    assert!(takes(&store, record("2", Wish::Voter, LEVEL)));
}

#[test]
fn a_store_far_above_its_quota_still_replaces_pods() {
    let store = store();
    enforce(&store, 5 * QUOTA);
    fill(&store);
    enforce(&store, QUOTA);
    assert!(!takes(&store, put("configmaps", "new", 0)));
    assert!(takes(&store, pod("web", 0, 3_000)));
    assert!(flood(&store, |it| pod("runaway", it, LARGE)) < 45);
}

#[test]
fn a_request_that_was_done_is_not_refused() {
    let (store, id) = (store(), Default::default());
    let once = || put("configmaps", "once", LARGE).once(Some(RequestTag { id, what: 1 }));
    assert!(takes(&store, once()));
    let delete = Transaction::default().delete(Key::new("configmaps", "shop", "once"));
    assert!(takes(&store, delete));
    fill(&store);
    assert!(check(&*store, &once()).is_ok());
}

#[test]
fn the_smallest_present_member_decides_once_all_can_be_told() {
    let (store, small) = (store(), setting(1 << 20));
    let deciding = || store.quota().unwrap().limit(&store.view()).unwrap().member;
    assert!(takes(&store, record("2", Wish::Voter, level_before())));
    assert_eq!(small.announcement(2, &store.view()), None);
    assert!(takes(&store, record("2", Wish::Voter, LEVEL)));
    assert!(takes(&store, small.announcement(2, &store.view()).unwrap()));
    assert_eq!(small.announcement(2, &store.view()), None);
    assert_eq!(deciding(), 2);
    assert!(takes(&store, record("2", Wish::Removed, LEVEL)));
    assert_eq!(deciding(), 1);
}

const fn level_before() -> u32 {
    crate::level::OBJECT_REVISIONS - 1
}

#[test]
fn the_default_follows_memory_and_disk() {
    let of = |memory: u64, disk: u64| {
        let capacity = Capacity::of_machine(memory << 20, disk << 20);
        (capacity.bytes >> 20, capacity.source)
    };
    assert_eq!(of(512, 20_000), (80, Source::Memory));
    assert_eq!(of(160, 0), (20, Source::Memory));
    assert_eq!(of(24_576, 100_000), (6_096, Source::Memory));
    assert_eq!(of(24_576, 2_048), (432, Source::Disk));
}

#[test]
fn the_warning_comes_early_and_names_what_takes_the_space() {
    let store = store();
    let limit = store.quota().unwrap().limit(&store.view()).unwrap();
    assert!(takes(&store, put("configmaps", "a", 3 << 20)));
    assert!(Warning::of(&store.view(), limit).is_none());
    assert!(takes(&store, put("secrets", "a", 300 << 10)));
    let text = Warning::of(&store.view(), limit).unwrap().to_string();
    for words in [
        "82 % full",
        "configmaps (3 MiB), secrets (302 KiB)",
        "shop (3 MiB)",
    ] {
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_deletion_on_a_full_disk_copies_nothing_into_the_journal() {
    let store = store();
    assert!(takes(&store, put("configmaps", "a", LARGE)));
    let view = store.view();
    assert!(is_deletion(&view, &mark("a", LARGE)));
    assert!(!is_deletion(&view, &mark("missing", 0)));
    assert!(!is_deletion(&view, &put("configmaps", "a", 0)));
    let mut delete = Transaction::default().delete(Key::new("configmaps", "shop", "a"));
    let note = Note {
        writes: vec![0],
        ..Note::default()
    };
    delete.writes.push(note.write());
    assert!(!is_deletion(&view, &delete));
    omit_journal_bodies(&view, &mut delete);
    assert!(is_deletion(&view, &delete));
    assert!(takes(&store, delete));
}
