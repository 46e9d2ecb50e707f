//! Released functions on JSON.

use super::may_give_pods;
use crate::json::items;
use pontoon_state::View;
use serde_json::Value;

/// The new addresses in a pod's status that are neither its node's nor in that node's range, each
/// with its field: `podIP` or `hostIP`.
#[must_use]
#[deprecated(note = "the API server checks a pod's addresses")]
pub fn foreign_to_pods<'a>(
    view: &View,
    node: &str,
    status: &'a Value,
    stored: &Value,
) -> Vec<(&'static str, &'a Value)> {
    let mut new = Vec::new();
    for (one, list) in [("podIP", "podIPs"), ("hostIP", "hostIPs")] {
        let listed = items(&status[list]).map(|entry| &entry["ip"]);
        let all = listed.chain([&status[one]]);
        let is_new =
            |address: &&Value| !address.is_null() && **address != "" && **address != stored[one];
        new.extend(all.filter(is_new).map(|address| (one, address)));
    }
    if new.is_empty() {
        return new;
    }
    let is_own = may_give_pods(view, node);
    new.retain(|(_, address)| !address.as_str().is_some_and(&is_own));
    new
}
