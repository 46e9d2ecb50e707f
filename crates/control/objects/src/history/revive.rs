//! A deleted object as the body that creates it again. It gets a new uid, so whatever was tied to
//! the old one must be cut or tied anew.

use crate::json::{items, meta_text};
use crate::members::remove_at;
use crate::summaries::PodSummary;
use crate::{Catalogue, services};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::{Namespace, Node, PersistentVolume, Pod, Secret, Service};
use pontoon_api::internal::restart::{RESTART, STOPPED_WORKLOAD};
use pontoon_api::volume::{self, CLAIMS, VOLUMES, local};
use pontoon_api::{Resource as _, Scope, claim};
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_state::Summary as _;
use pontoon_state::{Key, Object, Owner, Transaction, View};
use serde_json::Value;
use std::sync::Arc;

const UNREADABLE: Option<&str> = Some("its old version cannot be read");

const JOB_UID_LABELS: [&str; 2] = ["controller-uid", "batch.kubernetes.io/controller-uid"];

/// Why an object is not created again, if it is not.
pub(super) fn reason_to_stay_gone(object: &Object) -> Option<&'static str> {
    match &*object.key.resource {
        Node::RESOURCE => Some("a node comes back when its agent starts again"),
        CertificateSigningRequest::RESOURCE => {
            Some("it would ask in your name, and with your rights")
        }
        Pod::RESOURCE => PodSummary::of(object).map_or(UNREADABLE, |pod| {
            pod.is_terminal()
                .then_some("it had ended, and would run again")
        }),
        VOLUMES => object.content().map_or(UNREADABLE, |volume| {
            let why = "a local volume that was deleted does not come back: restore a backup";
            local::is_local(&volume).then_some(why)
        }),
        _ => None,
    }
}

/// Whether an object holds too much to be deleted only to make room for an older one.
pub(super) fn stays_as_it_is(key: &Key) -> bool {
    [Namespace::RESOURCE, DEFINITIONS, CLAIMS, VOLUMES].contains(&&*key.resource)
}

/// The living object with the kind and name of an owner. `None` when the kind is not served.
pub(super) fn named_owner<'v>(
    view: &'v View,
    dependent: &Key,
    owner: &Owner,
) -> Option<Option<&'v Arc<Object>>> {
    let kind = Catalogue::of(view).by_reference(&owner.api_version, &owner.kind)?;
    let namespace = match kind.descriptor().scope {
        Scope::Cluster => "",
        Scope::Namespaced => &dependent.namespace,
    };
    let found = view.get(&Key::new(&kind.storage(), namespace, &owner.name));
    Some(found.filter(|found| !found.meta.deleting))
}

/// As [`named_owner`], for the very object that the reference means.
pub(super) fn owner<'v>(
    view: &'v View,
    dependent: &Key,
    owner: &Owner,
) -> Option<Option<&'v Arc<Object>>> {
    Some(named_owner(view, dependent, owner)?.filter(|found| found.meta.uid == owner.uid))
}

/// A body, with what the caller should know of it.
pub(super) struct Revived {
    pub body: Value,
    /// The status that it must have from the start.
    pub status: Option<Value>,
    pub notes: Vec<String>,
}

/// `brings` tells whether the same undo creates an object.
pub(super) fn revive(
    view: &View,
    transaction: &Transaction,
    (key, mut body): (&Key, Value),
    brings: impl Fn(&Key) -> bool,
) -> Revived {
    let (mut notes, mut kept) = (Vec::new(), None);
    match &*key.resource {
        Service::RESOURCE => service(view, transaction, &mut body, &mut notes),
        CLAIMS => notes.extend(volume_claim(view, &mut body, brings)),
        VOLUMES => remove_at(&mut body, "/spec/claimRef", &["resourceVersion"]),
        Pod::RESOURCE => pod(&mut body),
        Deployment::RESOURCE | DaemonSet::RESOURCE => notes.extend(rerun_note(key, &body)),
        Job::RESOURCE => kept = job(&mut body, &mut notes),
        Secret::RESOURCE if body["type"] == "kubernetes.io/service-account-token" => {
            let account = "kubernetes.io/service-account.uid";
            remove_at(&mut body, "/metadata/annotations", &[account]);
            remove_at(&mut body, "/data", &["token"]);
            notes.push("it gets a new token".to_owned());
        }
        _ => {}
    }
    let of_the_server = ["uid", "resourceVersion", "generation", "creationTimestamp"];
    remove_at(&mut body, "/metadata", &of_the_server);
    if key.resource.as_ref() == DEFINITIONS {
        remove_at(&mut body, "", &["status"]);
    }
    Revived {
        body,
        status: kept,
        notes,
    }
}

/// A service asks for its old address and ports, unless others have them.
fn service(view: &View, transaction: &Transaction, body: &mut Value, notes: &mut Vec<String>) {
    let is_taken = |name: &str| {
        services::holder(view, name).is_some() || services::is_claimed(transaction, name)
    };
    let spec = &mut body["spec"];
    let address = spec["clusterIP"].as_str().unwrap_or("").to_owned();
    if is_taken(&claim::address_claim(&address)) {
        remove_at(spec, "", &["clusterIP", "clusterIPs"]);
        notes.push(format!(
            "another service has its address {address}, so it gets a new one"
        ));
    }
    let mut give_up = |holder: &mut Value, member: &str| {
        let port = holder[member]
            .as_u64()
            .and_then(|it| u16::try_from(it).ok());
        if let Some(port) = port.filter(|port| is_taken(&claim::port_claim(*port))) {
            remove_at(holder, "", &[member]);
            notes.push(format!(
                "another service has its node port {port}, so it gets a new one"
            ));
        }
    };
    give_up(spec, "healthCheckNodePort");
    let ports = spec.get_mut("ports").and_then(Value::as_array_mut);
    for port in ports.into_iter().flatten() {
        give_up(port, "nodePort");
    }
}

