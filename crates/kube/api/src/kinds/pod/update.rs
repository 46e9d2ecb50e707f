//! What an update may change in a pod: nearly nothing of its spec.

use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{Affinity, NodeAffinity, PodSpec, Toleration};
use std::collections::BTreeSet;

const DETAIL: &str = "pod updates may not change fields other than `spec.containers[*].image`,\
`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing \
tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";

/// Finds what an update may not change.
pub(super) fn validate(new: &PodSpec, old: &PodSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    for (name, same) in [
        ("containers", new.containers.len() == old.containers.len()),
        ("initContainers", count(new) == count(old)),
    ] {
        if !same {
            let detail = "pod updates may not add or remove containers";
            errors.forbidden(&path.child(name), detail);
            return;
        }
    }
    if !deadline(new, old, &path, errors) {
        return;
    }
    tolerations(new, old, &path, errors);
    gates(new, old, &path, errors);
    let mut masked = mask(new, old);
    if old
        .scheduling_gates
        .as_ref()
        .is_some_and(|gates| !gates.is_empty())
    {
        gated(&mut masked, old, &path, errors);
    }
    if &masked != old {
        let changed = changed_fields(&masked, old).join(", ");
        let detail = format!("{DETAIL}\nchanged: {changed}");
        errors.forbidden(&path, detail);
    }
}

fn count(spec: &PodSpec) -> usize {
    spec.init_containers.as_ref().map_or(0, Vec::len)
}

/// A deadline may be set or shortened, not lengthened or lifted. Tells whether it is worth looking
/// on.
fn deadline(new: &PodSpec, old: &PodSpec, path: &Path<'_>, errors: &mut Errors) -> bool {
    let field = path.child("activeDeadlineSeconds");
    match (new.active_deadline_seconds, old.active_deadline_seconds) {
        (Some(new), Some(old)) if new > old => {
            let detail = "must be less than or equal to previous value";
            errors.invalid(&field, new, detail);
            return false;
        }
        (None, Some(_)) => {
            let detail = "must not update from a positive integer to nil value";
            errors.invalid(&field, Option::<i64>::None, detail);
        }
        _ => {}
    }
    true
}

/// Gates may be taken away, not added.
fn gates(new: &PodSpec, old: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("schedulingGates");
    let known = old.scheduling_gates.iter().flatten();
    let known: BTreeSet<&String> = known.map(|gate| &gate.name).collect();
    for (index, gate) in new.scheduling_gates.iter().flatten().enumerate() {
        if !known.contains(&gate.name) {
            let detail = format!(
                "only deletion is allowed, but found new scheduling gate '{}'",
                gate.name
            );
            let path = field.index(index);
            errors.forbidden(&path.child("name"), detail);
        }
    }
}

/// Tolerations may be added, and existing ones given another duration.
fn tolerations(new: &PodSpec, old: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    fn fixed(it: &Toleration) -> [&Option<String>; 4] {
        [&it.key, &it.operator, &it.value, &it.effect]
    }
    let new: BTreeSet<_> = new.tolerations.iter().flatten().map(fixed).collect();
    let mut olds = old.tolerations.iter().flatten();
    if !olds.all(|old| new.contains(&fixed(old))) {
        let detail = "existing toleration can not be modified except its tolerationSeconds";
        errors.forbidden(&path.child("tolerations"), detail);
    }
}

/// The new spec with everything that may change, or was checked by itself, set back to the old.
fn mask(new: &PodSpec, old: &PodSpec) -> PodSpec {
    let mut masked = new.clone();
    for (masked, old) in masked.containers.iter_mut().zip(&old.containers) {
        masked.image.clone_from(&old.image);
    }
    let olds = old.init_containers.iter().flatten();
    for (masked, old) in masked.init_containers.iter_mut().flatten().zip(olds) {
        masked.image.clone_from(&old.image);
    }
    masked.active_deadline_seconds = old.active_deadline_seconds;
    masked.scheduling_gates.clone_from(&old.scheduling_gates);
    masked.tolerations.clone_from(&old.tolerations);
    masked
}

/// A gated pod is not placed yet, so the nodes that it may run on can still be narrowed.
fn gated(masked: &mut PodSpec, old: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let kept = |(key, value): (&String, &String)| {
        let new = masked.node_selector.as_ref();
        new.and_then(|new| new.get(key)) == Some(value)
    };
    if !old.node_selector.iter().flatten().all(kept) {
        let detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
        let field = path.child("nodeSelector");
        errors.invalid(&field, &masked.node_selector, detail);
    }
    masked.node_selector.clone_from(&old.node_selector);
    let of = |spec: &PodSpec| spec.affinity.as_ref()?.node_affinity.clone();
    let (new_nodes, old_nodes) = (of(masked), of(old));
    if new_nodes == old_nodes {
        return;
    }
    let field = path.child("affinity");
    let field = field.child("nodeAffinity");
    node_affinity(new_nodes.as_ref(), old_nodes.as_ref(), &field, errors);
    masked.affinity.get_or_insert_default().node_affinity = old_nodes;
    if old.affinity.is_none() && masked.affinity == Some(Affinity::default()) {
        masked.affinity = None;
    }
}

/// What is required of nodes may grow within each term. Terms are alternatives, so another one
/// would widen the choice.
fn node_affinity(
    new: Option<&NodeAffinity>,
    old: Option<&NodeAffinity>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let terms = |affinity: Option<&NodeAffinity>| {
        let required = affinity.and_then(|affinity| {
            affinity
                .required_during_scheduling_ignored_during_execution
                .clone()
        });
        required.map_or_else(Vec::new, |required| required.node_selector_terms)
    };
    let (new, old) = (terms(new), terms(old));
    let path = path.child("requiredDuringSchedulingIgnoredDuringExecution");
    let field = path.child("nodeSelectorTerms");
    if !old.is_empty() && new.len() != old.len() {
        let detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed";
        errors.invalid(&field, &new, detail);
        return;
    }
    for (index, (new, old)) in new.iter().zip(&old).enumerate() {
        let list = |list: &Option<Vec<_>>| list.clone().unwrap_or_default();
        let (labels, fields) = (list(&old.match_expressions), list(&old.match_fields));
        let grown = list(&new.match_expressions).starts_with(&labels)
            && list(&new.match_fields).starts_with(&fields);
        if !grown || (labels.is_empty() && fields.is_empty() && new != old) {
            let detail = "only additions are allowed (no mutations or deletions)";
            errors.invalid(&field.index(index), new, detail);
        }
    }
}

fn changed_fields(new: &PodSpec, old: &PodSpec) -> Vec<String> {
    let fields = |spec: &PodSpec| match serde_json::to_value(spec) {
        Ok(serde_json::Value::Object(fields)) => fields,
        _ => serde_json::Map::new(),
    };
    let (new, old) = (fields(new), fields(old));
    let mut names: Vec<&String> = new.keys().chain(old.keys()).collect();
    names.sort();
    names.dedup();
    names
        .into_iter()
        .filter(|name| new.get(*name) != old.get(*name))
        .map(|name| format!("spec.{name}"))
        .collect()
}
