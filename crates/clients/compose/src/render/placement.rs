//! On which nodes a service may run.

use super::{Draft, HOSTNAME_LABEL, PROJECT_LABEL, Renderer, keys::unenforced, push};
use crate::node::{Node, Result};
use k8s_openapi::api::core::v1::{
    NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const ARCH_LABEL: &str = "kubernetes.io/arch";
const SERVER_LABEL: &str = "node-role.kubernetes.io/control-plane";
pub(crate) const GROUP_LABEL: &str = "compose.pontoon/volumes-with";

fn architecture(name: &str) -> String {
    name.to_lowercase()
        .replace("x86_64", "amd64")
        .replace("aarch64", "arm64")
}

impl Renderer<'_> {
    pub(super) fn constrain(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        if let Some(name) = draft.service.word("platform")?.split('/').nth(1) {
            draft.select(ARCH_LABEL, &architecture(name));
        }
        let mut expressions = Vec::new();
        for constraint in draft.service.items("deploy.placement.constraints") {
            let expression = self.requirement(constraint)?;
            // Bind mounts find their node in the selector.
            let ("In", Some([value])) = (&*expression.operator, expression.values.as_deref())
            else {
                expressions.push(expression);
                continue;
            };
            let label = &expression.key;
            if let Some(chosen) = draft.select(label, value).filter(|it| it != value) {
                let chosen = json!(chosen);
                return constraint.refuse(format!("no node fits: {label} must also be {chosen}"));
            }
        }
        if !expressions.is_empty() {
            let term = NodeSelectorTerm {
                match_expressions: Some(expressions),
                match_fields: None,
            };
            let affinity = draft.pod.affinity.get_or_insert_default();
            let of_nodes = affinity.node_affinity.get_or_insert_default();
            of_nodes.required_during_scheduling_ignored_during_execution = Some(NodeSelector {
                node_selector_terms: vec![term],
            });
        }
        Ok(())
    }

    /// Translates a constraint of Swarm.
    fn requirement(&mut self, constraint: &Node) -> Result<NodeSelectorRequirement> {
        let text = constraint.text()?;
        let is_equal = text.contains("==");
        let (key, value) = text
            .split_once(if is_equal { "==" } else { "!=" })
            .unwrap_or_default();
        let (key, lower) = (key.trim(), value.trim().to_lowercase());
        let own = key
            .strip_prefix("node.labels.")
            .or(key.strip_prefix("engine.labels."));
        let (label, value) = match (key.to_lowercase().as_str(), own) {
            ("node.role", _) if lower == "manager" => return Ok(self.role(constraint, is_equal)),
            ("node.role", _) if lower == "worker" => return Ok(self.role(constraint, !is_equal)),
            ("node.role", _) => return constraint.refuse("node.role is manager or worker"),
            ("node.hostname", _) => (HOSTNAME_LABEL, lower),
            ("node.platform.os", _) => ("kubernetes.io/os", lower),
            ("node.platform.arch", _) => (ARCH_LABEL, architecture(&lower)),
            (_, Some(label)) => (label, value.trim().to_owned()),
            _ => return unenforced(constraint, &format!("the constraint {text}")),
        };
        Ok(among(label, is_equal, vec![value]))
    }

    fn role(&mut self, constraint: &Node, is_manager: bool) -> NodeSelectorRequirement {
        if self.target.server_nodes.is_empty() {
            self.warn(constraint, format!("no node of a server is known, so managers are the nodes with the label {SERVER_LABEL}"));
            let operator = if is_manager { "Exists" } else { "DoesNotExist" };
            return NodeSelectorRequirement {
                key: SERVER_LABEL.into(),
                operator: operator.into(),
                values: None,
            };
        }
        if !is_manager && self.target.only_node.is_some() {
            self.warn(
                constraint,
                "the only node is a manager, so the service waits for a worker",
            );
        }
        let servers = self.target.server_nodes.iter().cloned();
        among(HOSTNAME_LABEL, is_manager, servers.collect())
    }
}

