//! New limits for a pod that runs.

use super::Driver;
use crate::pods::container;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::internal::container_spec;
use pontoon_runtime::{ContainerState, ResourceLimits, RuntimeError, SandboxId};

impl Driver {
    /// The kernel keeps a container's limit below its pod's. So the pod's is lifted first and set
    /// last; those of the containers hold meanwhile.
    pub(crate) async fn resize(&self, pod: &Pod) -> Result<(), String> {
        let runtime = &self.view.runtime;
        let sandbox = self.sandbox.lock().clone().ok_or("the sandbox is gone")?;
        if container::whole(pod).is_some() {
            return self.resize_whole(&sandbox, pod).await;
        }
        let whole = container::pod_limits(pod);
        let lifted = ResourceLimits {
            cpu_limit_millis: None,
            memory_limit_bytes: None,
            ..whole.clone()
        };
        runtime
            .resize_sandbox(&sandbox, &lifted)
            .await
            .map_err(words)?;
        self.resize_containers(pod).await?;
        // The groups of containers that have ended can stand in the way.
        if let Err(error) = runtime.resize_sandbox(&sandbox, &whole).await {
            let message = format!(
                "only the containers have limits, not the pod: {}",
                words(error)
            );
            self.warn("RuntimeWarning", message, None);
        }
        Ok(())
    }

    /// Limits that the containers share are never lifted. They rise before those of the containers,
    /// and fall after them.
    async fn resize_whole(&self, sandbox: &SandboxId, pod: &Pod) -> Result<(), String> {
        self.check_shared_limits(sandbox, pod)?;
        let (runtime, whole) = (&self.view.runtime, container::pod_limits(pod));
        let risen = runtime.resize_sandbox(sandbox, &whole).await;
        self.resize_containers(pod).await?;
        if risen.is_ok() {
            return Ok(());
        }
        for it in runtime.list().await.map_err(words)?.containers {
            if it.pod_uid == self.view.pod.uid && matches!(it.state, ContainerState::Exited(_)) {
                // If its group still stands in the way, the last step says so.
                let _ = runtime
                    .resize_container(&it.id, &ResourceLimits::UNLIMITED)
                    .await;
            }
        }
        runtime.resize_sandbox(sandbox, &whole).await.map_err(words)
    }

    async fn resize_containers(&self, pod: &Pod) -> Result<(), String> {
        for (name, attempt) in self.view.attempts() {
            if let Some(spec) = container_spec(pod, &name).filter(|_| attempt.running) {
                let limits = container::limits(pod, &spec);
                let resized = self
                    .view
                    .runtime
                    .resize_container(&attempt.id, &limits)
                    .await;
                resized.map_err(|error| format!("container {name}: {}", words(error)))?;
            }
        }
        Ok(())
    }
}

fn words(error: RuntimeError) -> String {
    match error {
        RuntimeError::Unavailable { message } => message,
        other => other.to_string(),
    }
}
