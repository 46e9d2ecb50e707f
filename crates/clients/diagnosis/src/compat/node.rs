//! The faults of a node that is given as JSON. They borrow from it.
#![allow(deprecated)]

use crate::{
    fields,
    node::{Fault, Harm, PATHS, unreached},
    reports::UNREACHABLE_NODES,
    wording::NetworkPath,
    wording::explanation,
};
use serde_json::Value;

/// The faults of a node, the worst first.
#[deprecated(note = "use `pontoon why -o json`")]
pub fn faults(node: &Value) -> Vec<Fault<'_>> {
    Fault::among(fields::list(node, "/status/conditions").iter().map(|it| {
        let [kind, message, reason] =
            ["/type", "/message", "/reason"].map(|field| fields::text(it, field));
        (kind, it["status"] == "True", explanation(message, reason))
    }))
}

/// [`faults`] without those that only tell of other nodes which are down. `find` gives a node by its
/// name.
#[deprecated(note = "use `pontoon why -o json`")]
pub fn own_faults<'a, 'b>(
    node: &'a Value,
    find: impl Fn(&str) -> Option<&'b Value>,
) -> Vec<Fault<'a>> {
    let is_down = |it| faults(it).iter().any(|it| it.harm == Harm::Down);
    let mut own = faults(node);
    own.retain(|fault| {
        let peers = unreached(
            fault,
            node["metadata"]["annotations"][UNREACHABLE_NODES].as_str(),
        );
        peers.is_empty() || !peers.iter().all(|name| find(name).is_some_and(is_down))
    });
    own
}

/// What a node reports no test of the way to, such as `services`.
#[deprecated(note = "use `pontoon why -o json`")]
pub fn untested(node: &Value) -> Vec<&'static str> {
    let absent = PATHS
        .iter()
        .filter(|it| fields::condition(node, it.0).is_none());
    absent
        .map(|it| NetworkPath::CODES[it.1 as usize].2)
        .collect()
}
