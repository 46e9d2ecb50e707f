//! The volumes of one backup: starts their jobs, and decides when the backup has waited enough.

use super::jobs::{self, Stalls};
use super::places::Places;
use super::queue::{Group, Queue};
use super::{Leader, Presence};
use crate::claims::{self, Subject};
use crate::error::stored;
use crate::limits::{COLLECT_SECONDS, QUEUE_AGE, RECORDS_PER_WRITE};
use crate::records::{self, Job, PathOrder, Run, Series};
use crate::schedule::has_passed;
use crate::{Error, catalog, compat, host_paths, rounds};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::HashMap;
use std::time::Duration;

/// What a task keeps between its steps. The next leader needs none of it.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) stalls: Stalls,
    /// Nodes that this step found to take no jobs, and what was said of that.
    pub(super) mute: HashMap<String, String>,
    /// The backup for which the owner of the target was confirmed.
    backup: String,
    /// Unset after a step that failed, whose writes may or may not have been done.
    queue: Option<Queue>,
    /// When a queue was last made, and the second in which progress was last stored.
    planned: Duration,
    told: Option<u64>,
}

impl Leader<'_> {
    /// Ends and starts jobs, and seals the backup when it is time for the objects.
    pub(super) async fn copy_volumes(&self, run: &Run, memory: &mut Memory) -> Result<(), Error> {
        let mut known = memory.queue.take();
        if memory.backup != run.id {
            self.ensure_access_to_objects().await?;
            self.own_objects().await?;
            (memory.backup, known) = (run.id.clone(), None);
        }
        // A follow-up can last for hours, and its retries must reach the node.
        memory.mute.clear();
        Box::pin(self.end_jobs(run, memory)).await?;
        let stored_run = rounds::running(&self.view(), &run.id);
        let Some(run) = stored_run.as_ref().filter(|it| !it.is_sealed) else {
            return Ok(());
        };
        // Only a new look can tell that nothing is left.
        let known = known.filter(|it| self.left(it) > 0 && !self.is_queue_old(memory));
        let mut queue = known.unwrap_or_else(|| self.plan(run, memory));
        let has_started = Box::pin(self.start_jobs(run, &mut queue, memory)).await?;
        if Box::pin(self.settle_verified(run, &mut queue)).await? {
            queue = self.plan(run, memory);
        }

        let (left, second) = (self.left(&queue), self.monotonic().as_secs());
        let tells = memory.told.replace(second) != Some(second);
        let written = self.write_in(run, |draft, run| {
            let has_waited = (run.has_news || run.completes.is_empty())
                && has_passed(run.opened, COLLECT_SECONDS, self.now())
                && compat::is_upgraded(draft.view);
            run.is_sealed = has_waited || (left == 0 && !has_started);
            if tells || run.is_sealed {
                (run.done, run.total) = (queue.total.saturating_sub(left as u64), queue.total);
            }
        });
        written.await?;
        memory.queue = Some(queue);
        Ok(())
    }

    /// Lists the workloads whose data the backup lacks.
    pub(super) async fn list_uncovered(&self, run: &Run) -> Result<(), Error> {
        let all = host_paths::uncovered(&self.view(), None);
        for batch in all.chunks(RECORDS_PER_WRITE) {
            let written = self.write_in(run, |draft, run| {
                for (name, why) in batch {
                    records::change(draft, name, |it: &mut Series| {
                        it.list_uncovered(&run.id, why)
                    });
                }
            });
            written.await?;
        }
        Ok(())
    }

    /// Whether this follow-up would try a failed volume again.
    pub(super) fn has_retry(&self, run: &Run, memory: &mut Memory) -> bool {
        self.is_queue_old(memory) && self.plan(run, memory).has_retry
    }

    fn is_queue_old(&self, memory: &Memory) -> bool {
        self.monotonic().saturating_sub(memory.planned) >= QUEUE_AGE
    }

    fn plan(&self, run: &Run, memory: &mut Memory) -> Queue {
        memory.planned = self.monotonic();
        let is_up = |node: &str| self.presence(node) == Presence::Heard && !self.is_down(node);
        Queue::of(&self.view(), run, is_up, self.now())
    }

    /// The volumes that wait or have a job.
    fn left(&self, queue: &Queue) -> usize {
        let waiting: usize = queue.waiting.iter().map(|it| it.members.len()).sum();
        waiting + queue.settled.len() + self.backup_jobs().len()
    }

    /// Tells whether it has tried to start any.
    async fn start_jobs(
        &self,
        run: &Run,
        queue: &mut Queue,
        memory: &Memory,
    ) -> Result<bool, Error> {
        for group in std::mem::take(&mut queue.waiting) {
            let down = self.is_down(&group.node).then(|| jobs::silent(&group.node));
            match down.as_ref().or(memory.mute.get(&group.node)) {
                Some(error) => queue.fail(group, error),
                None => queue.waiting.push(group),
            }
        }
        let admitted = self.admitted(&queue.waiting, &memory.stalls);
        for (removed, at) in admitted.iter().enumerate() {
            let group = queue.waiting.remove(at - removed);
            match Box::pin(self.start_group(run, &group)).await {
                Ok(()) => {}
                Err(error) if error.is_general() => return Err(error),
                Err(error) => queue.fail(group, &stored(error)),
            }
        }
        Ok(!admitted.is_empty())
    }

    /// The positions of the groups that get a place.
    fn admitted(&self, waiting: &[Group], stalls: &Stalls) -> Vec<usize> {
        let (open, state) = (self.backup_jobs(), records::state(&self.view()));
        let (mut places, mut admitted) = (Places::default(), Vec::new());
        for group in jobs::groups(&open) {
            let ((_, job), activity) = (group[0], stalls.activity(&group, self.monotonic()));
            places.add(&job.node, claims::split(&job.series).0, activity);
        }
        for (at, group) in waiting.iter().enumerate() {
            if self.presence(&group.node) == Presence::Heard
                && (group.members.iter()).all(|it| state.checked() != Some(&*it.path))
                && places.take(&group.node, &group.namespace)
            {
                admitted.push(at);
            }
        }
        admitted
    }

    /// Makes the repository of a claim if it has none, and gives its master key.
    pub(super) async fn ensure_repository(&self, path: &str) -> Result<String, Error> {
        let series: Series = records::get(&self.view(), path).unwrap_or_default();
        let (target, name) = (&self.target(), catalog::repository_of(path));
        if !series.is_removed && !series.master_key.is_empty() {
            // The passphrase costs a third of a second, and the master key nothing.
            match self.open_series(path, &series.master_key).await {
                Err(error) if error.is_general() => return Err(error),
                Err(error) => tracing::warn!(%error, "a repository is not as it was"),
                Ok(_) => return Ok(series.master_key),
            }
        }
        // Another leader may have made it meanwhile.
        self.confirmed_view().await?;
        if series.is_removed {
            // Packs go last, so what a lock keeps is still a sound repository.
            match self.repositories.empty(target, &name).await {
                Err(error) if error.is_locked() => {}
                emptied => emptied?,
            }
        }
        let passphrase = &self.setting.passphrase;
        self.repositories.create(target, &name, passphrase).await
    }

    /// Gives a group its jobs. One that has changed meanwhile is left to the next queue.
    async fn start_group(&self, run: &Run, group: &Group) -> Result<(), Error> {
        let (mut keys, mut ids) = (Vec::new(), Vec::new());
        for member in &group.members {
            Box::pin(self.discard_damaged_image(run, &member.path)).await?;
            keys.push(self.ensure_repository(&member.path).await?);
            let suffix = self.world.entropy().u64();
            ids.push(format!("{}{}-{suffix:016x}", self.job_prefix(), run.id));
        }
        ids.sort();
        let written = self.write_in(run, |draft, run| {
            let starts = can_start(draft.view, &group.members);
            run.groups += u64::from(starts);
            for ((member, key), id) in group.members.iter().zip(&keys).zip(&ids) {
                let mounted = host_paths::mounted(draft.view, &member.path);
                records::change(draft, &member.path, |it: &mut Series| {
                    it.set_repository(key);
                    it.host_path = mounted.clone().or(it.host_path.take());
                });
                if starts && let Ok(place) = &member.place {
                    let job = Job {
                        node: place.node.clone(),
                        volume: place.volume.clone(),
                        host_path: mounted.map(|it| PathOrder {
                            path: it.path,
                            is_nested: false,
                        }),
                        claim: member.path.clone(),
                        claim_uid: member.uid.clone(),
                        series: member.path.clone(),
                        master_key: key.clone(),
                        round: run.round().to_owned(),
                        group: if ids.len() > 1 {
                            ids.clone()
                        } else {
                            Vec::new()
                        },
                        ..Job::default()
                    };
                    records::put(draft, id, &job);
                }
            }
        });
        written.await
    }
}

/// Whether the subjects are as they were, and no job or check has their repositories.
fn can_start(view: &View, members: &[Subject]) -> bool {
    let is_member = |path: &str| members.iter().any(|it| it.path == path);
    (members.iter()).all(|it| claims::find(view, &it.path).as_ref() == Some(it))
        && !records::state(view).checked().is_some_and(is_member)
        && !Job::all(view).any(|(_, job)| job.fill.is_none() && is_member(&job.series))
}
