//! The state machine that changes where a PVC's data is (ADR 63). It is pure.
//!
//! An operation places its volumes and reserves room for their pods, has the volumes filled, stops
//! the pods, switches the PVCs, and keeps the former volumes. Only the filling differs: `backups`
//! gives nodes jobs, `moves` copies from a node, and a return needs none. `pass` decides the next
//! step, `transition` drafts it, and `placement` asks the scheduler.
//!
//! Invariants:
//! - a PVC has one operation at a time, and a group takes each step in one transaction;
//! - no pod gets the new volume before it is whole, or while a pod has the former;
//! - a volume with data is deleted only at a person's word, or when a move has verified its copy.

mod claims;
mod pass;
mod placement;
mod pods;
mod returns;
mod transition;
mod volume;

pub use pass::Pass;
pub use placement::{Demand, NoPlace, Placement, keeps_volumes};
pub use pods::{claim_names, stand_in, users};
pub use returns::{begin_returns, claim_of_former, with_companions};
pub use transition::{Step, Transition};
pub use volume::{deleted_volume, drop_volume, drops_replicas, new_volume_name, volume_key};

pub(crate) use pass::obstacle;
pub(crate) use pods::{claimants, holders};
pub(crate) use volume::describe;

use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use pontoon_api::volume::annotation;
use pontoon_objects::internal::find_readable;
use pontoon_objects::internal::operation::{Operation, volume_name};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::{Stop, VerbError};
use pontoon_replication::internal::{Epoch, REPLICATE};
use pontoon_state::{Object, View};

/// What has a PVC locked, after "PVC NAME": an operation, a switchover or a conversion.
#[must_use]
pub fn lock_of(view: &View, claim: &Object) -> Option<String> {
    if let Some(operation) = Operation::holder(view, &claim.key.path()) {
        return Some(operation.to_string());
    }
    let volume = own_volume(view, claim)?;
    let record = ReplicatedVolume::get(view, volume.metadata.name.as_ref()?)?;
    if let Some(switchover) = &record.switchover {
        return Some(format!("is switching over to node {}", switchover.to));
    }
    let converts = annotation(&volume.metadata, REPLICATE).is_some()
        && record.config().term == Epoch(0)
        && !record.protocol.is_verified;
    converts.then(|| "is becoming a replicated volume".to_owned())
}

/// A PVC can name any volume, so only the volume's word counts.
#[must_use]
pub fn belongs_to(volume: &PersistentVolume, claim: &Object) -> bool {
    let named = volume.spec.as_ref().and_then(|it| it.claim_ref.as_ref());
    named.is_none_or(|it| {
        it.namespace.as_deref() == Some(&*claim.key.namespace)
            && it.name.as_deref() == Some(&*claim.key.name)
            && it.uid.as_deref().is_none_or(|uid| uid == &*claim.meta.uid)
    })
}

/// The volume that a PVC names, if it [`belongs_to`] it.
#[must_use]
pub fn own_volume(view: &View, claim: &Object) -> Option<PersistentVolume> {
    find_readable(view, "", &volume_name(claim)?).filter(|it| belongs_to(it, claim))
}

/// False for a node that does not exist.
#[must_use]
pub fn is_cordoned(view: &View, node: &str) -> bool {
    find_readable::<Node>(view, "", node).and_then(|node| node.spec?.unschedulable) == Some(true)
}

pub(crate) fn has_node(view: &View, node: &str) -> bool {
    view.of::<Node>().find("", node).is_some()
}

pub(crate) fn refusal(why: impl Into<String>) -> Stop {
    VerbError::BadRequest(why.into()).into()
}
