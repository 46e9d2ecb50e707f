//! How many volumes of a CSI driver a node can have, by its CSINode.
//!
//! Few nodes reach that number. So a placement is checked afterwards, and a pod that does not fit
//! is placed again without that node.

use super::{Claim, Volume};
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::api::storage::v1::CSINode;
use pontoon_scheduler::volumes::{Need, Offer, Reach};
use pontoon_state::{Key, View};
use std::collections::BTreeSet;

pub(super) const CSI_NODES: &str = "csinodes.storage.k8s.io";
pub(super) const REFUSAL: &str = "node(s) exceed max volume count";

/// Whether a node with the claims `present` cannot take the claims `wanted`.
pub(super) fn exceeded<'a>(
    view: &View,
    node: &str,
    present: impl Iterator<Item = &'a Key>,
    wanted: &[Key],
) -> bool {
    let Some(Ok(node)) = view
        .get(&Key::new(CSI_NODES, "", node))
        .map(|it| it.decode::<CSINode>())
    else {
        return false;
    };
    let present: BTreeSet<&Key> = present.collect();
    let added: BTreeSet<&Key> = wanted
        .iter()
        .filter(|claim| !present.contains(claim))
        .collect();
    node.spec.drivers.iter().any(|driver| {
        let count = |claims: &BTreeSet<&Key>| {
            claims
                .iter()
                .filter(|claim| driver_of(view, claim).as_ref() == Some(&driver.name))
                .count()
        };
        let limit = driver
            .allocatable
            .as_ref()
            .and_then(|it| usize::try_from(it.count?).ok());
        limit.is_some_and(|limit| {
            present.len() + added.len() > limit
                && count(&added) > limit.saturating_sub(count(&present))
        })
    })
}

fn driver_of(view: &View, claim: &Key) -> Option<String> {
    let claim = Claim::get(view, claim).ok()??;
    match claim.volume_key() {
        Some(key) => Some(Volume::get(view, &key).ok()??.object.spec?.csi?.driver),
        None => Some(claim.class(view).ok()??.provisioner),
    }
}

/// The need for any node but these.
pub(super) fn elsewhere(full: &BTreeSet<String>, refusal: &str) -> Need {
    let others = full.iter().map(|node| NodeSelectorRequirement {
        key: "metadata.name".to_owned(),
        operator: "NotIn".to_owned(),
        values: Some(vec![node.clone()]),
    });
    let reach = Reach::of(&[NodeSelectorTerm {
        match_expressions: None,
        match_fields: Some(others.collect()),
    }]);
    Need {
        offers: vec![Offer {
            free_volume: None,
            reach,
        }],
        refusal: refusal.to_owned(),
    }
}
