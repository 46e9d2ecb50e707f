//! `restore pv/NAME`, and the wait for PVCs that return to a former volume.

use crate::{console::Console, error::CliError, exit, progress::Progress};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_api::internal::lenient;
use pontoon_api::volume::{CLAIMS, bound_volume};
use pontoon_client::internal::messages::{ReturnVolumesRequest, VolumeReturn};
use pontoon_client::internal::return_volumes;
use pontoon_operations::internal::{Session, Subject, watching};
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::time::Duration;

/// Gives each volume back to the PVC that had it.
pub(super) async fn restore(
    session: &Session,
    console: &mut Console,
    mut request: ReturnVolumesRequest,
    asks: bool,
) -> Result<u8, CliError> {
    let is_preview = std::mem::replace(&mut request.dry_run, true);
    let planned = return_volumes(&session.client, request.clone()).await?;
    for it in &planned.returns {
        let claim = format!("PVC {}/{}", it.namespace, it.claim);
        console.line(&match it.former_volume.as_str() {
            "" => format!("{claim} gets volume {} back.", it.volume),
            present if present == it.volume => format!("{claim} has volume {present} already."),
            present => format!(
                "{claim} gets volume {} back, and its pods are replaced. Its present data stays in volume {present}.",
                it.volume
            ),
        })?;
    }
    super::written::warn(console, &planned.warnings);
    if is_preview {
        return Ok(exit::OK);
    } else if asks && !console.confirm("Restore this?").await? {
        return Err(CliError::hinted(
            "nothing was restored",
            "--yes restores without a question",
        ));
    }
    request.dry_run = false;
    for it in return_volumes(&session.client, request).await?.returns {
        await_bound(session, console, &it, None).await?;
        console.line(&format!(
            "PVC {}/{} has volume {}.",
            it.namespace, it.claim, it.volume
        ))?;
    }
    Ok(exit::OK)
}

/// Waits until the pods with the PVC's other volume have ended, and it is bound to this one.
pub(super) async fn await_bound(
    session: &Session,
    console: &mut Console,
    VolumeReturn {
        namespace,
        claim,
        volume,
        ..
    }: &VolumeReturn,
    timeout: Option<Duration>,
) -> Result<(), CliError> {
    let waiting = format!("PVC {namespace}/{claim} is not bound to volume {volume} yet");
    let progress = Progress::new(console, waiting.clone());
    let decide = |object: Option<&Value>| {
        let known: PersistentVolumeClaim = object.map(lenient).unwrap_or_default();
        if known.spec.as_ref().and_then(|it| it.volume_name.as_ref()) != Some(volume) {
            return Err(CliError::usage(format!(
                "PVC {namespace}/{claim} or volume {volume} was deleted or changed meanwhile"
            )));
        }
        if let Some(message) = known.condition("Moving").and_then(|it| it.message.as_ref()) {
            progress.set(format!("PVC {namespace}/{claim} returns {message}"));
        }
        Ok(bound_volume(&known).map(drop))
    };
    let watched = Subject::new(&session.builtin(CLAIMS), namespace, claim);
    let bound = Box::pin(watching::until(session, &watched, timeout, decide)).await?;
    bound.ok_or_else(|| {
        let command = suggest!(session.program() => "why pvc/{} -n {}", claim, namespace);
        CliError::hinted(
            format!("timed out: {waiting}"),
            format!("`{command}` says more"),
        )
    })
}
