//! Starting a container: its directory, its control group, its shim.

use pontoon_runtime::{ContainerSpec, RuntimeError, StartOptions};
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

use super::container::Container;
use super::sandbox::Sandbox;
use super::{Inner, prepare, unavailable, zygote};
use crate::cgroup::quota_micros;
use crate::limits::{SHIM_REPORT_BYTES, SHIM_START_CPU_SECONDS, SHIM_START_SECONDS};
use crate::plan::Report;

/// Starts the shim of an attempt, and waits for its report.
pub(super) async fn start(
    inner: &Arc<Inner>,
    sandbox: &Arc<Sandbox>,
    container: &Arc<Container>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<(), RuntimeError> {
    let patience = start_timeout(spec.limits.cpu_limit_millis);
    prepare::plan(inner, sandbox, container, spec, options).await?;
    let (inner, directory) = (inner.clone(), container.directory.clone());
    let read = async {
        let fork = move || zygote::fork(&inner, directory.path());
        let pipe = pipe::Receiver::from_owned_fd(tokio::task::spawn_blocking(fork).await??)?;
        let mut line = Vec::new();
        pipe.take(SHIM_REPORT_BYTES).read_to_end(&mut line).await?;
        io::Result::Ok(line)
    };
    let line = tokio::time::timeout(patience, read).await;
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

/// A container is set up inside its cgroup, so its cpu limit throttles the start.
fn start_timeout(cpu_limit_millis: Option<u64>) -> Duration {
    let throttled = cpu_limit_millis.map_or(0, |millis| {
        SHIM_START_CPU_SECONDS * quota_micros(1000) / quota_micros(millis)
    });
    Duration::from_secs(SHIM_START_SECONDS.max(throttled))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_cpu_limit_lengthens_the_start_timeout_up_to_the_kernels_smallest_quota() {
        let seconds = [None, Some(500), Some(20), Some(1)].map(|it| start_timeout(it).as_secs());
        assert_eq!(seconds, [30, 30, 150, 300]);
    }
}
