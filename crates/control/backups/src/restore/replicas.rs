//! What replicas change about a restore. Pure.
//!
//! A backup never goes into a replica, where it could overwrite newer data. It fills a new volume.

use super::Step;
use super::lost_node::is_lost;
use crate::claims;
use crate::records::{Purpose, Restore};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::View;
use pontoon_types::internal::{Command, suggest};
use pontoon_volume_control::internal::operations::{Step as Shared, drops_replicas};

/// A reachable node whose replica may have data.
pub(super) fn survivor(view: &View, volume: &str) -> Option<String> {
    let nodes = ReplicatedVolume::get(view, volume)?.possible_sources(view);
    nodes.into_iter().find(|it| !is_lost(view, it))
}

/// The nodes that must delete their replicas before the primary deletes the volume.
pub(super) fn secondaries(view: &View, volume: &str) -> Vec<String> {
    let Some(record) = ReplicatedVolume::get(view, volume) else {
        return Vec::new();
    };
    let config = record.config();
    let mut nodes = &(&config.replicas | &record.replaced) | &record.retired;
    nodes.retain(|it| *it != config.primary && view.get(&claims::node_key(it)).is_some());
    Vec::from_iter(nodes)
}

/// Why the restore of a lost node's volume must end.
pub(super) fn failover(view: &View, restore: &Restore) -> Option<String> {
    let record = ReplicatedVolume::get(view, &restore.former_volume)?;
    let node = &record.config().primary;
    (restore.purpose == Purpose::LostNode && *node != restore.former_node)
        .then(|| format!("the replica on node {node} has taken over, and has newer data"))
}

/// The step for a volume of a restored cluster. `None` if only the backup has its data.
pub(super) fn recovery_step(view: &View, path: &str, record: &ReplicatedVolume) -> Option<Step> {
    let nodes = Vec::from_iter(record.possible_sources(view)).join(", ");
    if is_trial(view) || nodes.is_empty() {
        return None;
    }
    if record.protocol.is_verified {
        return Some(Step::Shared(Shared::Forget));
    }
    Some(Step::wait(format!(
        "its replicas on {nodes} may have newer data. Connect or delete these nodes, or take the backup with `{}`",
        command(path)
    )))
}

/// The restore of a cluster has no preview that could warn of a volume without replicas.
pub(super) fn place(view: &View, path: &str, restore: &Restore, node: String) -> Step {
    if restore.purpose == Purpose::Recover && drops_replicas(view, path, restore, &node) {
        return Step::wait(format!(
            "no connected node that suits its pods can keep replicas. Add one, or make it a local volume with `{}`",
            command(path)
        ));
    }
    Step::Shared(Shared::Place(node))
}

fn command(path: &str) -> Command {
    let (namespace, name) = claims::split(path);
    suggest!("pontoon restore pvc/{} -n {}", name, namespace)
}
