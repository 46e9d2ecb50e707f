//! Exact amounts of resources by name, as quotas and limit ranges compare them.

use crate::json::items;
use pontoon_api::pod;
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) use pontoon_api::pod::{Amounts, add, raise};

/// Reads a `ResourceList` that has passed validation.
pub(crate) fn read(list: &Value) -> Amounts {
    let entries = list.as_object().into_iter().flatten();
    entries
        .filter_map(|(name, amount)| Some((name.clone(), amount.as_str()?.parse().ok()?)))
        .collect()
}

/// The containers and init containers of a pod.
pub(crate) fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]))
}

/// The `requests` or `limits` of a pod without its overhead: the most that runs at one time. A
/// container that is being resized counts at least with what it still has.
pub(crate) fn held_by_pod(pod: &Value, side: &str) -> Amounts {
    let lists = ["containerStatuses", "initContainerStatuses"];
    let mut statuses = BTreeMap::new();
    for said in lists.iter().flat_map(|list| items(&pod["status"][list])) {
        statuses.entry(said["name"].as_str()).or_insert(said);
    }
    // The spec has no name. It stands for the pod as a whole.
    if pod["spec"]["resources"].is_object() {
        statuses.insert(None, &pod["status"]);
    }
    at_one_time(pod, |part| {
        let mut amounts = read(&part["resources"][side]);
        if let Some(said) = statuses.get(&part["name"].as_str()) {
            raise(&mut amounts, read(&said["resources"][side]));
        }
        amounts
    })
}

fn at_one_time(pod: &Value, own: impl Fn(&Value) -> Amounts) -> Amounts {
    let init = items(&pod["spec"]["initContainers"]);
    let init = init.map(|it| (own(it), it["restartPolicy"] == "Always"));
    let containers = items(&pod["spec"]["containers"]).map(&own);
    pod::at_one_time(init, containers, own(&pod["spec"]))
}
