//! Tells a namespace from an earlier one of its name, for what outlives a namespace.

use crate::history::created;
use crate::json::namespace_key;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::volume::annotation;
use pontoon_state::View;

/// The annotation of a local volume with the uid of its PVC's namespace.
pub const NAMESPACE_UID: &str = "pontoon/namespace-uid";

/// The uid in the `claimRef` of a volume that a node had and the cluster did not know.
pub const FORGOTTEN_CLAIM: &str = "forgotten";

/// Whether a namespace cannot be deleted. Then no earlier one had its name.
#[must_use]
pub fn is_permanent(name: &str) -> bool {
    ["default", "kube-public", "kube-system"].contains(&name)
}

/// Whether the last PVC of a local volume was in the namespace that has that name at present.
#[must_use]
pub fn is_of_present_namespace(view: &View, volume: &PersistentVolume) -> bool {
    let known = || {
        let claim = volume.spec.as_ref()?.claim_ref.as_ref()?;
        let namespace = view.get(&namespace_key(claim.namespace.as_ref()?))?;
        if is_permanent(&namespace.key.name) {
            return Some(true);
        }
        if let Some(uid) = annotation(&volume.metadata, NAMESPACE_UID) {
            return Some(*namespace.meta.uid == *uid);
        }
        // 0.2.0 wrote no uid. It released a volume while the namespace of its PVC still existed, but
        // a forgotten one only when it was found.
        let status = volume.status.as_ref()?;
        let released = status.last_phase_transition_time.as_ref()?.0;
        Some(
            status.phase.as_deref() == Some("Released")
                && claim.uid.as_deref() != Some(FORGOTTEN_CLAIM)
                && created(namespace)? / 1000 < released.as_second(),
        )
    };
    known().unwrap_or(false)
}
