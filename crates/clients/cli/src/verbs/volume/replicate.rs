//! `volume replicate`. A conversion cannot be taken back, so all checks come first.

use super::{
    RequestArgs,
    bound::{BoundVolume, is_pinned, takes_pods},
    directory::{self, Directory},
    restart,
};
use crate::{console::Console, error::CliError, verbs::written};
use pontoon_api::volume::annotation;
use pontoon_diagnosis::{fields, internal::replication::current};
use pontoon_operations::internal::{Found, Session, metadata};
use pontoon_replication::internal::{NO_REPLICAS, NODE_REPLICATES, REPLICATE, Summary};
use serde_json::Value;
use tokio::time::Instant;

#[derive(Debug, clap::Args)]
pub(crate) struct ReplicateArgs {
    /// The PVCs. Name all local volumes of a pod together.
    #[arg(value_name = "PVC", required = true)]
    claims: Vec<String>,
    /// How many nodes keep the data: 2 or 3. Without it: 3, or 2 if only two nodes can.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(2..=3))]
    replicas: Option<u8>,
    /// The size for PVCs that are plain directories, such as 10Gi. Others keep theirs.
    #[arg(long, value_name = "SIZE", value_parser = directory::size)]
    size: Option<i64>,
    #[command(flatten)]
    request: RequestArgs,
}

impl ReplicateArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let volumes = BoundVolume::of_claims(session, &self.claims).await?;
        let nodes = Box::pin(session.all("nodes", "")).await?;
        let mut directories = Vec::new();
        for volume in volumes.iter().filter(|it| !it.is_replicated()) {
            check_source(volume, &nodes)?;
            if !volume.was_image() {
                directories.push(Directory::of(session, volume, self.size).await?);
            } else if self.size.is_some() {
                let text = format!("PVC {} has a size, and keeps it", volume.claim());
                written::warn(console, &[text]);
            }
        }
        let copies = self.copies(&volumes, &nodes)?;
        // This includes a conversion that was interrupted before its eviction.
        let changing = Vec::from_iter(
            volumes
                .iter()
                .filter(|it| it.summary().as_ref().is_none_or(is_unconverted)),
        );
        let pods = restart::users(session, &changing).await?;
        check_pods(session, console, &pods, &volumes).await?;
        if !directories.is_empty() {
            console.note(
                "a plain directory is copied into an image first, in a further stop of its pods",
            );
        }
        restart::confirm(&self.request, console, &pods).await?;
        let end = self.request.deadline();
        Box::pin(directory::make_images(session, console, &directories, end)).await?;
        let mut held = Vec::new();
        for volume in &volumes {
            if is_unconverted(&Box::pin(request(session, console, volume, copies, end)).await?) {
                held.push(volume);
            }
        }
        restart::evict(session, console, &held, end).await?;
        for volume in &volumes {
            let name = volume.claim();
            if volume
                .summary()
                .is_some_and(|it| !it.replicas.is_empty() && it.copies != copies)
            {
                console.line(&format!("pvc/{name} is set to {copies} replicas; a further one may need a switchover first"))?;
                continue;
            }
            let waiting = volume.wait_for(session, console, "its replicas", end, |_, it| {
                it.primary.is_some() && current(it).count() >= usize::from(copies)
            });
            let nodes = Vec::from_iter(current(&waiting.await?).cloned()).join(", ");
            console.line(&format!("pvc/{name} replicated on {nodes}"))?;
        }
        Ok(())
    }

    /// Only the flag lowers the number of a volume that is replicated already.
    fn copies(&self, volumes: &[BoundVolume], nodes: &[Found]) -> Result<u8, CliError> {
        let obstacles = Vec::from_iter(nodes.iter().filter_map(|it| obstacle(&it.value)));
        let capable = nodes.len() - obstacles.len();
        let present = volumes
            .iter()
            .filter_map(BoundVolume::summary)
            .filter(|it| !it.replicas.is_empty())
            .map(|it| it.copies)
            .max();
        let copies = self
            .replicas
            .or(present)
            .unwrap_or(if capable > 2 { 3 } else { 2 });
        if capable >= usize::from(copies) {
            return Ok(copies);
        }
        let mut lines = vec![format!(
            "{copies} replicas need {copies} nodes, and {capable} can keep one"
        )];
        lines.extend(obstacles);
        Err(CliError::usage(lines.join("\n  ")))
    }
}

/// A volume in a failover lacks a primary too, but has further replicas.
fn is_unconverted(summary: &Summary) -> bool {
    summary.primary.is_none() && summary.replicas.len() < 2
}

/// Waits for a refusal, or for the node's answer. Before that, a new pod would get the plain image.
async fn request(
    session: &Session,
    console: &mut Console,
    volume: &BoundVolume,
    copies: u8,
    end: Option<Instant>,
) -> Result<Summary, CliError> {
    volume
        .annotate(session, console, REPLICATE, Some(&copies.to_string()))
        .await?;
    let answer = volume.wait_for(session, console, "its conversion", end, |_, it| {
        let is_refused = it.replicas.is_empty() && it.copies == copies;
        is_refused || !is_unconverted(it) || it.replicas.values().any(|it| it.error.is_some())
    });
    let summary = answer.await?;
    if !summary.replicas.is_empty() {
        return Ok(summary);
    }
    // Otherwise it would begin unattended, once the obstacle is gone.
    volume.annotate(session, console, REPLICATE, None).await?;
    let (name, why) = (volume.claim(), summary.refusal.unwrap_or_default());
    Err(CliError::usage(format!(
        "PVC {name} cannot be replicated: {why}"
    )))
}

async fn check_pods(
    session: &Session,
    console: &mut Console,
    pods: &[Found],
    volumes: &[BoundVolume],
) -> Result<(), CliError> {
    let mut others = restart::other_volumes(session, pods, volumes).await?;
    others.retain(|it| !it.is_replicated());
    if !others.is_empty() {
        let names = Vec::from_iter(others.iter().map(BoundVolume::claim)).join(", ");
        return Err(CliError::hinted(
            format!("the pods could not fail over, because they also have the local PVCs {names}"),
            "name those too",
        ));
    }
    for pod in pods.iter().filter(|it| is_pinned(&it.value)) {
        let name = fields::name(&pod.value);
        let text = format!("pod {name} is tied to its node, and will not fail over");
        written::warn(console, &[text]);
    }
    Ok(())
}

fn check_source(volume: &BoundVolume, nodes: &[Found]) -> Result<(), CliError> {
    let (name, node) = (volume.claim(), volume.node());
    let obstacle = match nodes.iter().find(|it| fields::name(&it.value) == node) {
        Some(it) => obstacle(&it.value),
        None => Some(format!("node {node} does not exist")),
    };
    obstacle.map_or(Ok(()), |it| {
        Err(CliError::usage(format!(
            "PVC {name} cannot be replicated: {it}"
        )))
    })
}

/// Why a node gets no replica.
fn obstacle(node: &Value) -> Option<String> {
    let (name, metadata) = (fields::name(node), metadata(node));
    let label = metadata
        .labels
        .as_ref()
        .and_then(|it| it.get(NODE_REPLICATES));
    if label.is_some_and(|it| it == "true") {
        return (!takes_pods(node)).then(|| format!("node {name} is cordoned or not ready"));
    }
    Some(match annotation(&metadata, NO_REPLICAS) {
        Some(reason) => format!("node {name} keeps no replicas: {reason}"),
        None => format!("node {name} lacks the label {NODE_REPLICATES}=true"),
    })
}
