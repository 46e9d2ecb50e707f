//! The address of a service: one that outlasts its pods, or that of another service.

use super::{Draft, Renderer};
use crate::node::{Node, Result};
use crate::units::digest;
use pontoon_types::internal::traffic::{ALL_PORTS, NETWORK_OF, PREFER_READY, SHARE_NETWORK};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The Service of a name. Its cluster IP leads to every port of the pods, healthy or not.
pub(super) fn name_service(selector: Value) -> Value {
    json!({
        "metadata": {"annotations": {ALL_PORTS: "true", PREFER_READY: "true"}},
        "spec": {"publishNotReadyAddresses": true, "selector": selector},
    })
}

/// The X of `network_mode: service:X`.
fn network_owner(service: &Node) -> Result<Option<&str>> {
    Ok(service.word("network_mode")?.strip_prefix("service:"))
}

impl Renderer<'_> {
    /// Checks a service with `network_mode: service:`, and gives its network policy. That closes the
    /// link which an agent of an earlier release would give to the pod.
    pub(super) fn join_network_of(&self, draft: &Draft<'_>) -> Result<Value> {
        let owner = network_owner(draft.service)?.unwrap_or_default();
        self.defined("services", owner, draft.service.need("network_mode")?)?;
        for key in ["ports", "dns"] {
            if let Some(line) = draft.service.items(key).first() {
                return line.refuse(format!(
                    "{} uses the network of {owner}; move {key} there",
                    draft.key
                ));
            }
        }
        Ok(json!({"policyTypes": ["Ingress", "Egress"]}))
    }
}

/// Puts services into the network namespaces that they name. The drafts are in start order.
pub(super) fn share_networks(drafts: &mut [Draft<'_>]) -> Result<()> {
    let mut owners = BTreeMap::<&str, usize>::new();
    for position in 0..drafts.len() {
        let (earlier, rest) = drafts.split_at_mut(position);
        let draft = &mut rest[0];
        let Some(named) = network_owner(draft.service)? else {
            owners.insert(draft.key, position);
            continue;
        };
        let Some(&owner) = owners.get(named) else {
            return draft
                .service
                .refuse(format!("{named} must start before {}", draft.key));
        };
        owners.insert(draft.key, owner);
        join(draft, &mut earlier[owner])?;
    }
    Ok(())
}

fn join(draft: &mut Draft<'_>, owner: &mut Draft<'_>) -> Result<()> {
    if owner.pod.host_network == Some(true) {
        draft.pod.host_network = Some(true);
        draft.pod.dns_policy = Some("ClusterFirstWithHostNet".into());
    } else {
        owner.annotations[SHARE_NETWORK] = json!(owner.name);
        draft.annotations[NETWORK_OF] = json!(owner.name);
    }
    // Two versions would listen on the same ports.
    draft.holds_node_ports = true;
    if owner.service.word("deploy.mode")? == "global" {
        return Ok(());
    }
    if draft.service.word("deploy.mode")? == "global" {
        return draft.service.refuse(format!(
            "{} is global, so {}, whose network it uses, must be global too",
            draft.key, owner.key
        ));
    }
    // The namespace ties them to one node, as a shared PVC does.
    let tie = format!("network-{}", digest(&owner.name));
    owner.claims.insert(tie.clone());
    draft.claims.insert(tie);
    Ok(())
}
