//! What the API server counts.

use metrics::{
    Label, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use std::time::Instant;

const REQUESTS: &str = "pontoon_apiserver_requests_total";
const LATENCY: &str = "pontoon_apiserver_request_seconds";
const AUDIT_LOST: &str = "pontoon_apiserver_audit_lost_total";
const RUNNING: &str = "pontoon_apiserver_requests_running";
const WATCHES: &str = "pontoon_apiserver_watches_open";
const CONNECTIONS: &str = "pontoon_apiserver_connections_open";
const HANDSHAKES_REFUSED: &str = "pontoon_apiserver_handshakes_refused_total";
const REFUSED: &str = "pontoon_apiserver_refused_requests_total";
const REPEATED: &str = "pontoon_apiserver_repeated_requests_total";

// Dashboards and alerts that were written for Kubernetes read these.
const KUBERNETES_REQUESTS: &str = "apiserver_request_total";
const KUBERNETES_LATENCIES: [&str; 2] = [
    "apiserver_request_duration_seconds",
    "apiserver_request_sli_duration_seconds",
];

/// Describes every metric of this crate.
pub(crate) fn describe() {
    describe_counter!(REQUESTS, "Requests answered, by front and code.");
    describe_histogram!(
        LATENCY,
        "Time until a request was answered; for a stream, until it began."
    );
    describe_counter!(AUDIT_LOST, "Requests that are missing from the audit log.");
    describe_gauge!(RUNNING, "Requests that are being answered.");
    describe_gauge!(WATCHES, "Watches and streams that are open.");
    describe_gauge!(CONNECTIONS, "Connections that are open.");
    describe_counter!(HANDSHAKES_REFUSED, "TLS handshakes that failed, by reason.");
    describe_counter!(REFUSED, "Requests refused with 429, by what was full.");
    describe_counter!(
        REPEATED,
        "Writes that had been done under the same request id before."
    );
}

/// A request could not be written to the audit log.
pub(crate) fn audit_lost() {
    counter!(AUDIT_LOST).increment(1);
}

/// One request being served.
pub(crate) struct Finished {
    front: &'static str,
    started: Instant,
    _running: Open,
}

impl Finished {
    pub(crate) fn start(front: &'static str) -> Self {
        Self {
            front,
            started: Instant::now(),
            _running: Open::new(RUNNING),
        }
    }

    /// Counts it under Kubernetes' names.
    pub(crate) fn as_kubernetes(&self, mut labels: Vec<Label>, code: u16, is_stream: bool) {
        if !is_stream {
            let seconds = self.started.elapsed().as_secs_f64();
            for name in KUBERNETES_LATENCIES {
                histogram!(name, labels.clone()).record(seconds);
            }
        }
        labels.push(Label::new("code", code.to_string()));
        counter!(KUBERNETES_REQUESTS, labels).increment(1);
    }

    /// Counts it with its HTTP code.
    pub(crate) fn with(self, code: u16) {
        counter!(REQUESTS, "front" => self.front, "code" => code.to_string()).increment(1);
        histogram!(LATENCY, "front" => self.front).record(self.started.elapsed().as_secs_f64());
    }
}

/// Counts something open, for as long as it is kept.
pub(crate) struct Open(&'static str);

impl Open {
    fn new(name: &'static str) -> Self {
        gauge!(name).increment(1.0);
        Self(name)
    }

    pub(crate) fn watch() -> Self {
        Self::new(WATCHES)
    }

    pub(crate) fn connection() -> Self {
        Self::new(CONNECTIONS)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        gauge!(self.0).decrement(1.0);
    }
}

/// Counts a write that was done before.
pub(crate) fn repeated() {
    counter!(REPEATED).increment(1);
}

/// Counts a handshake that came to nothing.
pub(crate) fn handshake_refused(why: &'static str) {
    counter!(HANDSHAKES_REFUSED, "reason" => why).increment(1);
}

/// Counts a refusal.
pub(crate) fn refused(what: &'static str) {
    counter!(REFUSED, "full" => what).increment(1);
}
