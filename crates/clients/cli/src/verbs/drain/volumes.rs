//! `drain --move-volumes`, and the warning of a drain without it. The servers carry the moves out, so
//! they go on when this command ends.

use super::DrainArgs;
use crate::{
    console::Console,
    error::CliError,
    limits::{EVICTION_PAUSE, SLOW_MOVE_BYTES},
    output::sheet::align,
    progress::Progress,
    verbs::written::{self, DryRun},
};
use indicatif::HumanBytes;
use pontoon_api::volume::{VOLUMES, local};
use pontoon_client::messages::{StartMovesRequest, VolumeMove, volume_move::Stage};
use pontoon_diagnosis::{fields, internal::replication::is_replicated};
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;
use tokio::time::Instant;

/// The characters of a progress bar.
const BAR: u64 = 20;

/// Warns of pods that a local volume ties to the node.
pub(super) async fn warn(session: &Session, console: &mut Console, node: &str, pods: &[Found]) {
    let claims = |pod: &Found| -> Vec<String> {
        let volumes = fields::list(&pod.value, "/spec/volumes").iter();
        let names = volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str());
        names.map(str::to_owned).collect()
    };
    if pods.iter().all(|pod| claims(pod).is_empty()) {
        return;
    }
    let labels = format!("{}={node}", local::NODE);
    let volumes = match session.select(VOLUMES, "", &labels, "").await {
        Ok(volumes) => volumes,
        Err(error) => {
            let text = format!("pods may have local volumes, and then cannot move: {error}");
            return written::warn(console, &[text]);
        }
    };
    for pod in pods {
        let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
        let is_here = |claim: &&String| {
            volumes.iter().any(|volume| {
                let named = &volume.value["spec"]["claimRef"];
                named["namespace"] == namespace
                    && named["name"] == **claim
                    && volume.value["status"]["phase"] == "Bound"
                    && !volume.typed().is_ok_and(|it| is_replicated(&it))
            })
        };
        if let Some(claim) = claims(pod).iter().find(is_here) {
            let text = format!(
                "pod {namespace}/{name} cannot run elsewhere: its PVC {claim} is on node {node} \
                 (--move-volumes takes it along)"
            );
            written::warn(console, &[text]);
        }
    }
}

impl DrainArgs {
    /// Begins the moves from a node, or only chooses them, and shows them.
    pub(super) async fn start_moves(
        &self,
        session: &Session,
        console: &mut Console,
        (node, drained): (&str, &[String]),
        pods: &[Found],
    ) -> Result<Vec<VolumeMove>, CliError> {
        let uid = |pod: &Found| fields::text(&pod.value, "/metadata/uid").to_owned();
        // After an earlier drain, pods may be Pending because their volumes are still here.
        let unscheduled = match &self.pod_selector {
            Some(labels) => Box::pin(session.select("pods", "", labels, "spec.nodeName=")).await?,
            None => Vec::new(),
        };
        let order = StartMovesRequest {
            node: node.to_owned(),
            pods: pods.iter().chain(&unscheduled).map(uid).collect(),
            unused: self.pod_selector.is_none(),
            grace_seconds: (self.grace_period >= 0).then_some(self.grace_period),
            dry_run: self.nodes.dry_run.dry_run != DryRun::None,
            avoid: drained.to_vec(),
        };
        let moves = session.client.start_moves(order).await.map_err(|error| {
            let why = match error.reason() {
                Some("MethodNotAllowed") => "the server is too old to move volumes".to_owned(),
                Some("BadRequest") => error.to_string(),
                _ => return error.into(),
            };
            CliError::hinted(
                format!("unable to drain node {node:?}: no pod was evicted:\n  {why}"),
                format!(
                    "`{command}` undoes the cordon",
                    command = suggest!(session.program() => "uncordon {}", node)
                ),
            )
        })?;
        let mut table = "NAMESPACE\tCLAIMS\tSIZE\tPODS\tFROM\tTO\n".to_owned();
        for it in &moves {
            let (claims, size) = (it.claims.join(","), HumanBytes(it.capacity_bytes));
            let pods = Some(it.pods.join(",")).filter(|pods| !pods.is_empty());
            let pods = pods.as_deref().unwrap_or("<none>");
            let (namespace, from, to) = (&it.namespace, &it.from, &it.to);
            table += &format!("{namespace}\t{claims}\t{size}\t{pods}\t{from}\t{to}\n");
        }
        if !moves.is_empty() {
            console.print(&align(&table, 0, 3))?;
        }
        let warnings: Vec<String> = moves.iter().filter_map(downtime_warning).collect();
        written::warn(console, &warnings);
        if !warnings.is_empty() && self.nodes.dry_run.dry_run == DryRun::None {
            console.note(&format!(
                "`{command}` abandons the moves",
                command = suggest!(session.program() => "uncordon {}", node)
            ));
        }
        Ok(moves)
    }
}

