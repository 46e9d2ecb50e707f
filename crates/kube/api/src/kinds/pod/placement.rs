//! Where a pod may run: node selector, affinity, tolerations, spread.

use crate::kinds::checks::{Checks as _, listed};
use crate::kinds::{label_selector, metadata};
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm,
    PodAffinityTerm, PodSpec, Toleration, TopologySpreadConstraint,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use std::collections::{BTreeMap, BTreeSet};

/// Checks the labels a node must carry.
pub(super) fn node_selector(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if let Some(labels) = &spec.node_selector {
        metadata::labels(labels, &path.child("nodeSelector"), errors);
    }
}

/// Checks affinity to nodes and to other pods.
pub(super) fn affinity(affinity: &Affinity, path: &Path<'_>, errors: &mut Errors) {
    if let Some(node) = &affinity.node_affinity {
        node_affinity(node, &path.child("nodeAffinity"), errors);
    }
    each_pod_term(affinity, path, |term, weighted, path| {
        if let Some((number, item)) = weighted {
            weight(number, item, errors);
        }
        pod_term(term, path, errors);
    });
}

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

fn node_affinity(affinity: &NodeAffinity, path: &Path<'_>, errors: &mut Errors) {
    if let Some(required) = &affinity.required_during_scheduling_ignored_during_execution {
        required_nodes(required, &path.child(REQUIRED), errors);
    }
    let field = path.child(PREFERRED);
    let preferred = affinity
        .preferred_during_scheduling_ignored_during_execution
        .iter()
        .flatten();
    for (index, term) in preferred.enumerate() {
        let path = field.index(index);
        weight(term.weight, &path, errors);
        node_term(&term.preference, &path.child("preference"), errors);
    }
}

/// Checks the nodes that a pod or a volume is limited to.
pub(in crate::kinds) fn required_nodes(
    required: &NodeSelector,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let field = path.child("nodeSelectorTerms");
    if required.node_selector_terms.is_empty() {
        errors.required(&field, "must have at least one node selector term");
    }
    for (index, term) in required.node_selector_terms.iter().enumerate() {
        let path = field.index(index);
        node_term(term, &path, errors);
        label_values(term, &path, errors);
    }
}

/// A value that no label can have rules every node out. As a mere preference it does no harm.
fn label_values(term: &NodeSelectorTerm, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("matchExpressions");
    for (index, requirement) in term.match_expressions.iter().flatten().enumerate() {
        let path = field.index(index);
        let field = path.child("values");
        errors.check_formats(&field, listed(&requirement.values), format::label_value);
    }
}

fn weight(weight: i32, path: &Path<'_>, errors: &mut Errors) {
    if !(1..=100).contains(&weight) {
        errors.invalid(&path.child("weight"), weight, "must be in the range 1-100");
    }
}

fn node_term(term: &NodeSelectorTerm, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("matchExpressions");
    errors.check_items(&field, listed(&term.match_expressions), node_requirement);
    let field = path.child("matchFields");
    errors.check_items(&field, listed(&term.match_fields), node_field);
}

fn node_requirement(requirement: &NodeSelectorRequirement, path: &Path<'_>, errors: &mut Errors) {
    let values = requirement.values.as_deref().unwrap_or_default();
    let field = path.child("values");
    match requirement.operator.as_str() {
        "Gt" | "Lt" if values.len() != 1 => {
            let detail = "must be specified single value when `operator` is 'Lt' or 'Gt'";
            errors.required(&field, detail);
        }
        "Gt" | "Lt" => {}
        other => label_selector::operator(other, values, path, errors),
    }
    errors.check_format(&path.child("key"), &requirement.key, format::qualified_name);
}

