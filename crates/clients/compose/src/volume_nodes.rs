//! A service must be able to run on the node that has its volumes.

use crate::Manifests;
use crate::node::Result;
use crate::object::{Metadata, Object, PodSpec, Strings};
use crate::render::GROUP_LABEL;
use pontoon_types::internal::suggest;
use pontoon_types::volume::local;
use serde_json::Value;
use std::collections::BTreeMap;

/// What a pod asks of its node, and these labels do not give.
pub(crate) fn unmet(pod: &PodSpec<'_>, labels: &Strings<'_>) -> Option<String> {
    let selector = &pod.node_selector;
    if let Some(key) = selector
        .keys()
        .find(|it| labels.get(it) != selector.get(it))
    {
        return Some(format!("{key}={}", selector.get(key).unwrap_or_default()));
    }
    let terms = &pod.affinity.node_affinity.required.node_selector_terms;
    terms.first()?.match_expressions.iter().find_map(|it| {
        let (key, value) = (it.key, labels.get(it.key));
        let is_met = match it.operator {
            "In" => it.values.contains(&value),
            "NotIn" => !it.values.contains(&value),
            "Exists" => value.is_some(),
            _ => value.is_none(),
        };
        (!is_met).then(|| format!("another {key}"))
    })
}

/// The namespace and name of a local volume's PVC, and its node.
fn home(volume: &Value) -> Option<((&str, &str), &str)> {
    let volume = Object::of(volume);
    let (node, claim) = (
        volume.metadata.labels.get(local::NODE)?,
        volume.spec.claim_ref,
    );
    (volume.status.phase == "Bound").then_some(((claim.namespace, claim.name), node))
}

impl Manifests {
    /// Checks the workloads against the cluster's nodes and persistent volumes.
    ///
    /// # Errors
    /// When a service would fit on no node because of where a volume is.
    #[doc(hidden)]
    pub fn fit_volumes(&self, nodes: &[Value], volumes: &[Value]) -> Result<()> {
        let nodes = BTreeMap::from_iter(
            nodes
                .iter()
                .map(Metadata::of)
                .map(|it| (it.name, it.labels)),
        );
        let mut homes = BTreeMap::<(&str, &str), Option<&str>>::new();
        for (claim, node) in volumes.iter().filter_map(home) {
            // A PVC that is moving has two volumes.
            homes
                .entry(claim)
                .and_modify(|it| *it = None)
                .or_insert(Some(node));
        }
        let mut groups = BTreeMap::new();
        for (workload, at) in &self.objects {
            let Object { metadata, spec, .. } = Object::of(workload);
            let template = spec.template;
            let Some(name) = template.service().filter(|_| spec.replicas != Some(0)) else {
                continue;
            };
            let group = template.label(GROUP_LABEL).ok_or(name);
            for claim in template.spec.volumes.iter().map(|it| it.claim()) {
                let Some(&Some(node)) = homes.get(&(metadata.namespace, claim)) else {
                    continue;
                };
                let (other, there) = *groups.entry(group).or_insert((claim, node));
                let obstacle = match nodes.get(node).and_then(|it| unmet(&template.spec, it)) {
                    Some(label) => format!(
                        "a bind mount, device, port or constraint asks for a node with {label}"
                    ),
                    None if there == node => continue,
                    None => format!("also with the PVC {other} on the node {there}"),
                };
                return Err(at.says(format!(
                    "{name} must run with the PVC {claim} on the node {node}, but {obstacle}. \
                     Services that share a volume or a network namespace run on one node.\n\
                     Change the file, or move all volumes and pods off {node}: cordon the nodes that must not get them, run \
                     `{command}`, and uncordon all",
                    command = suggest!("pontoon drain {} --ignore-daemonsets --move-volumes", node)
                )));
            }
        }
        Ok(())
    }
}
