//! Restarts containers in their pods, so that they keep their files and addresses.

use super::hold::{is_held, is_idle};
use super::scope::{Scope, Services, belongs, container_status, is_deleted, is_live, uid};
use super::startup::{Replicas, WaitFlags, conditions, reference};
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError, limits};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use pontoon_compose::internal::{ServiceState, service_of, service_selector};
use pontoon_operations::internal::{Found, watching};
use pontoon_types::internal::restart::{HOLD, RESTART, RESTART_NOW};
use pontoon_types::internal::suggest;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

/// Whether a pod or a template allows it. Those of Jobs and of earlier releases do not.
pub(super) fn is_possible(pod: &Value) -> bool {
    pod["metadata"]["annotations"][RESTART].is_string()
}

/// Starts the held and `chosen` containers of `services`, each when its `depends_on` is met. Only
/// dependencies among `workloads` count.
pub(super) async fn start(
    scope: &Scope<'_>,
    console: &mut Console,
    workloads: &[Found],
    services: &Services,
    waiting: &WaitFlags,
    chosen: impl Fn(&Value) -> bool + Copy,
) -> Result<(), CliError> {
    let mut idle = Services::new();
    for Found { value, .. } in &scope.list(&["pods"]).await? {
        if belongs(value, services) && is_idle(value) {
            idle.extend(service_of(value).map(str::to_owned));
        }
    }
    for group in scope.graph.stop_order().into_iter().rev() {
        let group = &group & &idle;
        for workload in workloads.iter().filter(|it| belongs(&it.value, &group)) {
            let names = BTreeMap::from_iter(conditions(&workload.value));
            let needed = Vec::from_iter(
                workloads
                    .iter()
                    .filter(|it| names.contains_key(reference(&it.value).as_str()))
                    .cloned(),
            );
            Box::pin(
                waiting.until_reached(scope, &needed, Some(&workload.value), |it| console.note(it)),
            )
            .await?;
        }
        Box::pin(restart(scope, console, &group, None, chosen)).await?;
    }
    Ok(())
}

/// Restarts the containers that are held or `chosen`, each after those that it needs.
pub(super) async fn restart(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    grace_seconds: Option<u32>,
    chosen: impl Fn(&Value) -> bool,
) -> Result<(), CliError> {
    let grace = grace_seconds.map(|it| format!(":{it}")).unwrap_or_default();
    for group in scope.graph.stop_order().into_iter().rev() {
        let group = &group & services;
        if group.is_empty() {
            continue;
        }
        in_time(scope, 0, Box::pin(until_replaced(scope, &group))).await?;
        let (mut asked, mut stop_seconds) = (BTreeMap::new(), 0_u64);
        for pod in scope.list(&["pods"]).await? {
            let it = &pod.value;
            if !belongs(it, &group) || !is_possible(it) || !is_live(it) {
                continue;
            }
            let (doing, request) = match attempt(it) {
                _ if is_held(it) => ("Starting", json!({HOLD: null})),
                Some(count) if chosen(it) => (
                    "Restarting",
                    json!({RESTART_NOW: format!("{count}{grace}")}),
                ),
                _ => continue,
            };
            console.note(&format!("{doing} {}.", scope.key(it)));
            asked.insert(uid(it).to_owned(), (attempt(it), is_held(it)));
            let own_seconds = pod
                .typed::<Pod>()?
                .spec
                .and_then(|it| it.termination_grace_period_seconds);
            stop_seconds = stop_seconds.max(own_seconds.map_or(0, i64::unsigned_abs));
            annotate(scope, console, &pod, request).await?;
        }
        let is_behind = |pod: &Value| {
            // A node that has not acted on a hold yet lets the container run on.
            let is_down = matches!(
                ServiceState::of(pod),
                ServiceState::Exited(_) | ServiceState::Restarting(_)
            );
            asked.get(uid(pod)).is_some_and(|&(count, was_held)| {
                is_live(pod) && attempt(pod) == count && (is_down || !was_held)
            })
        };
        if !asked.is_empty() {
            in_time(
                scope,
                stop_seconds,
                Box::pin(scope.until_no_pod(None, is_behind)),
            )
            .await?;
        }
    }
    Ok(())
}

pub(super) async fn annotate(
    scope: &Scope<'_>,
    console: &mut Console,
    pod: &Found,
    annotations: Value,
) -> Result<(), CliError> {
    let patch = written::merge(&json!({"metadata": {"annotations": annotations}}));
    match Box::pin(written::patch(
        scope.session,
        console,
        pod.clone(),
        patch,
        DryRun::None,
    ))
    .await
    {
        // An apply with fewer replicas removes held and exited pods.
        Err(error) if error.is_not_found() && is_idle(&pod.value) => Ok(()),
        answer => answer.map(drop),
    }
}

/// A held pod that is being deleted passes its hold on to its replacement.
async fn until_replaced(scope: &Scope<'_>, services: &Services) -> Result<(), CliError> {
    let mut leaving = scope.list(&["pods"]).await?;
    leaving
        .retain(|it| belongs(&it.value, services) && is_held(&it.value) && is_deleted(&it.value));
    if leaving.is_empty() {
        return Ok(());
    }
    let services = Services::from_iter(
        leaving
            .iter()
            .filter_map(|it| service_of(&it.value))
            .map(str::to_owned),
    );
    let workloads = scope.list(&["deployments"]).await?;
    for workload in workloads.iter().filter(|it| belongs(&it.value, &services)) {
        let wanted = Replicas::from(&workload.typed::<Deployment>()?).wanted;
        let wanted = usize::try_from(wanted).unwrap_or(0);
        let mut watch = scope
            .watch_pods(&service_selector(scope.key(&workload.value)))
            .await?;
        while watch.pods.values().filter(|it| is_live(&it.value)).count() < wanted {
            watch.changed().await?;
        }
    }
    Ok(())
}

async fn in_time(
    scope: &Scope<'_>,
    stop_seconds: u64,
    wait: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    let end =
        watching::deadline(limits::RUN_START.saturating_add(Duration::from_secs(stop_seconds)));
    tokio::time::timeout_at(end, wait).await.map_err(|_| {
        CliError::hinted(
            "timed out waiting for a restart",
            format!(
                "`{command}` says what holds it back",
                command = suggest!(scope.session.program() => "why -n {}", scope.namespace)
            ),
        )
    })?
}

/// `None` if the container has not run yet.
fn attempt(pod: &Value) -> Option<i32> {
    let status = container_status(pod)?;
    status
        .container_id
        .is_some()
        .then_some(status.restart_count)
}
