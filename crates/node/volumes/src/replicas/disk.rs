//! Gives the disk the replica that an assignment asks for.

use super::worker::{Origin, Worker, pause};
use crate::limits::{REPLICA_DISK_PERIOD, REPLICA_RETRY, VOLUME_IMAGE_MIN_BYTES};
use crate::local::replica::ReplicaError;
use crate::ports::EventTarget;
use pontoon_replication::internal::{Assignment, Epoch, ReplicaNote};
use std::io;
use std::sync::Arc;

/// Ends when the assignment and the replica are both gone.
pub(super) async fn keep(worker: &Arc<Worker>) {
    let (mut changes, mut has_existed) = (worker.desired.clone(), false);
    loop {
        let (assignment, origin) = changes.borrow_and_update().read();
        let exists = worker.node.volumes.is_replica(&worker.name);
        has_existed |= exists;
        let note = match origin {
            Origin::Withdrawn if !exists => return,
            Origin::Withdrawn | Origin::Ledger => None,
            Origin::Session => {
                let (shared, is_retired) = (Arc::clone(worker), assignment.is_retired);
                let epoch = assignment.config.epoch;
                let step = move || reconcile(&shared, &assignment, has_existed);
                let done = tokio::task::spawn_blocking(step).await;
                match done.unwrap_or_else(|panicked| Err(io::Error::from(panicked).into())) {
                    Ok(()) => is_retired.then_some(ReplicaNote::Deleted),
                    Err(ReplicaError::InUse) => Some(ReplicaNote::InUse),
                    Err(ReplicaError::NoImage) => Some(ReplicaNote::NoImage),
                    Err(ReplicaError::Missing) => Some(ReplicaNote::Missing(epoch)),
                    Err(error) => Some(ReplicaNote::Failed(error.to_string())),
                }
            }
        };
        has_existed |= worker.node.volumes.is_replica(&worker.name);
        let before = std::mem::replace(&mut *worker.disk_note.lock(), note.clone());
        // The notes of a replica that runs have no place for a failure to grow or to go.
        if let Some(ReplicaNote::Failed(why)) = &note
            && exists
            && !matches!(before, Some(ReplicaNote::Failed(_)))
        {
            let message = format!("the replica of volume {}: {why}", worker.name);
            tracing::warn!(message);
            worker
                .node
                .servers
                .warn(EventTarget::Node, "ReplicaFailed", message);
        }
        let wait = match note {
            Some(ReplicaNote::InUse) => REPLICA_RETRY,
            _ => REPLICA_DISK_PERIOD,
        };
        pause(&mut changes, wait).await;
    }
}

/// Blocks.
pub(super) fn reconcile(
    worker: &Worker,
    assignment: &Assignment,
    has_existed: bool,
) -> Result<(), ReplicaError> {
    let (volumes, name) = (&worker.node.volumes, worker.name.as_str());
    let (node, config) = (worker.node.config.node.as_str(), &assignment.config);
    volumes.admit_config(name, config.epoch, false)?;
    if assignment.is_retired {
        return volumes.delete_replica(name, config);
    }
    // A replica that was replaced stays as it is, until it is retired.
    if !config.replicas.contains(node) {
        return Ok(());
    }
    let bytes = assignment
        .bytes
        .max(config.bytes)
        .max(VOLUME_IMAGE_MIN_BYTES);
    if volumes.is_replica(name) {
        let has_failed = worker.poll_error.lock().is_some();
        if !(volumes.lacks_image(name) || (has_failed && volumes.has_damaged_state(name))) {
            return Ok(volumes.grow_replica(name, bytes)?);
        }
        if config.current.contains(node) {
            return Err(ReplicaError::Damaged);
        }
        tracing::warn!(
            volume = name,
            "a replica without its image, or with a damaged state file, is rebuilt"
        );
        volumes.delete_replica(name, config)?;
    }
    worker.process.check_support()?;
    let state = volumes.state_of_empty_replica(name)?;
    // A restored cluster learns the newer config from the report of an empty replica.
    let newer = state.config.as_ref().filter(|it| it.epoch > config.epoch);
    let is_plain = volumes.is_made(name)?;
    if is_plain && let Some(newer) = newer {
        let nodes = Vec::from_iter(newer.current.iter().cloned());
        return Err(ReplicaError::PlainCopy(nodes.join(", ")));
    }
    if config.primary == node && newer.is_none() {
        if is_plain && config.term == Epoch(0) {
            return volumes.make_source(name);
        }
        // The assignment of a deleted volume outlives its data for a moment.
        if !is_plain && (has_existed || config.current.len() == 1) {
            return Err(ReplicaError::Missing);
        }
    }
    volumes.make_replica(name, bytes, &state)
}
