//! What the kinds that make pods share: names, columns, a selector, a template, and their cells.

use super::pod::{annotations, spec, warnings};
use super::{label_selector, metadata};
use crate::kind::Column;
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, FieldError, Path, format};
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;
use std::collections::BTreeMap;

/// The wide columns of workloads.
pub(super) const CONTAINERS: Column = Column::text("Containers", "Names of its containers.").wide();
pub(super) const IMAGES: Column = Column::text("Images", "Images of its containers.").wide();
pub(super) const SELECTOR: Column =
    Column::text("Selector", "Labels of the pods it selects.").wide();

/// Checks a selector that must not select everything.
pub(super) fn selector(selector: &LabelSelector, what: &str, errors: &mut Errors) {
    let field = Path::new("spec.selector");
    label_selector::validate(selector, &field, errors);
    if label_selector::is_empty(selector) {
        let detail = format!("empty selector is invalid for {what}");
        errors.invalid(&field, selector, detail);
    }
}

pub(super) fn same_selector(new: &LabelSelector, old: &LabelSelector, errors: &mut Errors) {
    validation::immutable(errors, &Path::new("spec.selector"), new, old);
}

/// Checks that a selector selects the pods of its own template.
pub(super) fn selects(selector: &LabelSelector, template: &PodTemplateSpec, errors: &mut Errors) {
    let labels = labels(template).cloned().unwrap_or_default();
    if label_selector::matches(selector, &labels) == Some(false) {
        errors.push(unselected(template));
    }
}

/// The error of a template that its selector does not select.
pub(super) fn unselected(template: &PodTemplateSpec) -> FieldError {
    let (labels, detail) = (
        labels(template).cloned().unwrap_or_default(),
        "`selector` does not match template `labels`",
    );
    FieldError::invalid(&Path::new("spec.template.metadata.labels"), labels, detail)
}

/// Checks the template of a kind whose pods run until they are deleted.
pub(super) fn lasting_template(
    selector: &LabelSelector,
    template: Option<&PodTemplateSpec>,
    kind: &str,
    errors: &mut Errors,
) {
    // Of a DaemonSet, Kubernetes says only what is wrong inside the selector.
    if kind != "DaemonSet" && label_selector::matches(selector, &BTreeMap::new()).is_none() {
        return errors.invalid(
            &Path::new("spec.selector"),
            selector,
            "invalid label selector",
        );
    }
    let path = Path::new("spec.template");
    let Some(template) = template else {
        return errors.required(&path, "");
    };
    selects(selector, template, errors);
    self::template(template, &path, errors);
    let Some(pod) = &template.spec else { return };
    choice(
        pod.restart_policy.as_deref(),
        &path.child("spec.restartPolicy"),
        &["Always"],
        errors,
    );
    if pod.active_deadline_seconds.is_some() {
        let detail = format!("activeDeadlineSeconds in {kind} is not Supported");
        errors.forbidden(&path.child("spec.activeDeadlineSeconds"), detail);
    }
}

/// Checks any template of pods.
pub(super) fn template(template: &PodTemplateSpec, path: &Path<'_>, errors: &mut Errors) {
    // Kubernetes leaves the metadata out of these paths.
    if let Some(metadata) = &template.metadata {
        metadata::labels_and_annotations(metadata, path, errors);
    }
    let empty = PodSpec::default();
    let pod = template.spec.as_ref().unwrap_or(&empty);
    if let Some(all) = template
        .metadata
        .as_ref()
        .and_then(|it| it.annotations.as_ref())
    {
        annotations::validate(all, pod, &path.child("annotations"), errors);
        annotations::agree(all, pod, &path.child("spec"), errors);
    }
    let path = path.child("spec");
    spec::validate(pod, &path, errors);
    let ephemeral = pod.ephemeral_containers.as_ref();
    if ephemeral.is_some_and(|list| !list.is_empty()) {
        let field = path.child("ephemeralContainers");
        let detail = "ephemeral containers not allowed in pod template";
        errors.forbidden(&field, detail);
    }
}

