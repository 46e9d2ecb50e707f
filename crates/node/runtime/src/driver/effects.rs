//! Work on the node that the steps of several back ends do.

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

use crate::RuntimeError;
use crate::cgroup::Group;
use crate::limits::CGROUP_REMOVE_PAUSE;

/// A failure of the node that may pass.
pub fn unavailable(what: impl Display, error: impl Display) -> RuntimeError {
    let message = format!("{what}: {error}");
    RuntimeError::Unavailable { message }
}

/// Runs work where it may block. A caller who gives up does not interrupt it.
///
/// # Errors
/// [`RuntimeError::Unavailable`] if it panics.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, RuntimeError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| unavailable("file work", error))
}

/// As [`crate::tree::remove`], for a task.
///
/// # Errors
/// [`RuntimeError::Unavailable`].
pub async fn remove_directory(path: &Path) -> Result<(), RuntimeError> {
    let owned = path.to_owned();
    let removed = blocking(move || crate::tree::remove(&owned)).await?;
    removed.map_err(|error| unavailable(path.display(), error))
}

/// Removes a control group whose processes have ended. The kernel may count them a while longer.
pub async fn remove_group(group: Group, patience: Duration) {
    let begun = Instant::now();
    while !group.remove() {
        if begun.elapsed() >= patience {
            return tracing::warn!(?group, "a cgroup is left behind");
        }
        sleep(CGROUP_REMOVE_PAUSE).await;
    }
}
