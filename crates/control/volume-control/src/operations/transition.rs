//! The steps of an operation. Each is one transaction with the records of its group.

use super::pods::stand_ins;
use super::volume::{self, deleted_volume, drop_volume, exists, new_volume_name};
use super::{claims, own_volume, refusal};
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::deletion::Options;
use pontoon_api::volume::local;
use pontoon_objects::internal::operation::{
    self, LEVEL, Member, Method, Operation, Purpose, Stage, claim_key, volume_name,
};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::{find_readable, key_target};
use pontoon_objects::{Draft, Stop};
use pontoon_state::records::Record as _;
use pontoon_state::{Object, level};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What happens to a whole group.
#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    /// Says what it waits for.
    Wait(String),
    /// Makes new volumes on this node, and drops earlier ones.
    Place(String),
    /// The PVCs name their volumes before those are filled, so that no pod starts.
    Hold,
    /// Deletes the former volumes with their data.
    Discard,
    /// The volumes are filled, in these directories. The PVCs name them from here on.
    Switch(Vec<String>),
    /// Deletes those of these pods that a controller makes again, or that are on a lost node.
    EndPods {
        /// Those that have the former volumes.
        pods: Vec<Arc<Object>>,
        /// It never reports that its pods have ended.
        lost_node: Option<String>,
    },
    /// Lets the PVCs bind. The text says what keeps their pods from running, if anything does.
    Confirm(String),
    /// Gives the PVCs their former volumes back.
    GiveUp(String),
    /// Frees the room that was kept for the pods.
    Release,
    /// Removes the records.
    Forget,
}

/// A group on its way to its next state. [`Transition::finish`] writes the PVCs and the records.
pub struct Transition<'t, 'a> {
    /// The transaction.
    pub draft: &'t mut Draft<'a>,
    /// The next state.
    pub group: Vec<Member>,
    before: Vec<Member>,
    /// The volume that each PVC is to name.
    redirects: BTreeMap<String, String>,
    is_forgotten: bool,
}

impl Step {
    /// Drafts it, and gives the next state.
    pub fn draft(&self, draft: &mut Draft<'_>, group: &[Member]) -> Result<Vec<Member>, Stop> {
        let mut transition = Transition::of(draft, group);
        transition.take(self)?;
        transition.finish()
    }

    /// Whether it would change nothing.
    #[must_use]
    pub fn is_idle(&self, group: &[Member]) -> bool {
        matches!(self, Self::Wait(why) if *why == group[0].1.waiting)
    }
}

impl<'t, 'a> Transition<'t, 'a> {
    /// Of a group as the draft's view has it.
    pub fn of(draft: &'t mut Draft<'a>, group: &[Member]) -> Self {
        Self {
            draft,
            group: group.to_vec(),
            before: group.to_vec(),
            redirects: BTreeMap::new(),
            is_forgotten: false,
        }
    }

    /// Of a new group, whose PVCs nothing has locked.
    pub(crate) fn begin(draft: &'t mut Draft<'a>, mut group: Vec<Member>) -> Self {
        for (path, it) in &mut group {
            it.failed_restore = match Operation::find(draft.view, path) {
                Some((last, _)) if last.is_restore() && last.stage == Stage::GivenUp => last.error,
                last => last.map(|it| it.0.failed_restore).unwrap_or_default(),
            };
        }
        Self {
            group,
            ..Self::of(draft, &[])
        }
    }

    /// Changes every member.
    pub fn set(&mut self, change: impl Fn(&mut Operation)) {
        self.group.iter_mut().for_each(|(_, it)| change(it));
    }

    /// Takes a step. One that needs the new volumes gives up if they are gone.
    pub fn take(&mut self, step: &Step) -> Result<(), Stop> {
        let needs_volumes = matches!(
            step,
            Step::Hold | Step::Discard | Step::Switch(_) | Step::Confirm(_)
        );
        if needs_volumes && let Some(why) = deleted_volume(self.draft.view, &self.group) {
            return self.give_up(&why);
        }
        if *step != Step::Release {
            self.set(|it| it.waiting.clear());
        }
        match step {
            Step::Wait(why) => self.set(|it| it.waiting.clone_from(why)),
            Step::Place(node) => self.place(node)?,
            Step::Hold => self.hold()?,
            Step::Discard => self.discard()?,
            Step::Switch(directories) => self.switch(directories)?,
            Step::EndPods { pods, lost_node } => self.end_pods(pods, lost_node.as_deref())?,
            Step::Confirm(misfit) => self.confirm(misfit)?,
            Step::GiveUp(why) => self.give_up(why)?,
            Step::Release => self.set(|it| it.pods.clear()),
            Step::Forget => self.is_forgotten = true,
        }
        Ok(())
    }

