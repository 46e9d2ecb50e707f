//! Which transactions are followed by a marker.

use bytes::Bytes;
use pontoon_state::apply::History as _;
use pontoon_state::internal::marker::marked;
use pontoon_state::level::LEVEL;
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Command, Entry, Key, Machine, MemKv, Transaction, encode};
use pontoon_types::{Revision, Term};
use serde_json::json;
use std::sync::Arc;

fn member(level: u32) -> Transaction {
    let member = Member {
        wish: Wish::Voter,
        peer_address: String::new(),
        api_address: String::new(),
        version: String::new(),
        level,
        since: String::new(),
    };
    Transaction::default().put(Member::key("1"), member.encoded("1"))
}

fn put(objects: [(&str, &str); 2]) -> Transaction {
    objects
        .iter()
        .fold(Transaction::default(), |all, (resource, name)| {
            let object = encode(&json!({"metadata": {"name": name}})).unwrap();
            all.put(Key::new(resource, "n", name), object)
        })
}

#[test]
fn markers_follow_several_changes_of_a_resource_however_the_log_is_batched() {
    let log = [
        // An older server may be a member, and then one is.
        put([("pods", "a"), ("pods", "b")]),
        member(9),
        put([("pods", "c"), ("pods", "d")]),
        member(LEVEL),
        put([("pods", "e"), ("pods", "f")]),
        // No watch gets two events of these.
        put([("pods", "g"), ("services", "g")]),
        put([("pods", "g"), ("pods", "h")]),
        put([("claims.pontoon", "a"), ("claims.pontoon", "b")]),
        put([("pods", "i"), ("pods", "j")]),
        put([("pods", "i"), ("pods", "j")]),
    ]
    .map(|transaction| Entry {
        term: Term(1),
        command: Some(Command::Transact(transaction)),
    });
    for size in 1..=log.len() {
        let kv = Arc::new(MemKv::default());
        let mut machine = Machine::open(kv.clone()).unwrap();
        for batch in log.chunks(size) {
            let view = machine.apply(batch, Bytes::new()).unwrap().view;
            assert!(![5, 10].contains(&view.revision().0), "batches of {size}");
        }
        let reopened = Machine::open(kv).unwrap();
        let sets = reopened.past().changes_after(Revision(0), 100).unwrap();
        let found: Vec<_> = sets.iter().filter_map(|set| marked(set)).collect();
        assert_eq!(found, [Revision(5), Revision(10)], "batches of {size}");
    }
}
