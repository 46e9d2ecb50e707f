//! How far an operation is, and the way to stop it.

use rustic_core::{ProgressBars, ProgressType, RusticProgress};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// Follows one operation. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    done: AtomicU64,
    total: AtomicU64,
    cancelled: AtomicBool,
}

/// Gives `rustic_core` its progress bars.
#[derive(Debug)]
pub(crate) struct Bars(pub(crate) Progress);

/// One pass over the data. The furthest pass counts, so that progress never goes back.
#[derive(Debug)]
struct Pass {
    progress: Progress,
    done: AtomicU64,
}

impl Progress {
    /// The bytes that are done.
    #[must_use]
    pub fn done_bytes(&self) -> u64 {
        self.0.done.load(Relaxed)
    }

    /// All bytes, or zero while their number is unknown.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        match self.0.total.load(Relaxed) {
            0 => 0,
            total => total.max(self.done_bytes()),
        }
    }

    /// Makes the operation end soon, with [`Error::Cancelled`](crate::Error::Cancelled).
    pub fn cancel(&self) {
        self.0.cancelled.store(true, Relaxed);
    }

    /// Whether [`Self::cancel`] was called.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.0.cancelled.load(Relaxed)
    }

    pub(crate) fn set_total(&self, bytes: u64) {
        self.0.total.store(bytes, Relaxed);
    }

    pub(crate) fn add(&self, bytes: u64) {
        self.0.done.fetch_add(bytes, Relaxed);
    }
}

impl ProgressBars for Bars {
    fn progress(&self, kind: ProgressType, _: &str) -> rustic_core::Progress {
        match kind {
            ProgressType::Bytes => rustic_core::Progress::new(Pass {
                progress: self.0.clone(),
                done: AtomicU64::new(0),
            }),
            ProgressType::Spinner | ProgressType::Counter => rustic_core::Progress::hidden(),
        }
    }
}

impl RusticProgress for Pass {
    fn is_hidden(&self) -> bool {
        false
    }

    fn set_length(&self, bytes: u64) {
        self.progress.set_total(bytes);
    }

    fn set_title(&self, _: &str) {}

    fn inc(&self, bytes: u64) {
        let done = self.done.fetch_add(bytes, Relaxed).saturating_add(bytes);
        self.progress.0.done.fetch_max(done, Relaxed);
    }

    fn finish(&self) {}
}