    /// Gives the next state.
    pub fn finish(self) -> Result<Vec<Member>, Stop> {
        let was_over = self.before.first().is_some_and(|(_, it)| it.is_over());
        for (path, operation) in &self.group {
            // A move in the form of 0.3.0 can outlast the beginning of the next operation.
            if !was_over || Operation::holder(self.draft.view, path).is_none() {
                let redirect = self.redirects.get(path).map(String::as_str);
                claims::write(self.draft, (path, operation), self.is_forgotten, redirect)?;
            }
        }
        let after = if self.is_forgotten {
            &[][..]
        } else {
            &self.group
        };
        operation::save(self.draft, &self.before, after);
        Ok(self.group)
    }

    /// Counts a failed attempt of one member.
    pub fn count_failure(&mut self, member: usize, next: Stage) {
        let (path, it) = &mut self.group[member];
        tracing::warn!(claim = path, error = it.error, purpose = ?it.purpose, "a PVC does not get its volume");
        it.failures = it.failures.saturating_add(1);
        (it.ended, it.stage) = (self.draft.request.now.as_second(), next);
    }

    /// Keeps room for the pods as they are at present.
    pub(crate) fn reserve(&mut self) {
        self.group[0].1.pods = stand_ins(self.draft.view, &self.group);
    }

    fn place(&mut self, node: &str) -> Result<(), Stop> {
        let view = self.draft.view;
        for member in &mut self.group {
            let (path, it) = member;
            let earlier = it.volume.clone();
            if it.node.is_some() {
                drop_volume(self.draft, it)?;
                it.volume = new_volume_name(self.draft.request);
            }
            if it.purpose == Purpose::Move {
                let id = self.draft.request.entropy().uuid();
                it.volume = format!("{}{id}", pontoon_wire::MOVED_VOLUME_PREFIX);
                describe_source(self.draft, it)?;
            } else {
                it.stage = Stage::Open;
            }
            // Blank nodes have made empty replicas, which take the disk space that the new volume needs.
            if ReplicatedVolume::get(view, &earlier)
                .is_some_and(|it| it.nodes().all(|node| it.is_blank(node)))
            {
                operation::require(self.draft, &ReplicatedVolume::key(&earlier));
                self.redirects.insert(path.clone(), it.volume.clone());
                volume::discard(self.draft, &earlier)?;
            }
            (it.node, it.progress) = (Some(node.to_owned()), [0, it.progress[1]]);
            volume::create(self.draft, member, node)?;
        }
        self.reserve();
        Ok(())
    }

    fn hold(&mut self) -> Result<(), Stop> {
        let view = self.draft.view;
        let has_changed = |(path, it): &Member| {
            let named = view.get(&claim_key(path)).and_then(|it| volume_name(it));
            it.stops_pods_first()
                && !named.is_some_and(|name| name == it.former_volume && exists(view, &name))
        };
        if self.group.iter().any(has_changed) {
            return self.give_up("its volume was moved or deleted meanwhile");
        }
        self.reserve();
        let all = self
            .group
            .iter()
            .map(|(path, it)| (path.clone(), it.volume.clone()));
        self.redirects.extend(all);
        Ok(())
    }

    /// Afterwards the PVC has no data, so attempts go on until one succeeds, on any node.
    fn discard(&mut self) -> Result<(), Stop> {
        for (_, it) in &mut self.group {
            if it.method == Method::Discard {
                volume::discard(self.draft, &it.former_volume)?;
            }
            it.purpose = Purpose::Create;
            it.wished_node.clear();
        }
        Ok(())
    }

