//! The chosen devices of a claim, as its status tells them to nodes and drivers.

use super::Claim;
use super::demand::{Alternative, is_meant};
use super::search::Pick;
use k8s_openapi::api::core::v1::{NodeSelector, NodeSelectorTerm};
use k8s_openapi::api::resource::v1::{
    AllocationResult, DeviceAllocationConfiguration, DeviceAllocationResult,
    DeviceRequestAllocationResult,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_scheduler::volumes::only_node;
use sha2::{Digest as _, Sha256};

pub(super) fn of(claim: &Claim, picks: &[&Pick<'_>], node: &str) -> AllocationResult {
    let mut served: Vec<&Alternative> = picks.iter().map(|it| it.alternative).collect();
    served.dedup_by(|one, other| one.name == other.name);
    AllocationResult {
        allocation_timestamp: None,
        devices: Some(DeviceAllocationResult {
            config: Some(configs(claim, &served)).filter(|it| !it.is_empty()),
            results: Some(picks.iter().map(|it| result(claim, it)).collect()),
        }),
        node_selector: nodes(picks, node).map(|term| NodeSelector {
            node_selector_terms: vec![term],
        }),
    }
}

fn result(claim: &Claim, pick: &Pick<'_>) -> DeviceRequestAllocationResult {
    let (id, share, served) = (
        &pick.holding.id,
        pick.holding.share.as_ref(),
        pick.alternative,
    );
    let (uid, revision) = (&claim.base.meta.uid, claim.base.revision);
    DeviceRequestAllocationResult {
        request: served.name.clone(),
        driver: id.driver.to_string(),
        pool: id.pool.to_string(),
        device: id.name.to_string(),
        admin_access: served.is_admin().then_some(true),
        tolerations: served.request.tolerations.clone(),
        share_id: share.map(|_| uuid(&format!("{uid} {revision} {} {id}", served.name))),
        consumed_capacity: share.map(|all| {
            all.iter()
                .map(|(name, it)| (name.clone(), Quantity(it.to_string())))
                .collect()
        }),
        ..Default::default()
    }
}

/// A UUID of version 8 (RFC 9562) that follows from a name.
fn uuid(name: &str) -> String {
    let digest = Sha256::digest(name);
    let number = digest[..16]
        .iter()
        .fold(0_u128, |sum, it| (sum << 8) | u128::from(*it));
    let hex = format!("{number:032x}");
    let [a, b, c, d, e] = [0..8, 8..12, 13..16, 17..20, 20..32].map(|part| &hex[part]);
    format!("{a}-{b}-8{c}-8{d}-{e}")
}

/// Those of classes come first, because drivers let later ones win.
fn configs(claim: &Claim, served: &[&Alternative]) -> Vec<DeviceAllocationConfiguration> {
    let mut all = Vec::new();
    for first in served {
        let class = &first.request.device_class_name;
        let users = served
            .iter()
            .filter(|it| it.request.device_class_name == *class);
        let users: Vec<String> = users.map(|it| it.name.clone()).collect();
        if users[0] == first.name {
            all.extend(first.class.spec.config.iter().flatten().map(|it| {
                DeviceAllocationConfiguration {
                    source: "FromClass".into(),
                    requests: Some(users.clone()),
                    opaque: it.opaque.clone(),
                }
            }));
        }
    }
    for config in claim
        .object
        .spec
        .devices
        .iter()
        .flat_map(|it| it.config.iter().flatten())
    {
        let requests = config.requests.as_deref();
        if requests.is_none() || served.iter().any(|it| is_meant(requests, &it.name)) {
            all.push(DeviceAllocationConfiguration {
                source: "FromClaim".into(),
                requests: config.requests.clone(),
                opaque: config.opaque.clone(),
            });
        }
    }
    all
}

/// The nodes that reach all devices. `None` for every node.
fn nodes(picks: &[&Pick<'_>], node: &str) -> Option<NodeSelectorTerm> {
    let mut joint = NodeSelectorTerm::default();
    let mut devices = picks.iter().map(|it| &it.offered.device);
    if devices.any(|it| it.node_name.is_some() || it.binds_to_node == Some(true)) {
        return Some(only_node(node));
    }
    let mut terms: Vec<_> = picks
        .iter()
        .filter_map(|it| it.offered.nodes.as_ref()?.node_selector_terms.first())
        .collect();
    terms.dedup();
    for term in &terms {
        for (all, more) in [
            (&mut joint.match_fields, &term.match_fields),
            (&mut joint.match_expressions, &term.match_expressions),
        ] {
            if let Some(more) = more {
                all.get_or_insert_default().extend_from_slice(more);
            }
        }
    }
    (!terms.is_empty()).then_some(joint)
}
