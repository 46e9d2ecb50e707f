//! Restarts containers in their pods, so that they keep their files and addresses.

use super::scope::{Scope, Services, belongs, has_ended, is_deleted, uid};
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError, fields, limits, watching};
use pontoon_compose::internal::ServiceState;
use pontoon_types::internal::restart::{RESTART, RESTART_NOW};
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

/// Whether a pod or a template allows it. Those of Jobs and of earlier releases do not.
pub(super) fn is_possible(pod: &Value) -> bool {
    pod["metadata"]["annotations"][RESTART].is_string()
}

/// Restarts the containers whose state is `chosen`, each after those that it needs.
pub(super) async fn restart(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    grace_seconds: Option<u32>,
    chosen: fn(ServiceState) -> bool,
) -> Result<(), CliError> {
    let grace = grace_seconds.map(|it| format!(":{it}")).unwrap_or_default();
    for group in scope.graph.stop_order().into_iter().rev() {
        let group = &group & services;
        if group.is_empty() {
            continue;
        }
        let (mut asked, mut stop_seconds) = (BTreeMap::new(), 0_u64);
        for pod in scope.list(&["pods"]).await? {
            let it = &pod.value;
            let is_meant = belongs(it, &group) && is_possible(it) && chosen(ServiceState::of(it));
            let Some(count) = attempt(it).filter(|_| is_meant) else {
                continue;
            };
            console.note(&format!("Restarting {}.", scope.key(it)));
            asked.insert(uid(it).to_owned(), count);
            let own_seconds = it["spec"]["terminationGracePeriodSeconds"].as_u64();
            stop_seconds = stop_seconds.max(own_seconds.unwrap_or(0));
            let request =
                json!({"metadata": {"annotations": {RESTART_NOW: format!("{count}{grace}")}}});
            let patch = written::merge(&request);
            Box::pin(written::patch(
                scope.session,
                console,
                pod,
                patch,
                DryRun::None,
            ))
            .await?;
        }
        if !asked.is_empty() {
            until_restarted(scope, &asked, Duration::from_secs(stop_seconds)).await?;
        }
    }
    Ok(())
}

/// `asked` has the attempt that is to end, by the uid of its pod.
async fn until_restarted(
    scope: &Scope<'_>,
    asked: &BTreeMap<String, i64>,
    grace: Duration,
) -> Result<(), CliError> {
    let is_behind = |pod: &Value| {
        asked
            .get(uid(pod))
            .is_some_and(|it| attempt(pod) == Some(*it))
    };
    let end = watching::deadline(limits::RUN_START.saturating_add(grace));
    let wait = Box::pin(scope.until_no_pod(None, is_behind));
    tokio::time::timeout_at(end, wait).await.map_err(|_| {
        CliError::hinted(
            "timed out waiting for a restart",
            format!(
                "`{} why -n {}` says what holds it back",
                scope.session.program(),
                scope.namespace
            ),
        )
    })?
}

/// `None` if the container has not run yet, or never will again.
fn attempt(pod: &Value) -> Option<i64> {
    pod.pointer("/status/containerStatuses/0/containerID")?;
    fields::integer(pod, "/status/containerStatuses/0/restartCount")
        .filter(|_| !is_deleted(pod) && !has_ended(pod))
}
