//! `drain`: closes a node to new pods and has those on it go elsewhere.

mod images;
mod kept;
mod losses;
mod preview;
mod spares;
mod switchovers;
mod volumes;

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
    limits::EVICTION_PAUSE,
    progress::Progress,
};
use k8s_openapi::api::core::v1::Pod;
use pontoon_client::{ClientError, target::subresource};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{
    Found, Session, Subject, controller_reference, metadata, watching,
};
use pontoon_types::internal::suggest;
use pontoon_types::{internal::container_options::KEEP_WRITABLE_LAYER, volume::annotation};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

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

/// Evicts pods within their disruption budgets, and waits until they are gone.
pub(super) struct Eviction {
    /// In seconds. If it is negative, each pod has its own.
    pub(super) grace_period: i64,
    /// What the hint of a timeout begins with.
    pub(super) aftermath: &'static str,
}

impl DrainOptions {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let args = &self.args;
        let dry_run = args.nodes.dry_run.dry_run;
        let end = (args.timeout > Duration::ZERO).then(|| watching::deadline(args.timeout));
        // All at first, so that no pod moves to a node that is drained next.
        let mut names = Vec::new();
        for node in args.nodes.find(session).await? {
            names.push(fields::name(&node.value).to_owned());
            cordon::set(session, console, node, true, dry_run).await?;
        }
        for name in &names {
            let (mut pods, warnings) = args.pods(session, name, self.move_volumes).await?;
            written::warn(console, &warnings);
            if self.move_volumes {
                if self.no_prefetch && dry_run == DryRun::None {
                    Box::pin(images::waive(session, name, &pods)).await?;
                }
                let moves = args.start_moves(session, console, (name, &names), &pods);
                let moves = moves.await?;
                if dry_run == DryRun::None && !moves.is_empty() {
                    volumes::follow(session, console, name, moves, end).await?;
                    (pods, _) = args.pods(session, name, true).await?;
                }
            } else {
                volumes::warn(session, console, name, &pods).await;
            }
            if dry_run == DryRun::None {
                let switching = switchovers::prepare(session, console, (name, &names), &pods, end);
                let switching = Box::pin(switching).await?;
                if !self.no_spares {
                    Box::pin(spares::replace(session, console, name, &pods, end)).await?;
                }
                if !self.no_prefetch && !pods.is_empty() {
                    Box::pin(images::pull(session, console, name, &pods, end)).await?;
                }
                let eviction = Eviction {
                    grace_period: args.grace_period,
                    aftermath: "the node stays cordoned",
                };
                eviction.evict(session, console, &pods, end).await?;
                Box::pin(switchovers::follow(session, console, name, &switching, end)).await?;
            }
            console.line(&format!("node/{name} drained{}", dry_run.suffix()))?;
        }
        Box::pin(super::dns_failover::warn(session, console, &names)).await;
        Ok(exit::OK)
    }
}

impl DrainArgs {
    /// The pods that have to go, and warnings; an error when some must not without being asked for.
    async fn pods(
        &self,
        session: &Session,
        node: &str,
        moves_volumes: bool,
    ) -> Result<(Vec<Found>, Vec<String>), CliError> {
        let labels = self.pod_selector.as_deref().unwrap_or_default();
        let on_node = format!("spec.nodeName={node}");
        let mut pods = session.select("pods", "", labels, &on_node).await?;
        let mut warnings = if self.force {
            Vec::new()
        } else {
            Box::pin(kept::leave_out(session, node, &mut pods, moves_volumes)).await?
        };
        let (mut leaving, mut blocked) = (Vec::new(), Vec::new());
        for pod in pods {
            match self.judge(&pod.typed()?) {
                Fate::Leaves => leaving.push(pod),
                Fate::Stays => {}
                Fate::Holds(obstacle) => blocked.push((pod.namespaced_name(), obstacle)),
            }
        }
        let undo = suggest!(session.program() => "uncordon {}", node);
        if !blocked.is_empty() {
            let node = node.to_owned();
            return Err(CliError::DrainBlocked {
                node,
                blocked,
                undo,
            });
        }
        let losses = Box::pin(losses::of_evictions(session, &leaving, moves_volumes)).await?;
        if moves_volumes && !self.force && !losses.is_empty() {
            let losses = losses.join("\n  ");
            return Err(CliError::hinted(
                format!("unable to drain node {node:?}: data would not move:\n  {losses}"),
                format!("--force evicts these pods all the same, and `{undo}` undoes the cordon"),
            ));
        }
        warnings.extend(losses.into_iter().chain(lost_files(&leaving)));
        Ok((leaving, warnings))
    }

