//! How backups begin and end, and when a request is served. Pure.
//!
//! A round is one scheduled or requested backup with its follow-ups, and has that backup's id. It is
//! complete when each of its subjects has the result of an attempt that began in it, or later.

use crate::images;
use crate::limits::AWAITED_ROUNDS;
use crate::records::{self, Backup, Job, ONLY, Run, Series, State, Verdict};
use crate::{catalog, claims, compat, schedule};
use pontoon_objects::Draft;
use pontoon_state::View;
use pontoon_state::records::Record as _;

impl Run {
    pub(crate) fn round(&self) -> &str {
        match self.completes.as_str() {
            "" => &self.id,
            first => first,
        }
    }

    fn follow_up(&self, now: i64) -> Self {
        Self {
            id: schedule::id_after(&self.id, now),
            completes: self.round().to_owned(),
            serves: self.serves,
            started: self.started,
            opened: now,
            done: self.done,
            total: self.total,
            ..Self::default()
        }
    }
}

pub(crate) fn running(view: &View, id: &str) -> Option<Run> {
    records::state(view).backup.running.filter(|it| it.id == id)
}

/// Begins a round if one is due. It takes the place of a follow-up, with its jobs and results.
pub(crate) fn begin(draft: &mut Draft<'_>, every_seconds: u64, now: i64) {
    let mut state = records::state(draft.view);
    if !schedule::is_round_due(&state, every_seconds, now) {
        return;
    }
    let task = &mut state.backup;
    let newest = draft.view.list(Backup::RESOURCE, None).last();
    let newest = newest.map_or("", |it| &*it.key.name);
    let last = task.running.as_ref().or(task.last.as_ref());
    let id = schedule::id_after(newest.max(last.map_or("", |run| &run.id)), now);
    let known = state.awaited.values().next_back().copied();
    if task.requested > known.unwrap_or(task.served) {
        if state.awaited.len() >= AWAITED_ROUNDS {
            state.awaited.pop_last();
        }
        state.awaited.insert(id.clone(), task.requested);
    }
    // Retention passes over a series with a job, so it needs a turn before the next one starts.
    state.must_thin |= task.running.is_some();
    task.running = Some(Run {
        id,
        serves: task.requested,
        started: now,
        opened: now,
        ..Run::default()
    });
    records::put(draft, ONLY, &state);
}

/// The follow-up that would try the failed volumes of the last round again.
pub(crate) fn retry(view: &View, now: i64) -> Option<Run> {
    let state = records::state(view);
    let last = state.backup.last.filter(|it| it.error.is_empty())?;
    (state.backup.running.is_none()
        && (state.failing_volumes > 0 || !state.failing_images.is_empty())
        && compat::is_upgraded(view))
    .then(|| last.follow_up(now))
}

/// Ends a run, serves the requests of complete rounds, and begins a follow-up if work is left.
/// `backup` is `None` for a follow-up that had nothing to store.
pub(crate) fn finish(draft: &mut Draft<'_>, run: Run, backup: Option<&Backup>, now: i64) {
    let view = draft.view;
    let mut state = records::state(view);
    let mut complete = state.awaited.clone();
    complete.insert(run.round().to_owned(), run.serves);
    let mut has_work = Job::all(view).any(|(_, job)| job.fill.is_none());
    state.failing_volumes = 0;
    let mut damaged = (!state.damage.is_empty()).then(|| catalog::OBJECTS.to_owned());
    for subject in claims::subjects(view) {
        let series: Series = records::get(view, &subject.path).unwrap_or_default();
        complete.retain(|round, _| !series.is_awaited(&subject.uid, round));
        has_work |= series.result_since(&subject.uid, run.round()).is_none();
        let last = (series.last_result(&subject.uid))
            .filter(|_| subject.is_covered() && !images::is_image(&subject.path));
        state.failing_volumes += u32::from(last.is_some_and(|it| it.outcome.is_failure()));
        if last.is_some() && !series.damage.is_empty() {
            damaged = Some(catalog::repository_of(&subject.path));
        }
    }
    if let Some((_, served)) = complete.pop_last() {
        state.backup.served = served;
        state.awaited.retain(|_, ticket| *ticket > served);
        state.verdict = Some(Verdict {
            backup: match backup {
                Some(_) => run.id.clone(),
                None => records::backups(view).pop().unwrap_or_default().0,
            },
            error: damaged.as_deref().map(shared_damage).unwrap_or_default(),
            failed_volumes: state.failing_volumes,
        });
    }
    if let Some(backup) = backup {
        records::put(draft, &run.id, backup);
    }
    state.must_thin = true;
    state.failing_images = images::failing(view);
    state.backup.running = (has_work && compat::is_upgraded(view)).then(|| run.follow_up(now));
    state.backup.last = Some(run);
    records::put(draft, ONLY, &state);
}

fn shared_damage(repository: &str) -> String {
    format!(
        "it is stored, but shares data with the damaged repository {repository}. Run `pontoon \
         backup check`"
    )
}

/// Ends a run that has an error, with all its jobs. Whoever waits gets that error.
pub(crate) fn abort(draft: &mut Draft<'_>, run: Run) {
    for (id, _) in Job::all(draft.view).filter(|(_, job)| job.fill.is_none()) {
        records::remove::<Job>(draft, &id);
    }
    records::change(draft, ONLY, |state: &mut State| {
        state.must_thin = true;
        state.awaited.clear();
        state.verdict = Some(Verdict {
            backup: run.id.clone(),
            error: run.error.clone(),
            failed_volumes: 0,
        });
        (state.backup.served, state.backup.running) = (run.serves, None);
        state.backup.last = Some(run);
    });
}

/// Ends the run and all requests. Gives the id of the round, which is empty if none had begun, or
/// `None` if there was nothing to end.
pub(crate) fn cancel(draft: &mut Draft<'_>, now: i64) -> Option<String> {
    let task = records::state(draft.view).backup;
    let round = match &task.running {
        Some(run) => run.round().to_owned(),
        None if task.requested > task.served => String::new(),
        None => return None,
    };
    let run = Run {
        id: task.running.or(task.last).unwrap_or_default().id,
        serves: task.requested,
        // The schedule counts from here, so a backup that outlasted its period does not restart.
        started: now,
        error: "it was cancelled with `pontoon backup cancel`".into(),
        is_cancelled: true,
        ..Run::default()
    };
    abort(draft, run);
    Some(round)
}
