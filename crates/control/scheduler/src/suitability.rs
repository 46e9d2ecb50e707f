//! Whether a node suits a pod by its name, labels and taints, whatever runs there. DaemonSets ask
//! this before they create a pod.

use crate::node::refuses_host_image;
use crate::selector::Labels;
use crate::shape::{Effect, NodeConstraint, Shape, Taint};
use k8s_openapi::api::core::v1::{Pod, Taint as ApiTaint};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a node is to a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suitability {
    /// The pod may be placed there.
    Suited,
    /// The pod may stay there, but would not be placed.
    Closed,
    /// The pod may not run there.
    Unsuited,
}

/// What a pod asks of a node's name, labels and taints.
#[derive(Debug)]
pub struct NodeRules {
    constraint: Arc<NodeConstraint>,
    name: Option<String>,
}

impl NodeRules {
    /// Compiles the rules of a pod.
    #[must_use]
    pub fn of(pod: &Pod) -> Self {
        Self {
            constraint: Shape::of(pod, None).constraint,
            name: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        }
    }

    /// The node that the pod's affinity names, if it allows only one.
    #[must_use]
    pub fn only_node(&self) -> Option<&str> {
        self.constraint.only_node()
    }

    /// Judges a node.
    #[must_use]
    pub fn judge(
        &self,
        name: &str,
        labels: &BTreeMap<Arc<str>, Arc<str>>,
        taints: &[ApiTaint],
    ) -> Suitability {
        let rules = &self.constraint;
        let is_selected = (rules.selector.is_empty() && rules.terms.is_none()) || {
            let labels: Labels = labels
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect();
            rules.selects(name, &labels)
        };
        let repels = |effect| {
            taints
                .iter()
                .filter_map(Taint::read)
                .any(|taint| taint.effect == effect && !rules.tolerates(&taint))
        };
        if !is_selected
            || (rules.uses_host_image && refuses_host_image(labels))
            || self.name.as_ref().is_some_and(|own| own != name)
            || repels(Effect::NoExecute)
        {
            Suitability::Unsuited
        } else if repels(Effect::NoSchedule) {
            Suitability::Closed
        } else {
            Suitability::Suited
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn a_node_that_refuses_the_host_image_suits_only_other_images() {
        let judge = |image: &str, runs: &str| {
            let pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
            let labels = [("pontoon/runs-host-image".into(), runs.into())];
            NodeRules::of(&serde_json::from_value(pod).unwrap()).judge("n", &labels.into(), &[])
        };
        assert_eq!(judge("host", "false"), Suitability::Unsuited);
        assert_eq!(judge("host", "true"), Suitability::Suited);
        assert_eq!(judge("app", "false"), Suitability::Suited);
    }
}
