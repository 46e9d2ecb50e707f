//! Waits until other nodes have the images of the pods that are about to be evicted.

use crate::{
    console::Console,
    error::CliError,
    limits::{PREFETCH_PATIENCE, PREFETCH_POLL},
    verbs::written,
};
use pontoon_client::internal::messages::{PrefetchRequest, WaitingPod};
use pontoon_client::{ClientError, internal::prefetch};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;
use std::collections::BTreeSet;
use tokio::time::{Instant, sleep};

/// The error names each pod whose images are missing.
pub(super) async fn pull(
    session: &Session,
    console: &mut Console,
    node: &str,
    pods: &[Found],
    end: Option<Instant>,
) -> Result<(), CliError> {
    let request = request(node, pods);
    let (mut told, mut last_pulling) = (BTreeSet::new(), Instant::now());
    let mut failed = BTreeSet::new();
    loop {
        let waiting = match prefetch(&session.client, request.clone()).await {
            Err(error) if is_not_offered(&error) => {
                written::warn(
                    console,
                    &[format!(
                        "pods are evicted before their images are pulled elsewhere: {}",
                        explain(&error)
                    )],
                );
                break;
            }
            answer => answer?,
        };
        if waiting.is_empty() {
            break;
        }
        for pod in &waiting {
            let key = (pod.namespace.clone(), pod.name.clone());
            if pod.has_failed {
                failed.insert(key);
            } else if !failed.contains(&key) {
                last_pulling = Instant::now();
            }
        }
        let lines: Vec<String> = waiting.iter().map(line).collect();
        if last_pulling.elapsed() > PREFETCH_PATIENCE
            || end.is_some_and(|end| Instant::now() >= end)
        {
            return Err(CliError::hinted(
                format!(
                    "unable to drain node {node:?}: pods stay because their replacements lack images:\n  {}",
                    lines.join("\n  ")
                ),
                format!(
                    "--no-prefetch evicts them all the same; `{command}` undoes the cordon",
                    command = suggest!(session.program() => "uncordon {}", node)
                ),
            ));
        }
        for line in lines {
            if told.insert(line.clone()) {
                console.note(&format!("pod {line}"));
            }
        }
        sleep(PREFETCH_POLL).await;
    }
    Ok(())
}

/// Lets moves of volumes evict these pods without their images.
pub(super) async fn waive(session: &Session, node: &str, pods: &[Found]) -> Result<(), CliError> {
    let request = PrefetchRequest {
        waive: true,
        ..request(node, pods)
    };
    match prefetch(&session.client, request).await {
        Err(error) if !is_not_offered(&error) => Err(error.into()),
        _ => Ok(()),
    }
}

fn request(node: &str, pods: &[Found]) -> PrefetchRequest {
    let uid = |pod: &Found| fields::text(&pod.value, "/metadata/uid").to_owned();
    PrefetchRequest {
        node: node.to_owned(),
        pods: pods.iter().map(uid).collect(),
        waive: false,
    }
}

fn is_not_offered(error: &ClientError) -> bool {
    matches!(error.reason(), Some("MethodNotAllowed" | "Forbidden"))
}

fn explain(error: &ClientError) -> String {
    match error.reason() {
        Some("MethodNotAllowed") => "the server is too old".to_owned(),
        _ => error.to_string(),
    }
}

fn line(pod: &WaitingPod) -> String {
    format!("{}/{}: {}", pod.namespace, pod.name, pod.message)
}
