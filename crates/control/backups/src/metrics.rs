//! Metrics of backups. Every server has them, from the records.

use crate::context::{Context, news};
use crate::limits::{IDLE_TICK, TICK};
use crate::records::{self, ONLY, Setting};
use crate::{rehearsal, status};
use metrics::{describe_gauge, gauge};

const TARGETS: &str = "pontoon_backup_targets";
const PROBLEMS: &str = "pontoon_backup_problems";
const LAST: &str = "pontoon_backup_last_timestamp_seconds";
const FAILED: &str = "pontoon_backup_failed_volumes";
const INCONSISTENT: &str = "pontoon_backup_inconsistent_volumes";
const PENDING: &str = "pontoon_backup_pending_volumes";
const PAUSE: &str = "pontoon_backup_pause_seconds";
const REHEARSAL_PROBLEMS: &str = "pontoon_backup_rehearsal_problems";

pub(crate) fn describe() {
    describe_gauge!(
        REHEARSAL_PROBLEMS,
        "Namespaces whose scheduled rehearsal failed or is late, or whose rehearsal is not cleaned up."
    );
    describe_gauge!(TARGETS, "1 if the cluster has a backup target.");
    describe_gauge!(
        PROBLEMS,
        "Problems of the backups: late, failed, paused or damaged."
    );
    describe_gauge!(LAST, "When the newest backup began.");
    describe_gauge!(
        FAILED,
        "Volumes whose last copy failed or is not crash-consistent."
    );
    describe_gauge!(
        INCONSISTENT,
        "Copies in the newest backup that are not crash-consistent."
    );
    describe_gauge!(
        PENDING,
        "Volumes whose copy had not finished at the newest backup."
    );
    describe_gauge!(
        PAUSE,
        "The longest time for which a copy in the newest backup stopped its writers."
    );
}

pub(crate) async fn keep(context: &Context) {
    let mut changed = context.changed.subscribe();
    loop {
        let view = context.replica.view();
        let setting = records::get::<Setting>(&view, ONLY);
        let problems = setting.as_ref().map_or(0, |setting| {
            status::problems(&view, setting, &context.cluster, context.now(), "").len()
        });
        let (_, last) = records::backups(&view).pop().unwrap_or_default();
        // A volume that fails slowly is only pending in the first backup of each round.
        let failing = records::state(&view).failing_volumes;
        let mut rehearsals = rehearsal::status::summaries(&view, "", context.now());
        rehearsals.retain(|it| !it.problems.is_empty());
        drop(view);
        gauge!(REHEARSAL_PROBLEMS).set(rehearsals.len() as f64);
        gauge!(TARGETS).set(u8::from(setting.is_some()));
        gauge!(PROBLEMS).set(problems as f64);
        gauge!(LAST).set(last.time as f64);
        gauge!(FAILED).set(failing.max(last.failed + last.not_at_one_moment));
        gauge!(INCONSISTENT).set(last.not_at_one_moment);
        gauge!(PENDING).set(last.pending);
        gauge!(PAUSE).set(last.pause_micros as f64 / 1e6);
        tokio::time::sleep(TICK).await;
        news(&mut changed, IDLE_TICK).await;
    }
}
