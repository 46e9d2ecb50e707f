//! What objects use, under the names that quotas have for it. The rules are those of Kubernetes'
//! evaluators (`pkg/quota/v1/evaluator/core`).

use super::pod::QuotaPod;
use k8s_openapi::api::core::v1::{
    ConfigMap, Event, PersistentVolumeClaim, Pod, ReplicationController, ResourceQuota,
    ScopedResourceSelectorRequirement as Scope, Secret, Service, ServiceSpec,
};
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Resource as _;
use pontoon_api::limits::CLAIM_DEVICES;
use pontoon_api::pod::{self, Amounts, amounts};
use pontoon_api::quantity::Quantity;
use pontoon_api::{decode, device_claim, volume};
use pontoon_state::{DecodeError, Object};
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

/// An object as quotas see it.
pub(super) enum Consumer {
    Pod(Box<QuotaPod>),
    Service(Box<Service>),
    Storage(Box<PersistentVolumeClaim>),
    Devices(Box<ResourceClaim>),
    /// Only the number of its kind's objects counts.
    Other,
}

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

impl Consumer {
    pub(super) fn written(resource: &str, object: &Value) -> serde_json::Result<Self> {
        Ok(match resource {
            Pod::RESOURCE => Self::Pod(Box::new(QuotaPod::deserialize(object)?)),
            Service::RESOURCE => Self::Service(Box::new(decode::typed(object)?)),
            PersistentVolumeClaim::RESOURCE => Self::Storage(Box::new(decode::typed(object)?)),
            ResourceClaim::RESOURCE => Self::Devices(Box::new(decode::typed(object)?)),
            _ => Self::Other,
        })
    }

    pub(super) fn stored(object: &Object) -> Result<Self, DecodeError> {
        Ok(match &*object.key.resource {
            Pod::RESOURCE => Self::Pod(Box::new(object.decode()?)),
            Service::RESOURCE => Self::Service(Box::new(object.content()?)),
            PersistentVolumeClaim::RESOURCE => Self::Storage(Box::new(object.content()?)),
            ResourceClaim::RESOURCE => Self::Devices(Box::new(object.content()?)),
            _ => Self::Other,
        })
    }

    pub(super) fn usage(&self, resource: &str) -> Amounts {
        let mut usage = Amounts::from([(format!("count/{resource}"), ONE)]);
        match self {
            Self::Pod(it) => match it.status.phase.as_deref() {
                Some("Succeeded" | "Failed") => return usage,
                _ => compute(it, &mut usage),
            },
            Self::Service(it) => it.spec.iter().for_each(|it| service(it, &mut usage)),
            Self::Storage(it) => claim(it, &mut usage),
            Self::Devices(it) => devices(it, &mut usage),
            Self::Other => {}
        }
        if PLAIN.contains(&resource) {
            usage.insert(resource.into(), ONE);
        }
        usage
    }

    pub(super) fn is_in(&self, scope: &Scope) -> bool {
        let is_best_effort = |pod: &QuotaPod| pod.status.qos_class.as_deref() == Some("BestEffort");
        match (self, scope.scope_name.as_str()) {
            (Self::Pod(it), "Terminating") => it.spec.active_deadline_seconds.is_some(),
            (Self::Pod(it), "NotTerminating") => it.spec.active_deadline_seconds.is_none(),
            (Self::Pod(it), "BestEffort") => is_best_effort(it),
            (Self::Pod(it), "NotBestEffort") => !is_best_effort(it),
            (Self::Pod(it), "PriorityClass") => {
                selects(scope, it.spec.priority_class_name.as_ref())
            }
            (Self::Pod(it), "CrossNamespacePodAffinity") => it.crosses_namespaces(),
            (Self::Storage(it), "VolumeAttributesClass") => {
                let classes = attributes_classes(it);
                (classes.is_empty() && selects(scope, None))
                    || classes.into_iter().any(|it| selects(scope, Some(it)))
            }
            _ => false,
        }
    }
}

fn compute(pod: &QuotaPod, usage: &mut Amounts) {
    let overhead = amounts(pod.spec.overhead.as_ref());
    let mut requests = pod.held(pod::requested);
    pod::add(&mut requests, &overhead);
    for (name, amount) in requests {
        usage.insert(format!("requests.{name}"), amount);
        if !name.contains('/') {
            usage.insert(name, amount);
        }
    }
    for (name, amount) in pod.held(pod::limited) {
        if COMPUTE.contains(&name.as_str()) {
            let overhead = overhead.get(&name).unwrap_or(&Quantity::ZERO);
            usage.insert(format!("limits.{name}"), amount.plus(overhead));
        }
    }
}

fn service(spec: &ServiceSpec, usage: &mut Amounts) {
    let ports = spec.ports.iter().flatten();
    let ports = ports.map(|port| i64::from(port.node_port.is_some()));
    usage.insert(
        "services.nodeports".into(),
        Quantity::from_units(ports.sum()),
    );
    if spec.type_.as_deref() == Some("LoadBalancer") {
        usage.insert("services.loadbalancers".into(), ONE);
    }
}

fn claim(claim: &PersistentVolumeClaim, usage: &mut Amounts) {
    let (spec, status) = (claim.spec.as_ref(), claim.status.as_ref());
    let mut sizes = amounts(spec.and_then(|it| it.resources.as_ref()?.requests.as_ref()));
    let allocated = amounts(status.and_then(|it| it.allocated_resources.as_ref()));
    pod::raise(&mut sizes, allocated);
    let size = sizes.remove("storage").unwrap_or(Quantity::ZERO);
    usage.insert("requests.storage".into(), size);
    if let Some(class) = volume::class_of_claim(claim) {
        usage.insert(format!("{class}{OF_CLASS}requests.storage"), size);
        usage.insert(
            format!("{class}{OF_CLASS}{}", PersistentVolumeClaim::RESOURCE),
            ONE,
        );
    }
}

/// The classes that a PVC asks for, has, and is changing to. It counts for each.
fn attributes_classes(claim: &PersistentVolumeClaim) -> Vec<&String> {
    let (spec, status) = (claim.spec.as_ref(), claim.status.as_ref());
    let change = status.and_then(|it| it.modify_volume_status.as_ref());
    let all = [
        spec.and_then(|it| it.volume_attributes_class_name.as_ref()),
        status.and_then(|it| it.current_volume_attributes_class_name.as_ref()),
        change.and_then(|it| it.target_volume_attributes_class_name.as_ref()),
    ];
    Vec::from_iter(all.into_iter().flatten().filter(|it| !it.is_empty()))
}

/// The most that a claim can get of each class.
fn devices(claim: &ResourceClaim, usage: &mut Amounts) {
    for request in device_claim::requests(&claim.spec) {
        let mut most = Amounts::new();
        for (_, it) in device_claim::alternatives(request) {
            let count = Quantity::from_units(it.count.unwrap_or(CLAIM_DEVICES as i64));
            pod::raise(&mut most, [(it.device_class_name + DEVICES, count)].into());
        }
        pod::add(usage, &most);
    }
}

fn selects(scope: &Scope, class: Option<&String>) -> bool {
    let is_listed = scope.values.iter().flatten().any(|it| Some(it) == class);
    match scope.operator.as_str() {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "DoesNotExist" => class.is_none(),
        _ => class.is_some(),
    }
}
