//! `matchLabelKeys` and `mismatchLabelKeys` of a new pod become requirements of their selectors.
//! kube-scheduler reads only the selectors (KEP-3243, KEP-3633).

use crate::validation::format::LABEL_BYTES;
use k8s_openapi::api::core::v1::{Affinity, Pod, PodAffinityTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn merge(pod: &mut Pod) {
    let (Some(labels), Some(spec)) = (&pod.metadata.labels, &mut pod.spec) else {
        return;
    };
    for it in spec.topology_spread_constraints.iter_mut().flatten() {
        require(
            it.label_selector.as_mut(),
            it.match_label_keys.as_deref(),
            "In",
            labels,
        );
    }
    for it in spec.affinity.iter_mut().flat_map(terms) {
        for (keys, operator) in [
            (&it.match_label_keys, "In"),
            (&it.mismatch_label_keys, "NotIn"),
        ] {
            require(
                it.label_selector.as_mut(),
                keys.as_deref(),
                operator,
                labels,
            );
        }
    }
}

/// A manifest that is applied again lacks the merged requirements. That is no change.
pub(super) fn keep(pod: &mut Pod, old: &Pod) {
    let (Some(spec), Some(old)) = (&mut pod.spec, &old.spec) else {
        return;
    };
    let mut affinity = old.affinity.clone();
    for it in affinity.iter_mut().flat_map(terms) {
        for keys in [&it.match_label_keys, &it.mismatch_label_keys] {
            unmerge(it.label_selector.as_mut(), keys.as_deref());
        }
    }
    if spec.affinity == affinity {
        spec.affinity.clone_from(&old.affinity);
    }
    let mut spread = old.topology_spread_constraints.clone();
    for it in spread.iter_mut().flatten() {
        unmerge(it.label_selector.as_mut(), it.match_label_keys.as_deref());
    }
    if spec.topology_spread_constraints == spread {
        (spec.topology_spread_constraints).clone_from(&old.topology_spread_constraints);
    }
}

fn unmerge(selector: Option<&mut LabelSelector>, keys: Option<&[String]>) {
    if let (Some(selector), Some(keys)) = (selector, keys) {
        let keys = BTreeSet::from_iter(keys);
        selector.match_expressions.take_if(|all| {
            all.retain(|it| !keys.contains(&it.key));
            all.is_empty()
        });
    }
}

fn terms(affinity: &mut Affinity) -> impl Iterator<Item = &mut PodAffinityTerm> {
    let near = affinity.pod_affinity.iter_mut().map(|it| {
        (
            &mut it.required_during_scheduling_ignored_during_execution,
            &mut it.preferred_during_scheduling_ignored_during_execution,
        )
    });
    let apart = affinity.pod_anti_affinity.iter_mut().map(|it| {
        (
            &mut it.required_during_scheduling_ignored_during_execution,
            &mut it.preferred_during_scheduling_ignored_during_execution,
        )
    });
    near.chain(apart).flat_map(|(required, preferred)| {
        let preferred = preferred
            .iter_mut()
            .flatten()
            .map(|it| &mut it.pod_affinity_term);
        required.iter_mut().flatten().chain(preferred)
    })
}

fn require(
    selector: Option<&mut LabelSelector>,
    keys: Option<&[String]>,
    operator: &str,
    labels: &BTreeMap<String, String>,
) {
    let (Some(selector), Some(keys)) = (selector, keys) else {
        return;
    };
    // A pod that is restored has them already.
    let alike = selector
        .match_expressions
        .iter()
        .flatten()
        .filter(|it| it.operator == operator);
    let mut known: BTreeSet<_> = alike
        .map(|it| (it.key.clone(), it.values.clone()))
        .collect();
    for (key, value) in keys.iter().filter_map(|key| labels.get_key_value(key)) {
        // Validation comes later, and a long value would be copied for each term.
        let values = (value.len() <= LABEL_BYTES).then(|| vec![value.clone()]);
        if values.is_some() && known.insert((key.clone(), values.clone())) {
            let requirement = LabelSelectorRequirement {
                key: key.clone(),
                operator: operator.to_owned(),
                values,
            };
            selector
                .match_expressions
                .get_or_insert_default()
                .push(requirement);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(app: &str) -> Pod {
        let term =
            json!({"labelSelector": {"matchLabels": {"app": app}}, "matchLabelKeys": ["version"]});
        let apart = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        let spec =
            json!({"topologySpreadConstraints": [term], "affinity": {"podAntiAffinity": apart}});
        let pod = json!({"metadata": {"labels": {"version": "1"}}, "spec": spec});
        serde_json::from_value(pod).expect("it is a pod")
    }

    #[test]
    fn the_same_manifest_is_no_change_and_another_selector_is_one() {
        let [mut stored, mut same, mut other] = ["web", "web", "db"].map(pod);
        merge(&mut stored);
        assert_ne!(same, stored);
        keep(&mut same, &stored);
        keep(&mut other, &stored);
        assert_eq!((same, other), (stored, pod("db")));
    }
}
