//! On which nodes a service may run.

use super::{Draft, HOSTNAME_LABEL, PROJECT_LABEL, Renderer, keys::unenforced};
use crate::node::Result;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const GROUP_LABEL: &str = "compose.pontoon/volumes-with";
pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

pub(super) fn constrain(draft: &mut Draft<'_>) -> Result<()> {
    if let Some(architecture) = draft.service.word("platform")?.split('/').nth(1) {
        draft.pod["nodeSelector"]["kubernetes.io/arch"] = json!(
            architecture
                .replace("x86_64", "amd64")
                .replace("aarch64", "arm64")
        );
    }
    for constraint in draft.service.items("deploy.placement.constraints") {
        let (key, value) = constraint.text()?.split_once("==").unwrap_or_default();
        let label = match (key.trim(), key.trim().strip_prefix("node.labels.")) {
            ("node.hostname", _) => HOSTNAME_LABEL,
            ("node.platform.os", _) => "kubernetes.io/os",
            (_, Some(label)) => label,
            _ => {
                return unenforced(
                    constraint,
                    &format!("the constraint {}", constraint.text()?),
                );
            }
        };
        draft.pod["nodeSelector"][label] = json!(value.trim());
    }
    Ok(())
}

impl Draft<'_> {
    pub(super) fn node(&self) -> Option<&str> {
        self.pod["nodeSelector"][HOSTNAME_LABEL].as_str()
    }

    pub(super) fn pin(&mut self, node: &str) {
        self.pod["nodeSelector"][HOSTNAME_LABEL] = json!(node);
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
                let peers =
                    json!({"matchLabels": {PROJECT_LABEL: self.model.name, GROUP_LABEL: name}});
                draft.pod["affinity"]["podAffinity"] =
                    json!({REQUIRED: [{"labelSelector": peers, "topologyKey": HOSTNAME_LABEL}]});
            }
        }
        Ok(())
    }
}

/// The positions of the drafts, grouped by the PVCs that connect them.
fn sharing(drafts: &[Draft<'_>]) -> Vec<Vec<usize>> {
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
