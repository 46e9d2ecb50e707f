//! Decides when the volumes of each group of restores are placed and filled. Pure.

use super::lost_node::is_lost;
use super::{Member, Step, replicas};
use crate::claims;
use crate::limits::{JOBS_PER_NODE, NODE_SILENCE, RESTORE_PAUSE_SECONDS};
use crate::records::{Job, JobResult, Method, Purpose, Stage};
use crate::schedule::has_passed;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_types::internal::suggest;
use pontoon_volume_control::internal::operations::{
    self, NoPlace, Step as Shared, deleted_volume, is_cordoned,
};
use std::collections::HashMap;

/// The jobs by their ids, each with its result once there is one.
type Jobs<'a> = HashMap<&'a str, Option<JobResult>>;

/// One look at all restores.
pub(crate) struct Pass<'a> {
    view: &'a View,
    groups: &'a [Vec<Member>],
    jobs: &'a Jobs<'a>,
    is_heard: &'a dyn Fn(&str) -> bool,
    is_silent: &'a dyn Fn(&str) -> bool,
    now: i64,
    shared: operations::Pass<'a>,
    /// Open jobs by node.
    busy: HashMap<String, usize>,
}

impl<'a> Pass<'a> {
    /// A node is neither heard nor silent while the leader is new.
    pub(crate) fn new(
        view: &'a View,
        groups: &'a [Vec<Member>],
        jobs: &'a Jobs<'a>,
        [is_heard, is_silent]: [&'a dyn Fn(&str) -> bool; 2],
        now: i64,
    ) -> Self {
        let mut busy = HashMap::new();
        for (_, restore) in groups.iter().flatten() {
            if let (Stage::Filling(id), Some(node)) = (&restore.stage, &restore.node)
                && matches!(jobs.get(id.as_str()), Some(None))
            {
                *busy.entry(node.clone()).or_default() += 1;
            }
        }
        Self {
            view,
            groups,
            jobs,
            is_heard,
            is_silent,
            now,
            shared: operations::Pass::new(view, groups, [is_heard, is_silent], now),
            busy,
        }
    }

    pub(crate) fn next(&mut self, group: &[Member]) -> Option<Step> {
        let former = group.iter().find(|(_, it)| it.purpose == Purpose::LostNode);
        let former = former.map(|(_, it)| it.former_node.as_str());
        let step = match self
            .shared
            .next(group, former.filter(|it| is_lost(self.view, it)))
        {
            Some(step) => Step::Shared(step),
            None if group[0].1.host_path.is_some() => {
                super::host_paths::steps::next(self.view, &group[0], self.groups, self.jobs)
            }
            None => self.fill(group, former),
        };
        (!matches!(&step, Step::Shared(it) if it.is_idle(group))).then_some(step)
    }

    /// A job that has succeeded stays, with its result, until those of its partners have.
    fn fill(&mut self, group: &[Member], lost: Option<&str>) -> Step {
        if let Some(node) = lost.filter(|it| !is_lost(self.view, it)) {
            return Step::give_up(format!("node {node} is back, and may have newer data"));
        }
        if let Some(why) = group
            .iter()
            .find_map(|(_, it)| replicas::failover(self.view, it))
        {
            return Step::give_up(why);
        }
        let mut directories = Vec::new();
        for (member, (_, restore)) in group.iter().enumerate() {
            let Stage::Filling(id) = &restore.stage else {
                continue;
            };
            match self.jobs.get(id.as_str()) {
                None => return Step::Reopen(member),
                Some(None) => {}
                Some(Some(it)) if it.error.is_empty() => directories.push(it.directory.clone()),
                Some(Some(it)) => {
                    let (error, is_damaged) = (it.error.clone(), crate::compat::is_damaged(it));
                    return Step::Fail {
                        member,
                        error,
                        is_damaged,
                    };
                }
            }
        }
        let node = group[0].1.node.as_deref().unwrap_or_default();
        if is_cordoned(self.view, node)
            && (self.is_heard)(node)
            && let Some(step) = self.shared.revise(group)
        {
            return Step::Shared(step);
        }
        match lost {
            _ if group.iter().any(|(_, it)| it.stage == Stage::Open) => self.open(group),
            _ if directories.len() < group.len() => Step::wait(""),
            Some(node) if !(self.is_silent)(node) => Step::wait(format!(
                "node {node} must be silent for {} seconds, so that its pods do not run twice",
                NODE_SILENCE.as_secs()
            )),
            _ => self.reach(group).unwrap_or_else(|| {
                Step::Shared(
                    self.shared
                        .revise(group)
                        .unwrap_or(Shared::Switch(directories)),
                )
            }),
        }
    }

    /// `None` if the group has a node that is connected.
    fn reach(&mut self, group: &[Member]) -> Option<Step> {
        let Some(node) = group[0].1.node.as_ref().filter(|it| self.exists(it)) else {
            return Some(self.place(group));
        };
        (!(self.is_heard)(node)).then(|| {
            Step::wait(format!(
                "node {node} is not connected. If it is gone for good, `{command}` \
                 lets another node take its place",
                command = suggest!("pontoon delete node {}", node)
            ))
        })
    }

    fn open(&mut self, group: &[Member]) -> Step {
        // Only the restore of a cluster names a volume that has had data.
        if let Some(record) = ReplicatedVolume::get(self.view, &group[0].1.volume) {
            return replicas::recovery_step(self.view, &group[0].0, &record)
                .unwrap_or_else(|| self.place(group));
        }
        if let Some(step) = self.reach(group) {
            return step;
        }
        let node = group[0].1.destination();
        if let Some(why) = deleted_volume(self.view, group) {
            return Step::give_up(why);
        }
        let (first, longest) = RESTORE_PAUSE_SECONDS;
        let due = group.iter().position(|(_, it)| {
            let pause = (first << it.failures.saturating_sub(1).min(16)).min(longest);
            it.stage == Stage::Open && has_passed(it.ended, pause, self.now)
        });
        let busy = self.busy.get(node).copied().unwrap_or(0);
        let Some(member) = due.filter(|_| busy < JOBS_PER_NODE) else {
            return Step::wait("");
        };
        if let Some(step) = self.free_space(group) {
            return step;
        }
        self.busy.insert(node.to_owned(), busy + 1);
        Step::Start(member)
    }

    /// What must happen before a volume can take the disk space of the one that it replaces.
    fn free_space(&mut self, group: &[Member]) -> Option<Step> {
        if let Some((path, restore)) = group.iter().find(|(_, it)| it.stops_pods_first()) {
            if !restore.holds_claim(self.view, path) {
                // A node frees nothing of a volume that it reads.
                let is_read = Job::all(self.view).any(|(_, job)| {
                    job.fill.is_none() && group.iter().any(|(_, it)| it.former_volume == job.volume)
                });
                return Some(match is_read {
                    true => {
                        Step::wait("a backup reads its volume; `pontoon backup cancel` ends that")
                    }
                    false => Step::Shared(self.shared.revise(group).unwrap_or(Shared::Hold)),
                });
            }
            let discards = (restore.method == Method::Discard).then_some(Shared::Discard);
            let ending = self
                .shared
                .end_pods(group, group[0].1.stopped_pods.as_deref(), None);
            return ending.or(discards).map(Step::Shared);
        }
        let discarded = group.iter().filter(|(_, it)| it.method == Method::Discard);
        let mut volumes = discarded.filter_map(|(_, it)| {
            claims::volume_named(self.view, &it.former_volume)
                .filter(|_| it.node.as_ref() == Some(&it.former_node))
        });
        let name = volumes
            .find(|it| it.metadata.deletion_timestamp.is_some())?
            .metadata
            .name?;
        let nodes = replicas::secondaries(self.view, &name).join(", ");
        Some(Step::wait(if nodes.is_empty() {
            format!("its node must delete volume {name}")
        } else {
            format!(
                "the replicas of volume {name} on {nodes} must be deleted first. Connect these nodes, or run `pontoon delete node` for one that is gone for good"
            )
        }))
    }

    fn exists(&self, node: &str) -> bool {
        self.view.get(&claims::node_key(node)).is_some()
    }

    fn place(&mut self, group: &[Member]) -> Step {
        let restore = &group[0].1;
        let (wished, former) = (&restore.wished_node, &restore.former_node);
        if !wished.is_empty() {
            return match self.exists(wished) {
                true => Step::Shared(Shared::Place(wished.clone())),
                false => Step::give_up(format!("node {wished} was deleted")),
            };
        }
        let planned = &restore.planned_node;
        if self.exists(planned) && (self.is_heard)(planned) {
            return Step::Shared(Shared::Place(planned.clone()));
        }
        let is_unknown =
            |node: &str| self.exists(node) && !(self.is_heard)(node) && !(self.is_silent)(node);
        if is_unknown(planned) || is_unknown(former) {
            return Step::wait("");
        }
        match self.shared.choose(group) {
            // The node has the last word on its disk.
            Ok(node) | Err(NoPlace::Full { node, .. }) => {
                replicas::place(self.view, &group[0].0, restore, node)
            }
            Err(NoPlace::Unsuited(why)) => Step::wait(format!(
                "no connected node suits its pods and keeps local volumes: {why}"
            )),
            Err(unsettled) => Step::wait(unsettled.to_string()),
        }
    }
}
