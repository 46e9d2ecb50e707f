//! Warns of a cordon that closes the node to which stopped pods are moving.

use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::volume::local;
use pontoon_state::View;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if !review.writes_kind::<Node>() {
        return Ok(());
    }
    let is_cordoned =
        |node: &Node| node.spec.as_ref().and_then(|it| it.unschedulable) == Some(true);
    if review.update_of::<Node>()?.map(|it| it.map(is_cordoned)) != Some([false, true]) {
        return Ok(());
    }
    let (view, node) = (review.view, &review.target.name);
    let volumes = view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, node);
    for claim in volumes.filter_map(|it| arriving_claim(view, it.content().ok()?)) {
        review.warn(format!(
            "PVC {claim} is moving to node {node}, and its pods are stopped. If no other node suits them, they stay Pending until you uncordon {node}"
        ));
    }
    Ok(())
}

/// The PVC whose final pass fills this volume. Until the hand-over, a copy names it without a uid.
fn arriving_claim(view: &View, volume: PersistentVolume) -> Option<String> {
    let named = volume.spec?.claim_ref.filter(|it| it.uid.is_none())?;
    let (namespace, name) = (named.namespace?, named.name?);
    let claim = view.of::<PersistentVolumeClaim>().find(&namespace, &name)?;
    let mut conditions = claim.content().ok()?.status?.conditions?.into_iter();
    conditions
        .any(|it| it.type_ == "Moving" && it.reason.as_deref() == Some("Stopped"))
        .then(|| format!("{namespace}/{name}"))
}
