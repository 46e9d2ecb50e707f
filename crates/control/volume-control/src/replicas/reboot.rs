//! Prepares the replicas of a cordoned node for its reboot.

use super::workload::{Capacity, Workload};
use super::{placement, publish, request, switchover};
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::Resource as _;
use pontoon_api::volume::annotation;
use pontoon_leader::internal::Fenced;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::{Draft, Start, Stop, VerbError};
use pontoon_replication::internal::SWITCH_TO;
use pontoon_world::World;
use std::collections::BTreeSet;

/// Switches the node's primaries away, and gives what the reboot must wait for. Call it until
/// nothing is left. It evicts pods, so the caller checks their disruption budgets first. Volumes of
/// the `ignored` namespaces hold nothing up.
pub async fn prepare_replicas(
    store: &Fenced,
    world: &World,
    node: &str,
    ignored: &BTreeSet<String>,
) -> Result<Vec<String>, VerbError> {
    let step = |draft: &mut Draft<'_>| prepare(draft, node, ignored);
    Ok(store
        .write(request(world), Start::Newest, step)
        .await?
        .result)
}

pub(super) fn prepare(
    draft: &mut Draft<'_>,
    node: &str,
    ignored: &BTreeSet<String>,
) -> Result<Vec<String>, Stop> {
    let (view, mut holdups, mut capacity) = (draft.view, Vec::new(), Capacity::default());
    for (name, record) in ReplicatedVolume::on_node(view, node) {
        // No data rests on a replica that is behind, and the reboot may be its cure.
        if is_trial(view) || record.is_deleting || !record.config().current.contains(node) {
            continue;
        }
        let current = draft.current(&core_target(PersistentVolume::RESOURCE, "", &name))?;
        let volume: PersistentVolume = current.object.content()?;
        let claim = volume.spec.as_ref().and_then(|it| it.claim_ref.as_ref());
        if claim
            .and_then(|it| it.namespace.as_ref())
            .is_some_and(|it| ignored.contains(it))
        {
            continue;
        }
        if record.switchover.is_some() || annotation(&volume.metadata, SWITCH_TO).is_some() {
            holdups.push(format!("the switchover of volume {name}"));
        } else if !placement::is_redundant(&record) {
            holdups.push(format!("all replicas of volume {name} to be current"));
        } else if record.config().primary == node {
            let targets =
                switchover::targets(&Workload::of(view, &name, &volume), &record, &mut capacity);
            // A pod that can run nowhere else goes down with its node, as with a local volume.
            if let Some(to) = targets.iter().find(|it| *it != node) {
                let mut object = current.value.clone();
                publish::annotate(&mut object, SWITCH_TO, Some(to.as_str()));
                publish::amend(draft, &current, object)?;
                let refusal = record.refusal.as_ref().map(|it| format!(" ({it})"));
                holdups.push(format!(
                    "the switchover of volume {name}{}",
                    refusal.unwrap_or_default()
                ));
            }
        }
    }
    Ok(holdups)
}
