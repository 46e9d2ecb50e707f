//! Decides the next step of each group of restores. Pure.

use super::lost_node::is_lost;
use super::placement::{Demand, NoPlace, Placement};
use super::step::deleted_volume;
use super::{Member, Step, Users, replicas, users};
use crate::claims;
use crate::limits::{
    GIVEN_UP_SECONDS, JOBS_PER_NODE, JOINS_SETTLE_SECONDS, NODE_SILENCE, RESTORE_PAUSE_SECONDS,
};
use crate::records::{Job, JobResult, Method, Purpose, Stage};
use crate::schedule::has_passed;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, View};
use pontoon_types::internal::suggest;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The jobs by their ids, each with its result once there is one.
type Jobs<'a> = HashMap<&'a str, Option<JobResult>>;

/// One look at all restores. What several of them need is computed once, on first use.
pub(crate) struct Pass<'a> {
    view: &'a View,
    restores: &'a [Member],
    jobs: &'a Jobs<'a>,
    is_heard: &'a dyn Fn(&str) -> bool,
    is_silent: &'a dyn Fn(&str) -> bool,
    now: i64,
    placement: Option<Placement>,
    /// By namespace.
    users: HashMap<String, Users>,
    /// Open jobs by node.
    busy: HashMap<String, usize>,
}

impl<'a> Pass<'a> {
    /// A node is neither heard nor silent while the leader is new.
    pub(crate) fn new(
        view: &'a View,
        restores: &'a [Member],
        jobs: &'a Jobs<'a>,
        [is_heard, is_silent]: [&'a dyn Fn(&str) -> bool; 2],
        now: i64,
    ) -> Self {
        let mut busy = HashMap::new();
        for (_, restore) in restores {
            if let (Stage::Filling(id), Some(node)) = (&restore.stage, &restore.node)
                && matches!(jobs.get(id.as_str()), Some(None))
            {
                *busy.entry(node.clone()).or_default() += 1;
            }
        }
        Self {
            view,
            restores,
            jobs,
            is_heard,
            is_silent,
            now,
            placement: None,
            users: HashMap::new(),
            busy,
        }
    }

    pub(crate) fn next(&mut self, group: &[Member]) -> Option<Step> {
        let first = &group[0].1;
        let deleted = group.iter().find(|(path, restore)| {
            let claim = self.view.get(&claims::key(path));
            claim.is_none_or(|it| *it.meta.uid != *restore.claim_uid || it.meta.deleting)
        });
        let step = match (&first.stage, deleted) {
            (Stage::GivenUp, _) => {
                return has_passed(first.failed, GIVEN_UP_SECONDS, self.now)
                    .then_some(Step::Forget);
            }
            _ if first.host_path.is_some() => {
                super::host_paths::steps::next(self.view, &group[0], self.restores, self.jobs)
            }
            (_, Some((path, _))) => Step::GiveUp(format!("PVC {path} was deleted")),
            (Stage::Switched { pods, .. }, _) => self
                .end_pods(group, pods.as_deref())
                .unwrap_or(Step::Confirm),
            (Stage::Open | Stage::Filling(_), _) => self.fill(group),
        };
        (!matches!(&step, Step::Wait(why) if *why == first.waiting)).then_some(step)
    }

    /// A job that has succeeded stays, with its result, until those of its partners have.
    fn fill(&mut self, group: &[Member]) -> Step {
        let lost = group.iter().find(|(_, it)| it.purpose == Purpose::LostNode);
        let lost = lost.map(|(_, it)| it.former_node.as_str());
        if let Some(node) = lost.filter(|it| !is_lost(self.view, it)) {
            return Step::GiveUp(format!("node {node} is back, and may have newer data"));
        }
        if let Some(why) = group
            .iter()
            .find_map(|(_, it)| replicas::failover(self.view, it))
        {
            return Step::GiveUp(why);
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
        match lost {
            _ if group.iter().any(|(_, it)| it.stage == Stage::Open) => self.open(group),
            _ if directories.len() < group.len() => Step::Wait(String::new()),
            Some(node) if !(self.is_silent)(node) => Step::Wait(format!(
                "node {node} must be silent for {} seconds, so that its pods do not run twice",
                NODE_SILENCE.as_secs()
            )),
            _ => Step::Switch(directories),
        }
    }

    fn open(&mut self, group: &[Member]) -> Step {
        // Only the restore of a cluster names a volume that has had data.
        if let Some(record) = ReplicatedVolume::get(self.view, &group[0].1.volume) {
            return replicas::recovery_step(self.view, &group[0].0, &record)
                .unwrap_or_else(|| self.place(group));
        }
        let Some(node) = group[0].1.node.as_ref().filter(|it| self.exists(it)) else {
            return self.place(group);
        };
        if !(self.is_heard)(node) {
            return Step::Wait(format!(
                "node {node} is not connected. If it is gone for good, `{command}` \
                 lets another node take its place",
                command = suggest!("pontoon delete node {}", node)
            ));
        }
        if let Some(why) = deleted_volume(self.view, group) {
            return Step::GiveUp(why);
        }
        let (first, longest) = RESTORE_PAUSE_SECONDS;
        let due = group.iter().position(|(_, it)| {
            let pause = (first << it.failures.saturating_sub(1).min(16)).min(longest);
            it.stage == Stage::Open && has_passed(it.failed, pause, self.now)
        });
        let busy = self.busy.get(node).copied().unwrap_or(0);
        let Some(member) = due.filter(|_| busy < JOBS_PER_NODE) else {
            return Step::Wait(String::new());
        };
        if let Some(step) = self.free_space(group) {
            return step;
        }
        self.busy.insert(node.clone(), busy + 1);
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
                    true => Step::Wait(
                        "a backup reads its volume; `pontoon backup cancel` ends that".into(),
                    ),
                    false => Step::Hold,
                });
            }
            let discards = (restore.method == Method::Discard).then_some(Step::Discard);
            return self
                .end_pods(group, group[0].1.stopped_pods.as_deref())
                .or(discards);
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
        Some(Step::Wait(if nodes.is_empty() {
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
                true => Step::Place(wished.clone()),
                false => Step::GiveUp(format!("node {wished} was deleted")),
            };
        }
        let planned = &restore.planned_node;
        if self.exists(planned) && (self.is_heard)(planned) {
            return Step::Place(planned.clone());
        }
        let is_unknown =
            |node: &str| self.exists(node) && !(self.is_heard)(node) && !(self.is_silent)(node);
        if is_unknown(planned) || is_unknown(former) {
            return Step::Wait(String::new());
        }
        let pods = self.pods_of(group);
        let demand = Demand {
            restore,
            bytes: group
                .iter()
                .map(|(_, it)| it.reserved())
                .fold(0, i64::saturating_add),
            pods: pods.iter().map(|(_, pod)| &**pod).collect(),
            only_node: None,
        };
        let placement = (self.placement).get_or_insert_with(|| {
            Placement::new(self.view, self.restores, self.is_heard, self.now)
        });
        match placement.choose(&demand) {
            // The node has the last word on its disk.
            Ok(node) | Err(NoPlace::Full { node, .. }) => {
                replicas::place(self.view, &group[0].0, restore, node)
            }
            Err(NoPlace::Unsuited) => {
                Step::Wait("no connected node suits its pods and keeps local volumes".into())
            }
            Err(NoPlace::Unsettled) => Step::Wait(format!(
                "it waits {JOINS_SETTLE_SECONDS} seconds for another node to join in the place of {former}"
            )),
        }
    }

