//! On which nodes a service may run.

use super::{Draft, HOSTNAME_LABEL, PROJECT_LABEL, Renderer, keys::unenforced};
use crate::node::Result;
use serde_json::json;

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
        let mut rest = Vec::from_iter(drafts);
        while let Some(first) = rest.pop() {
            let (mut claims, mut group) = (first.claims.clone(), vec![first]);
            while let Some(index) = rest.iter().position(|it| !it.claims.is_disjoint(&claims)) {
                claims.extend(rest[index].claims.clone());
                group.push(rest.remove(index));
            }
            let Some(name) = claims.first().filter(|_| group.len() > 1) else {
                continue;
            };
            let node = group.iter().find_map(|it| it.node()).map(str::to_owned);
            for draft in group {
                if let Some(node) = &node {
                    if draft.node().is_some_and(|own| own != node) {
                        return draft.service.refuse(format!("{} shares a volume with a service on the node {node}, but must run on another", draft.key));
                    }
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
