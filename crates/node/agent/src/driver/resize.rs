//! New limits for a pod that runs.

use super::Driver;
use crate::container;
use k8s_openapi::api::core::v1::Pod;
use pontoon_runtime::{ResourceLimits, RuntimeError};

impl Driver {
    /// The kernel keeps a container's limit below its pod's. So the pod's is lifted first and set
    /// last; those of the containers hold meanwhile.
    pub(crate) async fn resize(&self, pod: &Pod) -> Result<(), String> {
        let runtime = &self.view.runtime;
        let sandbox = self.sandbox.lock().clone().ok_or("the sandbox is gone")?;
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
        for (name, attempt) in self.view.attempts() {
            if let Some(spec) = Self::container_spec(pod, &name).filter(|_| attempt.running) {
                let resized = runtime
                    .resize_container(&attempt.id, &container::limits(&spec))
                    .await;
                resized.map_err(|error| format!("container {name}: {}", words(error)))?;
            }
        }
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
}

fn words(error: RuntimeError) -> String {
    match error {
        RuntimeError::Unavailable { message } => message,
        other => other.to_string(),
    }
}
