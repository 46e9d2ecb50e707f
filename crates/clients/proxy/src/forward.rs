//! One request, from a local client to whichever server answers it.

use crate::body::{self, Outgoing};
use crate::limits::{
    ATTEMPT, ATTEMPT_LONGEST, BODY_BYTES, DEADLINE, LARGE_BODY_BYTES, LARGE_BODY_DEADLINE, PAUSE,
    PAUSE_LONGEST, REQUESTS,
};
use crate::request::{self, Kind};
use crate::servers::{Asked, Failure, Server, Servers};
use bytes::Bytes;
use http::header::{self, HeaderName, HeaderValue};
use http::request::Parts;
use http::{HeaderMap, Method, Request, Response, StatusCode, Version};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::body::Incoming;
use pontoon_world::World;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The header under which the cluster does a write once.
const REQUEST_ID: HeaderName = HeaderName::from_static("pontoon-request-id");

/// Passes requests on.
#[derive(Debug)]
pub(crate) struct Forwarder {
    pub(crate) servers: Servers,
    pub(crate) stopping: CancellationToken,
    world: World,
    places: Semaphore,
}

/// A request that can be sent any number of times.
#[derive(Debug, Clone)]
pub(crate) struct Repeated {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Repeated {
    pub(crate) fn request(&self) -> Asked {
        let separator = if self.query.is_empty() { "" } else { "?" };
        let mut request = Request::new(body::full(self.body.clone()));
        *request.method_mut() = self.method.clone();
        // Both came in a request's URI, or were put together of such parts.
        *request.uri_mut() = format!("{}{separator}{}", self.path, self.query)
            .parse()
            .unwrap_or_default();
        *request.headers_mut() = self.headers.clone();
        request
    }
}

/// How often another server was asked, and what came of it.
#[derive(Debug)]
pub(crate) struct Tries {
    began: Instant,
    count: u32,
    slow: u32,
    /// How many of them refused the proxy's certificate.
    refused: u32,
    pause: Duration,
    last: Option<Arc<Server>>,
    failures: Vec<String>,
}

impl Tries {
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            count: 0,
            slow: 0,
            refused: 0,
            pause: PAUSE,
            last: None,
            failures: Vec::new(),
        }
    }

    /// For one server to answer.
    fn patience(&self) -> Duration {
        let patience = ATTEMPT.saturating_mul(2_u32.saturating_pow(self.slow));
        let left = (self.began + DEADLINE).saturating_duration_since(Instant::now());
        patience.min(ATTEMPT_LONGEST).min(left)
    }

    /// Ends when a request of so many bytes has waited long enough for `server`.
    async fn give_up(&self, server: &Server, bytes: usize) {
        sleep(self.patience()).await;
        while bytes >= LARGE_BODY_BYTES
            && !server.is_unhealthy()
            && self.began.elapsed() < LARGE_BODY_DEADLINE
        {
            sleep(PAUSE_LONGEST).await;
        }
    }

    /// Whether every server refused the proxy's certificate. Then nothing was done, and another try
    /// would fail too. One refusal is not enough, because the clock of that server may be wrong.
    fn is_shut_out(&self, servers: &Servers) -> bool {
        self.refused == self.count && self.count as usize >= servers.authorities().len()
    }

    /// Takes a failure; `false` when it is time to give up.
    async fn again(&mut self, servers: &Servers, server: Arc<Server>, why: String) -> bool {
        tracing::debug!(why, "another server is asked");
        // The same server says the same many times.
        if !self.failures.contains(&why) {
            self.failures.push(why);
        }
        self.count += 1;
        let all = u32::try_from(servers.authorities().len()).unwrap_or(u32::MAX);
        let anybody = servers.next(Some(&server)).is_some();
        self.last = Some(server);
        if self.is_shut_out(servers) {
            return false;
        }
        let rest = if anybody && !self.count.is_multiple_of(all.max(1)) {
            Duration::ZERO
        } else {
            self.pause
        };
        if Instant::now() + rest >= self.began + DEADLINE {
            return false;
        }
        if !rest.is_zero() {
            sleep(rest).await;
            self.pause = PAUSE_LONGEST.min(self.pause * 2);
        }
        true
    }
}

impl Forwarder {
    pub(crate) fn new(servers: Servers, world: World, stopping: CancellationToken) -> Self {
        Self {
            servers,
            stopping,
            world,
            places: Semaphore::new(REQUESTS),
        }
    }

    /// 128 random bits in hexadecimal.
    pub(crate) fn fresh_id(&self) -> Option<HeaderValue> {
        let entropy = self.world.entropy();
        HeaderValue::try_from(format!("{:016x}{:016x}", entropy.u64(), entropy.u64())).ok()
    }

