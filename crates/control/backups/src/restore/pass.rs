//! Decides the next step of each restore. Pure.

use super::placement::Placement;
use super::{Step, Users, users};
use crate::claims;
use crate::limits::{GIVEN_UP_SECONDS, JOBS_PER_NODE, RESTORE_PAUSE_SECONDS};
use crate::records::{JobResult, Restore, Stage};
use crate::schedule::has_passed;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::volume::local;
use pontoon_state::{Object, View};
use std::collections::HashMap;
use std::sync::Arc;

/// One look at all restores. What several of them need is computed once, on first use.
pub(crate) struct Pass<'a> {
    view: &'a View,
    restores: &'a [(String, Restore)],
    is_heard: &'a dyn Fn(&str) -> bool,
    is_silent: &'a dyn Fn(&str) -> bool,
    now: i64,
    placement: Option<Placement>,
    /// By namespace.
    users: HashMap<String, Users>,
    /// Jobs by node.
    busy: HashMap<String, usize>,
}

impl<'a> Pass<'a> {
    /// A node is neither heard nor silent while the leader is new.
    pub(crate) fn new(
        view: &'a View,
        restores: &'a [(String, Restore)],
        [is_heard, is_silent]: [&'a dyn Fn(&str) -> bool; 2],
        now: i64,
    ) -> Self {
        let mut busy = HashMap::new();
        for (_, restore) in restores {
            if let (Stage::Filling(_), Some(node)) = (&restore.stage, &restore.node) {
                *busy.entry(node.clone()).or_default() += 1;
            }
        }
        Self {
            view,
            restores,
            is_heard,
            is_silent,
            now,
            placement: None,
            users: HashMap::new(),
            busy,
        }
    }

    /// `job` is set if the restore's job exists, and has its result once there is one.
    pub(crate) fn next(
        &mut self,
        path: &str,
        restore: &Restore,
        job: Option<Option<&JobResult>>,
    ) -> Option<Step> {
        let claim = self.view.get(&claims::key(path));
        let has_claim =
            claim.is_some_and(|it| *it.meta.uid == restore.claim_uid && !it.meta.deleting);
        let step = match (&restore.stage, job) {
            (Stage::GivenUp, _) => {
                has_passed(restore.failed, GIVEN_UP_SECONDS, self.now).then_some(Step::Forget)
            }
            _ if !has_claim => Some(Step::GiveUp("the claim was deleted".into())),
            (Stage::Open, _) => self.open(path, restore),
            (Stage::Filling(_), None) => Some(Step::Reopen),
            (Stage::Filling(_), Some(None)) => None,
            (Stage::Filling(_), Some(Some(result))) => Some(match result.error.clone() {
                error if error.is_empty() => Step::Switch(result.directory.clone()),
                error => Step::Fail {
                    error,
                    is_damaged: crate::compat::is_damaged(result),
                },
            }),
            (Stage::Switched { pods, .. }, _) => Some(self.switched(path, pods.as_deref())),
        };
        step.filter(|step| !matches!(step, Step::Wait(why) if *why == restore.waiting))
    }

    fn open(&mut self, path: &str, restore: &Restore) -> Option<Step> {
        let exists = |node: &&String| self.view.get(&claims::node_key(node)).is_some();
        let Some(node) = restore.node.as_ref().filter(exists) else {
            return Some(self.place(path, restore));
        };
        if !(self.is_heard)(node) {
            return Some(Step::Wait(format!(
                "node {node} is not connected. If it is gone for good, `pontoon delete node {node}` \
                 lets another node take its place"
            )));
        }
        let volume = claims::volume_named(self.view, &restore.volume);
        if volume
            .as_ref()
            .is_none_or(|it| !local::is_local(it) || it.metadata.deletion_timestamp.is_some())
        {
            return Some(Step::GiveUp(format!(
                "volume {} was deleted",
                restore.volume
            )));
        }
        let (first, longest) = RESTORE_PAUSE_SECONDS;
        let pause = (first << restore.failures.saturating_sub(1).min(16)).min(longest);
        let busy = self.busy.entry(node.clone()).or_default();
        if *busy >= JOBS_PER_NODE || !has_passed(restore.failed, pause, self.now) {
            return Some(Step::Wait(String::new()));
        }
        *busy += 1;
        Some(Step::Start)
    }

    fn place(&mut self, path: &str, restore: &Restore) -> Step {
        let exists = |node: &str| self.view.get(&claims::node_key(node)).is_some();
        let (wished, former) = (&restore.wished_node, &restore.former_node);
        if !wished.is_empty() {
            return match exists(wished) {
                true => Step::Place(wished.clone()),
                false => Step::GiveUp(format!("node {wished} was deleted")),
            };
        }
        if exists(former) && !(self.is_heard)(former) && !(self.is_silent)(former) {
            return Step::Wait(String::new());
        }
        let pods = self.pods_of(path);
        let pods: Vec<&Pod> = pods.iter().map(|(_, pod)| &**pod).collect();
        let placement = (self.placement).get_or_insert_with(|| {
            Placement::new(self.view, self.restores, self.is_heard, self.now)
        });
        placement
            .choose(restore, &pods)
            .map_or_else(Step::Wait, Step::Place)
    }

    fn switched(&mut self, path: &str, awaited: Option<&[String]>) -> Step {
        let placed = self.pods_of(path).into_iter().map(|(object, _)| object);
        let mut placed = placed.filter(|pod| pod.meta.node.is_some());
        let Some(awaited) = awaited else {
            return Step::EndPods(placed.collect());
        };
        match placed.find(|pod| awaited.iter().any(|uid| **uid == *pod.meta.uid)) {
            None => Step::Confirm,
            Some(pod) => {
                let (name, node) = (&pod.key.name, pod.meta.node.as_deref().unwrap_or_default());
                let what = match pod.meta.deleting {
                    true if (self.is_silent)(node) => format!(
                        "end. If that machine is off, run `pontoon delete pod {name} -n {} --force`",
                        pod.key.namespace
                    ),
                    true => "end".to_owned(),
                    false => "be deleted".to_owned(),
                };
                Step::Wait(format!(
                    "pod {name} on node {node} has the former volume and must {what}"
                ))
            }
        }
    }

    fn pods_of(&mut self, path: &str) -> Vec<(Arc<Object>, Arc<Pod>)> {
        let (namespace, claim) = claims::split(path);
        let users =
            (self.users.entry(namespace.to_owned())).or_insert_with(|| users(self.view, namespace));
        users.get(claim).cloned().unwrap_or_default()
    }
}
