//! Metrics of backups. Every server has them, from the records.

use crate::context::{Context, news};
use crate::limits::{IDLE_TICK, TICK};
use crate::records::{self, ONLY, Setting};
use crate::status;
use metrics::{describe_gauge, gauge};

const TARGETS: &str = "pontoon_backup_targets";
const PROBLEMS: &str = "pontoon_backup_problems";
const LAST: &str = "pontoon_backup_last_timestamp_seconds";
const FAILED: &str = "pontoon_backup_failed_volumes";

pub(crate) fn describe() {
    describe_gauge!(TARGETS, "1 if the cluster has a backup target.");
    describe_gauge!(
        PROBLEMS,
        "Problems of the backups: late, failed, paused or damaged."
    );
    describe_gauge!(LAST, "When the newest backup began.");
    describe_gauge!(FAILED, "Volumes that the newest backup failed to copy.");
}

pub(crate) async fn keep(context: &Context) {
    let mut changed = context.changed.subscribe();
    loop {
        let view = context.replica.view();
        let setting = records::get::<Setting>(&view, ONLY);
        let problems = setting.as_ref().map_or(0, |setting| {
            status::problems(&view, setting, &context.cluster, context.now()).len()
        });
        let (_, last) = records::backups(&view).pop().unwrap_or_default();
        drop(view);
        gauge!(TARGETS).set(u8::from(setting.is_some()));
        gauge!(PROBLEMS).set(problems as f64);
        gauge!(LAST).set(last.time as f64);
        gauge!(FAILED).set(last.failed);
        tokio::time::sleep(TICK).await;
        news(&mut changed, IDLE_TICK).await;
    }
}