    fn switch(&mut self, directories: &[String]) -> Result<(), Stop> {
        let (view, first) = (self.draft.view, &self.group[0].1);
        let mut claims = self
            .group
            .iter()
            .filter_map(|(path, _)| view.get(&claim_key(path)));
        if first.purpose == Purpose::Replace
            && let Some(why) = claims.find_map(|it| volume::doomed_volume(view, it))
        {
            return self.give_up(&why);
        }
        // The PVC of a restored cluster has had this volume all along.
        let is_its_own = first.is_restore()
            && find_readable(view, "", &first.volume).is_some_and(|it| !local::awaits_data(&it));
        for ((_, it), directory) in self.group.iter_mut().zip(directories) {
            let (directory, pods) = (directory.clone(), None);
            it.stage = Stage::Switched { directory, pods };
        }
        if is_its_own {
            return self.confirm("");
        }
        self.reserve();
        for (path, it) in &mut self.group {
            let claim = view
                .get(&claim_key(path))
                .filter(|claim| *claim.meta.uid == *it.claim_uid);
            let claim = claim.ok_or_else(|| refusal("the PVC was deleted"))?;
            if let Some(name) = own_volume(view, claim).and_then(|it| it.metadata.name)
                && name != it.volume
            {
                volume::forget_if_lost(self.draft, claim, &name);
                it.former_volume = name;
            }
            if it.purpose == Purpose::Return {
                self.draft
                    .unrecorded(|draft| volume::take_back(draft, it))?;
            }
            it.error.clear();
            self.redirects.insert(path.clone(), it.volume.clone());
        }
        Ok(())
    }

    fn end_pods(&mut self, pods: &[Arc<Object>], lost_node: Option<&str>) -> Result<(), Stop> {
        for pod in pods {
            let is_stuck = lost_node.is_some() && pod.meta.node.as_deref() == lost_node;
            let options = Options {
                grace_seconds: is_stuck.then_some(0),
                propagation: None,
            };
            let target = key_target(&pod.key);
            if (is_stuck || pod.controller().is_some())
                && let Ok(current) = self.draft.current(&target)
                && current.object.meta.uid == pod.meta.uid
            {
                self.draft.delete(&target, &current, options, None)?;
            }
        }
        let uids = Some(pods.iter().map(|pod| pod.meta.uid.to_string()).collect());
        // The first member keeps the list for all.
        let first = &mut self.group[0].1;
        match &mut first.stage {
            Stage::Switched { pods, .. } => *pods = uids,
            _ => first.stopped_pods = uids,
        }
        Ok(())
    }

    fn confirm(&mut self, misfit: &str) -> Result<(), Stop> {
        for (path, it) in &mut self.group {
            let Stage::Switched { directory, .. } = std::mem::replace(&mut it.stage, Stage::Done)
            else {
                return Err(refusal(format!("the volume of {path} is not filled")));
            };
            if it.purpose == Purpose::Move {
                let former =
                    find_readable::<PersistentVolume>(self.draft.view, "", &it.former_volume);
                let policy = former.and_then(|it| it.spec?.persistent_volume_reclaim_policy);
                it.source.reclaim_policy = policy.unwrap_or_else(|| "Retain".to_owned());
            }
            volume::confirm(self.draft, it, &directory)?;
            volume::keep_former(self.draft, it)?;
            (it.ended, it.waiting) = (self.draft.request.now.as_second(), misfit.to_owned());
            tracing::info!(claim = path, volume = it.volume, purpose = ?it.purpose, "a PVC has another volume");
        }
        // 0.3.0 knows no restore that is done.
        self.is_forgotten = self.group[0].1.is_restore() && level::of(self.draft.view) < LEVEL;
        Ok(())
    }

    fn give_up(&mut self, why: &str) -> Result<(), Stop> {
        let view = self.draft.view;
        for member in 0..self.group.len() {
            let (path, it) = &mut self.group[member];
            if it.holds_claim(view, path) && exists(view, &it.former_volume) {
                self.redirects
                    .insert(path.clone(), it.former_volume.clone());
            }
            drop_volume(self.draft, it)?;
            (it.error, it.waiting, it.pods) = (why.to_owned(), String::new(), Vec::new());
            self.count_failure(member, Stage::GivenUp);
        }
        Ok(())
    }
}

/// The source may have grown since the last attempt.
fn describe_source(draft: &Draft<'_>, moving: &mut Operation) -> Result<(), Stop> {
    let source = draft.current(&key_target(&volume::volume_key(&moving.former_volume)))?;
    volume::describe(moving, &source.object.content()?);
    Ok(())
}
