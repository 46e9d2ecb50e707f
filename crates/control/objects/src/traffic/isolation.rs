//! Whether network policies keep a namespace from a service.
//!
//! The answer must not change with each pod, so it comes from selectors alone. A policy counts
//! unless its labels contradict those that the service selects.

use crate::json::namespace_key;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_policy::{Connection, Direction, End, Endpoint, Policy, Protocol, Verdict, judge};
use pontoon_routes::tenancy::Alias;
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeMap;

type Labels = BTreeMap<String, String>;

/// The name of a policy that may isolate a pod of the service from some pod of the alias's namespace.
/// What cannot be read isolates.
pub(crate) fn of(view: &View, alias: &Alias) -> Option<String> {
    let service = view
        .of::<Service>()
        .find(&alias.namespace, &alias.service)?;
    let mut stored = view.of::<NetworkPolicy>().list(Some(&alias.namespace));
    let Ok(service) = service.content() else {
        return stored.next().map(|it| it.key().name.to_string());
    };
    let spec = service.spec?;
    let mut ports = spec
        .ports
        .iter()
        .flatten()
        .filter(|port| port.protocol.as_deref() != Some("UDP"));
    // The number of a named port is not known, and no policy has this one.
    let (name, port) = match &ports
        .find(|it| it.port == i32::from(alias.port))?
        .target_port
    {
        Some(IntOrString::Int(number)) => ("", (*number).try_into().unwrap_or(0)),
        Some(IntOrString::String(name)) => (name.as_str(), 0),
        None => ("", 0),
    };
    let declared = json!([{"ports": [{"name": name, "containerPort": port}]}]);
    let from = pod(view, &alias.from, &Labels::new(), &json!([]))?;
    let (mut policies, mut selectors) = (Vec::new(), Vec::new());
    for stored in stored {
        let (Some(policy), Ok(typed)) = (Policy::read(&stored.object().json), stored.content())
        else {
            return Some(stored.key().name.to_string());
        };
        if policy.limits(Direction::Ingress) {
            policies.push(policy);
            selectors.push(
                typed
                    .spec
                    .and_then(|it| it.pod_selector)
                    .unwrap_or_default(),
            );
        }
    }
    let isolating = policies.iter().zip(&selectors).find(|(policy, selector)| {
        let Some(labels) = both(spec.selector.as_ref(), selector.match_labels.as_ref()) else {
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
        let mut expressions = selector.match_expressions.iter().flatten();
        let selects = to
            .pod()
            .is_some_and(|it| policy.isolates(it, Direction::Ingress))
            || !expressions.all(|it| labels.contains_key(&it.key));
        selects
            && !matches!(
                judge(&policies, connection, Direction::Ingress),
                Verdict::Allowed(_)
            )
    });
    isolating.map(|(policy, _)| policy.name.clone())
}

/// The labels of a pod that has both sets, if there can be one.
fn both(one: Option<&Labels>, other: Option<&Labels>) -> Option<Labels> {
    let mut labels = one.cloned().unwrap_or_default();
    for (key, value) in other.into_iter().flatten() {
        if *labels.entry(key.clone()).or_insert_with(|| value.clone()) != *value {
            return None;
        }
    }
    Some(labels)
}

fn pod(view: &View, namespace: &str, labels: &Labels, containers: &Value) -> Option<End> {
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
