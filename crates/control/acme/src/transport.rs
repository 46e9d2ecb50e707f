//! HTTPS to one authority, and to no other host.

use crate::Authority;
use crate::failure::Failure;
use crate::limits::{ANSWER_BYTES, REQUEST_TIMEOUT, WEEK};
use bytes::{Bytes, BytesMut};
use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use pontoon_trust::offering_http;
use reqwest::{Client, ClientBuilder, Url, redirect};
use std::sync::Arc;

type Request = http::Request<BodyWrapper<Bytes>>;
type Trouble = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Transport {
    client: Client,
    directory: Url,
    /// The header `Retry-After` of the last refusal.
    retry_after: Arc<Mutex<Option<String>>>,
}

/// A client that follows no redirect.
pub(crate) fn client() -> ClientBuilder {
    // The library takes its cryptography from the process.
    let _ = pontoon_trust::internal::provider().install_default();
    Client::builder()
        .timeout(REQUEST_TIMEOUT)
        .redirect(redirect::Policy::none())
}

pub(crate) async fn body(answer: &mut reqwest::Response) -> Result<Bytes, Trouble> {
    let mut body = BytesMut::new();
    while let Some(chunk) = answer.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_BYTES {
            return Err(format!("the answer exceeds {ANSWER_BYTES} bytes").into());
        }
    }
    Ok(body.freeze())
}

impl Transport {
    pub(crate) fn new(authority: &Authority) -> Result<Self, Failure> {
        let mut builder = client();
        if matches!(
            authority.directory.host_str(),
            Some("localhost" | "127.0.0.1" | "[::1]")
        ) {
            builder = builder.no_proxy();
        }
        if let Some(roots) = authority.roots.clone() {
            let tls = offering_http(roots.tls().with_no_client_auth());
            builder = builder.tls_backend_preconfigured(tls);
        }
        Ok(Self {
            client: builder.build()?,
            directory: authority.directory.clone(),
            retry_after: Arc::default(),
        })
    }

    /// Until when the authority has asked to be left alone.
    pub(crate) fn retry_at(&self, now: Timestamp) -> Option<Timestamp> {
        let text = self.retry_after.lock().clone()?;
        let wait = match text.parse() {
            Ok(seconds) => SignedDuration::from_secs(seconds),
            Err(_) => jiff::fmt::rfc2822::parse(&text)
                .ok()?
                .timestamp()
                .duration_since(now),
        };
        now.checked_add(wait.min(WEEK)).ok()
    }

    async fn send(self, request: Request) -> Result<BytesResponse, Trouble> {
        let (parts, body) = request.into_parts();
        let url = Url::parse(&parts.uri.to_string())?;
        if url.origin() != self.directory.origin() {
            return Err(
                format!("the ACME server refers to {url}, which is not on its own host").into(),
            );
        }
        let body = BytesResponse::from(http::Response::new(body))
            .body
            .into_bytes()
            .await?;
        let request = self
            .client
            .request(parts.method, url)
            .headers(parts.headers);
        let mut answer = request.body(body).send().await?;
        let (mut parts, ()) = http::Response::new(()).into_parts();
        (parts.status, parts.headers) = (answer.status(), answer.headers().clone());
        let body = self::body(&mut answer).await?;
        if !parts.status.is_success() {
            let header = parts.headers.get(http::header::RETRY_AFTER);
            *self.retry_after.lock() = header
                .and_then(|value| value.to_str().ok())
                .map(str::to_owned);
            if !body.starts_with(b"{") {
                return Err(format!("{} answers {}", answer.url(), parts.status).into());
            }
        }
        Ok(BytesResponse {
            parts,
            body: Box::new(body),
        })
    }
}

impl HttpClient for Transport {
    fn request(&self, request: Request) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        Box::pin(self.clone().send(request).map_err(Error::Other))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn retry_after_is_kept_and_other_hosts_are_not_asked() {
        let own = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let [own_url, other_url] =
            [&own, &other].map(|at| format!("http://{}/", at.local_addr().unwrap()));
        let transport = Transport {
            client: client().no_proxy().tls_certs_only([]).build().unwrap(),
            directory: own_url.parse().unwrap(),
            retry_after: Arc::default(),
        };
        tokio::spawn(async move {
            let (mut stream, _) = own.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            stream
                .write_all(b"HTTP/1.1 429 No\r\nRetry-After: 7200\r\n\r\n")
                .await
                .unwrap();
        });
        for (url, words) in [(own_url, "answers 429"), (other_url, "not on its own host")] {
            let request = http::Request::get(url)
                .body(BodyWrapper::default())
                .unwrap();
            let error = transport.request(request).await.err().unwrap().to_string();
            assert!(error.contains(words), "{error}");
        }
        assert_eq!(
            transport
                .retry_at(Timestamp::UNIX_EPOCH)
                .unwrap()
                .as_second(),
            7200
        );
    }
}
