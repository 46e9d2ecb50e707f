//! What a task gives the runner.

use futures::future::BoxFuture;
use std::future::pending;
use std::time::Duration;

/// Why a step failed. The runner only logs it.
pub type StepError = Box<dyn std::error::Error + Send + Sync>;

/// Work of the leader. It may be dropped at any `await`, so it stores all that its successor needs.
#[async_trait::async_trait]
pub trait Task: Send {
    /// Reads the stored state, and does what is due.
    async fn step(&mut self) -> Result<Next, StepError>;

    /// Waits for a reason to take the next step early, including one that came during the last.
    async fn changed(&mut self) {
        pending().await
    }

    /// Ends when the settings that the task was made with have changed. The runner then drops it,
    /// even within a step, and makes another.
    fn outdated(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }
}

/// When the next step is due: at [`Task::changed`] or a time-out, but never within the pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Next {
    pub(crate) pause: Duration,
    pub(crate) timeout: Duration,
}

impl Next {
    /// At once.
    pub const NOW: Self = Self::within(Duration::ZERO);
    /// Only after a change.
    pub const ON_CHANGE: Self = Self::within(Duration::MAX);

    /// After a change, or after this time.
    pub const fn within(timeout: Duration) -> Self {
        let pause = Duration::ZERO;
        Self { pause, timeout }
    }

    /// The same, but not before this time. It bounds the task's share of a processor.
    pub const fn not_before(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }
}
