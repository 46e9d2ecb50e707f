//! Attempts that run although the pod's machine does not know it. Two attempts of one container
//! would write to the same volumes.

use super::Driver;
use crate::metrics::runtime_call;
use pontoon_runtime::{ContainerState, ContainerStatus, RuntimeError};
use std::time::Duration;

impl Driver {
    /// The pod's `terminationGracePeriodSeconds`.
    pub(crate) fn own_grace(&self) -> Duration {
        let pod = self.snapshot().pod;
        let seconds = (pod.spec.as_ref()).and_then(|it| it.termination_grace_period_seconds);
        Duration::from_secs(seconds.and_then(|it| u64::try_from(it).ok()).unwrap_or(30))
    }

    /// Stops the running attempts of a container that `is_stray` picks by their number.
    pub(crate) async fn stop_strays(
        &self,
        container: &str,
        is_stray: impl Fn(u32) -> bool,
    ) -> Result<(), RuntimeError> {
        let runtime = &self.view.runtime;
        let runs = |it: &ContainerStatus| matches!(it.state, ContainerState::Running { .. });
        let mut strays = runtime.list().await?.containers;
        strays.retain(|it| it.pod_uid == self.view.pod.uid && it.name == container);
        strays.retain(|it| runs(it) && is_stray(it.attempt));
        for stray in strays {
            let message = format!(
                "Stopping {}: container {container} may run only once",
                stray.id
            );
            self.warn("DuplicateContainer", message, Some(container));
            let stop = runtime.stop_container(&stray.id, self.own_grace());
            if runs(&runtime_call("stop_container", stop).await?) {
                let what = format!("container {}", stray.id);
                return Err(RuntimeError::Busy { what });
            }
        }
        Ok(())
    }
}
