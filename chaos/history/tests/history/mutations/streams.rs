//! Streams of changes, and lists in pages.

use super::{finds, random};
use pontoon_history::ledger::{Change, Ledger, Unplaced};
use pontoon_history::paging::{self, End, List, Page};
use pontoon_history::register::Version;
use pontoon_history::watch::{self, Item, Kind, Scope, Stream};
use pontoon_history::{Moment, Verdict};
use rand::RngExt;
use std::collections::{BTreeMap, BTreeSet};

/// Ten keys over three hundred revisions, some transactions with two keys, and a stream of it all.
fn streams() -> (Ledger, Stream) {
    let mut random = random();
    let mut ledger = Ledger::default();
    let mut items = Vec::new();
    let mut held: BTreeMap<u64, u64> = BTreeMap::new();
    for revision in 1..=300_u64 {
        let mut keys = BTreeSet::from([random.random_range(0..10_u64)]);
        if revision % 5 == 0 {
            keys.insert(random.random_range(0..10_u64));
        }
        for key in keys {
            let value = revision * 100 + key;
            ledger.attempt(key, value);
            let (kind, value, change) = match held.get(&key).copied() {
                Some(old) if random.random_ratio(1, 5) => {
                    held.remove(&key);
                    (Kind::Deleted, old, None)
                }
                _ => match held.insert(key, value) {
                    Some(_) => (Kind::Modified, value, Some(value)),
                    None => (Kind::Added, value, Some(value)),
                },
            };
            learn(&mut ledger, revision, key, change);
            items.push(event(kind, key, value, revision));
        }
        if revision % 50 == 0 {
            items.push(Item::Bookmark(revision));
        }
    }
    (ledger, stream_of("watcher 1", 0, items))
}

fn judged(change: impl FnOnce(&mut Stream)) -> Verdict {
    let (mut ledger, mut stream) = streams();
    change(&mut stream);
    watch::check(&mut ledger, &[stream])
}

fn stream_of(name: &str, from: u64, items: Vec<Item>) -> Stream {
    Stream {
        name: name.to_owned(),
        scope: Scope::All,
        from,
        present: None,
        items,
        until: 0,
    }
}

fn learn(ledger: &mut Ledger, revision: u64, key: u64, value: Option<u64>) {
    let change = Change {
        revision,
        key,
        value,
    };
    ledger.learn(change, "writer");
}

fn version(revision: u64, value: u64) -> Version {
    Version { revision, value }
}

fn event(kind: Kind, key: u64, value: u64, revision: u64) -> Item {
    Item::Event {
        kind,
        key,
        value,
        revision,
    }
}

/// The version of key 1 at revision `after`, or a later one, was deleted.
fn deletion(after: u64, exactly: bool) -> Unplaced {
    Unplaced {
        key: 1,
        value: None,
        after,
        exactly,
    }
}

#[track_caller]
fn finds_in_stream(kind: &str, change: impl FnOnce(&mut Stream)) {
    finds(&judged(change), kind);
}

fn revision_of(item: &Item) -> u64 {
    match item {
        Item::Event { revision, .. } | Item::Bookmark(revision) => *revision,
    }
}

#[test]
fn good_streams_of_any_scope_and_beginning_are_valid() {
    assert_eq!(judged(|_| ()), Verdict::Valid);
    let residue = Scope::Residue {
        divisor: 3,
        remainder: 1,
    };
    for scope in [Scope::Key(4), residue] {
        let own = scope.clone();
        let verdict = judged(|stream| {
            stream.items.retain(|item| match item {
                Item::Event { key, .. } => own.holds(*key),
                Item::Bookmark(_) => true,
            });
            stream.scope = scope;
        });
        assert_eq!(verdict, Verdict::Valid);
    }
    let (mut ledger, mut stream) = streams();
    stream.from = 120;
    stream.present = Some(ledger.state_at(120).into_iter().collect());
    stream.items.retain(|item| revision_of(item) > 120);
    assert_eq!(stream.resume_from(), 300);
    assert_eq!(watch::check(&mut ledger, &[stream]), Verdict::Valid);
}

