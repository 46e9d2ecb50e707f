//! Which transactions are followed by a marker.

use crate::store::{Store, transact};
use pontoon_fixtures::raise_level;
use pontoon_state::apply::History as _;
use pontoon_state::internal::marker::marked;
use pontoon_state::{Key, Machine, Transaction, encode};
use pontoon_types::Revision;
use serde_json::json;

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
        raise_level(9),
        put([("pods", "c"), ("pods", "d")]),
        raise_level(11),
        put([("pods", "e"), ("pods", "f")]),
        // No watch gets two events of these.
        put([("pods", "g"), ("services", "g")]),
        put([("pods", "g"), ("pods", "h")]),
        put([("claims.pontoon", "a"), ("claims.pontoon", "b")]),
        put([("pods", "i"), ("pods", "j")]),
        put([("pods", "i"), ("pods", "j")]),
    ]
    .map(transact);
    for size in 1..=log.len() {
        let mut store = Store::new();
        for batch in log.chunks(size) {
            let view = store.apply(batch).view;
            assert!(![5, 10].contains(&view.revision().0), "batches of {size}");
        }
        let reopened = Machine::open(store.kv).unwrap();
        let sets = reopened.past().changes_after(Revision(0), 100).unwrap();
        let found: Vec<_> = sets.iter().filter_map(|set| marked(set)).collect();
        assert_eq!(found, [Revision(5), Revision(10)], "batches of {size}");
    }
}
