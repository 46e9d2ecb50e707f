//! `volume move` and `volume force-promote`: another primary for a replicated volume.

use super::{
    RequestArgs,
    bound::{BoundVolume, is_pinned, takes_pods},
    restart,
};
use crate::{console::Console, error::CliError, output::replicas, verbs::written};
use pontoon_api::volume::annotation;
use pontoon_diagnosis::{fields, internal::replication::current};
use pontoon_operations::internal::{Session, metadata};
use pontoon_replication::internal::{FORCE_PRIMARY, SWITCH_TO, Summary};
use pontoon_types::internal::suggest;
use tokio::time::Instant;

#[derive(Debug, clap::Args)]
pub(crate) struct MoveArgs {
    /// The PVCs. Name all volumes of a pod together.
    #[arg(value_name = "PVC", required = true)]
    claims: Vec<String>,
    /// A node with a current replica.
    #[arg(long, value_name = "NODE")]
    to: String,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ForcePromoteArgs {
    /// The PVC.
    #[arg(value_name = "PVC")]
    claim: String,
    /// The node whose replica overwrites all others.
    #[arg(long, value_name = "NODE")]
    node: String,
    #[command(flatten)]
    request: RequestArgs,
}

impl MoveArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let (volumes, to) = (
            BoundVolume::of_claims(session, &self.claims).await?,
            self.to.as_str(),
        );
        for volume in &volumes {
            let summary = summary(session, volume)?;
            if current(&summary).all(|it| it != to) {
                let (name, all) = (volume.claim(), replicas::progress(&summary));
                return Err(CliError::usage(format!(
                    "PVC {name} has no current replica on node {to}: {all}"
                )));
            }
        }
        let node = Box::pin(session.get_in(&session.builtin("nodes"), "", to)).await?;
        if !takes_pods(&node.value) {
            return Err(CliError::usage(format!(
                "node {to} is cordoned or not ready"
            )));
        }
        let moving = Vec::from_iter(volumes.iter().filter(|it| it.node() != to));
        let pods = restart::users(session, &moving).await?;
        if let Some(pod) = pods.iter().find(|it| is_pinned(&it.value)) {
            let name = fields::name(&pod.value);
            return Err(CliError::usage(format!(
                "pod {name} is tied to its node, and cannot follow"
            )));
        }
        let others = restart::other_volumes(session, &pods, &volumes).await?;
        if !others.is_empty() {
            let names = Vec::from_iter(others.iter().map(BoundVolume::claim)).join(", ");
            return Err(CliError::hinted(
                format!("the pods also have the PVCs {names}"),
                "name those too",
            ));
        }
        if !pods.is_empty() {
            console.note("a switchover does not wait for disruption budgets");
        }
        restart::confirm(&self.request, console, &pods).await?;
        let end = self.request.deadline();
        for volume in &moving {
            volume
                .annotate(session, console, SWITCH_TO, Some(to))
                .await?;
        }
        // The leader stops the pods, after its checks and the pull of their images.
        for volume in &volumes {
            follow(session, console, volume, (SWITCH_TO, to), end).await?;
        }
        Ok(())
    }
}

impl ForcePromoteArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let volume = BoundVolume::of_claim(session, &self.claim).await?;
        let (name, node) = (volume.claim(), self.node.as_str());
        let summary = summary(session, &volume)?;
        let all = replicas::progress(&summary);
        if !summary.replicas.contains_key(node) {
            return Err(CliError::usage(format!(
                "PVC {name} has no replica on node {node}: {all}"
            )));
        }
        console.note(&format!("replicas of PVC {name}: {all}"));
        let warning = format!(
            "every write that node {node} lacks is lost for good, also an acknowledged one. The other \
             replicas are overwritten when they return. Switch their machines off first."
        );
        let mut warnings = vec![warning];
        if summary.replicas[node].is_inconsistent {
            warnings.push(format!(
                "the replica on node {node} is in the middle of a resync. It mixes old and new blocks, so its \
                 files can be damaged without a sign, or missing. Its file system is checked in full before a \
                 pod gets it. Prefer another replica, or a backup."
            ));
        }
        written::warn(console, &warnings);
        self.request
            .confirm(console, "Promote it, and accept the loss of data?")
            .await?;
        volume
            .annotate(session, console, FORCE_PRIMARY, Some(node))
            .await?;
        follow(
            session,
            console,
            &volume,
            (FORCE_PRIMARY, node),
            self.request.deadline(),
        )
        .await
    }
}

fn summary(session: &Session, volume: &BoundVolume) -> Result<Summary, CliError> {
    volume
        .summary()
        .filter(|it| !it.replicas.is_empty())
        .ok_or_else(|| {
            CliError::hinted(
                format!("PVC {} has no replicas", volume.claim()),
                format!(
                    "`{command}` moves local volumes",
                    command =
                        suggest!(session.program() => "drain {} --move-volumes", volume.node())
                ),
            )
        })
}

/// Waits for the answer to a request. While its annotation stands, a refusal is an earlier one's.
async fn follow(
    session: &Session,
    console: &mut Console,
    volume: &BoundVolume,
    (key, node): (&str, &str),
    end: Option<Instant>,
) -> Result<(), CliError> {
    let is_there = |it: &Summary| it.primary.as_deref() == Some(node);
    let waiting = volume.wait_for(session, console, "its new primary", end, |object, it| {
        annotation(&metadata(object), key).is_none() && (is_there(it) || it.refusal.is_some())
    });
    let (summary, name) = (waiting.await?, volume.claim());
    if !is_there(&summary) {
        let why = summary.refusal.unwrap_or_default();
        return Err(CliError::usage(format!(
            "node {node} was refused as the primary of PVC {name}: {why}"
        )));
    }
    console.line(&format!("pvc/{name} has its primary on node {node}"))?;
    Ok(())
}
