//! What nodes report of their replicas. A node changes only its own part of a record.

use crate::limits::{REPLICA_ERROR_CHARS, RESYNC_STEP_PERCENT};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::{Draft, Stop, VerbError};
use pontoon_replication::internal::{Config, Note, Progress, ReplicaNote};
use pontoon_state::View;
use std::sync::Arc;

const IN_USE: &str = "a pod still uses the volume without replication, and must restart";
const NO_IMAGE: &str =
    "it is a directory or a btrfs subvolume, and only a volume with an image can be replicated";
const MISSING: &str = "its data is missing on this node";

/// A note that does not concern its node is dropped, because it may only be late.
pub fn take_replica_note(draft: &mut Draft<'_>, node: &str, note: &Note) -> Result<(), Stop> {
    let view = draft.view;
    let Some(record) = ReplicatedVolume::get(view, &note.volume).filter(|_| !is_trial(view)) else {
        return Ok(());
    };
    let mut record = Arc::unwrap_or_clone(record);
    record.missing.remove(node);
    record.imageless.remove(node);
    match &note.replica {
        ReplicaNote::Deleted => _ = record.retired.remove(node),
        _ if !record.config().replicas.contains(node) => {}
        ReplicaNote::Failed(why) => _ = record.failures.insert(node.to_owned(), shortened(why)),
        ReplicaNote::InUse => _ = record.failures.insert(node.to_owned(), IN_USE.to_owned()),
        ReplicaNote::NoImage => {
            record.failures.insert(node.to_owned(), NO_IMAGE.to_owned());
            record.imageless.insert(node.to_owned());
        }
        ReplicaNote::Missing(epoch) => {
            record.failures.insert(node.to_owned(), MISSING.to_owned());
            if *epoch == record.config().epoch {
                record.missing.insert(node.to_owned());
            }
        }
        ReplicaNote::Running(report, progress) => {
            if report.config().is_some_and(|it| !is_possible(view, it)) {
                let why = "no leader can have written the config of this replica";
                return Err(VerbError::BadRequest(why.into()).into());
            }
            record.failures.remove(node);
            record.protocol.take(node, (**report).clone());
            if record.config().primary == node {
                record.progress = bounded(&record, progress);
            }
        }
    }
    record.save(draft, &note.volume);
    Ok(())
}

/// The leader adopts a newer config from a report.
fn is_possible(view: &View, config: &Config) -> bool {
    config.epoch.0 <= view.revision().0
        && matches!(config.copies, 2 | 3)
        && config.replicas.len() <= usize::from(config.copies)
        && config.current.contains(&config.primary)
        && config.current.is_subset(&config.replicas)
}

fn bounded(record: &ReplicatedVolume, progress: &Progress) -> Progress {
    let mut kept = Progress {
        scrub: progress.scrub.or(record.progress.scrub),
        ..Progress::default()
    };
    for node in &record.config().replicas {
        if let Some(&percent) = progress.resyncs.get(node) {
            let steps = percent.min(100) / RESYNC_STEP_PERCENT;
            kept.resyncs
                .insert(node.clone(), steps * RESYNC_STEP_PERCENT);
        }
        if let Some(why) = progress.errors.get(node) {
            kept.errors.insert(node.clone(), shortened(why));
        }
    }
    kept
}

pub(super) fn shortened(text: &str) -> String {
    text.chars().take(REPLICA_ERROR_CHARS).collect()
}
