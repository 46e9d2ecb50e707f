//! The leader's steps for the restore of a host path. It is one job, and stands alone. Pure.

use crate::claims;
use crate::records::{self, Fill, Job, JobResult, Restore, Stage};
use crate::restore::{Member, Step};
use pontoon_objects::Draft;
use pontoon_state::View;
use pontoon_volume_control::internal::operations::Step as Shared;
use std::collections::HashMap;
use std::path::Path;

/// A node restores one path at a time, and a directory before those in it.
pub(in crate::restore) fn next(
    view: &View,
    (name, own): &Member,
    all: &[Vec<Member>],
    jobs: &HashMap<&str, Option<JobResult>>,
) -> Step {
    if let Stage::Filling(id) = &own.stage {
        return match jobs.get(id.as_str()) {
            None => Step::Reopen(0),
            Some(None) => Step::wait(""),
            Some(Some(it)) if it.error.is_empty() => Step::Shared(Shared::Forget),
            Some(Some(it)) => Step::Fail {
                member: 0,
                error: it.error.clone(),
                is_damaged: crate::compat::is_damaged(it),
            },
        };
    }
    let node = own.node.as_deref().unwrap_or_default();
    if view.get(&claims::node_key(node)).is_none() {
        return Step::give_up(format!("node {node} was deleted"));
    }
    let is_nested = own.host_path.as_ref().is_some_and(|it| it.is_nested);
    for (id, other) in all
        .iter()
        .flatten()
        .filter(|(_, it)| it.host_path.is_some() && it.node == own.node)
    {
        match other.stage {
            Stage::GivenUp if is_nested && path(own).starts_with(path(other)) => {
                return Step::give_up("the directory that contains it is not restored");
            }
            Stage::GivenUp => {}
            Stage::Open if (path(other), id) >= (path(own), name) => {}
            _ => return Step::wait(""),
        }
    }
    Step::Start(0)
}

fn path(restore: &Restore) -> &Path {
    Path::new(restore.host_path.as_ref().map_or("", |it| &it.path))
}

pub(in crate::restore) fn start(draft: &mut Draft<'_>, restore: &mut Restore) {
    let source = &restore.source;
    let job = Job {
        node: restore.node.clone().unwrap_or_default(),
        claim: source.series.clone(),
        series: source.series.clone(),
        master_key: source.master_key.clone(),
        host_path: restore.host_path.clone(),
        fill: Some(Fill {
            snapshot: source.copy.snapshot.clone(),
            bytes: source.capacity.unsigned_abs(),
            enforce_size: false,
            replaces: String::new(),
        }),
        ..Job::default()
    };
    let id = format!("restore-{:016x}", draft.request.entropy().u64());
    records::put(draft, &id, &job);
    restore.stage = Stage::Filling(id);
}
