//! Pod: containers that share one address and one fate.

use super::typed::{Definition, selectable};
use super::without_effect::Patterns;
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource, Verb};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, PodCondition, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

pub(super) mod annotations;
mod claims;
mod container_statuses;
mod containers;
pub(super) mod defaults;
mod env;
mod ephemeral;
mod label_keys;
pub(super) mod placement;
pub(super) mod probes;
mod projected;
pub(super) mod reported;
mod resize;
pub(super) mod resources;
mod security;
pub(super) mod spec;
mod status;
mod system;
mod table;
mod transitions;
mod update;
pub(super) mod volumes;
pub(super) mod warnings;
mod windows;
mod without_effect;

pub(super) use without_effect::WITHOUT_EFFECT;

pub(super) struct Pods;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["po"],
    categories: &["all"],
    subresources: &[
        Subresource::new("attach", "PodAttachOptions", &[Verb::Create, Verb::Get]),
        Subresource::new("binding", "Binding", &[Verb::Create]),
        Subresource::new("ephemeralcontainers", "Pod", Verb::STATUS),
        Subresource::of("eviction", "Eviction", "policy", "v1", &[Verb::Create]),
        Subresource::new("exec", "PodExecOptions", &[Verb::Create, Verb::Get]),
        Subresource::new("log", "Pod", &[Verb::Get]),
        Subresource::new(
            "portforward",
            "PodPortForwardOptions",
            &[Verb::Create, Verb::Get],
        ),
        Subresource::new("resize", "Pod", Verb::STATUS),
        Subresource::status("Pod"),
    ],
    columns: &[
        Column::NAME,
        Column::text("Ready", "How many are ready, of how many."),
        Column::text("Status", "The state it is in."),
        Column::text(
            "Restarts",
            "How often its containers restarted, and when last.",
        ),
        Column::AGE,
        Column::text("IP", "Its address.").wide(),
        Column::text("Node", "Where it runs.").wide(),
        Column::text(
            "Nominated Node",
            "The node where pods are preempted for it.",
        )
        .wide(),
        Column::text("Readiness Gates", "Conditions met, of those asked for.").wide(),
    ],
    ..Descriptor::of::<Pod>("pod")
};

