//! The replicated volumes whose primary is on a drained node. The servers switch them over once
//! their pods are gone, so a drain only waits: for a successor before it evicts, and for the switch.

use crate::{
    console::Console,
    error::CliError,
    verbs::{
        volume::bound::{BoundVolume, is_pinned, takes_pods},
        written,
    },
};
use pontoon_api::volume::local;
use pontoon_diagnosis::{fields, internal::replication::current};
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;
use serde_json::Value;
use tokio::time::Instant;

/// Waits until each volume that can leave the node has a successor, and gives those volumes.
pub(super) async fn prepare(
    session: &Session,
    console: &mut Console,
    (node, drained): (&str, &[String]),
    leaving: &[Found],
    end: Option<Instant>,
) -> Result<Vec<BoundVolume>, CliError> {
    let all = match BoundVolume::select(session, &format!("{}={node}", local::NODE)).await {
        // `volumes::warn` has said so.
        Err(error) if error.is_forbidden() => Vec::new(),
        all => all?,
    };
    let (replicated, plain): (Vec<_>, Vec<_>) =
        all.into_iter().partition(BoundVolume::is_replicated);
    let mut switching = Vec::new();
    if replicated.is_empty() {
        return Ok(switching);
    }
    let pods = Box::pin(session.select("pods", "", "", &format!("spec.nodeName={node}"))).await?;
    let nodes = Box::pin(session.visible("nodes", "", "", "")).await?;
    let is_open = |name: &String| {
        let found = nodes
            .iter()
            .find(|it| fields::name(&it.value) == name.as_str());
        !drained.contains(name) && found.map_or(nodes.is_empty(), |it| takes_pods(&it.value))
    };
    let stays = |pod: &Value| {
        is_pinned(pod)
            || plain.iter().any(|it| it.is_used_by(pod))
            || leaving
                .iter()
                .all(|it| it.value["metadata"]["uid"] != pod["metadata"]["uid"])
    };
    for volume in replicated {
        let name = format!("{}/{}", volume.namespace(), volume.claim());
        if let Some(pod) = pods
            .iter()
            .find(|it| volume.is_used_by(&it.value) && stays(&it.value))
        {
            let pod = fields::name(&pod.value);
            let text = format!(
                "no switchover of PVC {name} is awaited: pod {pod} does not move to another node"
            );
            written::warn(console, &[text]);
            continue;
        }
        if volume
            .summary()
            .is_some_and(|it| !it.replicas.keys().any(is_open))
        {
            if !pods.iter().any(|it| volume.is_used_by(&it.value)) {
                let text = format!("the unused PVC {name} keeps its primary on node {node}");
                written::warn(console, &[text]);
                continue;
            }
            return Err(no_successor(session, node, &name));
        }
        let goal = "a current replica on another node";
        volume
            .wait_for(session, console, goal, end, |_, it| {
                current(it).any(is_open)
            })
            .await?;
        switching.push(volume);
    }
    Ok(switching)
}

/// Waits until other nodes serve the volumes.
pub(super) async fn follow(
    session: &Session,
    console: &mut Console,
    node: &str,
    volumes: &[BoundVolume],
    end: Option<Instant>,
) -> Result<(), CliError> {
    for volume in volumes {
        let waiting = volume.wait_for(session, console, "its switchover", end, |_, it| {
            it.primary.as_deref().is_some_and(|it| it != node)
        });
        let primary = waiting.await?.primary.unwrap_or_default();
        let (namespace, claim) = (volume.namespace(), volume.claim());
        console.line(&format!(
            "{namespace}/{claim} switched over to node {primary}"
        ))?;
    }
    Ok(())
}

fn no_successor(session: &Session, node: &str, claim: &str) -> CliError {
    CliError::hinted(
        format!(
            "unable to drain node {node:?}: PVC {claim} has no replica on a node that takes pods"
        ),
        format!(
            "uncordon or start such a node, or leave its pods out with --pod-selector; `{command}` undoes the cordon",
            command = suggest!(session.program() => "uncordon {}", node)
        ),
    )
}
