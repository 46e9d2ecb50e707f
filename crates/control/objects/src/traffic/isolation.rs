//! Whether network policies keep a namespace from a service.
//!
//! The answer must not change with each pod, so it comes from selectors alone. A policy counts
//! unless its labels contradict those that the service selects.

use crate::json::{items, namespace_key};
use pontoon_policy::{
    Connection, Direction, End, Endpoint, Policy, Protocol, RESOURCE, Verdict, judge,
};
use pontoon_routes::tenancy::Alias;
use pontoon_state::{Key, View};
use serde_json::{Map, Value, json};

/// The name of a policy that may isolate a pod of the service from some pod of the alias's namespace.
pub(crate) fn of(view: &View, alias: &Alias) -> Option<String> {
    let service = view.get(&Key::new("services", &alias.namespace, &alias.service))?;
    let spec = service.value().ok()?["spec"].take();
    let mut ports = items(&spec["ports"]).filter(|port| port["protocol"] != "UDP");
    let target = &ports.find(|port| port["port"] == alias.port)?["targetPort"];
    // The number of a named port is not known, and no policy has this one.
    let port = target
        .as_u64()
        .and_then(|it| it.try_into().ok())
        .unwrap_or(0);
    let declared =
        json!([{"ports": [{"name": target.as_str().unwrap_or(""), "containerPort": port}]}]);
    let from = pod(view, &alias.from, &Map::new(), &json!([]))?;
    let stored = view.list(RESOURCE, Some(&alias.namespace));
    let (policies, selectors): (Vec<Policy>, Vec<Value>) = stored
        .filter_map(|it| {
            Some((
                Policy::read(&it.json)?,
                it.value().ok()?["spec"]["podSelector"].take(),
            ))
        })
        .filter(|(policy, _)| policy.limits(Direction::Ingress))
        .unzip();
    let isolating = policies.iter().zip(&selectors).find(|(policy, selector)| {
        let Some(labels) = both(&spec["selector"], &selector["matchLabels"]) else {
            return false;
        };
        let Some(to) = pod(view, &alias.namespace, &labels, &declared) else {
            return true;
        };
        let connection = Connection {
            from: &from,
            to: &to,
            protocol: Protocol::Tcp,
            port,
        };
        // Pods may have further labels, for which an expression holds.
        let is_known = |it: &Value| it["key"].as_str().is_some_and(|it| labels.contains_key(it));
        let selects = to
            .pod()
            .is_some_and(|it| policy.isolates(it, Direction::Ingress))
            || !items(&selector["matchExpressions"]).all(is_known);
        selects
            && !matches!(
                judge(&policies, connection, Direction::Ingress),
                Verdict::Allowed(_)
            )
    });
    isolating.map(|(policy, _)| policy.name.clone())
}

/// The labels of a pod that has both sets, if there can be one.
fn both(one: &Value, other: &Value) -> Option<Map<String, Value>> {
    let mut labels = one.as_object().cloned().unwrap_or_default();
    for (key, value) in other.as_object().into_iter().flatten() {
        if *labels.entry(key.as_str()).or_insert_with(|| value.clone()) != *value {
            return None;
        }
    }
    Some(labels)
}

fn pod(
    view: &View,
    namespace: &str,
    labels: &Map<String, Value>,
    containers: &Value,
) -> Option<End> {
    let pod = json!({
        "metadata": {"uid": namespace, "namespace": namespace, "labels": labels},
        "spec": {"containers": containers},
    });
    let stored = view.get(&namespace_key(namespace));
    Some(End::Pod(
        Endpoint::of_pod(pod.to_string().as_bytes())?,
        stored.map(|it| it.meta.labels.clone()).unwrap_or_default(),
    ))
}
