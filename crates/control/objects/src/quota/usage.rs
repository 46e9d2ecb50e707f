//! What objects use, under the names that quotas have for it. The rules are those of Kubernetes'
//! evaluators (`pkg/quota/v1/evaluator/core`).

use crate::amounts::{self, Amounts};
use crate::json::items;
use k8s_openapi::api::core::v1::{
    ConfigMap, Event, PersistentVolumeClaim, Pod, ReplicationController, ResourceQuota, Secret,
    Service,
};
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Resource as _;
use pontoon_api::device_claim;
use pontoon_api::limits::CLAIM_DEVICES;
use pontoon_api::quantity::Quantity;
use serde::Deserialize as _;
use serde_json::Value;

/// What stands between a storage class and a resource in the name of a limit for that class.
const OF_CLASS: &str = ".storageclass.storage.k8s.io/";

/// What follows a device class in the name of a limit for its devices.
const DEVICES: &str = ".deviceclass.resource.k8s.io/devices";

/// Resources whose objects use more than their number.
pub(super) const WEIGHED: [&str; 4] = [
    ResourceClaim::RESOURCE,
    Pod::RESOURCE,
    Service::RESOURCE,
    PersistentVolumeClaim::RESOURCE,
];

/// Resources that a quota can count without the prefix `count/`.
const PLAIN: [&str; 7] = [
    ConfigMap::RESOURCE,
    PersistentVolumeClaim::RESOURCE,
    Pod::RESOURCE,
    ReplicationController::RESOURCE,
    ResourceQuota::RESOURCE,
    Secret::RESOURCE,
    Service::RESOURCE,
];

const COMPUTE: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

const ONE: Quantity = Quantity::from_units(1);

/// The resource whose objects a limit of this name is about. Events are never counted.
pub(super) fn resource_of(name: &str) -> Option<&str> {
    let of_pods = ["requests.", "limits.", "hugepages-"];
    match name.strip_prefix("count/") {
        Some(Event::RESOURCE | "events.events.k8s.io") => None,
        Some(resource) => Some(resource),
        None if name.ends_with(DEVICES) => Some(ResourceClaim::RESOURCE),
        None if PLAIN.contains(&name) => Some(name),
        None if name == "requests.storage" || name.contains(OF_CLASS) => {
            Some(PersistentVolumeClaim::RESOURCE)
        }
        None if name.starts_with("services.") => Some(Service::RESOURCE),
        None => (COMPUTE.contains(&name) || of_pods.iter().any(|start| name.starts_with(start)))
            .then_some(Pod::RESOURCE),
    }
}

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
        ResourceClaim::RESOURCE => devices(object, &mut usage),
        _ => {}
    }
    if PLAIN.contains(&resource) {
        usage.insert(resource.into(), ONE);
    }
    usage
}

fn pod(pod: &Value, usage: &mut Amounts) {
    let overhead = amounts::read(&pod["spec"]["overhead"]);
    let mut requests = amounts::held_by_pod(pod, "requests");
    amounts::add(&mut requests, &overhead);
    for (name, amount) in requests {
        usage.insert(format!("requests.{name}"), amount);
        if !name.contains('/') {
            usage.insert(name, amount);
        }
    }
    for (name, amount) in amounts::held_by_pod(pod, "limits") {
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
    let mut sizes = amounts::read(&claim["spec"]["resources"]["requests"]);
    amounts::raise(
        &mut sizes,
        amounts::read(&claim["status"]["allocatedResources"]),
    );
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

/// The most that a claim can get of each class.
fn devices(claim: &Value, usage: &mut Amounts) {
    let claim = ResourceClaim::deserialize(claim);
    for request in claim.iter().flat_map(|it| device_claim::requests(&it.spec)) {
        let mut most = Amounts::new();
        for (_, it) in device_claim::alternatives(request) {
            let count = Quantity::from_units(it.count.unwrap_or(CLAIM_DEVICES as i64));
            amounts::raise(&mut most, [(it.device_class_name + DEVICES, count)].into());
        }
        amounts::add(usage, &most);
    }
}

/// The cpu and memory that a quota limits and containers do not state.
pub(super) fn unstated(quota: &Value, pod: &Value) -> Option<String> {
    let whole = &pod["spec"]["resources"];
    if whole["requests"].is_object() || whole["limits"].is_object() {
        return None;
    }
    let missing = quota["spec"]["hard"]
        .as_object()?
        .keys()
        .filter_map(|name| {
            let (side, resource) = name.split_once('.').unwrap_or(("requests", name));
            let silent = amounts::containers(pod)
                .filter(|container| container["resources"][side][resource].is_null());
            let silent: Vec<&str> = silent
                .filter_map(|container| container["name"].as_str())
                .collect();
            (matches!(resource, "cpu" | "memory") && !silent.is_empty())
                .then(|| format!("{name} for: {}", silent.join(",")))
        });
    Some(missing.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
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