/// Fields of a node that can be asked for: its name alone.
fn node_field(requirement: &NodeSelectorRequirement, path: &Path<'_>, errors: &mut Errors) {
    let values = requirement.values.as_deref().unwrap_or_default();
    if !["In", "NotIn"].contains(&requirement.operator.as_str()) {
        let detail = "not a valid selector operator";
        errors.invalid(&path.child("operator"), &requirement.operator, detail);
    } else if values.len() != 1 {
        let detail =
            "must be only one value when `operator` is 'In' or 'NotIn' for node field selector";
        errors.required(&path.child("values"), detail);
    }
    if requirement.key != "metadata.name" {
        let detail = "not a valid field selector key";
        errors.invalid(&path.child("key"), &requirement.key, detail);
        return;
    }
    let field = path.child("values");
    errors.check_formats(&field, values, format::dns_subdomain);
}

/// Visits each term about other pods. A preferred one has a weight, and the path of its list item.
pub(super) fn each_pod_term(
    affinity: &Affinity,
    path: &Path<'_>,
    mut visit: impl FnMut(&PodAffinityTerm, Option<(i32, &Path<'_>)>, &Path<'_>),
) {
    let near = affinity.pod_affinity.iter().map(|it| {
        let required = &it.required_during_scheduling_ignored_during_execution;
        let preferred = &it.preferred_during_scheduling_ignored_during_execution;
        (path.child("podAffinity"), required, preferred)
    });
    let apart = affinity.pod_anti_affinity.iter().map(|it| {
        let required = &it.required_during_scheduling_ignored_during_execution;
        let preferred = &it.preferred_during_scheduling_ignored_during_execution;
        (path.child("podAntiAffinity"), required, preferred)
    });
    for (path, required, preferred) in near.chain(apart) {
        for (index, term) in required.iter().flatten().enumerate() {
            visit(term, None, &path.child(REQUIRED).index(index));
        }
        let field = path.child(PREFERRED);
        for (index, it) in preferred.iter().flatten().enumerate() {
            let item = field.index(index);
            let path = item.child("podAffinityTerm");
            visit(&it.pod_affinity_term, Some((it.weight, &item)), &path);
        }
    }
}

fn pod_term(term: &PodAffinityTerm, path: &Path<'_>, errors: &mut Errors) {
    if let Some(selector) = &term.label_selector {
        label_selector::validate(selector, &path.child("labelSelector"), errors);
    }
    if let Some(selector) = &term.namespace_selector {
        label_selector::validate(selector, &path.child("namespaceSelector"), errors);
    }
    let field = path.child("namespace");
    for namespace in term.namespaces.iter().flatten() {
        errors.check_format(&field, namespace, format::dns_label);
    }
    label_keys(
        term.match_label_keys.as_deref().unwrap_or_default(),
        term.mismatch_label_keys.as_deref().unwrap_or_default(),
        term.label_selector.as_ref(),
        path,
        errors,
    );
    let field = path.child("topologyKey");
    let key = term.topology_key.as_str();
    if key.is_empty() {
        errors.required(&field, "can not be empty");
    }
    errors.check_format(&field, key, format::qualified_name);
}

/// Keys whose values are taken from the pod itself: each may be asked for in one way only.
fn label_keys(
    same: &[String],
    other: &[String],
    selector: Option<&LabelSelector>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    for (name, keys) in [("matchLabelKeys", same), ("mismatchLabelKeys", other)] {
        let field = path.child(name);
        if !keys.is_empty() && selector.is_none() {
            let detail = "must not be specified when labelSelector is not set";
            errors.forbidden(&field, detail);
            continue;
        }
        errors.check_formats(&field, keys, format::qualified_name);
    }
    let field = path.child("matchLabelKeys");
    let other: BTreeSet<&String> = other.iter().collect();
    for (index, key) in same
        .iter()
        .enumerate()
        .filter(|(_, key)| other.contains(key))
    {
        let detail = "exists in both matchLabelKeys and mismatchLabelKeys";
        errors.invalid(&field.index(index), key, detail);
    }
}

const EFFECTS: &[&str] = &["NoExecute", "NoSchedule", "PreferNoSchedule"];

/// Checks which taints a pod bears.
pub(in crate::kinds) fn tolerations(
    tolerations: &[Toleration],
    path: &Path<'_>,
    errors: &mut Errors,
) {
    errors.check_items(path, tolerations, toleration);
}

fn toleration(toleration: &Toleration, path: &Path<'_>, errors: &mut Errors) {
    let key = toleration.key.as_deref().unwrap_or("");
    let operator = toleration.operator.as_deref().unwrap_or("");
    let effect = toleration.effect.as_deref().unwrap_or("");
    let field = path.child("operator");
    if !key.is_empty() {
        errors.check_format(&path.child("key"), key, format::qualified_name);
    } else if operator != "Exists" {
        let detail = "operator must be Exists when `key` is empty, which means \"match all values and all keys\"";
        errors.invalid(&field, operator, detail);
    }
    if toleration.toleration_seconds.is_some() && effect != "NoExecute" {
        let detail = "effect must be 'NoExecute' when `tolerationSeconds` is set";
        errors.invalid(&path.child("effect"), effect, detail);
    }
    let value = toleration.value.as_deref().unwrap_or("");
    match operator {
        "" | "Equal" => {
            let problems = format::label_value(value);
            if !problems.is_empty() {
                errors.invalid(&field, value, problems.join(";"));
            }
        }
        "Exists" if !value.is_empty() => {
            let detail = "value must be empty when `operator` is 'Exists'";
            errors.invalid(&field, value, detail);
        }
        "Exists" => {}
        other => {
            let known = ["Equal", "Exists"];
            errors.not_supported(&field, other, &known);
        }
    }
    if !effect.is_empty() && !EFFECTS.contains(&effect) {
        errors.not_supported(&path.child("effect"), effect, EFFECTS);
    }
}

/// Checks how a pod's kin are spread.
pub(super) fn spread(
    constraints: &[TopologySpreadConstraint],
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let numbered = constraints.iter().enumerate();
    let last: BTreeMap<_, _> = numbered
        .map(|(index, it)| ((&it.topology_key, it.when_unsatisfiable.as_str()), index))
        .collect();
    for (index, constraint) in constraints.iter().enumerate() {
        let path = path.index(index);
        positive(constraint.max_skew, &path.child("maxSkew"), errors);
        if constraint.topology_key.is_empty() {
            let field = path.child("topologyKey");
            errors.required(&field, "can not be empty");
        }
        let when = constraint.when_unsatisfiable.as_str();
        let known = ["DoNotSchedule", "ScheduleAnyway"];
        errors.check_choice(&path.child("whenUnsatisfiable"), when, &known);
        if last[&(&constraint.topology_key, when)] > index {
            let pair = format!("{{{}, {when}}}", constraint.topology_key);
            let field = path.child("{topologyKey, whenUnsatisfiable}");
            errors.duplicate(&field, pair);
        }
        domains(constraint, &path, errors);
        label_keys(
            constraint.match_label_keys.as_deref().unwrap_or_default(),
            &[],
            constraint.label_selector.as_ref(),
            &path,
            errors,
        );
        if let Some(selector) = &constraint.label_selector {
            label_selector::validate(selector, &path.child("labelSelector"), errors);
        }
    }
}

fn positive(number: i32, field: &Path<'_>, errors: &mut Errors) {
    if number <= 0 {
        let detail = "must be greater than zero";
        errors.invalid(field, number, detail);
    }
}

/// Which nodes count as places, and how many places there must be.
fn domains(constraint: &TopologySpreadConstraint, path: &Path<'_>, errors: &mut Errors) {
    if let Some(least) = constraint.min_domains {
        let field = path.child("minDomains");
        let when = constraint.when_unsatisfiable.as_str();
        positive(least, &field, errors);
        if when != "DoNotSchedule" {
            let detail =
                format!("can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {when}");
            errors.invalid(&field, least, detail);
        }
    }
    for (name, policy) in [
        ("nodeAffinityPolicy", &constraint.node_affinity_policy),
        ("nodeTaintsPolicy", &constraint.node_taints_policy),
    ] {
        let known = ["Honor", "Ignore"];
        errors.check_optional_choice(&path.child(name), policy.as_deref(), &known);
    }
}