/// Only the source knows which files change, so the volumes' size stands in for them.
fn downtime_warning(it: &VolumeMove) -> Option<String> {
    (!it.pods.is_empty() && it.capacity_bytes >= SLOW_MOVE_BYTES).then(|| {
        format!(
            "the pods of {} ({}) are down during the final pass, which reads each recently changed \
             file in full: expect about 2 to 15 seconds for each GiB of such files",
            subject(it),
            HumanBytes(it.capacity_bytes)
        )
    })
}

/// A move that has stopped its pods finishes even if no node suits them any more.
fn pending_warning(done: &VolumeMove) -> Option<String> {
    let (name, VolumeMove { to, problem, .. }) = (subject(done), done);
    (!problem.is_empty()).then(|| {
        format!("the pods of {name} may stay Pending until node {to} can run them: {problem}")
    })
}

fn subject(it: &VolumeMove) -> String {
    format!("{}/{}", it.namespace, it.claims.join(","))
}

/// The state of all moves in one line.
fn bar(moves: &[VolumeMove]) -> String {
    let done: u64 = moves.iter().map(|it| it.done_bytes).sum();
    let total: u64 = moves.iter().map(|it| it.total_bytes).sum();
    let filled = done.saturating_mul(BAR).checked_div(total).unwrap_or(0);
    let bar: String = (0..BAR)
        .map(|at| if at < filled { '#' } else { '-' })
        .collect();
    let names: Vec<String> = moves.iter().map(subject).collect();
    let (done, total) = (HumanBytes(done), HumanBytes(total));
    format!("[{bar}] {done} of {total}: {}", names.join(" "))
}

/// Waits until all moves are over, and fails if one did.
pub(super) async fn follow(
    session: &Session,
    console: &mut Console,
    node: &str,
    mut moves: Vec<VolumeMove>,
    end: Option<Instant>,
) -> Result<(), CliError> {
    let (progress, mut failures) = (Progress::new(console.terminal(), String::new()), Vec::new());
    // A move of an earlier drain may wait already. That is news to this one.
    moves.iter_mut().for_each(|it| it.problem.clear());
    while !moves.is_empty() {
        progress.set(bar(&moves));
        if end.is_some_and(|end| Instant::now() >= end) {
            return Err(CliError::hinted(
                format!("timed out: the move of {} goes on", subject(&moves[0])),
                format!(
                    "the same command follows it, and `{command}` abandons it",
                    command = suggest!(session.program() => "uncordon {}", node)
                ),
            ));
        }
        let news = moves.iter().map(|known| session.client.await_move(known));
        let news = futures::future::join_all(news).await;
        for (known, new) in std::mem::take(&mut moves).into_iter().zip(news) {
            let name = subject(&known);
            let new = match new {
                Err(error) if error.is_transient() => {
                    tokio::time::sleep(EVICTION_PAUSE).await;
                    known.clone()
                }
                new => new?,
            };
            if new.stage() == Stage::Failed {
                failures.push(format!("{name} did not move: {}", new.problem));
            } else if new.stage() == Stage::Done {
                progress.pause(|| console.line(&format!("{name} moved to node {}", new.to)))?;
                progress.pause(|| written::warn(console, pending_warning(&new).as_slice()));
            } else {
                if !new.problem.is_empty() && new.problem != known.problem {
                    progress.pause(|| console.note(&format!("{name} waits: {}", new.problem)));
                } else if new.stage != known.stage {
                    progress.pause(|| console.note(&format!("{name}: stopping for the rest")));
                }
                moves.push(new);
            }
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(CliError::hinted(
        failures.join("\n  "),
        format!(
            "the data is still on node {node}; `{command}` lets pods use it",
            command = suggest!(session.program() => "uncordon {}", node)
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_volume_with_pods_warns_of_downtime() {
        let warning = |capacity_bytes, pods: &[&str]| {
            downtime_warning(&VolumeMove {
                namespace: "shop".to_owned(),
                claims: vec!["data".to_owned(), "wal".to_owned()],
                pods: pods.iter().map(ToString::to_string).collect(),
                capacity_bytes,
                ..VolumeMove::default()
            })
        };
        let large = warning(1 << 30, &["db-0"]).unwrap_or_default();
        assert!(large.contains("shop/data,wal (1.00 GiB) are down"));
        assert_eq!(warning(256 << 20, &["db-0"]), None);
        assert_eq!(warning(100 << 30, &[]), None);
    }
}
