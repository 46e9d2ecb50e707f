//! How many volumes of a CSI driver a node can have, by its CSINode.
//!
//! Few nodes reach that number. So a placement is checked afterwards, and a pod that does not fit
//! is placed again without that node.

use super::{Claim, Volume};
use crate::controller::PlanError;
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::api::storage::v1::CSINode;
use pontoon_scheduler::volumes::Need;
use pontoon_state::{Key, ObjectRef, View};
use std::collections::BTreeSet;

pub(super) const REFUSAL: &str = "node(s) exceed max volume count";

/// Whether a node with the claims `present` cannot take the claims `wanted`.
pub(super) fn exceeded<'a>(
    view: &View,
    node: &str,
    present: impl Iterator<Item = &'a Key>,
    wanted: &[Key],
) -> Result<bool, PlanError> {
    let Some(node) = view.read(&ObjectRef::<CSINode>::new("", node))? else {
        return Ok(false);
    };
    let present: BTreeSet<&Key> = present.collect();
    let added: BTreeSet<&Key> = wanted
        .iter()
        .filter(|claim| !present.contains(claim))
        .collect();
    for driver in &node.spec.drivers {
        let count = |claims: &BTreeSet<&Key>| -> Result<usize, PlanError> {
            let drivers = claims.iter().map(|claim| driver_of(view, claim));
            drivers
                .map(|it| Ok(usize::from(it?.as_ref() == Some(&driver.name))))
                .sum()
        };
        let limit = driver
            .allocatable
            .as_ref()
            .and_then(|it| usize::try_from(it.count?).ok());
        if let Some(limit) = limit
            && present.len() + added.len() > limit
            && count(&added)? > limit.saturating_sub(count(&present)?)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn driver_of(view: &View, claim: &Key) -> Result<Option<String>, PlanError> {
    let Some(claim) = Claim::get(view, claim)? else {
        return Ok(None);
    };
    Ok(match claim.volume_key() {
        Some(key) => Volume::get(view, &key)?.and_then(|it| Some(it.object.spec?.csi?.driver)),
        None => claim.class(view)?.map(|class| class.provisioner),
    })
}

/// The need for any node but these.
pub(super) fn elsewhere(full: &BTreeSet<String>, refusal: &str) -> Need {
    let others = full.iter().map(|node| NodeSelectorRequirement {
        key: "metadata.name".to_owned(),
        operator: "NotIn".to_owned(),
        values: Some(vec![node.clone()]),
    });
    let term = NodeSelectorTerm {
        match_expressions: None,
        match_fields: Some(others.collect()),
    };
    Need::of(&[term], refusal)
}
