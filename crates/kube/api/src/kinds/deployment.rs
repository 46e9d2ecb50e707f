//! Deployment: a set of like pods that is changed step by step.

use super::typed::Definition;
use super::without_effect::Patterns;
use super::{label_selector, pod, workload};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::rollout;
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::apps::v1::{
    Deployment, DeploymentSpec, DeploymentStatus, DeploymentStrategy, RollingUpdateDeployment,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

pub(super) struct Deployments;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["all"],
    short_names: &["deploy"],
    subresources: &[Subresource::SCALE, Subresource::status("Deployment")],
    columns: &[
        Column::NAME,
        Column::text("Ready", "How many are ready, of how many."),
        Column::text("Up-to-date", "How many run the current template."),
        Column::text("Available", "How many have been ready for long enough."),
        Column::AGE,
        workload::CONTAINERS,
        workload::IMAGES,
        workload::SELECTOR,
    ],
    ..Descriptor::of::<Deployment>("deployment")
};

impl Definition for Deployments {
    type Object = Deployment;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour::ORIGINAL;
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec.template.spec", pod::WITHOUT_EFFECT)];

    fn default(object: &mut Deployment) {
        let spec = object.spec.get_or_insert_default();
        pod::defaults::template(&mut spec.template);
        spec.replicas.get_or_insert(1);
        spec.revision_history_limit.get_or_insert(10);
        spec.progress_deadline_seconds.get_or_insert(600);
        let strategy = spec.strategy.get_or_insert_default();
        pod::defaults::set(&mut strategy.type_, "RollingUpdate");
        if strategy.type_.as_deref() == Some("RollingUpdate") {
            let rolling = strategy.rolling_update.get_or_insert_default();
            let quarter = || IntOrString::String("25%".to_owned());
            rolling.max_unavailable.get_or_insert_with(quarter);
            rolling.max_surge.get_or_insert_with(quarter);
        }
    }

    fn prepare_create(object: &mut Deployment) {
        object.status = Some(Default::default());
    }

    fn prepare_update(object: &mut Deployment, old: &Deployment, part: Part) {
        match part {
            Part::Status => {
                object.spec.clone_from(&old.spec);
                object.metadata.labels.clone_from(&old.metadata.labels);
            }
            _ => object.status.clone_from(&old.status),
        }
    }

    /// Annotations count too: rollouts copy them to ReplicaSets.
    fn spec_changed(new: &Deployment, old: &Deployment) -> bool {
        new.spec != old.spec || new.metadata.annotations != old.metadata.annotations
    }

    fn validate(object: &Deployment, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        let field = path.child("replicas");
        validation::non_negative(errors, &field, spec.replicas.unwrap_or(0).into());
        workload::selector(&spec.selector, "deployment", errors);
        workload::lasting_template(&spec.selector, Some(&spec.template), "ReplicaSet", errors);
        if let Some(strategy) = &spec.strategy {
            self::strategy(strategy, &path.child("strategy"), errors);
        }
        numbers(spec, &path, errors);
        let kind = spec
            .strategy
            .as_ref()
            .and_then(|strategy| strategy.type_.as_deref());
        if rollout::Policy::read(&object.metadata, errors)
            .canary
            .is_some()
            && kind == Some("Recreate")
        {
            let detail = "a canary runs beside the old pods, so it needs RollingUpdate";
            errors.invalid(&path.child("strategy.type"), kind, detail);
        }
    }

    fn validate_status(object: &Deployment, errors: &mut Errors) {
        if let Some(status) = &object.status {
            workload::counters(
                status.observed_generation,
                &[
                    ("collisionCount", status.collision_count),
                    ("terminatingReplicas", status.terminating_replicas),
                    ("unavailableReplicas", status.unavailable_replicas),
                ],
                errors,
            );
            workload::counts(
                status.replicas.unwrap_or(0),
                status.ready_replicas,
                status.available_replicas,
                &[("updatedReplicas", status.updated_replicas)],
                errors,
            );
        }
    }

    fn warnings(object: &Deployment) -> Vec<String> {
        workload::warnings(object.spec.as_ref().map(|spec| &spec.template))
    }

    fn validate_update(new: &Deployment, old: &Deployment, part: Part, errors: &mut Errors) {
        workload::collisions(
            [new, old].map(|it| it.status.as_ref()?.collision_count),
            errors,
        );
        if let (Some(new), Some(old), Part::Main) = (&new.spec, &old.spec, part) {
            workload::same_selector(&new.selector, &old.selector, errors);
        }
    }

    fn cells(object: &Deployment) -> Vec<Value> {
        // The counts of a sleeping Deployment are for tools. People are shown that it has no pods.
        let is_awake = |status: &DeploymentStatus| {
            let mut conditions = status.conditions.iter().flatten();
            !conditions.any(|it| {
                it.type_ == crate::sleep::CONDITION && it.reason.as_deref() == Some("Asleep")
            })
        };
        let status = object.status.clone().filter(is_awake).unwrap_or_default();
        let spec = object.spec.as_ref();
        let desired = spec.and_then(|spec| spec.replicas).unwrap_or(0);
        let (names, images) = workload::containers(spec.map(|spec| &spec.template));
        vec![
            format!("{}/{desired}", status.ready_replicas.unwrap_or(0)).into(),
            status.updated_replicas.unwrap_or(0).into(),
            status.available_replicas.unwrap_or(0).into(),
            names.into(),
            images.into(),
            spec.map(|spec| label_selector::shown(&spec.selector))
                .into(),
        ]
    }
}

fn numbers(spec: &DeploymentSpec, path: &Path<'_>, errors: &mut Errors) {
    let ready = spec.min_ready_seconds.unwrap_or(0);
    validation::non_negative(errors, &path.child("minReadySeconds"), ready.into());
    let history = spec.revision_history_limit.unwrap_or(0);
    validation::non_negative(errors, &path.child("revisionHistoryLimit"), history.into());
    if let Some(deadline) = spec.progress_deadline_seconds {
        let field = path.child("progressDeadlineSeconds");
        validation::non_negative(errors, &field, deadline.into());
        if deadline <= ready {
            errors.invalid(&field, deadline, "must be greater than minReadySeconds");
        }
    }
}

fn strategy(strategy: &DeploymentStrategy, path: &Path<'_>, errors: &mut Errors) {
    let rolling = path.child("rollingUpdate");
    match (
        strategy.type_.as_deref().unwrap_or(""),
        &strategy.rolling_update,
    ) {
        ("Recreate", Some(_)) => {
            let detail = "may not be specified when strategy `type` is 'Recreate'";
            errors.forbidden(&rolling, detail);
        }
        ("Recreate", None) => {}
        ("RollingUpdate", None) => {
            let detail = "this should be defaulted and never be nil";
            errors.required(&rolling, detail);
        }
        ("RollingUpdate", Some(update)) => rolling_update(update, &rolling, errors),
        _ => {
            let known = ["Recreate", "RollingUpdate"];
            errors.not_supported(path, strategy, &known);
        }
    }
}

fn rolling_update(update: &RollingUpdateDeployment, path: &Path<'_>, errors: &mut Errors) {
    let zero = IntOrString::Int(0);
    let unavailable = update.max_unavailable.as_ref().unwrap_or(&zero);
    let surge = update.max_surge.as_ref().unwrap_or(&zero);
    let field = path.child("maxUnavailable");
    workload::portion(unavailable, &field, errors);
    workload::amount(surge, &path.child("maxSurge"), errors);
    if workload::is_zero(unavailable) && workload::is_zero(surge) {
        errors.invalid(&field, unavailable, "may not be 0 when `maxSurge` is 0");
    }
}
