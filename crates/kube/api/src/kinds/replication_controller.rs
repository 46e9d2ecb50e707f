//! ReplicationController: the ReplicaSet's predecessor. Its selector is a map, and may change.

use super::typed::{Definition, selectable, spec_and_status};
use super::without_effect::Patterns;
use super::{pod, replica_set, workload};
use crate::kind::{Behaviour, Descriptor, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::ReplicationController;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;

pub(super) struct ReplicationControllers;

static DESCRIPTOR: Descriptor = Descriptor {
    group: "",
    kind: "ReplicationController",
    plural: "replicationcontrollers",
    singular: "replicationcontroller",
    short_names: &["rc"],
    subresources: &[
        Subresource::SCALE,
        Subresource::status("ReplicationController"),
    ],
    ..*replica_set::ReplicaSets::DESCRIPTOR
};

impl Definition for ReplicationControllers {
    type Object = ReplicationController;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        orphans_by_default: true,
        ..Behaviour::USUAL
    };
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec.template.spec", pod::WITHOUT_EFFECT)];

    selectable! {
        "status.replicas" => "/status/replicas" or "0",
    }

    spec_and_status!();

    fn default(object: &mut ReplicationController) {
        let spec = object.spec.get_or_insert_default();
        spec.replicas.get_or_insert(1);
        let Some(template) = &mut spec.template else {
            return;
        };
        pod::defaults::template(template);
        if let Some(labels) = workload::labels(template) {
            spec.selector.get_or_insert_with(|| labels.clone());
            object.metadata.labels.get_or_insert_with(|| labels.clone());
        }
    }

    fn validate(object: &ReplicationController, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        workload::non_negative(
            &path,
            &[
                ("minReadySeconds", spec.min_ready_seconds),
                ("replicas", spec.replicas),
            ],
            errors,
        );
        if spec.selector.is_none() {
            errors.required(&path.child("selector"), "");
        }
        // This selector is plain labels, which are valid if the template has them.
        if let (Some(selector), Some(template)) = (&spec.selector, &spec.template)
            && selector.iter().any(|(key, value)| {
                workload::labels(template).and_then(|it| it.get(key)) != Some(value)
            })
        {
            errors.push(workload::unselected(template));
        }
        workload::lasting_template(
            &LabelSelector::default(),
            spec.template.as_ref(),
            "ReplicationController",
            errors,
        );
    }

    fn validate_status(object: &ReplicationController, errors: &mut Errors) {
        if let Some(status) = &object.status {
            let others = [("fullyLabeledReplicas", status.fully_labeled_replicas)];
            workload::counters(status.observed_generation, &[], errors);
            workload::counts(
                status.replicas,
                status.ready_replicas,
                status.available_replicas,
                &others,
                errors,
            );
        }
    }

    fn warnings(object: &ReplicationController) -> Vec<String> {
        workload::warnings(object.spec.as_ref().and_then(|spec| spec.template.as_ref()))
    }

    fn cells(object: &ReplicationController) -> Vec<Value> {
        let status = object.status.clone().unwrap_or_default();
        let spec = object.spec.as_ref();
        let (names, images) = workload::containers(spec.and_then(|spec| spec.template.as_ref()));
        vec![
            spec.and_then(|spec| spec.replicas).unwrap_or(0).into(),
            status.replicas.into(),
            status.ready_replicas.unwrap_or(0).into(),
            names.into(),
            images.into(),
            workload::shown(spec.and_then(|spec| spec.selector.as_ref())),
        ]
    }
}
