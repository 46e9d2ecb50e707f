//! What the node service counts. Released names stay the API server's.

use metrics::{counter, describe_counter, describe_gauge, gauge};

const EVENTS_DROPPED: &str = "pontoon_apiserver_events_dropped_total";
const SESSIONS: &str = "pontoon_apiserver_sessions_open";

pub(crate) fn describe() {
    pontoon_volume_control::internal::describe_metrics();
    describe_counter!(EVENTS_DROPPED, "Normal events of nodes that were too many.");
    describe_gauge!(SESSIONS, "Sessions of agents that are open.");
}

pub(crate) fn event_dropped() {
    counter!(EVENTS_DROPPED).increment(1);
}

/// Counts a session for as long as it is kept.
pub(crate) struct OpenSession(());

impl OpenSession {
    pub(crate) fn new() -> Self {
        gauge!(SESSIONS).increment(1.0);
        Self(())
    }
}

impl Drop for OpenSession {
    fn drop(&mut self) {
        gauge!(SESSIONS).decrement(1.0);
    }
}