    fn judge(&self, pod: &Pod) -> Fate {
        let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
        let is_over = matches!(phase, Some("Succeeded" | "Failed"));
        let owner = controller_reference(&pod.metadata).map(|it| it.kind.as_str());
        let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
        let loses_data = volumes.any(|it| it.empty_dir.is_some());
        match owner {
            Some("DaemonSet") if self.ignore_daemonsets => Fate::Stays,
            Some("DaemonSet") => Fate::Holds(Obstacle::DaemonSet),
            _ if is_over => Fate::Leaves,
            None if !self.force => Fate::Holds(Obstacle::NoController),
            _ if loses_data && !self.delete_emptydir_data => Fate::Holds(Obstacle::EmptyDir),
            _ => Fate::Leaves,
        }
    }
}

impl Eviction {
    /// Gives the reason if a disruption budget holds the pod.
    async fn try_evict(&self, session: &Session, pod: &Found) -> Result<Option<String>, CliError> {
        let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
        let target = subresource(pod.resource.target(namespace, name), "eviction");
        let uid = metadata(&pod.value).uid;
        let mut eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
            "deleteOptions": {"preconditions": {"uid": uid}},
        });
        if self.grace_period >= 0 {
            eviction["deleteOptions"]["gracePeriodSeconds"] = self.grace_period.into();
        }
        let body = eviction.to_string().into();
        match session
            .client
            .create(target, body, session.write_options(false))
            .await
        {
            Err(ClientError::Status(status)) if status.code == Some(429) => {
                let cause = status
                    .details
                    .and_then(|details| details.causes?.pop()?.message);
                Ok(Some(cause.or(status.message).unwrap_or_default()))
            }
            // A successor with the same name may run on another node.
            Err(error) if error.is_conflict() => {
                let now = session.find_in(&pod.resource, namespace, name).await?;
                let same = now.filter(|now| metadata(&now.value).uid == uid);
                Ok(same.map(|_| error.to_string()))
            }
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(None),
        }
    }

    pub(super) async fn evict(
        &self,
        session: &Session,
        console: &mut Console,
        pods: &[Found],
        end: Option<Instant>,
    ) -> Result<(), CliError> {
        let mut waiting: Vec<(&Found, String)> =
            pods.iter().map(|pod| (pod, String::new())).collect();
        loop {
            for (pod, told) in std::mem::take(&mut waiting) {
                let name = pod.namespaced_name();
                if told.is_empty() {
                    console.note(&format!("evicting pod {name}"));
                }
                if let Some(why) = self.try_evict(session, pod).await? {
                    let why = format!("pod {name} must wait: {why}");
                    if why != told {
                        console.note(&why);
                    }
                    waiting.push((pod, why));
                }
            }
            let Some((_, why)) = waiting.first() else {
                break;
            };
            if end.is_some_and(|end| Instant::now() >= end) {
                return Err(CliError::hinted(
                    format!("timed out: {why}"),
                    format!("{}; `pontoon get pdb -A` shows the budgets", self.aftermath),
                ));
            }
            tokio::time::sleep(EVICTION_PAUSE).await;
        }
        let progress = Progress::new(console.terminal(), "waiting".to_owned());
        for pod in pods {
            let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
            progress.set(format!("waiting until pod {namespace}/{name} is gone"));
            let watched = Subject::from(pod);
            let uid = metadata(&pod.value).uid.unwrap_or_default();
            let left = end.map(|end| end.saturating_duration_since(Instant::now()));
            if !watching::until_gone(session, &watched, &uid, left).await? {
                return Err(CliError::hinted(
                    format!("timed out waiting until pod {namespace}/{name} is gone"),
                    format!(
                        "`{command}` says what it waits for",
                        command =
                            suggest!(session.program() => "why pod/{} -n {}", name, namespace)
                    ),
                ));
            }
            progress.pause(|| console.line(&format!("pod/{name} evicted")))?;
        }
        Ok(())
    }
}

/// A warning about the pods that keep their writable layer, as those of compose services do.
pub(super) fn lost_files(pods: &[Found]) -> Option<String> {
    let names: Vec<_> = (pods.iter())
        .filter(|it| annotation(&metadata(&it.value), KEEP_WRITABLE_LAYER) == Some("true"))
        .map(Found::namespaced_name)
        .collect();
    let names = names.join(", ");
    (!names.is_empty()).then(|| format!("these pods lose their files outside volumes: {names}"))
}

/// What becomes of a pod on a node that is drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Leaves,
    Stays,
    Holds(Obstacle),
}
