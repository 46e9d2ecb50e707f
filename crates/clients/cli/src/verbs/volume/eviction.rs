//! Evicts pods within their disruption budgets, and waits until they are gone.

use crate::{console::Console, error::CliError, limits::EVICTION_PAUSE, progress::Progress};
use pontoon_client::{ClientError, target::subresource};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, Subject, metadata, watching};
use pontoon_types::internal::suggest;
use pontoon_types::{internal::container_options::KEEP_WRITABLE_LAYER, volume::annotation};
use serde_json::json;
use tokio::time::Instant;

/// Gives the reason if a disruption budget holds the pod.
async fn try_evict(session: &Session, pod: &Found) -> Result<Option<String>, CliError> {
    let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
    let target = subresource(pod.resource.target(namespace, name), "eviction");
    let uid = metadata(&pod.value).uid;
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": namespace, "name": name},
        "deleteOptions": {"preconditions": {"uid": uid}},
    });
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
    session: &Session,
    console: &mut Console,
    pods: &[Found],
    end: Option<Instant>,
) -> Result<(), CliError> {
    let mut waiting: Vec<(&Found, String)> = pods.iter().map(|pod| (pod, String::new())).collect();
    loop {
        for (pod, told) in std::mem::take(&mut waiting) {
            let name = pod.namespaced_name();
            if told.is_empty() {
                console.note(&format!("evicting pod {name}"));
            }
            if let Some(why) = try_evict(session, pod).await? {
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
                "the same command goes on from here; `pontoon get pdb -A` shows the budgets",
            ));
        }
        tokio::time::sleep(EVICTION_PAUSE).await;
    }
    let progress = Progress::new(console, "waiting".to_owned());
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
                    command = suggest!(session.program() => "why pod/{} -n {}", name, namespace)
                ),
            ));
        }
        progress.pause(|| console.line(&format!("pod/{name} evicted")))?;
    }
    Ok(())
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
