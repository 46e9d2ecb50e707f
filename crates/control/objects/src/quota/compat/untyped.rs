//! What JSON uses of a quota, read field by field.

use crate::json::items;
use crate::quota::usage::{COMPUTE, Consumer, OF_CLASS, ONE, PLAIN};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Resource as _;
use pontoon_api::pod::{Amounts, add, raise};
use pontoon_api::quantity::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn of(resource: &str, object: &Value) -> Amounts {
    let mut usage = Amounts::from([(format!("count/{resource}"), ONE)]);
    match resource {
        Pod::RESOURCE
            if matches!(
                object["status"]["phase"].as_str(),
                Some("Succeeded" | "Failed")
            ) =>
        {
            return usage;
        }
        Pod::RESOURCE => pod(object, &mut usage),
        Service::RESOURCE => service(&object["spec"], &mut usage),
        PersistentVolumeClaim::RESOURCE => claim(object, &mut usage),
        ResourceClaim::RESOURCE if let Ok(it) = Consumer::written(resource, object) => {
            return it.usage(resource);
        }
        _ => {}
    }
    if PLAIN.contains(&resource) {
        usage.insert(resource.into(), ONE);
    }
    usage
}

fn pod(pod: &Value, usage: &mut Amounts) {
    let overhead = read(&pod["spec"]["overhead"]);
    let mut requests = held_by_pod(pod, "requests");
    add(&mut requests, &overhead);
    for (name, amount) in requests {
        usage.insert(format!("requests.{name}"), amount);
        if !name.contains('/') {
            usage.insert(name, amount);
        }
    }
    for (name, amount) in held_by_pod(pod, "limits") {
        if COMPUTE.contains(&name.as_str()) {
            let overhead = overhead.get(&name).unwrap_or(&Quantity::ZERO);
            usage.insert(format!("limits.{name}"), amount.plus(overhead));
        }
    }
}

fn service(spec: &Value, usage: &mut Amounts) {
    let ports = items(&spec["ports"]).map(|port| i64::from(port["nodePort"].is_number()));
    usage.insert(
        "services.nodeports".into(),
        Quantity::from_units(ports.sum()),
    );
    if spec["type"] == "LoadBalancer" {
        usage.insert("services.loadbalancers".into(), ONE);
    }
}

fn claim(claim: &Value, usage: &mut Amounts) {
    let mut sizes = read(&claim["spec"]["resources"]["requests"]);
    raise(&mut sizes, read(&claim["status"]["allocatedResources"]));
    let size = sizes.remove("storage").unwrap_or(Quantity::ZERO);
    usage.insert("requests.storage".into(), size);
    let annotated =
        claim["metadata"]["annotations"]["volume.beta.kubernetes.io/storage-class"].as_str();
    if let Some(class) = annotated.or(claim["spec"]["storageClassName"].as_str()) {
        usage.insert(format!("{class}{OF_CLASS}requests.storage"), size);
        usage.insert(
            format!("{class}{OF_CLASS}{}", PersistentVolumeClaim::RESOURCE),
            ONE,
        );
    }
}

/// Whether an object is in all scopes of a quota.
pub(super) fn is_in_scope(quota: &Value, resource: &str, object: &Value) -> bool {
    let plain = items(&quota["spec"]["scopes"]).map(|scope| (scope, &Value::Null));
    let selectors = items(&quota["spec"]["scopeSelector"]["matchExpressions"]);
    let mut scopes = plain.chain(selectors.map(|selector| (&selector["scopeName"], selector)));
    let spec = &object["spec"];
    scopes.all(
        |(scope, selector)| match (resource, scope.as_str().unwrap_or("")) {
            (Pod::RESOURCE, "Terminating") => spec["activeDeadlineSeconds"].is_number(),
            (Pod::RESOURCE, "NotTerminating") => spec["activeDeadlineSeconds"].is_null(),
            (Pod::RESOURCE, "BestEffort") => object["status"]["qosClass"] == "BestEffort",
            (Pod::RESOURCE, "NotBestEffort") => object["status"]["qosClass"] != "BestEffort",
            (Pod::RESOURCE, "PriorityClass") => selects(selector, &spec["priorityClassName"]),
            (Pod::RESOURCE, "CrossNamespacePodAffinity") => crosses_namespaces(&spec["affinity"]),
            (PersistentVolumeClaim::RESOURCE, "VolumeAttributesClass") => {
                selects(selector, &spec["volumeAttributesClassName"])
            }
            _ => false,
        },
    )
}

fn selects(selector: &Value, class: &Value) -> bool {
    let is_listed = items(&selector["values"]).any(|value| value == class);
    match selector["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("DoesNotExist") => class.is_null(),
        _ => !class.is_null(),
    }
}

fn crosses_namespaces(affinity: &Value) -> bool {
    ["podAffinity", "podAntiAffinity"].into_iter().any(|side| {
        let required = items(&affinity[side]["requiredDuringSchedulingIgnoredDuringExecution"]);
        let preferred = items(&affinity[side]["preferredDuringSchedulingIgnoredDuringExecution"]);
        let mut terms = required.chain(preferred.map(|weighted| &weighted["podAffinityTerm"]));
        terms.any(|term| {
            items(&term["namespaces"]).len() > 0 || term["namespaceSelector"].is_object()
        })
    })
}

/// Reads a `ResourceList` without what is no amount.
fn read(list: &Value) -> Amounts {
    let entries = list.as_object().into_iter().flatten();
    entries
        .filter_map(|(name, amount)| Some((name.clone(), amount.as_str()?.parse().ok()?)))
        .collect()
}

/// The `requests` or `limits` of a pod without its overhead: the most that runs at one time. A
/// container that is being resized counts at least with what it still has.
fn held_by_pod(pod: &Value, side: &str) -> Amounts {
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
    pontoon_api::pod::at_one_time(init, containers, own(&pod["spec"]))
}
