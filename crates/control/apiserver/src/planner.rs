//! The port through which `plan` learns what the control loop would make of a transaction.
//!
//! The verb layer knows what would be written; which pods come and go because of it is the
//! controllers' and the scheduler's to say, which this crate does not know.

use pontoon_state::{Transaction, View};

pub use pontoon_api::forecast::{Fate, Forecast, PodForecast};

/// Foretells what would become of pods.
pub trait Planner: Send + Sync + 'static {
    /// Follows a transaction, applied on top of `view`, to where controllers and scheduler would
    /// leave the cluster. Works for as long as its implementation's limits allow, on the thread it
    /// is called from.
    fn forecast(&self, view: &View, transaction: Transaction) -> Forecast;
}
