//! `compose stop`, `start` and `restart`. They change workloads as they are, and apply no compose file.

use super::scope::{Scope, Services, belongs, has_ended, is_deleted, template, unreachable_node};
use super::startup::WaitFlags;
use super::{copies, hold, in_place};
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError, exit};
use pontoon_compose::internal::{
    Rerun, renewal_patch, restart_patch, service_of, start_patch, stop_patch, unchecked_services,
};
use pontoon_compose_client::internal::{ImageLookup, MoveInOptions, Sources};
use pontoon_operations::internal::Session;
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(super) struct StopArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    /// Kill a program after this many seconds, if that is less than its stop_grace_period.
    #[arg(short, long, value_name = "SECONDS")]
    pub timeout: Option<u32>,
}

#[derive(Debug, clap::Args)]
pub(super) struct StartArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    #[command(flatten)]
    waiting: WaitFlags,
}

#[derive(Debug, clap::Args)]
pub(super) struct RestartArgs {
    #[command(flatten)]
    pub stop: StopArgs,
    /// Do not restart the services that depend on these with `restart: true`.
    #[arg(long)]
    no_deps: bool,
}

impl StopArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let services = scope.choose(&self.services)?;
        stop(&scope, console, &services, self.timeout).await?;
        Ok(exit::OK)
    }
}

impl StartArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let named = scope.choose(&self.services)?;
        let mut services = named.clone();
        scope.graph.add_dependencies(&mut services);
        Box::pin(check(&scope, console, sources, &named)).await?;
        Box::pin(start(&scope, console, &services, &self.waiting)).await?;
        let workloads = scope.workloads(&services).await?;
        self.waiting
            .until_started(&scope, &workloads, None, &mut |it| console.note(it))
            .await?;
        Ok(exit::OK)
    }
}

impl RestartArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let mut services = scope.choose(&self.stop.services)?;
        // Docker fails only at `start`.
        if scope.workloads(&services).await?.is_empty() {
            console.note("Warning: none of these services exists, so nothing restarts");
            return Ok(exit::OK);
        }
        Box::pin(check(&scope, console, sources, &services)).await?;
        if !self.no_deps {
            scope.graph.add_restarted(&mut services);
        }
        spare_unchecked(&scope, &services).await?;
        let renewed = Box::pin(copies::refresh(&scope, console, sources, &services)).await?;
        let kept = &services - &renewed.services;
        let restart = in_place::restart(&scope, console, &kept, self.stop.timeout, |_| true);
        Box::pin(restart).await?;
        let now = session.now().to_string();
        patch(&scope, console, &services, "Restarting", |it| {
            if in_place::is_possible(template(it)) && !belongs(it, &renewed.services) {
                start_patch(it)
            } else if let Some(rendered) = service_of(it).and_then(|it| renewed.rendered.get(it)) {
                renewal_patch(it, rendered, &now)
            } else {
                restart_patch(it, &now)
            }
        })
        .await?;
        let workloads = scope.workloads(&services).await?;
        WaitFlags::default()
            .until_started(&scope, &workloads, None, &mut |it| console.note(it))
            .await?;
        Ok(exit::OK)
    }
}

/// Stops services, each before those that it needs, and waits for their programs to end.
pub(super) async fn stop(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    grace_seconds: Option<u32>,
) -> Result<(), CliError> {
    Box::pin(spare_unchecked(scope, services)).await?;
    for pod in scope.list(&["pods"]).await? {
        if let Some(node) = unreachable_node(&pod.value)
            && belongs(&pod.value, services)
        {
            let key = scope.key(&pod.value);
            console.note(&format!(
                "Warning: {key} may still run on the unreachable node {node}, so the stop waits"
            ));
        }
    }
    for group in scope
        .graph
        .stop_order()
        .iter()
        .map(|it| it & services)
        .filter(|it| !it.is_empty())
    {
        let kept = Box::pin(hold::stop(scope, console, &group, grace_seconds)).await?;
        let removed = &group - &kept;
        patch(scope, console, &removed, "Stopping", stop_patch).await?;
        let is_stopping = |pod: &Value| {
            if belongs(pod, &kept) {
                is_deleted(pod) || (hold::is_held(pod) && !hold::has_exited(pod))
            } else {
                belongs(pod, &removed) && delays_stop(pod)
            }
        };
        scope.until_no_pod(grace_seconds, is_stopping).await?;
    }
    Ok(())
}

