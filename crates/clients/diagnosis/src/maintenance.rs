//! Upgrades and reboots that wait for an administrator.

use crate::{
    Subject,
    finding::{Finding, Level},
    limits::UNFINISHED_UPGRADE_SECONDS,
    lookup::Lookup,
    object::{ConfigMap, Kind as _},
    verdict::Verdict,
    wording::State,
};
use pontoon_types::internal::reports::{
    MAINTENANCE_KIND, MAINTENANCE_NOTICE, UPGRADE_INCOMPLETE, UPGRADE_UNFINISHED,
};
use pontoon_types::internal::suggest;

/// Whoever may not read the leader's notice is not told.
pub(crate) fn findings(look: &Lookup<'_>, scope: &str) -> Option<Vec<Finding>> {
    let (namespace, name) = MAINTENANCE_NOTICE;
    if !["", namespace].contains(&scope) {
        return None;
    }
    let named = format!("metadata.namespace={namespace},metadata.name={name}");
    let notices = look.separate().list(ConfigMap::NAME, namespace, &named)?;
    let notice: &ConfigMap = notices.named(namespace, name)?;
    // A running upgrade has no notice, so this one dates from its end.
    let is_recent = look.is_recent(notice.created, UNFINISHED_UPGRADE_SECONDS);
    let findings = notice
        .spec
        .data
        .iter()
        .flatten()
        .filter_map(|(key, value)| {
            let (run, state, command) = match key.as_str() {
                UPGRADE_UNFINISHED if is_recent => return None,
                UPGRADE_UNFINISHED => (
                    "upgrade",
                    State::upgrade_unfinished(value),
                    suggest!("pontoon cluster upgrade --finish"),
                ),
                UPGRADE_INCOMPLETE => (
                    "upgrade",
                    State::upgrade_incomplete(value),
                    suggest!("pontoon cluster upgrade --status"),
                ),
                run @ ("upgrade" | "reboot") => (
                    run,
                    State::maintenance_stopped(value.trim_end_matches('.')),
                    suggest!("pontoon cluster {} --status", run),
                ),
                _ => return None,
            };
            let verdict = Verdict::at(Level::AtRisk, state).next(command);
            Some(verdict.about(Subject::new(MAINTENANCE_KIND, "", run)))
        });
    Some(findings.collect())
}