#[test]
fn each_broken_guarantee_of_a_stream_is_found_by_name() {
    let is_event = |item: &Item| matches!(item, Item::Event { .. });
    finds_in_stream("watch-filter", |stream| stream.scope = Scope::Key(4));
    finds_in_stream("watch-ordered", |stream| stream.items.swap(20, 30));
    finds_in_stream("watch-unique", |stream| {
        let again = stream.items[40];
        stream.items.insert(41, again);
    });
    finds_in_stream("watch-reliable", |stream| {
        let at = stream.items.iter().position(is_event).unwrap();
        stream.items.remove(at + 30);
    });
    finds_in_stream("watch-resumable", |stream| {
        stream.items.drain(..5);
    });
    finds_in_stream("watch-resumable", |stream| stream.from = 10);
    finds_in_stream("watch-bookmarkable", |stream| {
        stream
            .items
            .retain(|item| !is_event(item) || revision_of(item) < 290);
    });
    finds_in_stream("watch-bookmarkable", |stream| {
        stream.items.insert(0, Item::Bookmark(2));
    });
    finds_in_stream("watch-reliable", |stream| {
        stream.items.truncate(100);
        stream.until = 300;
    });
    finds_in_stream("watch-atomic", |stream| {
        let pair = stream.items.windows(2).position(|pair| {
            is_event(&pair[0])
                && is_event(&pair[1])
                && revision_of(&pair[0]) == revision_of(&pair[1])
        });
        stream.items.remove(pair.unwrap());
    });
    for (wanted, kind) in [
        (Kind::Deleted, "watch-previous"),
        (Kind::Added, "watch-is-create"),
        (Kind::Modified, "watch-is-create"),
    ] {
        let verdict = judged(|stream| {
            let found = stream.items.iter_mut().find_map(|item| match item {
                Item::Event { kind, value, .. } if *kind == wanted => Some((kind, value)),
                _ => None,
            });
            let (kind, value) = found.unwrap();
            match wanted {
                Kind::Deleted => *value += 1,
                Kind::Added => *kind = Kind::Modified,
                Kind::Modified => *kind = Kind::Added,
            }
        });
        finds(&verdict, kind);
    }
    finds_in_stream("value-from-nowhere", |stream| {
        stream.present = Some(vec![(3, version(1, 3))])
    });
    finds_in_stream("watch-resumable", |stream| stream.from = 100);
}

#[test]
fn a_client_that_resumes_inside_a_transaction_may_have_no_gap_and_no_repeat() {
    // One transaction adds keys 1 and 2. The client leaves after the first event.
    let judged = |revisions: [u64; 2], rest: &[usize]| {
        let mut ledger = Ledger::default();
        let mut events = Vec::new();
        for (key, revision) in (1..).zip(revisions) {
            ledger.attempt(key, 7);
            learn(&mut ledger, revision, key, Some(7));
            events.push(event(Kind::Added, key, 7, revision));
        }
        let mut first = stream_of("first", 0, vec![events[0]]);
        let rest = rest.iter().map(|index| events[*index]).collect();
        let mut second = stream_of("second", first.leave(), rest);
        second.until = revisions[1];
        watch::check(&mut ledger, &[first, second])
    };
    assert_eq!(judged([1, 3], &[1]), Verdict::Valid);
    finds(&judged([1, 3], &[]), "watch-reliable");
    finds(&judged([1, 3], &[0, 1]), "watch-resumable");
    finds(&judged([1, 1], &[]), "watch-atomic");
}

#[test]
fn two_streams_that_tell_different_histories_are_found() {
    let (mut ledger, stream) = streams();
    ledger.attempt(3, 77_777);
    let mut other = stream.clone();
    other.items.push(event(Kind::Modified, 3, 77_777, 301));
    let mut third = stream;
    ledger.attempt(3, 88_888);
    third.items.push(event(Kind::Modified, 3, 88_888, 301));
    finds(
        &watch::check(&mut ledger, &[other, third]),
        "histories-differ",
    );
}

/// Key 1 is written at revision 5 and, after it was deleted, at 9. One watcher sees the first, another comes when revision 7 is the present: what
/// happened in between is forgotten.
fn forgotten(deletions: &[Unplaced]) -> (Ledger, [Stream; 2]) {
    let mut ledger = Ledger::default();
    for (revision, value) in [(5, 10), (9, 20)] {
        ledger.attempt(1, value);
        learn(&mut ledger, revision, 1, Some(value));
    }
    for deletion in deletions {
        ledger.learn_unplaced(*deletion);
    }
    let early = stream_of("early", 0, vec![event(Kind::Added, 1, 10, 5)]);
    let mut late = stream_of("late", 7, vec![event(Kind::Added, 1, 20, 9)]);
    late.present = Some(Vec::new());
    (ledger, [early, late])
}

