//! Hands one repository after the other to the task that checks and prunes.
//!
//! Only the task that starts jobs, stores objects and applies retention does this, between its
//! steps. It leaves that repository alone until the check gives it back. So a prune never meets a
//! writer, and a long check delays only the volume that it reads.

use super::Leader;
use crate::records::{self, Job, ONLY, Run, Series};
use crate::{Error, compat, schedule};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::BTreeSet;

impl Leader<'_> {
    pub(super) async fn advance_check(&self) -> Result<(), Error> {
        let state = records::state(&self.view());
        // A prune that follows the removal of a backup must find its snapshots gone.
        if state.must_thin || state.checked().is_some() {
            return Ok(());
        }
        if state.check.running.is_none() {
            let is_due = state.check.requested > state.check.served
                || schedule::is_prune_due(&state, self.setting.since, self.now());
            return if is_due {
                self.begin_check().await
            } else {
                Ok(())
            };
        }
        // A server of 0.2.0 would drop `deferred`, and the check would pass without those.
        if state.backup.running.is_some() && !compat::is_upgraded(&self.view()) {
            return Ok(());
        }
        let written = self.write(|draft| {
            let mut state = records::state(draft.view);
            let Some(run) = (state.check.running.as_mut()).filter(|it| it.current.is_none()) else {
                return Ok(false);
            };
            run.current = next_repository(draft.view, run);
            let is_done = run.current.is_none() && run.deferred.is_empty();
            if state != records::state(draft.view) {
                records::put(draft, ONLY, &state);
            }
            Ok(is_done)
        });
        let is_done = written.await?;
        if is_done {
            self.end_check(None).await
        } else {
            Ok(())
        }
    }
}

/// That of the objects comes first, and has an empty name. One with a backup job comes later.
/// The cursor passes the chosen one only after its check, because 0.2.0 reads nothing else.
fn next_repository(view: &View, run: &mut Run) -> Option<String> {
    let Some(cursor) = run.cursor.as_deref().map(Series::key) else {
        return Some(String::new());
    };
    let jobs = Job::all(view).filter(|(_, job)| job.fill.is_none());
    let busy: BTreeSet<String> = jobs.map(|(_, job)| job.series).collect();
    (run.deferred).retain(|path| view.get(&Series::key(path)).is_some());
    if let Some(at) = run.deferred.iter().position(|it| !busy.contains(it)) {
        return Some(run.deferred.remove(at));
    }
    for series in view.list_after(Series::RESOURCE, None, Some(&cursor)) {
        let path = series.key.name.to_string();
        if !busy.contains(&path) {
            return Some(path);
        }
        run.cursor = Some(path.clone());
        run.deferred.push(path);
    }
    None
}
