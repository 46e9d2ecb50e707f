//! Moves of local volumes between nodes: the operations whose data comes from a node.
//!
//! The leader copies the volumes while their pods run, evicts the pods, and copies the rest. `choice`
//! says what moves, `steps` has the transactions, and `driver` the effects. A move has the name of its
//! first volume.
//!
//! Invariants:
//! - the switch follows a last pass from sealed sources, which the destination has verified;
//! - each attempt has volumes of its own, so a former leader writes to none that counts.

mod choice;
mod driver;
mod steps;
#[cfg(test)]
mod tests;

pub use driver::run_moves;

use crate::limits::MOVE_POLL;
use crate::operations::{Step, users};
use pontoon_objects::internal::OwnStore;
use pontoon_objects::internal::operation::{self, Member, Operation, Purpose, Stage, split};
use pontoon_objects::{Draft, Start, Stop, VerbError};
use pontoon_state::{Replica, View, level};
use pontoon_wire::internal::pontoon::v1::{StartMovesRequest, VolumeMove, volume_move};

/// What an order does about PVCs that something else has locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Locked {
    /// No move begins.
    Refuse,
    /// The others begin. The caller waits, and comes again.
    Skip,
}

fn all(view: &View) -> Vec<Vec<Member>> {
    let mut groups = Operation::groups(view);
    groups.retain(|it| it[0].1.purpose == Purpose::Move);
    groups
}

fn find(view: &View, name: &str) -> Option<Vec<Member>> {
    let named = all(view).into_iter().filter(|it| it[0].1.group == name);
    named.min_by_key(|it| it[0].1.is_over())
}

fn shown(view: &View, group: &[Member]) -> VolumeMove {
    let (path, first) = &group[0];
    let (stage, problem) = match first.stage {
        Stage::Stopped => (volume_move::Stage::Stopped, &first.waiting),
        Stage::Done => (volume_move::Stage::Done, &first.waiting),
        Stage::GivenUp => (volume_move::Stage::Failed, &first.error),
        _ => (volume_move::Stage::Copying, &first.waiting),
    };
    let names = [path, &first.group];
    let records = operation::RESOURCES.iter().zip(names);
    let records = records.filter_map(|(resource, name)| view.find(resource, "", name));
    VolumeMove {
        name: first.group.clone(),
        namespace: split(path).0.to_owned(),
        claims: group
            .iter()
            .map(|(path, _)| split(path).1.to_owned())
            .collect(),
        pods: Vec::new(),
        from: first.former_node.clone(),
        to: first.destination().to_owned(),
        stage: stage.into(),
        problem: problem.clone(),
        capacity_bytes: group
            .iter()
            .map(|(_, it)| it.source.capacity.unsigned_abs())
            .sum(),
        done_bytes: first.progress[0],
        total_bytes: first.progress[1],
        revision: records.map(|it| it.revision.0).max().unwrap_or(0),
    }
}

/// A move as clients see it.
#[must_use]
pub fn find_move(view: &View, name: &str) -> Option<VolumeMove> {
    Some(shown(view, &find(view, name)?))
}

/// Drafts the moves of an order, for the simulation.
pub fn begin_moves(draft: &mut Draft<'_>, order: &StartMovesRequest) -> Result<(), Stop> {
    steps::begin(draft, order, Locked::Refuse).map(drop)
}

/// Begins the moves from a node, and gives all that run.
pub async fn start_moves(
    store: &OwnStore,
    order: &StartMovesRequest,
    locked: Locked,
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
        let has_failed =
            |it: &Operation| it.former_node == order.node && it.stage == Stage::GivenUp;
        let failed = all(draft.view)
            .into_iter()
            .filter(|it| has_failed(&it[0].1));
        failed
            .into_iter()
            .try_for_each(|it| Step::Forget.draft(draft, &it).map(drop))
    });
    cleared.await?;
    let begun = writer.write(request(), Start::Newest, |draft| {
        steps::begin(draft, order, locked)
    });
    let moves = begun.await?.result;
    let view = store.replica.view();
    let shown = moves.iter().map(|group| {
        let placed = users(&view, group)
            .into_iter()
            .filter(|it| it.meta().node.is_some());
        VolumeMove {
            pods: placed.map(|pod| pod.key().name.to_string()).collect(),
            revision: 0,
            ..shown(&view, group)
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
    loop {
        let found = find_move(&view, name);
        if found.as_ref().is_none_or(|it| it.revision > after) {
            return Ok(found);
        }
        match tokio::time::timeout_at(end, replica.reached(view.revision().next())).await {
            Ok(Some(newer)) => view = newer,
            _ => return Ok(found),
        }
    }
}