    /// `None` when the pods that had the former volumes have ended.
    fn end_pods(&mut self, group: &[Member], awaited: Option<&[String]>) -> Option<Step> {
        let placed = self.pods_of(group).into_iter().map(|(object, _)| object);
        let mut placed = placed.filter(|pod| pod.meta.node.is_some());
        let Some(awaited) = awaited else {
            return Some(Step::EndPods(placed.collect()));
        };
        let is_awaited = |uid: &str| awaited.iter().any(|it| it == uid);
        let (path, first) = &group[0];
        let pod = if matches!(first.stage, Stage::Switched { .. }) {
            placed.find(|pod| is_awaited(&pod.meta.uid))?
        } else {
            // A pod that has ended has its volumes until its node has removed it.
            let mut pods = self.view.of::<Pod>().list(Some(claims::split(path).0));
            pods.find(|pod| is_awaited(&pod.meta().uid))?.object()
        };
        let (name, node) = (&pod.key.name, pod.meta.node.as_deref().unwrap_or_default());
        let what = match pod.meta.deleting {
            true if (self.is_silent)(node) => format!(
                "end. If that machine is off, run `{command}`",
                command = suggest!(
                    "pontoon delete pod {} -n {} --force",
                    name,
                    pod.key.namespace
                )
            ),
            true => "end".to_owned(),
            false => "be deleted".to_owned(),
        };
        Some(Step::Wait(format!(
            "pod {name} on node {node} has the former volume and must {what}"
        )))
    }

    /// Each pod once.
    fn pods_of(&mut self, group: &[Member]) -> Vec<(Arc<Object>, Arc<Pod>)> {
        let namespace = claims::split(&group[0].0).0;
        let users: &Users =
            (self.users.entry(namespace.to_owned())).or_insert_with(|| users(self.view, namespace));
        let pods = group
            .iter()
            .filter_map(|(path, _)| users.get(claims::split(path).1));
        let pods: BTreeMap<_, _> = pods.flatten().map(|pod| (&pod.0.key, pod)).collect();
        pods.into_values().cloned().collect()
    }
}