/// A deleted pod ends a moment before it goes, and `ps` and `rm` would still see it.
pub(super) fn delays_stop(pod: &Value) -> bool {
    !has_ended(pod) || is_deleted(pod)
}

pub(super) async fn start(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    waiting: &WaitFlags,
) -> Result<(), CliError> {
    // What lost its pods gets new ones, which may exit at once and must not run twice.
    let mut others = services.clone();
    for workload in scope.workloads(services).await? {
        if start_patch(&workload.value).is_some() {
            others.remove(service_of(&workload.value).unwrap_or_default());
        }
    }
    patch(scope, console, services, "Starting", start_patch).await?;
    let workloads = scope.workloads(services).await?;
    Box::pin(in_place::start(
        scope,
        console,
        &workloads,
        &others,
        waiting,
        hold::has_exited,
    ))
    .await
}

/// Sends the merge patch that `change` gives for each workload of the services.
pub(super) async fn patch(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    doing: &str,
    change: impl Fn(&Value) -> Option<Value>,
) -> Result<(), CliError> {
    if services.is_empty() {
        return Ok(());
    }
    for workload in scope.workloads(services).await? {
        if let Some(patch) = change(&workload.value) {
            console.note(&format!("{doing} {}.", scope.key(&workload.value)));
            Box::pin(written::patch(
                scope.session,
                console,
                workload,
                written::merge(&patch),
                DryRun::None,
            ))
            .await?;
        }
    }
    Ok(())
}

/// Refuses to start what does not exist, or what Docker has taken back while it was stopped.
async fn check(
    scope: &Scope<'_>,
    console: &mut Console,
    sources: &Sources,
    services: &Services,
) -> Result<(), CliError> {
    let workloads = scope.workloads(services).await?;
    if workloads.is_empty() {
        return Err(CliError::hinted(
            format!(
                "the namespace {} has none of these services",
                scope.namespace
            ),
            "`pontoon compose up -d` creates them",
        ));
    }
    for job in workloads
        .iter()
        .filter(|it| it.resource.kind == "Job" && restart_patch(&it.value, "").is_none())
    {
        console.note(&format!(
            "note: {} is a task, which only `pontoon compose up` runs again.",
            scope.key(&job.value)
        ));
    }
    let has_stopped = workloads.iter().any(|it| start_patch(&it.value).is_some())
        || !hold::workloads(scope, services).await?.is_empty();
    if has_stopped && !sources.is_empty() {
        let project = sources
            .project(
                scope.session,
                console,
                ImageLookup::Recorded,
                Rerun::Nothing,
            )
            .await?;
        Box::pin(project.check_machine(scope.session, console, MoveInOptions::default())).await?;
    }
    Ok(())
}

/// An earlier release left the data of an image's VOLUME in the container, where it ends with the pod.
pub(super) async fn spare_unchecked(
    scope: &Scope<'_>,
    services: &Services,
) -> Result<(), CliError> {
    let workloads = scope
        .workloads(services)
        .await?
        .into_iter()
        .map(|it| it.value);
    let running = Vec::from_iter(workloads.filter(|it| stop_patch(it).is_some()));
    let pods = Vec::from_iter(scope.list(&["pods"]).await?.into_iter().map(|it| it.value));
    let Some(name) = unchecked_services(&running, &pods).into_iter().next() else {
        return Ok(());
    };
    Err(CliError::hinted(
        format!(
            "an earlier release started {name}, so its container may hold the data of a VOLUME"
        ),
        "`pontoon compose up -d` checks that, for an orphan with --remove-orphans; `pontoon delete` removes a workload without a check",
    ))
}
