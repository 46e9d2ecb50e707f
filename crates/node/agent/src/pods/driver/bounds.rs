//! Limits that are not in a container's `resources`: those of the whole pod, processes and disk IO.

use super::Driver;
use crate::limits::POD_PIDS_SHARE;
use crate::pods::container;
use k8s_openapi::api::core::v1::Pod;
use pontoon_runtime::cgroup::DiskIo;
use pontoon_runtime::internal::machine;
use pontoon_runtime::{Capability, ResourceLimits, SandboxId};
use pontoon_types::quantity::Quantity;
use pontoon_types::volume::annotation;
use std::io;

/// Why a limit of a whole pod is not enforced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LimitError {
    #[error(
        "spec.resources.limits cannot be enforced: the runtime {handler} has no cgroup for a whole pod; \
                 give the containers limits whose sum fits, or use runtimeClassName: process"
    )]
    NoPodGroup { handler: String },
    #[error("the agent may not make cgroups")]
    NoGroups,
    #[error("the kernel takes no limits on disk IO: {error}")]
    Kernel { error: io::Error },
    #[error(
        "annotation {name}: \"{text:.40}\" must be a quantity from {least} to {most}, such as 500 or 20Mi"
    )]
    Annotation {
        name: String,
        text: String,
        least: u64,
        most: u64,
    },
}

impl Driver {
    pub(super) fn sandbox_limits(&self, pod: &Pod) -> ResourceLimits {
        let mut limits = container::pod_limits(pod);
        // A node that cannot limit processes warns only if somebody asked for it.
        let can = self.view.runtime.capabilities().has(Capability::PidsLimit);
        let usual = || can.then(|| machine::pids().capacity / POD_PIDS_SHARE);
        let set = self.node.pod_pids;
        limits.pids_limit = set.or_else(usual).filter(|most| *most > 0);
        limits
    }

    /// Refuses limits that the containers share where the runtime limits only each by itself.
    pub(super) fn check_shared_limits(
        &self,
        sandbox: &SandboxId,
        pod: &Pod,
    ) -> Result<(), LimitError> {
        let runtime = &self.view.runtime;
        if container::shares_limits(pod)
            && runtime.uses_files()
            && runtime.capabilities().has(Capability::MemoryLimit)
            && runtime.sandbox_group(sandbox).is_none()
        {
            return Err(LimitError::NoPodGroup {
                handler: runtime.handler().to_owned(),
            });
        }
        Ok(())
    }

    /// Brings running containers to the limits in the pod's annotations. It is repeated, because
    /// annotations change and disks are added.
    pub(crate) fn limit_disk_io(&self) {
        let failure = disk_io(&self.snapshot().pod)
            .and_then(|most| self.write_disk_io(most))
            .err()
            .map(|error| error.to_string());
        let before = std::mem::replace(&mut self.view.kept.lock().io_failure, failure.clone());
        if failure != before
            && let Some(why) = failure
        {
            self.warn("DiskIONotLimited", why, None);
        }
    }

    fn write_disk_io(&self, most: DiskIo) -> Result<(), LimitError> {
        let is_limited = most != DiskIo::default();
        let was_limited = std::mem::replace(&mut self.view.kept.lock().io_limited, is_limited);
        if !is_limited && !was_limited {
            return Ok(());
        }
        let runtime = &self.view.runtime;
        if !runtime.capabilities().has(Capability::CpuLimit) {
            return Err(LimitError::NoGroups);
        }
        let running = self.view.attempts().into_values().filter(|it| it.running);
        for group in running.filter_map(|it| runtime.container_group(&it.id)) {
            if let Err(error) = group.limit_disk_io(most)
                && !group.members().is_empty()
            {
                return Err(LimitError::Kernel { error });
            }
        }
        Ok(())
    }
}

/// The limits in a pod's annotations, or an error that names a wrong one.
pub(super) fn disk_io(pod: &Pod) -> Result<DiskIo, LimitError> {
    // Below the least, a program would hang in the kernel for hours.
    let rate = |name: &str, least: u64, most: u64| {
        let Some(text) = annotation(&pod.metadata, name) else {
            return Ok(0);
        };
        let number = text
            .parse::<Quantity>()
            .ok()
            .and_then(|it| u64::try_from(it.units()).ok());
        number
            .filter(|it| (least..=most).contains(it))
            .ok_or_else(|| LimitError::Annotation {
                name: name.to_owned(),
                text: text.to_owned(),
                least,
                most,
            })
    };
    let bytes = |name| rate(name, 100_000, 10_u64.pow(12));
    let requests = |name| rate(name, 10, 10_u64.pow(9));
    Ok(DiskIo {
        read_bytes: bytes("pontoon/disk-read-bps")?,
        written_bytes: bytes("pontoon/disk-write-bps")?,
        reads: requests("pontoon/disk-read-iops")?,
        writes: requests("pontoon/disk-write-iops")?,
    })
}
