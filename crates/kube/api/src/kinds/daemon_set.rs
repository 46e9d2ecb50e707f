//! DaemonSet: one pod on each node.

use super::typed::Definition;
use super::without_effect::Patterns;
use super::{label_selector, pod, workload};
use crate::kind::{Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::rollout;
use crate::validation::{Errors, Path};
use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetUpdateStrategy};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

/// Counts the changes of the template.
const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

pub(super) struct DaemonSets;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["all"],
    short_names: &["ds"],
    subresources: &[Subresource::status("DaemonSet")],
    columns: &[
        Column::NAME,
        Column::integer("Desired", "How many nodes should have a pod."),
        Column::integer("Current", "How many of them have one."),
        Column::integer("Ready", "How many are ready."),
        Column::integer("Up-to-date", "How many run the current template."),
        Column::integer("Available", "How many have been ready for long enough."),
        Column::text("Node Selector", "Labels of the nodes it selects."),
        Column::AGE,
        workload::CONTAINERS,
        workload::IMAGES,
        workload::SELECTOR,
    ],
    ..Descriptor::of::<DaemonSet>("daemonset")
};

impl Definition for DaemonSets {
    type Object = DaemonSet;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec.template.spec", pod::WITHOUT_EFFECT)];

    fn default(object: &mut DaemonSet) {
        let spec = object.spec.get_or_insert_default();
        pod::defaults::template(&mut spec.template);
        spec.revision_history_limit.get_or_insert(10);
        let strategy = spec.update_strategy.get_or_insert_default();
        pod::defaults::set(&mut strategy.type_, "RollingUpdate");
        if strategy.type_.as_deref() == Some("RollingUpdate") {
            let rolling = strategy.rolling_update.get_or_insert_default();
            rolling.max_unavailable.get_or_insert(IntOrString::Int(1));
            rolling.max_surge.get_or_insert(IntOrString::Int(0));
        }
    }

    fn prepare_create(object: &mut DaemonSet) {
        object.status = Some(Default::default());
        set_template_generation(object, template_generation(object).unwrap_or(1).max(1));
    }

    fn prepare_update(object: &mut DaemonSet, old: &DaemonSet, part: Part) {
        match part {
            Part::Status => object.spec.clone_from(&old.spec),
            _ => object.status.clone_from(&old.status),
        }
        let specs = object.spec.as_ref().zip(old.spec.as_ref());
        let changed = specs.is_some_and(|(new, old)| new.template != old.template);
        set_template_generation(
            object,
            template_generation(old)
                .unwrap_or(1)
                .saturating_add(changed.into()),
        );
    }

    fn spec_changed(new: &DaemonSet, old: &DaemonSet) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &DaemonSet, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        rollout::Policy::read(&object.metadata, errors);
        workload::selector(&spec.selector, "daemonset", errors);
        workload::lasting_template(&spec.selector, Some(&spec.template), "DaemonSet", errors);
        if let Some(strategy) = &spec.update_strategy {
            self::strategy(strategy, &path.child("updateStrategy"), errors);
        }
        let numbers = [
            ("minReadySeconds", spec.min_ready_seconds),
            ("revisionHistoryLimit", spec.revision_history_limit),
        ];
        workload::non_negative(&path, &numbers, errors);
    }

    fn validate_status(object: &DaemonSet, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        let numbers = [
            (
                "currentNumberScheduled",
                Some(status.current_number_scheduled),
            ),
            ("numberMisscheduled", Some(status.number_misscheduled)),
            (
                "desiredNumberScheduled",
                Some(status.desired_number_scheduled),
            ),
            ("numberReady", Some(status.number_ready)),
            ("updatedNumberScheduled", status.updated_number_scheduled),
            ("numberAvailable", status.number_available),
            ("numberUnavailable", status.number_unavailable),
            ("collisionCount", status.collision_count),
        ];
        workload::counters(status.observed_generation, &numbers, errors);
    }

    fn warnings(object: &DaemonSet) -> Vec<String> {
        let mut warnings = workload::warnings(object.spec.as_ref().map(|spec| &spec.template));
        warnings.extend(rollout::only_for_deployments(&object.metadata));
        warnings
    }

    fn validate_update(new: &DaemonSet, old: &DaemonSet, _part: Part, errors: &mut Errors) {
        workload::collisions(
            [new, old].map(|it| it.status.as_ref()?.collision_count),
            errors,
        );
        if let (Some(new), Some(old)) = (&new.spec, &old.spec) {
            workload::same_selector(&new.selector, &old.selector, errors);
        }
    }

    fn cells(object: &DaemonSet) -> Vec<Value> {
        let status = object.status.clone().unwrap_or_default();
        let spec = object.spec.as_ref();
        let (names, images) = workload::containers(spec.map(|spec| &spec.template));
        vec![
            status.desired_number_scheduled.into(),
            status.current_number_scheduled.into(),
            status.number_ready.into(),
            status.updated_number_scheduled.unwrap_or(0).into(),
            status.number_available.unwrap_or(0).into(),
            workload::shown(
                spec.and_then(|spec| spec.template.spec.as_ref()?.node_selector.as_ref()),
            ),
            names.into(),
            images.into(),
            spec.map(|spec| label_selector::shown(&spec.selector))
                .into(),
        ]
    }
}

fn template_generation(set: &DaemonSet) -> Option<i64> {
    set.metadata
        .annotations
        .as_ref()?
        .get(TEMPLATE_GENERATION)?
        .parse()
        .ok()
}

fn set_template_generation(set: &mut DaemonSet, generation: i64) {
    let annotations = set.metadata.annotations.get_or_insert_default();
    annotations.insert(TEMPLATE_GENERATION.to_owned(), generation.to_string());
}

fn strategy(strategy: &DaemonSetUpdateStrategy, path: &Path<'_>, errors: &mut Errors) {
    let rolling = match (strategy.type_.as_deref(), &strategy.rolling_update) {
        (Some("OnDelete"), _) => return,
        (Some("RollingUpdate"), Some(rolling)) => rolling,
        _ => {
            return errors.not_supported(path, strategy, &["RollingUpdate", "OnDelete"]);
        }
    };
    let (Some(unavailable), Some(surge)) = (&rolling.max_unavailable, &rolling.max_surge) else {
        return;
    };
    let at_unavailable = path.child("rollingUpdate.maxUnavailable");
    let at_surge = path.child("rollingUpdate.maxSurge");
    workload::portion(unavailable, &at_unavailable, errors);
    workload::portion(surge, &at_surge, errors);
    match (workload::is_zero(unavailable), workload::is_zero(surge)) {
        (true, true) => errors.required(&at_unavailable, "cannot be 0 when maxSurge is 0"),
        (false, false) => errors.invalid(
            &at_surge,
            surge,
            "may not be set when maxUnavailable is non-zero",
        ),
        _ => {}
    }
}
