//! The record of one request. It is counted and logged when it is dropped, however it ended.

use crate::answer::Content;
use crate::client::Client;
use crate::client_limit::Slot;
use crate::hold::Visit;
use crate::limits::{LOG_TEXT_BYTES, REQUESTS_COUNT};
use crate::refusal::Refusal;
use crate::request_trace::RequestTrace;
use crate::rule::Rule;
use crate::traffic::Observation;
use http::{HeaderValue, Method, Response, Uri, request::Parts};
use serde::Serialize;
use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, atomic::Ordering::Relaxed};
use tokio::time::Instant;

/// The status of a request whose client left before the answer, as in nginx's logs.
pub(crate) const CANCELLED: u16 = 499;

pub(crate) struct Exchange {
    pub(crate) client: Arc<Client>,
    pub(crate) began: Instant,
    /// The address of the client, also behind trusted proxies.
    pub(crate) source: IpAddr,
    /// Whether the client uses TLS, also to a trusted proxy.
    pub(crate) secure: bool,
    pub(crate) host: HeaderValue,
    pub(crate) rule: Option<Arc<Rule>>,
    pub(crate) pod: Option<SocketAddr>,
    pub(crate) status: u16,
    pub(crate) bytes: usize,
    pub(crate) refusal: Option<Refusal>,
    /// The error of the last try that failed.
    pub(crate) cause: Option<String>,
    /// Whether the gateway has room for it.
    pub(crate) admitted: bool,
    /// Its place among the requests of its client.
    pub(crate) slot: Option<Slot>,
    /// Keeps its service awake.
    pub(crate) visit: Option<Visit>,
    pub(crate) observation: Observation,
    pub(crate) trace: Option<Box<RequestTrace>>,
    method: Method,
    uri: Uri,
    waits: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    client: IpAddr,
    method: Cow<'a, str>,
    host: Cow<'a, str>,
    path: Cow<'a, str>,
    status: u16,
    bytes: usize,
    seconds: f64,
    route: Option<&'a str>,
    pod: Option<SocketAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'a str>,
}

impl Exchange {
    pub(crate) fn begin(client: Arc<Client>, head: &Parts) -> Box<Self> {
        let began = Instant::now();
        let mut exchange = Box::new(Self {
            began,
            observation: Observation::new(began, client.shared.counts_traffic.load(Relaxed)),
            source: client.address,
            secure: client.server_name.is_some(),
            host: HeaderValue::from_static(""),
            rule: None,
            pod: None,
            status: CANCELLED,
            bytes: 0,
            refusal: None,
            cause: None,
            slot: None,
            visit: None,
            admitted: client.shared.requests.fetch_add(1, Relaxed) < REQUESTS_COUNT,
            trace: client.shared.makes_spans.then(|| RequestTrace::begin(head)),
            method: head.method.clone(),
            uri: head.uri.clone(),
            waits: false,
            client,
        });
        exchange.wait_for_pod(true);
        exchange
    }

    /// Notes a refusal, and gives its answer.
    pub(crate) fn refuse(&mut self, refusal: Refusal) -> Response<Content> {
        self.refusal = Some(refusal);
        Content::text(refusal.0, format!("{}: {refusal}\n", refusal.0))
    }

    /// Counts it for its route, unless that is done.
    pub(crate) fn count_traffic(&mut self, status: u16) {
        if let Some(trace) = &mut self.trace {
            trace.count(status);
        }
        if let Some(rule) = &self.rule {
            self.observation.count(rule, self.pod, status, self.refusal);
        }
    }

    pub(crate) const fn scheme(&self) -> &'static str {
        if self.secure { "https" } else { "http" }
    }

    /// Notes progress, and whose turn it is. A client is not idle while it waits for a pod.
    pub(crate) fn wait_for_pod(&mut self, waits: bool) {
        self.client.moved.store(true, Relaxed);
        if std::mem::replace(&mut self.waits, waits) != waits {
            self.client
                .waiting
                .fetch_add(if waits { 1 } else { -1 }, Relaxed);
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.wait_for_pod(false);
        self.count_traffic(CANCELLED);
        if let Some(trace) = &self.trace {
            trace.describe(self, &self.method);
        }
        let (shared, rule) = (&self.client.shared, self.rule.as_deref());
        shared.requests.fetch_sub(1, Relaxed);
        if self.status == CANCELLED {
            self.client.cancel();
        }
        let took = self.began.elapsed();
        rule.map_or(&shared.unrouted, |rule| &rule.counts)
            .add(self.status, took);
        let failed = self
            .refusal
            .is_some_and(|refusal| refusal.0.is_server_error());
        let wanted = rule.and_then(|rule| rule.options.access_log);
        if wanted.unwrap_or(shared.logs_all || failed)
            && let Some(log) = &shared.log
        {
            log.write(&Line {
                time: format!("{:.3}", jiff::Timestamp::now()),
                client: self.source,
                method: short(self.method.as_str().as_bytes()),
                host: short(self.host.as_bytes()),
                // Queries often hold secrets.
                path: short(self.uri.path().as_bytes()),
                status: self.status,
                bytes: self.bytes,
                seconds: took.as_micros() as f64 / 1e6,
                route: rule.map(|rule| rule.source.as_str()),
                pod: self.pod,
                error: self.refusal.map(|refusal| refusal.1),
                cause: self.cause.as_deref(),
            });
        }
    }
}

fn short(text: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&text[..text.len().min(LOG_TEXT_BYTES)])
}
