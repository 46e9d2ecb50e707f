//! Counts what became of the requests of each route. The agent takes the counts, and keeps windows.
//!
//! Latency ends when the response begins, so downloads, streams and tunnels are not slow.
//! A request counts once. A success waits for its body, which may still fail.
//! Counters take no lock, and allocate only for the first request with a new outcome.

use crate::exchange::CANCELLED;
use crate::limits::{OUTCOME_IDLE_TAKES_COUNT, OUTCOMES_COUNT, SLOW_RESPONSE_TIME};
use crate::refusal::Refusal;
use crate::rule::Rule;
use crate::upload::Upload;
use arc_swap::ArcSwap;
use http::{HeaderMap, Response, StatusCode, Version};
use pontoon_routes::Target;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// The counts of each route since they were last taken.
pub type TrafficSamples = Vec<(RouteKey, Vec<OutcomeCount>)>;

/// A route, and one of its Services.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RouteKey {
    /// As `Kind/namespace/name`.
    pub route: String,
    /// Its namespace and name. `None` for requests that a filter answers.
    pub service: Option<(String, String)>,
}

/// What became of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Outcome {
    /// The pod that was tried last.
    pub pod: Option<IpAddr>,
    /// 200 stands for all below 400. A body that is cut off makes that 502, and one that stalls 504.
    pub status: u16,
    /// How soon the response began, or the client left.
    pub latency: Latency,
    /// Set if the gateway made the 502 itself. An older gateway does not say.
    #[serde(default)]
    pub bad_gateway: Option<BadGateway>,
}

/// Why the gateway got no answer from a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BadGateway {
    /// The pod's certificate failed the check.
    Untrusted,
    /// No pod accepted a connection.
    Unreachable,
    /// What came back is not HTTP, or ends early.
    Broken,
}

impl BadGateway {
    const ALL: [(Refusal, Self); 3] = [
        (Refusal::UNTRUSTED, Self::Untrusted),
        (Refusal::UNREACHABLE, Self::Unreachable),
        (Refusal::BROKEN, Self::Broken),
    ];

    fn of(refusal: Refusal) -> Option<Self> {
        Self::ALL.iter().find(|it| it.0 == refusal).map(|it| it.1)
    }

    /// For `pontoon why`.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Untrusted => Refusal::UNTRUSTED.1,
            Self::Unreachable => Refusal::UNREACHABLE.1,
            Self::Broken => {
                "the pod closed the connection without a valid answer, as one does that crashes or expects TLS on that port"
            }
        }
    }
}

/// How long a client waited for the start of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Latency {
    /// The request woke its Deployment, or the client was still sending.
    Unmeasured,
    /// At most a second.
    Fast,
    /// Longer.
    Slow,
}

/// The requests with one outcome.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct OutcomeCount {
    /// What became of them.
    pub outcome: Outcome,
    /// How many they were.
    pub requests: u64,
    /// The sum of their latencies.
    pub micros: u64,
}

/// The counters of all routes. They outlive changes of the table.
#[derive(Default)]
pub(crate) struct Traffic(BTreeMap<RouteKey, Arc<OutcomeCounters>>);

#[derive(Default)]
pub(crate) struct OutcomeCounters(ArcSwap<BTreeMap<Outcome, Arc<Counter>>>);

#[derive(Default)]
struct Counter {
    requests: AtomicU64,
    micros: AtomicU64,
    idle_takes: AtomicU32,
}

/// What is known of a request until it is counted.
pub(crate) struct Observation {
    /// The position of its backend in the rule, once it has passed all filters.
    pub(crate) backend: Option<usize>,
    /// When the wait began. `None` while a wait is no fault of the backend.
    pub(crate) since: Option<Instant>,
    pub(crate) upload: Upload,
    /// A limit on its client refused it. That is no error, though nginx's status for it is 503.
    pub(crate) is_limited: bool,
    phase: Phase,
}

#[derive(Clone, Copy)]
enum Phase {
    Head,
    Body {
        began: Instant,
        waited: Option<Duration>,
    },
    Done,
}

impl Outcome {
    /// Whether it is a server error, or the client gave up after a long wait.
    #[must_use]
    pub fn is_error(self) -> bool {
        self.status >= 500 || (self.status == CANCELLED && self.latency == Latency::Slow)
    }
}

impl Traffic {
    pub(crate) fn counters(
        &mut self,
        route: &str,
        target: Option<&Target>,
    ) -> Arc<OutcomeCounters> {
        let key = RouteKey {
            route: route.to_owned(),
            service: target.map(|it| (it.namespace.clone(), it.service.clone())),
        };
        Arc::clone(self.0.entry(key).or_default())
    }

    pub(crate) fn take(&mut self) -> TrafficSamples {
        let mut samples = Vec::new();
        self.0.retain(|key, counters| {
            let is_used = Arc::strong_count(counters) > 1;
            let counts = counters.take();
            if !counts.is_empty() {
                samples.push((key.clone(), counts));
            }
            is_used
        });
        samples
    }
}