    /// Answers a local client's request.
    pub(crate) async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<Outgoing> {
        let uri = request.uri();
        let query = uri.query().unwrap_or("");
        let kind = request::kind(request.method(), uri.path(), query, request.headers());
        if let Err(failure) = self.sign_in(request.headers()).await {
            return if kind == Kind::Grpc {
                unavailable(&failure)
            } else {
                failed(&failure)
            };
        }
        let mut answer = match kind {
            Kind::Grpc => self.pass(request).await,
            Kind::Upgrade => self.upgrade(request).await,
            _ => self.repeatable(request, kind).await,
        };
        if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
            without_connection(answer.headers_mut());
        }
        *answer.version_mut() = Version::default();
        answer
    }

    /// Gets the credentials for a request. It is outside the time that a server has to answer.
    async fn sign_in(&self, headers: &HeaderMap) -> Result<(), Failure> {
        let refused = |why: String| Failure {
            server: "pontoon proxy".to_owned(),
            why,
            refused: true,
        };
        let sign_in = self.servers.sign_in();
        if let Some(user) = sign_in.impersonated()
            && headers
                .keys()
                .any(|name| name.as_str().starts_with("impersonate-"))
        {
            return Err(refused(format!(
                "it acts as {user:?}, and cannot impersonate a second user"
            )));
        }
        sign_in
            .refresh()
            .await
            .map_err(|error| refused(error.to_string()))
    }

    async fn repeatable(
        self: Arc<Self>,
        request: Request<Incoming>,
        kind: Kind,
    ) -> Response<Outgoing> {
        let (parts, incoming) = request.into_parts();
        let place = self.places.acquire().await;
        let body = match Limited::new(incoming, BODY_BYTES).collect().await {
            Ok(collected) => collected.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => {
                let text = format!("the request's body has more than {BODY_BYTES} bytes");
                return status(413, "RequestEntityTooLarge", &text);
            }
            Err(error) => return status(400, "BadRequest", &error.to_string()),
        };
        let mut asked = repeated(parts, body);
        if kind == Kind::Write
            && !asked.headers.contains_key(REQUEST_ID)
            && let Some(id) = self.fresh_id()
        {
            asked.headers.insert(REQUEST_ID, id);
        }
        match kind {
            Kind::Watch => {
                drop(place);
                self.clone().watch(asked).await
            }
            Kind::Stream => match self.begun(&asked, &mut Tries::new()).await {
                Ok((_, answer)) => answer.map(body::passed),
                Err(answer) => answer,
            },
            _ => self.whole(&asked, kind).await,
        }
    }

    /// Asks until a server has answered, and whole.
    async fn whole(&self, asked: &Repeated, kind: Kind) -> Response<Outgoing> {
        let mut tries = Tries::new();
        loop {
            let (server, answer) = match self.begun(asked, &mut tries).await {
                Ok(begun) => begun,
                Err(answer)
                    if kind == Kind::Write && answer.status() == StatusCode::GATEWAY_TIMEOUT =>
                {
                    let text = format!(
                        "the write may have been done: check before you repeat it. {}",
                        tries.failures.join("; ")
                    );
                    return status(504, "Timeout", &text);
                }
                Err(answer) => return answer,
            };
            let (parts, incoming) = answer.into_parts();
            match body::held(incoming, ATTEMPT_LONGEST).await {
                Ok(body) => return Response::from_parts(parts, body),
                Err(why) => {
                    server.failed();
                    if !tries.again(&self.servers, server, why).await {
                        return gave_up(&tries);
                    }
                }
            }
        }
    }

    /// Asks until a server begins to answer.
    ///
    /// # Errors
    /// The answer to give instead.
    pub(crate) async fn begun(
        &self,
        asked: &Repeated,
        tries: &mut Tries,
    ) -> Result<(Arc<Server>, Response<Incoming>), Response<Outgoing>> {
        // A watch outlives the credentials that it began with.
        if let Err(failure) = self.sign_in(&asked.headers).await {
            return Err(failed(&failure));
        }
        loop {
            let server = self.servers.any(tries.last.as_deref());
            let asking = self.servers.ask(&server, asked.request());
            let answer = tokio::select! {
                biased;
                answer = asking => Some(answer),
                () = tries.give_up(&server, asked.body.len()) => None,
            };
            let why = match answer {
                Some(Ok(answer)) if !is_elsewhere(answer.status()) => return Ok((server, answer)),
                Some(Ok(answer)) => {
                    let why = format!("{} answered {}", server.authority, answer.status());
                    if !tries.again(&self.servers, server, why).await {
                        return Err(answer.map(body::passed));
                    }
                    continue;
                }
                Some(Err(failure)) => {
                    tries.refused += u32::from(failure.refused);
                    failure.to_string()
                }
                None => {
                    tries.slow += 1;
                    format!("{} did not answer in time", server.authority)
                }
            };
            server.failed();
            if !tries.again(&self.servers, server, why).await {
                return Err(if tries.is_shut_out(&self.servers) {
                    let why = tries.failures.last().map_or("", String::as_str);
                    status(401, "Unauthorized", why)
                } else {
                    gave_up(tries)
                });
            }
        }
    }

    /// Passes a gRPC stream on unchanged, in both directions. Its client repeats calls by itself.
    async fn pass(&self, request: Request<Incoming>) -> Response<Outgoing> {
        let (mut parts, incoming) = request.into_parts();
        let trailers = parts.headers.get(header::TE).cloned();
        without_connection(&mut parts.headers);
        if let Some(trailers) = trailers {
            parts.headers.insert(header::TE, trailers);
        }
        let server = self.servers.any(None);
        let request = Request::from_parts(parts, body::passed(incoming));
        match self.servers.ask(&server, request).await {
            Ok(answer) => answer.map(body::passed),
            Err(failure) => {
                server.failed();
                unavailable(&failure)
            }
        }
    }

    /// Passes a connection that switches protocols on as it is.
    async fn upgrade(&self, mut request: Request<Incoming>) -> Response<Outgoing> {
        let local = hyper::upgrade::on(&mut request);
        let server = self.servers.any(None);
        let (mut parts, incoming) = request.into_parts();
        parts.version = Version::HTTP_11;
        if let Ok(host) = HeaderValue::try_from(server.authority.as_str()) {
            parts.headers.insert(header::HOST, host);
        }
        let request = Request::from_parts(parts, body::passed(incoming));
        let mut answer = match self.servers.ask_alone(&server, request).await {
            Ok(answer) => answer,
            Err(failure) => {
                server.failed();
                return failed(&failure);
            }
        };
        if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
            return answer.map(body::passed);
        }
        let remote = hyper::upgrade::on(&mut answer);
        let stopping = self.stopping.clone();
        tokio::spawn(async move {
            let carried = async {
                let (local, remote) = tokio::try_join!(local, remote)?;
                let (mut local, mut remote) = (
                    hyper_util::rt::TokioIo::new(local),
                    hyper_util::rt::TokioIo::new(remote),
                );
                let carried = tokio::io::copy_bidirectional(&mut local, &mut remote).await;
                // Either end may go as it likes: that is the end of the stream.
                Ok::<_, hyper::Error>(carried.is_ok())
            };
            tokio::select! {
                () = stopping.cancelled() => {}
                ended = carried => tracing::debug!(?ended, "a stream ended"),
            }
        });
        answer.map(|_| body::empty())
    }
}

