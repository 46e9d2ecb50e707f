//! Logs, the metrics registry, traces and health checks.
//!
//! Each crate uses the macros of `tracing` and `metrics` directly. This crate sends the results to
//! their destination. The program sets it up once with [`start`]. The crate knows nothing of
//! Pontoon's other parts. The names of a crate's metrics are in the `metrics.rs` of that crate.
//!
//! It has no HTTP server. [`Metrics::render`] and [`Health::report`] return texts, and the API
//! server sends them.
//!
//! Invariants:
//! - no configuration has a `Default`, so the program must choose every value;
//! - telemetry never stops the program or slows it down for long: when the trace queue is full or
//!   the collector does not answer, spans are dropped.

pub mod health;
mod histogram;
pub mod log;
pub mod metrics;
mod process;
pub mod seldom;
pub mod trace;

pub use health::Health;
pub use histogram::Histogram;
pub use metrics::Metrics;
pub use seldom::Seldom;

#[doc(hidden)]
pub mod internal {
    pub use crate::metrics::register_collector;
}

use opentelemetry::trace::TracerProvider as _;
use tracing_subscriber::{Layer as _, layer::SubscriberExt as _, util::SubscriberInitExt as _};

/// Why telemetry could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The filter is not valid. The text says where the error is.
    #[error("log filter {filter:?} is not valid")]
    Filter {
        /// The filter as it was given.
        filter: String,
        /// The error.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
    /// The address of the collector is not usable.
    #[error(transparent)]
    Trace(#[from] trace::ExportError),
    /// Another subscriber is set already.
    #[error("telemetry was already started")]
    Twice(#[source] tracing_subscriber::util::TryInitError),
}

/// Writes logs to standard error. If `export` is given, it also sends spans to the collector.
///
/// Call it once, and inside a tokio runtime if `export` is given. Keep the guard until the end:
/// waiting spans are sent when it is dropped.
///
/// # Errors
/// See [`StartError`].
pub fn start(
    log: &log::Config,
    export: Option<&trace::Config>,
) -> Result<trace::Guard, StartError> {
    let filter = log.filter()?;
    let provider = export.map(trace::Config::provider).transpose()?;
    let spans = provider.as_ref().map(|provider| {
        tracing_opentelemetry::layer()
            .with_tracer(provider.tracer("pontoon"))
            .with_filter(trace::filter())
    });
    tracing_subscriber::registry()
        .with(log.layer().with_filter(filter))
        .with(spans)
        .try_init()
        .map_err(StartError::Twice)?;
    Ok(trace::Guard::new(provider))
}
