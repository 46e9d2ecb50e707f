//! Turns an object of a backup into one that can be created again. Pure.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    Endpoints, Namespace, PersistentVolumeClaim, Pod, Secret, Service, ServiceSpec,
};
use k8s_openapi::api::networking::v1::Ingress;
use k8s_openapi::api::rbac::v1::RoleBinding;
use pontoon_api::claim::{self, address_claim, port_claim};
use pontoon_api::{Resource as _, volume};
use pontoon_objects::Catalogue;
use pontoon_objects::internal::{cancel_deletion, members::remove_at};
use pontoon_objects::traffic::ports;
use pontoon_state::{Key, Object, View};
use serde::Deserialize as _;
use serde_json::Value;
use std::net::Ipv4Addr;

/// The annotation of a claim that has had its volume.
pub(super) const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

/// The annotation by which an administrator gives a namespace host names.
const HOSTS: &str = "pontoon/hosts";

/// The labels with which an administrator lets a namespace do what only administrators may.
const PRIVILEGES: [&str; 2] = [ports::LABEL, "pontoon/host-image"];

/// Where an object goes.
pub(super) struct Destination<'a> {
    pub(super) view: &'a View,
    pub(super) from: &'a str,
    pub(super) to: &'a str,
    /// The first address of services, and their number.
    pub(super) range: (u32, u32),
    /// Whether a Service gets the ports that it had. A copy must not, and ports that rested on a
    /// label of the namespace must end with that label.
    pub(super) permits_ports: bool,
}

/// Removes what the former cluster gave the object. Gives what the user should know.
pub(super) fn renew(
    resource: &str,
    object: &mut Value,
    destination: &Destination<'_>,
) -> Vec<String> {
    let mut notes = Vec::new();
    let given = ["uid", "resourceVersion", "generation", "creationTimestamp"];
    remove_at(object, "/metadata", &given);
    cancel_deletion(object);
    renew_status(resource, object, destination);
    let is_renamed = destination.from != destination.to;
    let member = if resource == Namespace::RESOURCE {
        "name"
    } else {
        "namespace"
    };
    object["metadata"][member] = destination.to.into();
    match resource {
        Namespace::RESOURCE => {
            remove_at(object, "/metadata/labels", &["kubernetes.io/metadata.name"]);
            if is_renamed {
                remove_at(object, "/metadata/labels", &[ports::LABEL]);
                remove_at(object, "/metadata/annotations", &[HOSTS]);
            } else if let Some(hosts) = object["metadata"]["annotations"][HOSTS].as_str() {
                notes.push(format!("It may use these host names again: {hosts}."));
            }
        }
        // With this label, they would be deleted before their Service is back.
        Endpoints::RESOURCE => remove_at(
            object,
            "/metadata/labels",
            &["endpoints.kubernetes.io/managed-by"],
        ),
        Pod::RESOURCE => remove_at(object, "/spec", &["nodeName", "ephemeralContainers"]),
        Service::RESOURCE => notes = free_addresses(object, destination),
        PersistentVolumeClaim::RESOURCE => {
            let bound = "pv.kubernetes.io/bound-by-controller";
            let annotations = [BIND_COMPLETED, bound, volume::SELECTED_NODE];
            remove_at(object, "/metadata/annotations", &annotations);
        }
        Job::RESOURCE if object["spec"]["manualSelector"] != true => {
            let labels = ["controller-uid", "batch.kubernetes.io/controller-uid"];
            remove_at(object, "/spec", &["selector"]);
            remove_at(object, "/metadata/labels", &labels);
            remove_at(object, "/spec/template/metadata/labels", &labels);
            notes.push("It begins again.".into());
        }
        Secret::RESOURCE if object["type"] == "kubernetes.io/service-account-token" => {
            remove_at(object, "", &["data"]);
            let uid = "kubernetes.io/service-account.uid";
            remove_at(object, "/metadata/annotations", &[uid]);
            notes.push("It gets a new token.".into());
        }
        RoleBinding::RESOURCE => {
            let subjects = object.get_mut("subjects").and_then(Value::as_array_mut);
            for subject in subjects.into_iter().flatten() {
                if subject["namespace"] == destination.from {
                    subject["namespace"] = destination.to.into();
                }
            }
        }
        Ingress::RESOURCE | "httproutes.gateway.networking.k8s.io" if is_renamed => {
            notes.push("Its host names stay with the original, unless that shares them.".into());
        }
        _ => {}
    }
    notes
}