fn repeated(parts: Parts, body: Bytes) -> Repeated {
    let mut headers = parts.headers;
    without_connection(&mut headers);
    headers.remove(header::CONTENT_LENGTH);
    Repeated {
        method: parts.method,
        path: parts.uri.path().to_owned(),
        query: parts.uri.query().unwrap_or("").to_owned(),
        headers,
        body,
    }
}

fn without_connection(headers: &mut HeaderMap) {
    pontoon_routes::hop_by_hop::strip(headers);
    // HTTP/2 carries the host elsewhere.
    headers.remove(header::HOST);
    headers.remove(header::PROXY_AUTHORIZATION);
}

/// Whether another server may do better: this one accepts no requests at present, or does not know
/// the outcome.
fn is_elsewhere(code: StatusCode) -> bool {
    matches!(
        code,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT
    )
}

fn gave_up(tries: &Tries) -> Response<Outgoing> {
    let text = format!("no server answered in time: {}", tries.failures.join("; "));
    status(504, "Timeout", &text)
}

fn failed(failure: &Failure) -> Response<Outgoing> {
    let (code, reason) = if failure.refused {
        (401, "Unauthorized")
    } else {
        (503, "ServiceUnavailable")
    };
    status(code, reason, &failure.to_string())
}

/// The same for a gRPC client: an answer without a body, with status 14 (`UNAVAILABLE`) or 16
/// (`UNAUTHENTICATED`) and a percent-encoded message, as gRPC over HTTP/2 defines it.
fn unavailable(failure: &Failure) -> Response<Outgoing> {
    let message: String = failure
        .to_string()
        .bytes()
        .map(|byte| match byte {
            b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
            byte => format!("%{byte:02X}"),
        })
        .collect();
    let mut response = Response::new(body::empty());
    let headers = response.headers_mut();
    let grpc = HeaderValue::from_static("application/grpc");
    headers.insert(header::CONTENT_TYPE, grpc);
    let code = if failure.refused { "16" } else { "14" };
    headers.insert("grpc-status", HeaderValue::from_static(code));
    if let Ok(message) = HeaderValue::try_from(message) {
        headers.insert("grpc-message", message);
    }
    response
}

/// An answer of the proxy's own, as Kubernetes words them.
pub(crate) fn status(code: u16, reason: &str, message: &str) -> Response<Outgoing> {
    let object = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    });
    let mut response = Response::new(body::full(object.to_string()));
    *response.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_GATEWAY);
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}
