//! How far a pull is: a channel beside [`Runtime::pull_image`](crate::Runtime::pull_image).
//!
//! The caller wraps the call in [`observe`]. The runtime calls [`report`] anywhere inside that
//! future. Work that runs in another task, or for several callers, has an [`observe`] of its own,
//! and each caller waits for it with [`relay`].
//!
//! A runtime reports only if it asks a registry. So a call without a report has fetched nothing,
//! or its runtime does not report.

use std::fmt;
use std::pin::pin;
use tokio::sync::watch;

tokio::task_local! {
    static OBSERVED: watch::Sender<Option<Progress>>;
}

/// The step that a pull is at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// The registry is asked which image the name means.
    Resolving,
    /// The layers that the node lacks are downloaded.
    Downloading {
        /// Their bytes that have arrived.
        done_bytes: u64,
        /// All their bytes, if the runtime knows them.
        total_bytes: Option<u64>,
    },
    /// The layers are unpacked.
    Unpacking,
    /// The image is on the node.
    Pulled {
        /// Its size, as the runtime lists it.
        size_bytes: u64,
    },
}

/// The latest report of some work; `None` before the first. It stays readable after the work.
pub type Observer = watch::Receiver<Option<Progress>>;

/// Tells the innermost [`observe`] around the caller, if there is one.
pub fn report(progress: Progress) {
    let _ = OBSERVED.try_with(|latest| {
        latest.send_if_modified(|known| known.replace(progress) != Some(progress))
    });
}

/// The same work, and the reports that it makes.
pub fn observe<F: Future>(work: F) -> (impl Future<Output = F::Output>, Observer) {
    let (latest, observer) = watch::channel(None);
    (OBSERVED.scope(latest, work), observer)
}

/// Waits for work that is observed elsewhere, and repeats its reports as the caller's own.
pub async fn relay<F: Future>(work: F, mut observer: Observer) -> F::Output {
    let repeat = |observer: &mut Observer| {
        let latest = *observer.borrow_and_update();
        latest.into_iter().for_each(report);
    };
    let mut work = pin!(work);
    loop {
        repeat(&mut observer);
        tokio::select! {
            biased;
            output = &mut work => {
                repeat(&mut observer);
                return output;
            }
            Ok(()) = observer.changed() => {}
        }
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let megabytes = |bytes: u64| bytes as f64 / 1e6;
        match *self {
            Self::Resolving => f.write_str("asking the registry"),
            Self::Downloading {
                done_bytes,
                total_bytes: Some(total_bytes @ 1..),
            } => {
                let done_bytes = done_bytes.min(total_bytes);
                let percent = u128::from(done_bytes) * 100 / u128::from(total_bytes);
                let (done, total) = (megabytes(done_bytes), megabytes(total_bytes));
                write!(f, "{done:.1} of {total:.1} MB ({percent}%)")
            }
            Self::Downloading { done_bytes, .. } => {
                write!(f, "{:.1} MB so far", megabytes(done_bytes))
            }
            Self::Unpacking => f.write_str("unpacking"),
            Self::Pulled { .. } => f.write_str("done"),
        }
    }
}