/// A claim names its old volume while that has the data, and binds to it anew.
fn volume_claim(view: &View, body: &mut Value, brings: impl Fn(&Key) -> bool) -> Option<String> {
    let bound = [
        "pv.kubernetes.io/bind-completed",
        "pv.kubernetes.io/bound-by-controller",
    ];
    let was_bound = !body["metadata"]["annotations"][bound[0]].is_null();
    remove_at(body, "/metadata/annotations", &bound);
    let name = body["spec"]["volumeName"].as_str()?.to_owned();
    let key = Key::new(VOLUMES, "", &name);
    let why = match view.get(&key) {
        _ if !was_bound => return None,
        None if brings(&key) => None,
        None => Some("is deleted"),
        Some(volume) => lost_for(volume, body),
    };
    let Some(why) = why else {
        return Some(format!("its data comes back from volume {name}"));
    };
    remove_at(body, "/spec", &["volumeName"]);
    remove_at(body, "/metadata/annotations", &[volume::SELECTED_NODE]);
    Some(format!(
        "ITS DATA IS GONE: volume {name} {why}. The PVC gets an empty volume"
    ))
}

/// Why a claim cannot have its volume again.
fn lost_for(object: &Object, claim: &Value) -> Option<&'static str> {
    let volume: PersistentVolume = object.decode().ok()?;
    let spec = volume.spec.as_ref()?;
    let is_for_another = spec.claim_ref.as_ref().is_some_and(|it| {
        it.namespace.as_deref() != Some(meta_text(claim, "namespace"))
            || it.name.as_deref() != Some(meta_text(claim, "name"))
    });
    // Provisioners of others delete a volume as soon as it is released.
    let is_reclaimed = !local::is_local(&volume)
        && spec.persistent_volume_reclaim_policy.as_deref() == Some("Delete")
        && volume::annotation(&volume.metadata, volume::PROVISIONED_BY).is_some();
    if object.meta.deleting || is_reclaimed {
        return Some("is being deleted");
    }
    is_for_another.then_some("belongs to another PVC")
}

/// A pod is placed anew, unless its author named the node.
fn pod(body: &mut Value) {
    let mut managers = items(&body["metadata"]["managedFields"]);
    if managers.all(|entry| entry["fieldsV1"]["f:spec"]["f:nodeName"].is_null()) {
        remove_at(body, "/spec", &["nodeName"]);
    }
    remove_at(body, "/spec", &["ephemeralContainers"]);
}

/// Only pods and ReplicaSets record the stop or exit of a compose service, and they do not come
/// back. The workload's status does not tell, because it counts such a pod as ready.
fn rerun_note(key: &Key, body: &Value) -> Option<String> {
    let template = if key.is::<Deployment>() {
        let old: Deployment = pontoon_api::decode::typed(body).ok()?;
        old.spec.filter(|it| it.replicas != Some(0))?.template
    } else {
        let old: DaemonSet = pontoon_api::decode::typed(body).ok()?;
        old.spec?.template
    };
    let selector = template.spec.and_then(|it| it.node_selector);
    let stays_stopped = selector.is_some_and(|it| it.contains_key(STOPPED_WORKLOAD));
    let may_exit = volume::annotation(template.metadata.as_ref()?, RESTART).is_some();
    (may_exit && !stays_stopped)
        .then(|| "it RUNS AGAIN, also if it had exited or was stopped".to_owned())
}

/// Gives the status of a Job that had finished: with it, the Job does not run again.
fn job(body: &mut Value, notes: &mut Vec<String>) -> Option<Value> {
    if body["spec"]["manualSelector"] != true {
        for labels in [
            "/metadata/labels",
            "/spec/selector/matchLabels",
            "/spec/template/metadata/labels",
        ] {
            remove_at(body, labels, &JOB_UID_LABELS);
        }
    }
    let status = serde_json::from_value(body["status"].clone()).unwrap_or_default();
    if pontoon_api::batch::finished(&status).is_some() {
        notes.push("it had finished, and does not run again".to_owned());
        return Some(body["status"].clone());
    }
    notes.push("it had not finished, and RUNS AGAIN from its start".to_owned());
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_compose_service_that_may_have_exited_comes_back_with_a_warning() {
        let (view, transaction) = (View::default(), Transaction::default());
        let (replicated, global) = (
            Key::of::<Deployment>("shop", "seed"),
            Key::of::<DaemonSet>("shop", "seed"),
        );
        let pod = json!({"metadata": {"annotations": {RESTART: "no"}}});
        let mut nowhere = pod.clone();
        nowhere["spec"] = json!({"nodeSelector": {STOPPED_WORKLOAD: "true"}});
        for (key, spec, warns) in [
            (&replicated, json!({"replicas": 1, "template": pod}), true),
            (&replicated, json!({"replicas": 0, "template": pod}), false),
            (&replicated, json!({"template": {"metadata": {}}}), false),
            (&global, json!({"template": pod}), true),
            (&global, json!({"template": nowhere}), false),
        ] {
            let body = json!({"spec": spec, "status": {"readyReplicas": 1}});
            let notes = revive(&view, &transaction, (key, body), |_| false).notes;
            assert_eq!(notes.concat().contains("RUNS AGAIN"), warns, "{spec}");
        }
    }
}
