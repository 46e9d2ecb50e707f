//! Moves of local volumes between nodes.
//!
//! A move is a record. The leader copies its volumes while their pods run, evicts the pods, copies
//! the rest, and gives the claims their new volumes. `steps` has these transactions, `choice` says
//! what moves where, and `driver` has the effects. Claims show the state in the
//! conditions `Moving` and `MoveError`, which the scheduler and the nodes obey.
//!
//! Invariants:
//! - one transaction hands all claims of a move over, and another one abandons it; only one of the
//!   two can commit;
//! - the hand-over follows a last pass from sealed sources, which the destination has verified;
//! - each attempt has volumes of its own, so a former leader writes to none that counts;
//! - a move orders no deletion of a copy. A restored record may name one that is in use.

mod choice;
mod driver;
mod steps;
#[cfg(test)]
mod tests;

pub use driver::run_moves;

use crate::limits::MOVE_POLL;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::Revision;
use pontoon_api::volume;
use pontoon_objects::internal::readable;
use pontoon_objects::internal::replication;
use pontoon_objects::internal::{OwnStore, find_readable};
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::{Draft, Start, Stop, VerbError};
use pontoon_state::records::Record;
use pontoon_state::{Key, Replica, Stored, View, level};
use pontoon_wire::internal::pontoon::v1::{self as wire, StartMovesRequest, VolumeMove};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The record of a move. Its name is that of its first volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Move {
    namespace: String,
    from: String,
    to: String,
    parts: Vec<Part>,
    stage: Stage,
    grace_seconds: Option<i64>,
    /// What it waits for, or why it has failed. When it is done, what keeps its pods Pending.
    problem: String,
    done_bytes: u64,
    total_bytes: u64,
}

/// One claim of a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Part {
    claim: String,
    claim_uid: String,
    source: String,
    capacity_bytes: u64,
    /// The volume that the present attempt fills. Empty before the first.
    copy: String,
}

/// It only moves forward. A record stays until its node is uncordoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    Copying,
    Stopped,
    Done,
    Failed,
}

impl Record for Move {
    const RESOURCE: &'static str = "volumemoves.pontoon";
    const KIND: &'static str = "VolumeMove";
}

impl Move {
    const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Done | Stage::Failed)
    }

    fn name(&self) -> &str {
        self.parts.first().map_or("", |part| &part.source)
    }

    fn claim_key(&self, part: &Part) -> Key {
        Key::of::<PersistentVolumeClaim>(&self.namespace, &part.claim)
    }

    /// The pods that name one of its claims, with or without a node.
    fn users<'a>(&self, view: &'a View) -> Vec<(Stored<'a, Pod>, Pod)> {
        let is_ours = |name: &str| self.parts.iter().any(|part| part.claim == name);
        let pods = claimants(view, &self.namespace, is_ours);
        pods.filter(|(_, pod)| claim_names(pod).iter().any(|name| is_ours(name)))
            .collect()
    }

    fn shown(&self, revision: Revision) -> VolumeMove {
        let stage = match self.stage {
            Stage::Copying => wire::volume_move::Stage::Copying,
            Stage::Stopped => wire::volume_move::Stage::Stopped,
            Stage::Done => wire::volume_move::Stage::Done,
            Stage::Failed => wire::volume_move::Stage::Failed,
        };
        VolumeMove {
            name: self.name().to_owned(),
            namespace: self.namespace.clone(),
            claims: self.parts.iter().map(|part| part.claim.clone()).collect(),
            pods: Vec::new(),
            from: self.from.clone(),
            to: self.to.clone(),
            stage: stage.into(),
            problem: self.problem.clone(),
            capacity_bytes: self.parts.iter().map(|part| part.capacity_bytes).sum(),
            done_bytes: self.done_bytes,
            total_bytes: self.total_bytes,
            revision: revision.0,
        }
    }
}

fn volume_key(name: &str) -> Key {
    Key::of::<PersistentVolume>("", name)
}

fn is_replicated(view: &View, part: &Part) -> bool {
    find_readable::<PersistentVolume>(view, "", &part.source)
        .is_some_and(|it| replication::requested(&it).is_some())
}

/// The pods of a namespace that have one of these claims. Only they are decoded.
fn claimants<'a, F: Fn(&str) -> bool + Copy>(
    view: &'a View,
    namespace: &str,
    is_wanted: F,
) -> impl Iterator<Item = (Stored<'a, Pod>, Pod)> + use<'a, F> {
    let has_claims = move |it: Arc<PodSummary>| it.claims.iter().any(|name| is_wanted(name));
    let pods = view.of::<Pod>().list(Some(namespace));
    pods.filter(move |pod| readable(pod.summary()).is_some_and(has_claims))
        .filter_map(|pod| Some((pod, readable(pod.content())?)))
}

/// The claims of a pod that outlive it.
fn claim_names(pod: &Pod) -> BTreeSet<String> {
    let lasting = volume::claims_of(pod).filter(|(source, _)| source.ephemeral.is_none());
    lasting.map(|(_, name)| name).collect()
}

/// Drafts the moves of an order, for the simulation.
pub fn begin_moves(draft: &mut Draft<'_>, order: &StartMovesRequest) -> Result<(), Stop> {
    steps::begin(draft, order).map(drop)
}

/// Begins the moves from a node, and gives all that run.
pub async fn start_moves(
    store: &OwnStore,
    order: &StartMovesRequest,
) -> Result<Vec<VolumeMove>, VerbError> {
    let writer = &store.writer;
    if level::of(&*store.replica.read().await?) < level::BACKUPS {
        return Err(VerbError::BadRequest(
            "volumes can move when all servers are upgraded to this version".into(),
        ));
    }
    let request = || {
        let mut request = (store.request)();
        request.dry_run = order.dry_run;
        request
    };
    let cleared = writer.write(request(), Start::Newest, |draft| {
        let all: Vec<_> = Move::all(draft.view).collect();
        all.iter()
            .filter(|(_, it)| it.from == order.node && it.stage == Stage::Failed)
            .try_for_each(|(name, _)| steps::forget(draft, name))
    });
    cleared.await?;
    let begun = writer.write(request(), Start::Newest, |draft| steps::begin(draft, order));
    let moves = begun.await?.result;
    let view = store.replica.view();
    let shown = moves.iter().map(|moving| {
        let users = moving.users(&view).into_iter();
        let placed = users.filter(|(pod, _)| pod.meta().node.is_some());
        VolumeMove {
            pods: placed.map(|(pod, _)| pod.key().name.to_string()).collect(),
            ..moving.shown(Revision(0))
        }
    });
    Ok(shown.collect())
}

/// Gives a move when it is newer than a revision, or after `MOVE_POLL`.
pub async fn await_move(
    replica: &dyn Replica,
    name: &str,
    after: u64,
) -> Result<Option<VolumeMove>, VerbError> {
    let mut view = replica.read().await?;
    let end = tokio::time::Instant::now() + MOVE_POLL;
    while view
        .get(&Move::key(name))
        .is_some_and(|record| record.revision.0 <= after)
        && let Ok(Some(newer)) =
            tokio::time::timeout_at(end, replica.reached(view.revision().next())).await
    {
        view = newer;
    }
    Ok(Move::find(&view, name).map(|(moving, record)| moving.shown(record.revision)))
}
