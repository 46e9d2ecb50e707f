//! Starting a container: its directory, its control group, its shim.

use pontoon_runtime::{
    ContainerSpec, ContainerState, ContainerStatus, RuntimeError, SandboxId, StartOptions,
};
use std::fs;
use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;

use super::container::{self, Container};
use super::sandbox::Sandbox;
use super::{Inner, image, prepare, recover, unavailable, watch};
use crate::layout;
use crate::limits::{SHIM_REPORT_BYTES, SHIM_START_SECONDS};
use crate::plan::Report;

/// Starts an attempt, or tells what became of it.
pub(super) async fn start(
    inner: &Arc<Inner>,
    sandbox: &SandboxId,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<ContainerStatus, RuntimeError> {
    image::judge(&spec.image)?;
    let container = admit(inner, sandbox, &spec)?;
    let _gate = container.gate.lock().await;
    if !matches!(container.status().state, ContainerState::Created) {
        return Ok(container.status());
    }
    if !inner
        .container(&container.id)
        .is_ok_and(|current| Arc::ptr_eq(&current, &container))
    {
        // It was removed while this call waited at the gate.
        return Err(RuntimeError::Busy {
            what: format!("container {}", container.id),
        });
    }
    let Some(sandbox) = inner.sandbox(sandbox).filter(|sandbox| sandbox.is_ready()) else {
        return Err(RuntimeError::NotFound {
            what: format!("ready sandbox {sandbox}"),
        });
    };
    let report = launch(inner, &sandbox, &container, spec, options).await?;
    match report {
        Report::Started | Report::Exists => {
            recover::refresh_state(inner, &container)
                .await
                .map_err(|error| unavailable(&container.id, error))?;
            Ok(container.status())
        }
        Report::Failed(failure) => {
            recover::refresh_state(inner, &container)
                .await
                .map_err(|error| unavailable(&container.id, error))?;
            Err(failure.into())
        }
        Report::Unable(message) => Err(unavailable("shim", message)),
    }
}

/// Finds the attempt in the table, or enters it.
fn admit(
    inner: &Inner,
    sandbox: &SandboxId,
    spec: &ContainerSpec,
) -> Result<Arc<Container>, RuntimeError> {
    if !layout::is_file_name(&spec.name) {
        return Err(RuntimeError::NotPermitted {
            message: format!("{:?} cannot be a container's name", spec.name),
        });
    }
    let id = container::id_of(sandbox, &spec.name, spec.attempt);
    let mut table = inner.table.lock();
    if let Some(existing) = table.containers.get(&id) {
        return Ok(existing.clone());
    }
    let owner = table
        .sandboxes
        .get(sandbox)
        .filter(|sandbox| sandbox.is_ready());
    let owner = owner.ok_or_else(|| RuntimeError::NotFound {
        what: format!("ready sandbox {sandbox}"),
    })?;
    let status = ContainerStatus {
        id: id.clone(),
        sandbox: sandbox.clone(),
        pod_uid: owner.record.spec.pod.uid.clone(),
        name: spec.name.clone(),
        attempt: spec.attempt,
        image: spec.image.clone(),
        state: ContainerState::Created,
        warnings: Vec::new(),
    };
    let container = Arc::new(Container::new(
        status,
        owner.directory.container(&spec.name, spec.attempt),
    ));
    table.containers.insert(id, container.clone());
    Ok(container)
}

async fn launch(
    inner: &Arc<Inner>,
    sandbox: &Arc<Sandbox>,
    container: &Arc<Container>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<Report, RuntimeError> {
    let log = prepare::plan(inner, sandbox, container, spec, options).await?;
    let mut command = watch::shim(inner, "run");
    command
        .arg(container.directory.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log);
    let mut child = command
        .spawn()
        .map_err(|error| unavailable("shim", error))?;
    let stdout = child.stdout.take();
    let read = async {
        let mut line = Vec::new();
        if let Some(stdout) = stdout {
            stdout
                .take(SHIM_REPORT_BYTES)
                .read_to_end(&mut line)
                .await?;
        }
        // The child leaves the shim behind and ends at once.
        child.wait().await?;
        io::Result::Ok(line)
    };
    let line = tokio::time::timeout(Duration::from_secs(SHIM_START_SECONDS), read).await;
    let line = line
        .map_err(|error| unavailable("shim", error))?
        .map_err(|error| unavailable("shim", error))?;
    serde_json::from_slice(&line).map_err(|error| {
        let complaint = fs::read_to_string(container.directory.shim_log()).unwrap_or_default();
        unavailable(
            "shim ended without a report",
            format!("{error} {complaint}"),
        )
    })
}
