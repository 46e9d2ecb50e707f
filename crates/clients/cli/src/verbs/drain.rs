//! `drain`: closes a node to new pods, and has the servers empty it.

mod follow;

#[allow(deprecated)]
pub use crate::compat::verbs::Drain;

use super::{
    cordon::{self, CordonArgs},
    written::{self, DryRun},
};
use crate::{
    console::Console,
    error::{CliError, Obstacle},
    exit,
    globals::duration,
};
use pontoon_client::internal::messages::{DrainProgress, DrainRequest, drained_pod::State};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, watching};
use pontoon_types::internal::suggest;
use std::time::Duration;

/// Arguments of `drain`.
#[derive(Debug, clap::Args)]
pub struct DrainArgs {
    /// Which nodes.
    #[command(flatten)]
    pub nodes: CordonArgs,
    /// Also evict pods that no controller replaces, or whose data --move-volumes cannot take along.
    #[arg(long)]
    pub force: bool,
    /// Also evict pods with emptyDir volumes, whose data is lost.
    #[arg(long)]
    pub delete_emptydir_data: bool,
    /// Do not evict the pods of DaemonSets.
    #[arg(long)]
    pub ignore_daemonsets: bool,
    /// Evict only pods with these labels.
    #[arg(long, value_name = "SELECTOR")]
    pub pod_selector: Option<String>,
    /// Seconds that a pod has to stop [default: what the pod says].
    #[arg(
        long,
        value_name = "SECONDS",
        allow_negative_numbers = true,
        default_value = "-1",
        hide_default_value = true
    )]
    pub grace_period: i64,
    /// Give up after this long (0 for never).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    pub timeout: Duration,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DrainOptions {
    #[command(flatten)]
    pub(crate) args: DrainArgs,
    /// Take local volumes to other nodes: copied while their pods run, then a stop for the final pass.
    #[arg(id = "move-volumes", long)]
    pub(crate) move_volumes: bool,
    /// Do not start the replacements of the pods of Deployments first.
    #[arg(id = "no-spares", long)]
    pub(crate) no_spares: bool,
    /// Evict pods without waiting until other nodes have their images.
    #[arg(id = "no-prefetch", long)]
    pub(crate) no_prefetch: bool,
}

impl DrainOptions {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (dry_run, timeout) = (self.args.nodes.dry_run.dry_run, self.args.timeout);
        let end = (timeout > Duration::ZERO).then(|| watching::deadline(timeout));
        let nodes = self.args.nodes.find(session).await?;
        let checks = self.check(session, &nodes, dry_run != DryRun::None).await?;
        // All at first, so that no pod moves to a node that is drained next.
        for node in nodes {
            cordon::set(session, console, node, true, dry_run).await?;
        }
        let names = Vec::from_iter(checks.iter().map(|(it, _)| it.node.clone()));
        for (request, checked) in checks {
            let done = format!("node/{} drained{}", request.node, dry_run.suffix());
            if dry_run == DryRun::None {
                Box::pin(follow::follow(session, console, request, end)).await?;
            } else {
                show(console, &checked)?;
            }
            console.line(&done)?;
        }
        Box::pin(super::dns_failover::warn(session, console, &names)).await;
        Ok(exit::OK)
    }

    /// What the drain would do to each pod.
    pub(crate) async fn preview(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let nodes = self.args.nodes.find(session).await?;
        for (_, checked) in self.check(session, &nodes, true).await? {
            show(console, &checked)?;
            for pod in &checked.pods {
                console.line(&format!(
                    "pod {}/{} would be evicted",
                    pod.namespace, pod.name
                ))?;
            }
        }
        Ok(())
    }

    /// The request for each node, and what its check has found.
    async fn check(
        &self,
        session: &Session,
        nodes: &[Found],
        forecast: bool,
    ) -> Result<Vec<(DrainRequest, DrainProgress)>, CliError> {
        let names = Vec::from_iter(nodes.iter().map(|it| fields::name(&it.value).to_owned()));
        let (args, mut checks) = (&self.args, Vec::new());
        for node in &names {
            let request = DrainRequest {
                node: node.clone(),
                avoid: names.clone(),
                pod_selector: args.pod_selector.clone().unwrap_or_default(),
                force: args.force,
                delete_emptydir_data: args.delete_emptydir_data,
                ignore_daemonsets: args.ignore_daemonsets,
                move_volumes: self.move_volumes,
                no_spares: self.no_spares,
                no_prefetch: self.no_prefetch,
                grace_seconds: (args.grace_period >= 0).then_some(args.grace_period),
                forecast,
                previous: None,
            };
            let checked = call(session, &request).await?;
            refusal(session, node, &checked, "")?;
            checks.push((request, checked));
        }
        Ok(checks)
    }
}

async fn call(session: &Session, request: &DrainRequest) -> Result<DrainProgress, CliError> {
    let answer = Box::pin(pontoon_client::internal::drain(
        &session.client,
        request.clone(),
    ))
    .await;
    answer.map_err(|error| match error.reason() {
        Some("MethodNotAllowed") => CliError::hinted(
            "the server is too old for this command's drain",
            "upgrade it first, or drain with the pontoon program of a server",
        ),
        _ => error.into(),
    })
}

fn show(console: &mut Console, checked: &DrainProgress) -> Result<(), CliError> {
    written::warn(console, &checked.warnings);
    follow::announce(console, &Vec::from_iter(&checked.moves))
}

/// Fails if the drain does not go on. `undo` is empty while nothing has changed.
fn refusal(
    session: &Session,
    node: &str,
    progress: &DrainProgress,
    undo: &str,
) -> Result<(), CliError> {
    let blocked = Vec::from_iter(progress.pods.iter().filter_map(|pod| {
        let obstacle = match pod.state() {
            State::OfDaemonSet => Obstacle::DaemonSet,
            State::WithoutController => Obstacle::NoController,
            State::WithEmptyDir => Obstacle::EmptyDir,
            _ => return None,
        };
        Some((format!("{}/{}", pod.namespace, pod.name), obstacle))
    }));
    if !blocked.is_empty() && undo.is_empty() {
        let (node, undo) = (
            node.to_owned(),
            suggest!(session.program() => "uncordon {}", node),
        );
        return Err(CliError::DrainBlocked {
            node,
            blocked,
            undo,
        });
    }
    let mut lines = progress.failures.clone();
    lines.extend(blocked.iter().map(|(pod, why)| format!("{pod} {why}")));
    if lines.is_empty() {
        return Ok(());
    }
    let remedy = match (progress.needs_force, progress.is_preparing) {
        (true, _) => "--force leaves that data behind; ",
        (_, true) => "--no-spares evicts them all the same; ",
        _ => "",
    };
    let undo = if undo.is_empty() {
        "nothing was changed"
    } else {
        undo
    };
    let message = format!("unable to drain node {node:?}:\n  {}", lines.join("\n  "));
    Err(CliError::hinted(message, format!("{remedy}{undo}")))
}