/// The nodes whose label has one of these values, or else all others.
fn among(label: &str, is_in: bool, values: Vec<String>) -> NodeSelectorRequirement {
    NodeSelectorRequirement {
        key: label.into(),
        operator: if is_in { "In" } else { "NotIn" }.into(),
        values: Some(values),
    }
}

impl Draft<'_> {
    pub(super) fn node(&self) -> Option<&str> {
        Some(self.pod.node_selector.as_ref()?.get(HOSTNAME_LABEL)?)
    }

    pub(super) fn pin(&mut self, node: &str) {
        self.select(HOSTNAME_LABEL, node);
    }

    /// Gives the value that the node selector had for this label.
    fn select(&mut self, label: &str, value: &str) -> Option<String> {
        let selector = self.pod.node_selector.get_or_insert_default();
        selector.insert(label.to_owned(), value.to_owned())
    }
}

impl Renderer<'_> {
    /// Puts services that share volumes, also through others, on one node. Otherwise two volumes
    /// could be made on two nodes, and a service that needs both would fit on neither.
    pub(super) fn keep_together(&self, drafts: &mut [Draft<'_>]) -> Result<()> {
        for group in sharing(drafts) {
            let claims = group.iter().filter_map(|&it| drafts[it].claims.first());
            let Some(name) = claims.min().filter(|_| group.len() > 1).cloned() else {
                continue;
            };
            let node = group
                .iter()
                .find_map(|&it| drafts[it].node())
                .map(str::to_owned);
            let follows_primary = node.is_none() && self.anchor_to_primary(drafts, &group);
            if node.is_none() && !follows_primary {
                self.anchor(drafts, &group);
            }
            for position in group {
                let draft = &mut drafts[position];
                if let Some(node) = &node {
                    if draft.node().is_some_and(|own| own != node) {
                        return draft.service.refuse(format!("{} shares a volume with a service on the node {node}, but must run on another", draft.key));
                    }
                    self.budget.pay(&draft.service.at, node.len())?;
                    draft.pin(node);
                    continue;
                }
                draft.labels[GROUP_LABEL] = json!(name);
                if follows_primary {
                    continue;
                }
                let peers = [(PROJECT_LABEL, &*self.model.name), (GROUP_LABEL, &name)];
                let affinity = draft.pod.affinity.get_or_insert_default();
                let of_pods = affinity.pod_affinity.get_or_insert_default();
                push(
                    &mut of_pods.required_during_scheduling_ignored_during_execution,
                    pods_with(&peers, HOSTNAME_LABEL),
                );
            }
        }
        Ok(())
    }
}

/// The pods with these labels, as a term of an affinity.
pub(super) fn pods_with(labels: &[(&str, &str)], topology: &str) -> PodAffinityTerm {
    let labels = labels.iter().map(|it| (it.0.to_owned(), it.1.to_owned()));
    PodAffinityTerm {
        label_selector: Some(LabelSelector {
            match_labels: Some(labels.collect()),
            match_expressions: None,
        }),
        topology_key: topology.to_owned(),
        ..Default::default()
    }
}

/// The positions of the drafts, grouped by the PVCs that connect them.
pub(super) fn sharing(drafts: &[Draft<'_>]) -> Vec<Vec<usize>> {
    let mut users = BTreeMap::<&str, Vec<usize>>::new();
    for (position, draft) in drafts.iter().enumerate() {
        for claim in &draft.claims {
            users.entry(claim.as_str()).or_default().push(position);
        }
    }
    let (mut rest, mut groups) = (BTreeSet::from_iter(0..drafts.len()), Vec::new());
    while let Some(first) = rest.pop_last() {
        let (mut reached, mut group) = (BTreeSet::from([first]), Vec::new());
        while let Some(next) = reached.pop_first() {
            group.push(next);
            let peers = drafts[next]
                .claims
                .iter()
                .filter_map(|it| users.remove(it.as_str()));
            reached.extend(peers.flatten().filter(|it| rest.remove(it)));
        }
        groups.push(group);
    }
    groups
}
