//! The leader's task: it cleans up, follows the schedules, and gives one rehearsal its next step.

mod turn;

use super::readiness::Observer;
use super::{Rehearsals, cleanup};
use crate::compat;
use crate::context::{Context, own_request};
use crate::limits::{IDLE_TICK, REHEARSAL_KEPT_SECONDS, TICK};
use crate::records::{self, Backup};
use crate::schedule::has_passed;
use pontoon_leader::internal::{Fenced, Next, Runner, StepError, Task, async_trait};
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::{Draft, Start, Stop};
use pontoon_state::Replica as _;
use pontoon_state::records::Record as _;
use tokio::sync::watch;
use turn::Turn;

struct RehearsalTask<'a> {
    context: &'a Context,
    store: Fenced,
    changed: watch::Receiver<()>,
    observer: Observer,
}

pub(crate) async fn run(context: &Context) {
    let runner = Runner::with_writer(context.replica.clone(), context.writer.clone());
    let running = runner.run("rehearsals", |store| RehearsalTask {
        context,
        store,
        changed: context.changed.subscribe(),
        observer: Observer::default(),
    });
    running.await;
}

#[async_trait]
impl Task for RehearsalTask<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        let context = self.context;
        for (name, _) in self.all() {
            let request = own_request(&context.world);
            let written = self.store.write(request, Start::Local, |draft| {
                maintain(draft, &name, &context.cluster)
            });
            if let Err(error) = written.await {
                tracing::warn!(namespace = name, %error, "a rehearsal cannot be scheduled or cleaned up");
            }
        }
        let all = self.all();
        let is_cleaning = all.iter().any(|(_, it)| it.is_cleaning(context.now()));
        let queue = all
            .iter()
            .filter_map(|(name, it)| Some((name, it.running.as_ref()?)));
        let first = queue.min_by_key(|(_, it)| (it.started == 0, it.requested));
        // The next copy may need the disk space of the last.
        if let Some((name, run)) = first.filter(|(_, it)| it.scope.is_some() || !is_cleaning) {
            let turn = Turn {
                context,
                store: &self.store,
                name,
                run,
            };
            Box::pin(turn.take(&mut self.observer)).await?;
        }
        Ok(match first.is_some() || is_cleaning {
            _ if all.is_empty() => Next::ON_CHANGE,
            true => Next::within(TICK).not_before(TICK / 4),
            false => Next::within(IDLE_TICK).not_before(TICK),
        })
    }

    async fn changed(&mut self) {
        let _ = self.changed.changed().await;
    }
}

impl RehearsalTask<'_> {
    fn all(&self) -> Vec<(String, Rehearsals)> {
        Rehearsals::all(&self.store.view()).collect()
    }
}

/// Drafts all that a record needs, apart from the steps of its rehearsal.
fn maintain(draft: &mut Draft<'_>, name: &str, cluster: &str) -> Result<(), Stop> {
    let (view, now) = (draft.view, draft.request.now.as_second());
    let Some((before, stored)) = Rehearsals::find(view, name) else {
        return Ok(());
    };
    let mut record = before.clone();
    for (scratch, it) in &before.scratches {
        if it.released.is_some() && cleanup::step(draft, scratch, &it.uid)? {
            record.scratches.remove(scratch);
        }
    }
    let may_run = !is_trial(view) && compat::is_upgraded(view);
    if record
        .running
        .as_ref()
        .is_some_and(|it| it.cluster != cluster || !may_run)
    {
        record.abort("the cluster was restored or downgraded meanwhile", now);
    }
    let is_present = record.is_of_present(view, name);
    if let Some(options) = record.due(now)
        && may_run
        && is_present
        && view.count(Backup::RESOURCE, None) > 0
    {
        record.enqueue(draft, cluster, options);
    }
    let is_idle =
        record.schedule.is_none() && record.running.is_none() && record.scratches.is_empty();
    let is_obsolete = (record.last.as_ref())
        .is_none_or(|it| !is_present && has_passed(it.ended, REHEARSAL_KEPT_SECONDS, now));
    if is_idle && is_obsolete {
        draft.remove(&stored);
    } else if record != before {
        records::put(draft, name, &record);
    }
    Ok(())
}
