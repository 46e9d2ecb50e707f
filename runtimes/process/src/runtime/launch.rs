//! Starting a container: its directory, its control group, its shim.

use pontoon_runtime::{ContainerSpec, RuntimeError, StartOptions};
use std::fs;
use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;

use super::container::Container;
use super::sandbox::Sandbox;
use super::{Inner, prepare, unavailable, watch};
use crate::limits::{SHIM_REPORT_BYTES, SHIM_START_SECONDS};
use crate::plan::Report;

/// Starts the shim of an attempt, and waits for its report.
pub(super) async fn start(
    inner: &Arc<Inner>,
    sandbox: &Arc<Sandbox>,
    container: &Arc<Container>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<(), RuntimeError> {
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
    let report = serde_json::from_slice(&line).map_err(|error| {
        let complaint = fs::read_to_string(container.directory.shim_log()).unwrap_or_default();
        unavailable(
            "shim ended without a report",
            format!("{error} {complaint}"),
        )
    })?;
    match report {
        Report::Started | Report::Exists => Ok(()),
        Report::Failed(failure) => Err(failure.into()),
        Report::Unable(message) => Err(unavailable("shim", message)),
    }
}
