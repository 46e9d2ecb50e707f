//! The HTTP client below `object_store`. It has our trust roots, follows no redirect, and limits
//! the size and the time of an answer. Each of its errors holds a [`Failure`].

use super::failure::{Failure, Kind, element};
use crate::limits::{FILE_BYTES, S3_ERROR_BYTES, S3_SILENCE, S3_SLOWEST_BYTES_PER_SECOND};
use futures::StreamExt as _;
use object_store::aws::AwsCredential;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, HeaderMap, HeaderValue};
use pontoon_trust::Trust;
use reqwest::{Client, StatusCode, Url, header};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, mpsc};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// Callers are threads of any kind, also those of `rustic_core`. So requests have their own runtime.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    (builder.worker_threads(1).thread_name("s3").enable_all()).build()
});

#[derive(Debug, Clone)]
pub(super) struct Transport {
    client: Client,
    /// No error shows them.
    keys: Option<Arc<AwsCredential>>,
    pub(super) silence: Duration,
    /// Replaces that header in each request.
    pub(super) authorization: Option<HeaderValue>,
    /// A deletion has only hidden its file.
    pub(super) saw_delete_marker: Arc<AtomicBool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Direct,
    /// Through the web proxy of the environment, if there is one.
    Proxied,
}

/// Blocks until a request has ended.
pub(super) fn wait<T: Send + 'static>(
    request: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    let runtime = (RUNTIME.as_ref()).map_err(|it| Failure::caused_by(Kind::Unreachable, it))?;
    let (sender, answer) = mpsc::sync_channel(1);
    runtime.spawn(async move {
        let outcome = request.await;
        let _ = sender.send(outcome);
    });
    (answer.recv()).map_err(|it| Failure::caused_by(Kind::WrongAnswer, &it))?
}

impl Route {
    pub(super) fn to(url: &str) -> Self {
        let url = Url::parse(url).ok();
        match url.as_ref().and_then(Url::host_str) {
            Some("localhost" | "127.0.0.1" | "[::1]") => Self::Direct,
            Some(host) if host.ends_with(".localhost") => Self::Direct,
            _ => Self::Proxied,
        }
    }
}

impl Transport {
    pub(super) fn new(trust: Trust, route: Route) -> Result<Self, String> {
        let mut client = Client::builder()
            .user_agent(concat!("pontoon/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(S3_SILENCE / 3)
            .tls_backend_preconfigured(trust.tls().with_no_client_auth());
        if route == Route::Direct {
            client = client.no_proxy();
        }
        let client = client.build();
        Ok(Self {
            client: client.map_err(|it| Failure::caused_by(Kind::Unreachable, &it).to_string())?,
            keys: None,
            silence: S3_SILENCE,
            authorization: None,
            saw_delete_marker: Arc::default(),
        })
    }

    pub(super) fn hiding(&self, keys: &Arc<AwsCredential>) -> Self {
        Self {
            keys: Some(Arc::clone(keys)),
            ..self.clone()
        }
    }

    async fn exchange(&self, mut request: HttpRequest) -> Result<HttpResponse, Failure> {
        if let Some(value) = self.authorization.clone() {
            request.headers_mut().insert(header::AUTHORIZATION, value);
        }
        let is_listing = (request.uri().query()).is_some_and(|it| it.contains("list-type=2"));
        let is_ranged = request.headers().contains_key(header::RANGE);
        let allowed = self.time_for(request.body().content_length());
        let answer = timeout(allowed, HttpService::call(&self.client, request)).await;
        let (mut head, body) = answer.map_err(|_| late())?.map_err(broken)?.into_parts();
        if !head.status.is_success() {
            let body = self.receive(body, S3_ERROR_BYTES).await?;
            return Err(self.refusal(head.status, &head.headers, &body));
        }
        let body = self.receive(body, FILE_BYTES).await?;
        let wrong = |why: &str| Failure::new(Kind::WrongAnswer, why);
        if body.len() as u64 > FILE_BYTES {
            return Err(wrong("it is too long"));
        }
        if head.status == StatusCode::PARTIAL_CONTENT && !is_ranged {
            return Err(wrong("only a part of the file"));
        }
        // rclone answers a range with 200. `object_store` still compares the range.
        if is_ranged && head.headers.contains_key(header::CONTENT_RANGE) {
            head.status = StatusCode::PARTIAL_CONTENT;
        }
        if is_listing {
            check_listing(&String::from_utf8_lossy(&body)).map_err(wrong)?;
        }
        let headers = &mut head.headers;
        if (headers.get("x-amz-delete-marker")).is_some_and(|it| it == "true") {
            self.saw_delete_marker.store(true, Relaxed);
        }
        // `object_store` demands these two, which a proxy may drop.
        headers.insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
        if body.is_empty() {
            headers.insert(header::ETAG, HeaderValue::from_static("\"\""));
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }

    /// It stops as soon as it has more than `limit` bytes.
    async fn receive(&self, body: HttpResponseBody, limit: u64) -> Result<Vec<u8>, Failure> {
        let (mut chunks, mut bytes, began) = (body.bytes_stream(), Vec::new(), Instant::now());
        while limit >= bytes.len() as u64 {
            let chunk = timeout(self.silence, chunks.next()).await;
            let Some(chunk) = chunk.map_err(|_| late())? else {
                break;
            };
            bytes.extend_from_slice(&chunk.map_err(broken)?);
            if began.elapsed() > self.time_for(bytes.len()) {
                return Err(Failure::new(Kind::Outage, "it answers too slowly"));
            }
        }
        // Callers keep packs in caches that count their lengths.
        bytes.shrink_to_fit();
        Ok(bytes)
    }

    fn time_for(&self, bytes: usize) -> Duration {
        self.silence + Duration::from_secs(bytes as u64 / S3_SLOWEST_BYTES_PER_SECOND)
    }

    fn refusal(&self, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Failure {
        let region = (headers.get("x-amz-bucket-region")).and_then(|it| it.to_str().ok());
        let secrets = self.keys.as_deref().map_or([""; 3], |keys| {
            let token = keys.token.as_deref().unwrap_or_default();
            [token, keys.secret_key.as_str(), keys.key_id.as_str()]
        });
        let body = String::from_utf8_lossy(body);
        Failure::of_answer(status.as_u16(), region, &body, &secrets)
    }
}

/// `object_store` takes any XML for an empty listing, and a page without a token for the last one.
/// A prune that misses a snapshot would delete its data.
fn check_listing(xml: &str) -> Result<(), &'static str> {
    let roots = ["<ListBucket", "<ListObjects"];
    if !roots.into_iter().any(|root| xml.contains(root)) {
        return Err("not a listing of S3");
    }
    let token = element(xml, "NextContinuationToken").unwrap_or_default();
    if element(xml, "IsTruncated") == Some("true") && token.is_empty() {
        return Err("a part of a listing, without a continuation token");
    }
    Ok(())
}

fn late() -> Failure {
    Failure::new(Kind::Outage, "it does not answer in time")
}

fn broken(error: HttpError) -> Failure {
    match error.kind() {
        HttpErrorKind::Connect => Failure::caused_by(Kind::Unreachable, &error),
        _ => Failure::caused_by(Kind::Outage, &error),
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // `object_store` repeats no request after this kind. It cannot read the codes of providers.
        let outcome = self.exchange(request).await;
        outcome.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