/// Only a custom resource keeps its status, which may be its operator's only record.
fn renew_status(resource: &str, object: &mut Value, destination: &Destination<'_>) {
    let earlier = (resource == Service::RESOURCE).then(|| object.clone());
    // The status of routes tells what the cluster has granted them.
    let is_of_operator = Catalogue::of(destination.view)
        .definition(resource)
        .is_some()
        && !resource.ends_with(".gateway.networking.k8s.io");
    if !is_of_operator {
        remove_at(object, "", &["status"]);
    }
    if let Some(mut earlier) = earlier {
        if !destination.permits_ports {
            remove_at(&mut earlier, "", &["status"]);
        }
        ports::recall(object, &earlier);
    }
}

pub(super) fn is_allowed(namespace: &Object, label: &str) -> bool {
    pontoon_objects::internal::has_label(&namespace.meta, label, "allowed")
}

pub(super) fn has_lost_privileges(then: &Object, now: &Object) -> bool {
    PRIVILEGES
        .into_iter()
        .any(|it| is_allowed(then, it) && !is_allowed(now, it))
}

/// A service keeps its address and node ports if they are free. A copy leaves them to the original.
fn free_addresses(service: &mut Value, destination: &Destination<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    let is_free = |claim: String| {
        let taken = destination.view.get(&Key::new(claim::RESOURCE, "", &claim));
        destination.from == destination.to && taken.is_none()
    };
    let address = service["spec"]["clusterIP"].as_str();
    if let Some(address) = address.and_then(|text| text.parse::<Ipv4Addr>().ok()) {
        let (first, count) = destination.range;
        if address.to_bits().wrapping_sub(first) >= count
            || !is_free(address_claim(&address.to_string()))
        {
            remove_at(service, "/spec", &["clusterIP", "clusterIPs"]);
            notes.push(format!("It gets another address than {address}."));
        }
    }
    if destination.from != destination.to
        && let Some(address) = service["spec"]["loadBalancerIP"].as_str()
    {
        notes.push(format!("The address {address} stays with the original."));
        remove_at(service, "/spec", &["loadBalancerIP"]);
    }
    // The restoring administrator would grant them, whoever wrote them.
    let spec = ServiceSpec::deserialize(&service["spec"]).unwrap_or_default();
    if let Some(addresses) = spec.external_ips.filter(|all| !all.is_empty()) {
        remove_at(service, "/spec", &["externalIPs"]);
        if spec.type_.as_deref() == Some("ClusterIP") {
            remove_at(service, "/spec", &["externalTrafficPolicy"]);
        }
        notes.push(format!(
            "It loses its externalIPs, until an administrator adds them again: {}.",
            addresses.join(", ")
        ));
    }
    let ports = service["spec"]["ports"].as_array().map_or(0, Vec::len);
    let places = (0..ports).map(|index| (format!("/spec/ports/{index}"), "nodePort"));
    for (pointer, member) in places.chain([("/spec".to_owned(), "healthCheckNodePort")]) {
        let port = service.pointer(&pointer).and_then(|it| it[member].as_u64());
        if let Some(port) = port.and_then(|port| u16::try_from(port).ok())
            && !is_free(port_claim(port))
        {
            remove_at(service, &pointer, &[member]);
            notes.push(format!("It gets another node port than {port}."));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_restore_grants_no_external_ips() {
        let spec = json!({"type": "ClusterIP", "externalIPs": ["192.0.2.2"], "externalTrafficPolicy": "Cluster"});
        let (view, mut service) = (View::default(), json!({"spec": spec}));
        let destination = Destination {
            view: &view,
            from: "shop",
            to: "shop",
            range: (0, 0),
            permits_ports: true,
        };
        let notes = renew(Service::RESOURCE, &mut service, &destination);
        assert_eq!(service["spec"], json!({"type": "ClusterIP"}));
        assert!(notes[0].contains("192.0.2.2"));
    }
}
