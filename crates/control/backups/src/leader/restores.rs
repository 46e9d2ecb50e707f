//! Drives the restores of claims: looks at each, and writes its next step.

use super::jobs::Stalls;
use super::thinning::is_retained;
use super::{Leader, Presence};
use crate::Error;
use crate::error::stored;
use crate::limits::{PAUSE_PER_RESTORE, TICK};
use crate::records::{self, Job, Method, Purpose, Restore, Stage};
use crate::restore::{Member, Pass, Step, sign_of_life};
use pontoon_leader::internal::Next;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_volume_control::internal::operations::Step as Shared;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

impl Leader<'_> {
    pub(super) async fn restore(&self, stalls: &mut Stalls) -> Result<Next, Error> {
        let (steps, strays) = self.plan_restores(stalls);
        let written = self.write(|draft| {
            strays
                .iter()
                .for_each(|id| records::remove::<Job>(draft, id));
            Ok(())
        });
        written.await?;
        let mut pause = Duration::ZERO;
        for (group, step) in &steps {
            let Err(error) = self.take_step(group, step).await else {
                continue;
            };
            // So that `why` tells of a step that admission refuses again and again.
            let (why, (path, restore)) = (stored(&error), &group[0]);
            if why != restore.waiting {
                tracing::warn!(claim = path, %error, "a step of a restore cannot be stored");
                let _ = self.take_step(group, &Step::wait(why)).await;
            }
            // The runner's back-off would hold up the other restores.
            pause = TICK;
        }
        let count = self.view().count(Restore::RESOURCE, None);
        Ok(match u32::try_from(count).unwrap_or(u32::MAX) {
            0 => Next::ON_CHANGE,
            count => Next::within(TICK).not_before(pause + PAUSE_PER_RESTORE * count),
        })
    }

    async fn take_step(&self, group: &[Member], step: &Step) -> Result<(), Error> {
        let written = self.write(|draft| {
            // A user may have replaced it meanwhile.
            let view = draft.view;
            if group
                .iter()
                .any(|(path, it)| records::get::<Restore>(view, path).as_ref() != Some(it))
            {
                return Ok(());
            }
            step.draft(draft, group)
        });
        written.await
    }

    /// Why a group that has not switched yet must leave the volumes of a lost node alone.
    fn living_node(&self, view: &View, group: &[Member]) -> Option<String> {
        let (_, restore) = group.iter().find(|(_, it)| {
            it.purpose == Purpose::LostNode && matches!(it.stage, Stage::Open | Stage::Filling(_))
        })?;
        sign_of_life(view, self.server, &restore.former_node)
    }

    /// The next steps, and the jobs that no restore waits for.
    fn plan_restores(&self, stalls: &mut Stalls) -> (Vec<(Vec<Member>, Step)>, Vec<String>) {
        let (view, now) = (self.view(), self.monotonic());
        let groups = Restore::groups(&view);
        let jobs: Vec<_> = Job::all(&view)
            .filter(|(_, it)| it.fill.is_some())
            .collect();
        stalls.observe(&jobs, now);
        let results: HashMap<&str, _> = (jobs.iter())
            .map(|(id, job)| {
                (
                    id.as_str(),
                    stalls.result((id, job), self.presence(&job.node), now),
                )
            })
            .collect();
        let is_heard = |node: &str| self.presence(node) == Presence::Heard;
        let is_silent = |node: &str| self.presence(node) == Presence::Silent;
        let mut pass = Pass::new(
            &view,
            &groups,
            &results,
            [&is_heard, &is_silent],
            self.now(),
        );
        let all = groups.iter().filter(|it| it[0].1.is_restore()).cloned();
        let steps: Vec<_> = all
            .filter_map(|group| {
                let step = match self.living_node(&view, &group) {
                    Some(why) => Step::give_up(why),
                    None => guarded(&view, &group, pass.next(&group)?)?,
                };
                Some((group, step))
            })
            .collect();
        let awaited = groups
            .iter()
            .flatten()
            .filter_map(|(_, it)| match &it.stage {
                Stage::Filling(id) => Some(id),
                _ => None,
            });
        let awaited: BTreeSet<&String> = awaited.collect();
        let strays = jobs.iter().filter(|(id, _)| !awaited.contains(id));
        (steps, strays.map(|(id, _)| id.clone()).collect())
    }
}

/// Guards a step against a prune or a thinning that began before the restore. Later ones leave its
/// repositories alone.
pub(super) fn guarded(view: &View, group: &[Member], step: Step) -> Option<Step> {
    if !matches!(step, Step::Shared(Shared::Hold) | Step::Start(_)) {
        return Some(step);
    }
    let run = records::state(view).check.running;
    let pruned = run.filter(|it| it.is_pruning).and_then(|it| it.current);
    if group
        .iter()
        .any(|(_, it)| pruned.as_ref() == Some(&it.source.series))
    {
        let why = "the prune of its repository must end";
        return (group[0].1.waiting != why).then(|| Step::wait(why));
    }
    if step == Step::Shared(Shared::Hold)
        && group.iter().any(|(_, it)| it.method == Method::Discard)
        && let Some((path, _)) = group.iter().find(|(_, it)| !is_retained(view, &it.source))
    {
        return Some(Step::give_up(format!(
            "the copy of PVC {path} is no longer kept, so the current data stays: name another --backup"
        )));
    }
    Some(step)
}
