//! How work waits for a target that fails. Each call for a file is repeated, so nothing that was
//! done is lost. Nodes and servers have the same schedule.

use crate::limits::{CANCEL_POLL, TARGET_PATIENCE, TARGET_PAUSES};
use crate::{Progress, StoreError};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The latest error of the calls that wait. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Outage(Arc<Mutex<Weak<String>>>);

/// The attempts of one call. Its error leaves the [`Outage`] when it is dropped.
#[derive(Debug)]
pub struct Backoff {
    outage: Outage,
    error: Arc<String>,
    since: Option<Instant>,
    pause: Duration,
}

/// Asks a target to wait.
#[derive(Debug, Clone)]
pub struct Patience {
    /// Cancelling it ends the wait.
    pub progress: Progress,
    /// Hears the first error of each call that waits.
    pub on_wait: fn(&StoreError),
}

/// Whether and how the calls of a target are repeated.
#[derive(Clone, Default)]
pub(super) struct Retry {
    pub(super) patience: Option<Patience>,
    pub(super) outage: Outage,
}

impl Outage {
    /// Empty if no call waits.
    #[must_use]
    pub fn error(&self) -> String {
        let error = self.0.lock().upgrade();
        error.map(Arc::unwrap_or_clone).unwrap_or_default()
    }

    /// For a new call.
    #[must_use]
    pub fn backoff(&self) -> Backoff {
        Backoff {
            outage: self.clone(),
            error: Arc::default(),
            since: None,
            pause: Duration::ZERO,
        }
    }
}

impl Backoff {
    /// The pause after an attempt that `began` then and has failed, or `None` to give up.
    pub fn failed(&mut self, began: Instant, error: &str) -> Option<Duration> {
        let error = Arc::new(error.to_owned());
        *self.outage.0.lock() = Arc::downgrade(&error);
        self.error = error;
        self.pause = (self.pause * 2).clamp(TARGET_PAUSES.0, TARGET_PAUSES.1);
        let waited = began.duration_since(*self.since.get_or_insert(began));
        (waited <= TARGET_PATIENCE).then_some(self.pause)
    }
}

impl Retry {
    /// With patience, it repeats `call` while that is [`StoreError::Unavailable`].
    pub(super) fn run<T>(&self, call: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let Some(Patience { progress, on_wait }) = &self.patience else {
            return call();
        };
        let mut backoff = self.outage.backoff();
        while !progress.is_cancelled() {
            let began = Instant::now();
            let error = match call() {
                Err(error @ StoreError::Unavailable(_)) => error,
                outcome => return outcome,
            };
            if backoff.error.is_empty() {
                on_wait(&error);
            }
            let end = Instant::now() + backoff.failed(began, &error.to_string()).ok_or(error)?;
            while Instant::now() < end && !progress.is_cancelled() {
                std::thread::sleep(CANCEL_POLL);
            }
        }
        Err(StoreError::Unavailable("it was cancelled".to_owned()))
    }
}
