//! New limits for a pod that runs.

use super::Driver;
use super::bounds::LimitError;
use crate::pods::container;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::internal::container_spec;
use pontoon_runtime::{ContainerState, ResourceLimits, RuntimeError, SandboxId};

/// Why a pod does not have its new size.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResizeError {
    #[error(transparent)]
    Limit(#[from] LimitError),
    #[error("{}", words(.0))]
    Runtime(#[from] RuntimeError),
    #[error("the sandbox is gone")]
    NoSandbox,
    #[error("container {name}: {}", words(error))]
    Container { name: String, error: RuntimeError },
}

impl Driver {
    /// The kernel keeps a container's limit below its pod's. So the pod's is lifted first and set
    /// last; those of the containers hold meanwhile.
    pub(crate) async fn resize(&self, pod: &Pod) -> Result<(), ResizeError> {
        let runtime = &self.view.runtime;
        let sandbox = self.sandbox.lock().clone().ok_or(ResizeError::NoSandbox)?;
        if container::whole(pod).is_some() {
            return self.resize_whole(&sandbox, pod).await;
        }
        let whole = container::pod_limits(pod);
        let lifted = ResourceLimits {
            cpu_limit_millis: None,
            memory_limit_bytes: None,
            ..whole.clone()
        };
        runtime.resize_sandbox(&sandbox, &lifted).await?;
        self.resize_containers(pod).await?;
        // The groups of containers that have ended can stand in the way.
        if let Err(error) = runtime.resize_sandbox(&sandbox, &whole).await {
            let message = format!(
                "only the containers have limits, not the pod: {}",
                words(&error)
            );
            self.warn("RuntimeWarning", message, None);
        }
        Ok(())
    }

    /// Limits that the containers share are never lifted. They rise before those of the containers,
    /// and fall after them.
    async fn resize_whole(&self, sandbox: &SandboxId, pod: &Pod) -> Result<(), ResizeError> {
        self.check_shared_limits(sandbox, pod)?;
        let (runtime, whole) = (&self.view.runtime, container::pod_limits(pod));
        let risen = runtime.resize_sandbox(sandbox, &whole).await;
        self.resize_containers(pod).await?;
        if risen.is_ok() {
            return Ok(());
        }
        for it in runtime.list().await?.containers {
            if it.pod_uid == self.view.pod.uid && matches!(it.state, ContainerState::Exited(_)) {
                // If its group still stands in the way, the last step says so.
                let _ = runtime
                    .resize_container(&it.id, &ResourceLimits::UNLIMITED)
                    .await;
            }
        }
        Ok(runtime.resize_sandbox(sandbox, &whole).await?)
    }

    async fn resize_containers(&self, pod: &Pod) -> Result<(), ResizeError> {
        for (name, attempt) in self.view.attempts() {
            if let Some(spec) = container_spec(pod, &name).filter(|_| attempt.running) {
                let limits = container::limits(pod, &spec);
                let resized = self
                    .view
                    .runtime
                    .resize_container(&attempt.id, &limits)
                    .await;
                resized.map_err(|error| ResizeError::Container { name, error })?;
            }
        }
        Ok(())
    }
}

fn words(error: &RuntimeError) -> String {
    match error {
        RuntimeError::Unavailable { message } => message.clone(),
        other => other.to_string(),
    }
}