#[test]
fn an_absence_is_explained_by_a_deletion_that_nobody_saw_and_by_nothing_else() {
    let judged = |deletions: &[Unplaced]| {
        let (mut ledger, streams) = forgotten(deletions);
        watch::check(&mut ledger, &streams)
    };
    assert_eq!(judged(&[deletion(5, true)]), Verdict::Valid);
    assert_eq!(judged(&[deletion(6, false)]), Verdict::Valid);
    for other in [
        &[][..],
        &[deletion(4, true)],
        &[deletion(7, false)],
        &[Unplaced {
            value: Some(3),
            ..deletion(5, false)
        }],
    ] {
        finds(&judged(other), "watch-resumable");
    }
    // Whoever was there must have seen it, and nobody sees afterwards what it ended.
    let (mut ledger, [mut early, late]) = forgotten(&[deletion(5, true)]);
    early.until = 8;
    finds(&watch::check(&mut ledger, &[early, late]), "watch-reliable");
    let (mut ledger, streams) = forgotten(&[deletion(5, true)]);
    assert_eq!(watch::check(&mut ledger, &streams), Verdict::Valid);
    let list = List {
        name: "list 1".to_owned(),
        invoked: Moment(1),
        at: Some(8),
        pages: vec![Page {
            revision: 8,
            items: vec![(1, version(5, 10))],
            remaining: None,
        }],
        end: End::Complete,
    };
    finds(&paging::check(&mut ledger, &[], &[list]), "torn-list");
}

#[test]
fn a_write_whose_answer_was_lost_explains_what_it_left_behind() {
    let deletion = deletion(5, true);
    let write = Unplaced {
        key: 1,
        value: Some(15),
        after: 7,
        exactly: false,
    };
    let judged = |unplaced: &[Unplaced]| {
        let (mut ledger, [early, mut gone]) = forgotten(unplaced);
        // One sees that the key is gone at 7, and another, from 8 on, that it is changed at 9.
        gone.items.clear();
        let changed = stream_of("later", 8, vec![event(Kind::Modified, 1, 20, 9)]);
        watch::check(&mut ledger, &[early, gone, changed])
    };
    assert_eq!(judged(&[deletion, write]), Verdict::Valid);
    finds(&judged(&[deletion]), "watch-is-create");
}

fn paged() -> (Ledger, List) {
    let (ledger, _) = streams();
    let all: Vec<(u64, Version)> = ledger.state_at(200).into_iter().collect();
    let mut left = all.len();
    let pages = all
        .chunks(3)
        .map(|items| {
            left -= items.len();
            Page {
                revision: 200,
                items: items.to_vec(),
                remaining: Some(left as u64),
            }
        })
        .collect();
    let list = List {
        name: "list 1".to_owned(),
        invoked: Moment(1_000),
        at: None,
        pages,
        end: End::Complete,
    };
    (ledger, list)
}

#[test]
fn a_list_that_is_not_one_moment_is_found() {
    let acknowledged = [(Moment(900), 180), (Moment(2_000), 290)];
    let judged = |change: &dyn Fn(&mut List)| {
        let (mut ledger, mut list) = paged();
        change(&mut list);
        paging::check(&mut ledger, &acknowledged, &[list])
    };
    let finds_in_list = |kind: &str, change: &dyn Fn(&mut List)| finds(&judged(change), kind);
    assert_eq!(judged(&|_| ()), Verdict::Valid);
    assert_eq!(
        judged(&|list| {
            list.pages.pop();
            list.end = End::Expired;
        }),
        Verdict::Valid
    );
    finds_in_list("pages-of-several-moments", &|list| {
        list.pages[1].revision = 201
    });
    finds_in_list("wrong-past", &|list| list.at = Some(150));
    finds_in_list("stale-list", &|list| list.invoked = Moment(3_000));
    finds_in_list("listed-twice", &|list| {
        let item = list.pages[0].items[0];
        list.pages[1].items.push(item);
    });
    finds_in_list("missing-in-list", &|list| {
        list.pages[1].items.pop();
    });
    finds_in_list("wrong-remaining", &|list| list.pages[0].remaining = Some(1));
    let (ledger, _) = paged();
    let later = ledger.state_at(300);
    finds_in_list("torn-list", &|list| {
        for page in &mut list.pages {
            for (key, version) in &mut page.items {
                *version = later.get(key).copied().unwrap_or(*version);
            }
        }
    });
}
