//! What the leader counts of replicated volumes.

use metrics::{counter, describe_counter, describe_gauge, gauge};

const REPLICATED: &str = "pontoon_replication_volumes";
const PROMOTIONS: &str = "pontoon_replication_promotions_total";

/// Gives the metrics their help texts.
pub fn describe_metrics() {
    describe_gauge!(REPLICATED, "Replicated volumes by state, on the leader.");
    describe_counter!(PROMOTIONS, "Changes of a volume's primary, by cause.");
}

pub(crate) fn promoted(cause: &'static str) {
    counter!(PROMOTIONS, "cause" => cause).increment(1);
}

/// Counts a replicated volume in a state for as long as it is kept.
pub(crate) struct CountedVolume(&'static str);

impl CountedVolume {
    pub(crate) fn new(state: &'static str) -> Self {
        gauge!(REPLICATED, "state" => state).increment(1.0);
        Self(state)
    }
}

impl Drop for CountedVolume {
    fn drop(&mut self) {
        gauge!(REPLICATED, "state" => self.0).decrement(1.0);
    }
}