impl Definition for Pods {
    type Object = Pod;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        answers_deleted: true,
        ..Behaviour::ORIGINAL
    };
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec", WITHOUT_EFFECT)];

    fn default(object: &mut Pod) {
        defaults::pod(object);
    }

    fn prepare_create(object: &mut Pod) {
        let quality = object.spec.as_ref().map(crate::pod::qos_class);
        let gates = object
            .spec
            .as_ref()
            .and_then(|spec| spec.scheduling_gates.as_ref());
        let gated = gates.is_some_and(|gates| !gates.is_empty());
        object.status = Some(PodStatus {
            phase: Some("Pending".to_owned()),
            qos_class: quality.map(str::to_owned),
            conditions: gated.then(|| vec![gated_condition(&object.metadata)]),
            ..Default::default()
        });
        label_keys::merge(object);
        annotations::fill_app_armor(object);
    }

    fn prepare_update(object: &mut Pod, old: &Pod, part: Part) {
        match part {
            Part::Main => {
                object.status.clone_from(&old.status);
                label_keys::keep(object, old);
            }
            Part::Status => {
                object.spec.clone_from(&old.spec);
                let metadata = &mut object.metadata;
                metadata
                    .owner_references
                    .clone_from(&old.metadata.owner_references);
                metadata
                    .deletion_timestamp
                    .clone_from(&old.metadata.deletion_timestamp);
                let status = object.status.get_or_insert_default();
                let empty = PodStatus::default();
                let old = old.status.as_ref().unwrap_or(&empty);
                if status.qos_class.is_none() {
                    status.qos_class.clone_from(&old.qos_class);
                }
                status::keep_generations(status, old);
            }
            Part::Resize => {
                resize::keep_the_rest(object, old);
                keep_metadata(object, old);
            }
            Part::EphemeralContainers => {
                let sent = object
                    .spec
                    .take()
                    .and_then(|spec| spec.ephemeral_containers);
                object.spec.clone_from(&old.spec);
                object.spec.get_or_insert_default().ephemeral_containers = sent;
                keep_metadata(object, old);
            }
        }
    }

    fn spec_changed(new: &Pod, old: &Pod) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &Pod, errors: &mut Errors) {
        let empty = PodSpec::default();
        let path = Path::new("spec");
        let spec = object.spec.as_ref().unwrap_or(&empty);
        spec::validate(spec, &path, errors);
        spec::validate_pod(spec, &path, errors);
        if let Some(all) = &object.metadata.annotations {
            annotations::validate(all, spec, &Path::new("metadata.annotations"), errors);
        }
    }

    fn validate_create(object: &Pod, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        volumes::own_claims(object.metadata.name.as_deref().unwrap_or(""), spec, errors);
        if let Some(all) = &object.metadata.annotations {
            annotations::agree(all, spec, &path, errors);
        }
        let given = |list: Option<usize>| list.is_some_and(|length| length > 0);
        if given(spec.ephemeral_containers.as_ref().map(Vec::len)) {
            let field = path.child("ephemeralContainers");
            errors.forbidden(&field, "cannot be set on create");
        }
        if spec.node_name.is_some() && given(spec.scheduling_gates.as_ref().map(Vec::len)) {
            let detail = "cannot be set until all schedulingGates have been cleared";
            errors.forbidden(&path.child("nodeName"), detail);
        }
    }

    fn validate_status(object: &Pod, errors: &mut Errors) {
        status::validate(object, errors);
        container_statuses::validate(object, errors);
    }

    fn warnings(object: &Pod) -> Vec<String> {
        let spec = object.spec.as_ref();
        spec.map_or_else(Vec::new, |spec| warnings::of(spec, &Path::new("spec")))
    }

    fn validate_update(new: &Pod, old: &Pod, part: Part, errors: &mut Errors) {
        let empty = PodSpec::default();
        let new_spec = new.spec.as_ref().unwrap_or(&empty);
        let old_spec = old.spec.as_ref().unwrap_or(&empty);
        annotations::validate_update(new, old, errors);
        match part {
            Part::Main => update::validate(new_spec, old_spec, errors),
            Part::Status => status::validate_update(new, old, errors),
            Part::Resize => match resize::refusal(old) {
                Some(refusal) => errors.push(refusal),
                None => resize::validate(new_spec, old_spec, errors),
            },
            Part::EphemeralContainers => ephemeral::validate_update(new_spec, old_spec, errors),
        }
    }

    selectable! {
        "spec.nodeName" => "/spec/nodeName",
        "spec.restartPolicy" => "/spec/restartPolicy",
        "spec.schedulerName" => "/spec/schedulerName",
        "spec.serviceAccountName" => "/spec/serviceAccountName",
        "spec.hostNetwork" => "/spec/hostNetwork" or "false",
        "status.phase" => "/status/phase",
        "status.podIP" => "/status/podIP",
        "status.nominatedNodeName" => "/status/nominatedNodeName",
    }

    fn row(object: &Pod, now: Timestamp) -> Vec<Value> {
        table::cells(object, now)
    }
}

/// What a pod is told that waits for its gates (`SchedulingGated`).
fn gated_condition(metadata: &ObjectMeta) -> PodCondition {
    PodCondition {
        type_: "PodScheduled".to_owned(),
        status: "False".to_owned(),
        reason: Some("SchedulingGated".to_owned()),
        message: Some("Scheduling is blocked due to non-empty scheduling gates".to_owned()),
        last_transition_time: metadata.creation_timestamp.clone(),
        ..Default::default()
    }
}

/// A write of one part leaves the rest of the object as it was, its labels too.
fn keep_metadata(object: &mut Pod, old: &Pod) {
    object.status.clone_from(&old.status);
    object.metadata = old.metadata.clone();
}

#[cfg(test)]
mod tests;