/// Checks the numbers of a workload's status: of all `replicas` some are ready, and of these some
/// available.
pub(super) fn counts(
    replicas: i32,
    ready: Option<i32>,
    available: Option<i32>,
    others: &[(&str, Option<i32>)],
    errors: &mut Errors,
) {
    let path = Path::new("status");
    let (ready, available) = (ready.unwrap_or(0), available.unwrap_or(0));
    validation::non_negative(errors, &path.child("replicas"), replicas.into());
    let counts = others
        .iter()
        .map(|(name, count)| (*name, count.unwrap_or(0)))
        .chain([("readyReplicas", ready), ("availableReplicas", available)]);
    for (name, count) in counts {
        let field = path.child(name);
        validation::non_negative(errors, &field, count.into());
        if count > replicas {
            let detail = "cannot be greater than status.replicas";
            errors.invalid(&field, count, detail);
        }
    }
    if available > ready {
        let field = path.child("availableReplicas");
        let detail = "cannot be greater than readyReplicas";
        errors.invalid(&field, available, detail);
    }
}

/// Checks the numbers of a workload's status that no other number bounds.
pub(super) fn counters(
    generation: Option<i64>,
    others: &[(&str, Option<i32>)],
    errors: &mut Errors,
) {
    let path = Path::new("status");
    validation::non_negative(
        errors,
        &path.child("observedGeneration"),
        generation.unwrap_or(0),
    );
    non_negative(&path, others, errors);
}

/// The count goes into the names of revisions, so a lower one would repeat a collision.
pub(super) fn collisions([new, old]: [Option<i32>; 2], errors: &mut Errors) {
    if new.unwrap_or(0) < old.unwrap_or(0) && old > Some(0) {
        errors.invalid(
            &Path::new("status.collisionCount"),
            new,
            "cannot be decremented",
        );
    }
}

/// What the author of a template should be told.
pub(super) fn warnings(template: Option<&PodTemplateSpec>) -> Vec<String> {
    let (path, spec) = (
        Path::new("spec"),
        template.and_then(|template| template.spec.as_ref()),
    );
    let path = path.child("template");
    spec.map_or_else(Vec::new, |spec| warnings::of(spec, &path.child("spec")))
}

/// Names and images of a template's containers, as tables show them.
pub(super) fn containers(template: Option<&PodTemplateSpec>) -> (String, String) {
    let containers = template
        .and_then(|template| template.spec.as_ref())
        .map(|spec| spec.containers.as_slice());
    let containers = containers.unwrap_or_default();
    let names: Vec<&str> = containers
        .iter()
        .map(|container| container.name.as_str())
        .collect();
    let images: Vec<&str> = containers
        .iter()
        .map(|container| container.image.as_deref().unwrap_or(""))
        .collect();
    (names.join(","), images.join(","))
}

/// The labels of a template's pods.
pub(super) fn labels(template: &PodTemplateSpec) -> Option<&BTreeMap<String, String>> {
    template.metadata.as_ref()?.labels.as_ref()
}

/// Labels as tables show them.
pub(super) fn shown(labels: Option<&BTreeMap<String, String>>) -> Value {
    label_selector::shown(&LabelSelector {
        match_labels: labels.cloned(),
        match_expressions: None,
    })
    .into()
}

/// Checks that none of these fields below `path` is negative.
pub(super) fn non_negative(path: &Path<'_>, numbers: &[(&str, Option<i32>)], errors: &mut Errors) {
    for (name, number) in numbers {
        validation::non_negative(errors, &path.child(name), number.unwrap_or(0).into());
    }
}

/// Checks that a value, if there is one, is among the known ones.
pub(super) fn choice(value: Option<&str>, field: &Path<'_>, known: &[&str], errors: &mut Errors) {
    match value {
        Some("") => errors.required(field, &format!("valid values: {known:?}")),
        Some(value) if !known.contains(&value) => errors.not_supported(field, value, known),
        _ => {}
    }
}

/// The number of a percentage.
fn share(value: &IntOrString) -> Option<u64> {
    match value {
        IntOrString::Int(_) => None,
        IntOrString::String(text) => text.strip_suffix('%')?.parse().ok(),
    }
}

/// Checks a number or a percentage.
pub(super) fn amount(value: &IntOrString, field: &Path<'_>, errors: &mut Errors) {
    match value {
        IntOrString::Int(number) => validation::non_negative(errors, field, (*number).into()),
        IntOrString::String(text) => errors.check_format(field, text, format::percent),
    }
}

/// Checks a number, or a percentage up to 100.
pub(super) fn portion(value: &IntOrString, field: &Path<'_>, errors: &mut Errors) {
    amount(value, field, errors);
    if share(value) > Some(100) {
        errors.invalid(field, value, "must not be greater than 100%");
    }
}

/// Whether it is 0 or 0%.
pub(super) fn is_zero(value: &IntOrString) -> bool {
    share(value) == Some(0) || *value == IntOrString::Int(0)
}