impl OutcomeCounters {
    fn add(&self, mut outcome: Outcome, waited: Duration) {
        loop {
            let all = self.0.load();
            if let Some(counter) = all.get(&outcome) {
                counter.micros.fetch_add(waited.as_micros() as u64, Relaxed);
                counter.requests.fetch_add(1, Relaxed);
                return;
            }
            if all.len() >= OUTCOMES_COUNT && outcome.pod.is_some() {
                outcome.pod = None;
                continue;
            }
            self.0.rcu(|all| {
                let mut all = BTreeMap::clone(all);
                all.entry(outcome).or_default();
                all
            });
        }
    }

    fn take(&self) -> Vec<OutcomeCount> {
        let (all, mut counts) = (self.0.load_full(), Vec::new());
        for (outcome, counter) in all.iter() {
            let requests = counter.requests.swap(0, Relaxed);
            if requests == 0 {
                counter.idle_takes.fetch_add(1, Relaxed);
                continue;
            }
            counter.idle_takes.store(0, Relaxed);
            counts.push(OutcomeCount {
                outcome: *outcome,
                requests,
                micros: counter.micros.swap(0, Relaxed),
            });
        }
        // A request that ends an idle time at this very moment is lost. A lock would cost all.
        if all.values().any(|it| it.is_idle()) {
            self.0.rcu(|all| {
                let mut all = BTreeMap::clone(all);
                all.retain(|_, it| !it.is_idle());
                all
            });
        }
        counts
    }
}

impl Counter {
    fn is_idle(&self) -> bool {
        self.idle_takes.load(Relaxed) >= OUTCOME_IDLE_TAKES_COUNT
    }
}

impl Observation {
    pub(crate) fn new(began: Instant, is_wanted: bool) -> Self {
        Self {
            backend: None,
            since: Some(began),
            upload: Upload::empty(),
            is_limited: false,
            phase: if is_wanted { Phase::Head } else { Phase::Done },
        }
    }

    /// Measures the latency, unless that is done.
    pub(crate) fn end_wait(&mut self) {
        let upload = std::mem::replace(&mut self.upload, Upload::empty());
        if matches!(self.phase, Phase::Head) {
            let began = Instant::now();
            let since = self.since.and_then(|it| upload.pod_turn_since(it));
            let waited = since.map(|it| began - it);
            self.phase = Phase::Body { began, waited };
        }
    }

    /// When the response began, if the count waits for its body.
    pub(crate) const fn body_began(&self) -> Option<Instant> {
        match self.phase {
            Phase::Body { began, .. } => Some(began),
            Phase::Head | Phase::Done => None,
        }
    }

    /// Only the first call counts.
    pub(crate) fn count(
        &mut self,
        rule: &Rule,
        pod: Option<SocketAddr>,
        status: u16,
        refusal: Option<Refusal>,
    ) {
        self.end_wait();
        let Phase::Body { waited, .. } = std::mem::replace(&mut self.phase, Phase::Done) else {
            return;
        };
        let outcome = Outcome {
            // Without a backend, it is the pod of an authentication server.
            pod: self.backend.and(pod).map(|it| it.ip()),
            status: match status {
                _ if self.is_limited => 429,
                0..400 => 200,
                _ => status.min(599),
            },
            latency: match waited {
                None => Latency::Unmeasured,
                Some(time) if time > SLOW_RESPONSE_TIME => Latency::Slow,
                Some(_) => Latency::Fast,
            },
            bad_gateway: refusal.and_then(BadGateway::of),
        };
        rule.traffic(self.backend)
            .add(outcome, waited.unwrap_or_default());
    }
}

/// The status of a response. A gRPC call that fails before its first message has its code in the
/// headers.
pub(crate) fn effective_status<B>(request: Version, response: &Response<B>) -> u16 {
    if request != Version::HTTP_2 || response.status() != StatusCode::OK {
        return response.status().as_u16();
    }
    grpc_status(response.headers())
}

/// The status that `google/rpc/code.proto` gives a call's code, or 400 for a caller's error.
pub(crate) fn grpc_status(fields: &HeaderMap) -> u16 {
    match fields.get("grpc-status").map(|it| it.as_bytes()) {
        None | Some(b"0") => 200,
        Some(b"2" | b"13" | b"15") => 500,
        Some(b"12") => 501,
        Some(b"14") => 503,
        Some(b"4") => 504,
        Some(_) => 400,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_to_too_many_pods_still_count_and_idle_counters_go() {
        let counters = OutcomeCounters::default();
        for number in 0..2 * OUTCOMES_COUNT as u32 {
            let outcome = Outcome {
                pod: Some(number.to_be_bytes().into()),
                status: 200,
                latency: Latency::Fast,
                bad_gateway: None,
            };
            counters.add(outcome, Duration::ZERO);
        }
        let counts = counters.take();
        assert_eq!(counts.len(), OUTCOMES_COUNT + 1);
        assert_eq!(counts[0].requests, OUTCOMES_COUNT as u64);
        for _ in 0..OUTCOME_IDLE_TAKES_COUNT {
            assert!(counters.take().is_empty());
        }
        assert!(counters.0.load().is_empty());
    }

    #[test]
    fn a_grpc_code_counts_as_its_status() {
        for (code, status) in [(0_u16, 200), (5, 400), (13, 500), (14, 503)] {
            let mut response = Response::new(());
            response.headers_mut().insert("grpc-status", code.into());
            assert_eq!(effective_status(Version::HTTP_2, &response), status);
        }
    }
}
