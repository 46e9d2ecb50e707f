//! Decides the steps that all operations share.

use super::placement::{Demand, NoPlace, Placement};
use super::pods::users;
use super::volume::volume_key;
use super::{Step, has_node, is_cordoned};
use crate::limits::{ARRIVAL, GIVEN_UP};
use k8s_openapi::api::core::v1::{PersistentVolume, Pod};
use pontoon_objects::internal::operation::{
    Member, Operation, Purpose, Stage, awaited_pods, claim_key, is_stopped, split,
};
use pontoon_objects::internal::{find_readable, readable, replication};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_state::seeded::{VolumeBug, makes_volume_bug};
use pontoon_types::internal::suggest;
use std::time::Duration;

/// One look at the operations. It reads all pods at most once.
pub struct Pass<'a> {
    view: &'a View,
    groups: &'a [Vec<Member>],
    is_heard: &'a dyn Fn(&str) -> bool,
    is_silent: &'a dyn Fn(&str) -> bool,
    now: i64,
    placement: Option<Placement<'a>>,
}

impl<'a> Pass<'a> {
    /// `groups` are all of the view. A node is neither heard nor silent while the leader is new.
    pub fn new(
        view: &'a View,
        groups: &'a [Vec<Member>],
        [is_heard, is_silent]: [&'a dyn Fn(&str) -> bool; 2],
        now: i64,
    ) -> Self {
        Self {
            view,
            groups,
            is_heard,
            is_silent,
            now,
            placement: None,
        }
    }

    /// For a caller that does not know which nodes are heard.
    #[must_use]
    pub fn of(view: &'a View, groups: &'a [Vec<Member>], now: i64) -> Self {
        Self::new(view, groups, [&|_| true, &|_| false], now)
    }

    /// `None` while the volumes are to be filled. `lost_node` is the former node of a restore, if
    /// that is lost.
    pub fn next(&mut self, group: &[Member], lost_node: Option<&str>) -> Option<Step> {
        let first = &group[0].1;
        if first.is_over() {
            return Some(self.end(group));
        }
        // A PVC that is deleted after the switch names the new volume, so its undo needs that.
        let Stage::Switched { pods, .. } = &first.stage else {
            let why = obstacle(self.view, group).filter(|_| first.host_path.is_none());
            return why.map(Step::GiveUp);
        };
        let ending = self.end_pods(group, pods.as_deref(), lost_node);
        Some(ending.unwrap_or_else(|| {
            // The new nodes of a restored cluster may be too few yet.
            let is_promised = first.purpose != Purpose::Recover
                && !first.pods.is_empty()
                && (self.is_heard)(first.destination());
            Step::Confirm(
                is_promised
                    .then(|| self.misfit(group))
                    .flatten()
                    .unwrap_or_default(),
            )
        }))
    }

    /// A node for a group. Data that is restored gets one even if its pods fit nowhere.
    pub fn choose(&mut self, group: &[Member]) -> Result<String, NoPlace> {
        let demand = Demand::of(self.view, group);
        match self.placement().choose(&demand) {
            Err(NoPlace::Unsuited(_)) if group[0].1.is_restore() => {
                self.placement().choose(&demand.relaxed())
            }
            chosen => chosen,
        }
    }

    /// Why the destination of a group does not take its pods.
    pub fn misfit(&mut self, group: &[Member]) -> Option<String> {
        let demand = Demand::of(self.view, group);
        self.placement()
            .misfit(demand)
            .filter(|_| !is_blind(&group[0].1))
    }

    /// The step of a group whose destination no longer takes its pods: to another node, or back to
    /// the data that its pods still have. Any other goes on.
    pub fn revise(&mut self, group: &[Member]) -> Option<Step> {
        let (view, (path, first)) = (self.view, &group[0]);
        if first.purpose == Purpose::Recover || is_blind(first) {
            return None;
        }
        let (demand, node) = (Demand::of(view, group), first.destination());
        // Whoever names a node accepts that it is busy.
        let is_wished = demand.only_node.is_some();
        let own = if is_wished {
            demand.clone().relaxed()
        } else {
            demand.clone()
        };
        let why = self.placement().misfit(own)?;
        if !is_wished
            && let Ok(other) = self.placement().choose(&demand)
            && other != node
        {
            return Some(Step::Place(other));
        }
        (first.purpose == Purpose::Replace && !first.has_stopped_pods(view, path)).then(|| {
            Step::GiveUp(format!(
                "its pods could no longer run on node {node}: {why}"
            ))
        })
    }

    /// `None` when the pods that had the former volumes have ended.
    #[must_use]
    pub fn end_pods(
        &self,
        group: &[Member],
        awaited: Option<&[String]>,
        lost_node: Option<&str>,
    ) -> Option<Step> {
        let placed = users(self.view, group).into_iter().filter(|pod| {
            pod.meta().node.is_some()
                && !pod.summary::<PodSummary>().is_ok_and(|it| it.is_terminal())
        });
        let mut placed = placed.map(|pod| pod.object());
        let Some(awaited) = awaited else {
            let (pods, lost_node) = (placed.collect(), lost_node.map(str::to_owned));
            return Some(Step::EndPods { pods, lost_node });
        };
        let is_awaited = |uid: &str| awaited.iter().any(|it| it == uid);
        let (path, first) = &group[0];
        let pod = if matches!(first.stage, Stage::Switched { .. }) {
            placed.find(|pod| is_awaited(&pod.meta.uid))?
        } else {
            // A pod that has ended has its volumes until its node has removed it.
            let mut pods = self.view.of::<Pod>().list(Some(split(path).0));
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

    /// A record stays while a client or `why` may want to tell of it.
    fn end(&self, group: &[Member]) -> Step {
        let first = &group[0].1;
        let has_passed = |time: Duration| self.now.abs_diff(first.ended) >= time.as_secs();
        let stays = match first.purpose {
            Purpose::Move => is_cordoned(self.view, &first.former_node),
            _ => first.is_restore() && first.stage == Stage::GivenUp && !has_passed(GIVEN_UP),
        };
        let is_awaited = !awaited_pods(self.view, group).is_empty() && !has_passed(ARRIVAL);
        match stays {
            _ if is_awaited => Step::Wait(first.waiting.clone()),
            false => Step::Forget,
            true if !first.pods.is_empty() => Step::Release,
            true => Step::Wait(first.waiting.clone()),
        }
    }

    fn placement(&mut self) -> &mut Placement<'a> {
        (self.placement)
            .get_or_insert_with(|| Placement::new(self.view, self.groups, self.is_heard, self.now))
    }
}

fn is_blind(operation: &Operation) -> bool {
    operation.is_restore() && makes_volume_bug(VolumeBug::RestoreIgnoresDrain)
}

/// Why a group that is not over must be given up.
pub(crate) fn obstacle(view: &View, group: &[Member]) -> Option<String> {
    group.iter().find_map(|(path, it)| {
        let claim = view.get(&claim_key(path));
        match claim.filter(|claim| *claim.meta.uid == *it.claim_uid && !claim.meta.deleting) {
            None => Some(format!("PVC {path} was deleted")),
            Some(_) => (it.purpose == Purpose::Move).then(|| of_move(view, path, it))?,
        }
    })
}

fn of_move(view: &View, path: &str, moving: &Operation) -> Option<String> {
    let from = moving.former_node.as_str();
    if let Some(node) = [from, moving.destination()]
        .iter()
        .find(|it| !has_node(view, it))
    {
        return Some(format!("node {node} was deleted"));
    }
    if !is_cordoned(view, from) {
        return Some(format!("node {from} was uncordoned"));
    }
    // 0.3.0 had no lock.
    if let Some((other, _)) =
        Operation::find(view, path).filter(|(it, _)| it.is_restore() && !it.is_over())
    {
        return Some(format!("PVC {path} {other}"));
    }
    let source = view
        .get(&volume_key(&moving.former_volume))
        .filter(|it| !it.meta.deleting);
    let Some(source) = source.and_then(|it| readable(it.content::<PersistentVolume>())) else {
        return Some(format!("the volume of PVC {path} was deleted"));
    };
    if replication::requested(&source).is_some() {
        return Some(format!("PVC {path} has become replicated"));
    }
    // Without the condition, a pod could have broken the seal.
    let (namespace, name) = split(path);
    let is_intact = find_readable(view, namespace, name).is_some_and(|claim| {
        is_stopped(&claim) == (moving.stage == Stage::Stopped)
            && claim.spec.and_then(|it| it.volume_name).as_ref() == Some(&moving.former_volume)
    });
    (!is_intact).then(|| format!("PVC {path} was changed"))
}
