//! One registry or mirror, asked for one repository (OCI's distribution specification).

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::BoxStream;
use reqwest::header::{
    ACCEPT, CONTENT_RANGE, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RANGE,
};
use reqwest::{Certificate, Client, Identity, Method, Response, StatusCode, Url};
use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::access::Access;
use crate::image::Digest;
use crate::limits::{DOCUMENT_BYTES, IDLE_ATTEMPTS, LOGIN_ATTEMPTS, RETRY_TIME};
use crate::logins::Login;
use crate::manifest::{DOCKER_INDEX, DOCKER_MANIFEST, OCI_INDEX, OCI_MANIFEST};
use crate::registries::Endpoint;

/// What went wrong with one registry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// It does not have it.
    #[error("not found")]
    Absent,
    /// It does not show it to this login, or to nobody.
    #[error("pull access denied")]
    Denied,
    /// No connection, or a broken one. It may work again.
    #[error("{0}")]
    Network(String),
    /// It sent nothing for too long.
    #[error("it sent nothing for {} seconds", .0.as_secs_f32())]
    Silent(Duration),
    /// It answered something of no use.
    #[error("{0}")]
    Answer(String),
    /// Its settings on this node are wrong.
    #[error("{0}")]
    Settings(String),
}

impl RegistryError {
    /// The causes in one line. Addresses are left out, because those of blobs can have secrets.
    pub fn network(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let mut text: String = error.to_string();
        let mut source: Option<&dyn Error> = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            if !text.contains(&cause_text) {
                text = format!("{text}: {cause_text}");
            }
            source = cause.source();
        }
        // rustls' word for an answer that is not TLS.
        if text.contains("InvalidContentType") {
            text = "it does not speak TLS; to use plain HTTP, write server = \"http://HOST:PORT\" \
                    into its hosts.toml on the node"
                .to_owned();
        }
        Self::Network(text)
    }

    /// Whether the same request can succeed a moment later.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Network(_) | Self::Silent(_))
    }
}

/// Asks one endpoint for one repository.
#[derive(Debug)]
pub struct Registry {
    pub endpoint: Endpoint,
    client: Client,
    repository: String,
    /// The registry whose images a mirror is asked for.
    namespace: Option<String>,
    access: Mutex<Access>,
    silence: Duration,
}

/// What a registry says of a tag or a digest.
#[derive(Debug)]
pub struct Head {
    pub digest: Option<Digest>,
    pub media_type: Option<String>,
}

/// A blob from some byte on.
pub struct Blob {
    /// How many bytes come first that were not asked for: the registry begins anew.
    pub before: u64,
    pub bytes: BoxStream<'static, Result<Bytes, reqwest::Error>>,
}

impl Registry {
    /// Prepares to ask. Nothing is sent.
    pub fn new(
        endpoint: Endpoint,
        (registry, repository): (&str, &str),
        logins: Vec<Login>,
        silence: Duration,
    ) -> Result<Self, RegistryError> {
        Ok(Self {
            client: client(&endpoint)?,
            repository: repository.to_owned(),
            namespace: endpoint.mirror.as_ref().map(|_| registry.to_owned()),
            access: Mutex::new(Access::new(logins)),
            endpoint,
            silence,
        })
    }

    /// The login that the registry wanted to see, if any.
    pub async fn login(&self) -> Option<Login> {
        self.access.lock().await.login().cloned()
    }

    /// Asks which document a tag or a digest means. Docker's registry does not count this as a
    /// pull.
    pub async fn head(&self, version: &str) -> Result<Head, RegistryError> {
        let path = format!("manifests/{version}");
        let response: Response = self.repeat(Method::HEAD, &path).await?;
        let text = |name: &str| response.headers().get(name)?.to_str().ok();
        Ok(Head {
            digest: text("docker-content-digest").and_then(|text| text.parse().ok()),
            media_type: text(CONTENT_TYPE.as_str()).map(ToOwned::to_owned),
        })
    }

    /// An index or a manifest with its type.
    pub async fn document(&self, version: &str) -> Result<(Bytes, Option<String>), RegistryError> {
        let path = format!("manifests/{version}");
        let response: Response = self.repeat(Method::GET, &path).await?;
        let media_type = response.headers().get(CONTENT_TYPE);
        let media_type = media_type.and_then(|value| Some(value.to_str().ok()?.to_owned()));
        let body = timeout(self.silence, limited(response)).await;
        let body: Bytes = body.map_err(|_| RegistryError::Silent(self.silence))??;
        Ok((body, media_type))
    }

    /// A blob from `offset` on.
    pub async fn blob(&self, digest: &Digest, offset: u64) -> Result<Blob, RegistryError> {
        let path = format!("blobs/{digest}");
        let response: Response = self.send(Method::GET, &path, offset).await?;
        let before: u64 = match response.status() {
            StatusCode::PARTIAL_CONTENT => {
                let start: Option<u64> = range_start(response.headers());
                let start = start.filter(|start| *start <= offset);
                let wrong = || RegistryError::Answer("it sent another part than asked".to_owned());
                offset - start.ok_or_else(wrong)?
            }
            _ => offset,
        };
        let bytes = response.bytes_stream().boxed();
        Ok(Blob { before, bytes })
    }

    /// Repeats a small request that may work a moment later. A registry that hangs is not asked
    /// again.
    async fn repeat(&self, method: Method, path: &str) -> Result<Response, RegistryError> {
        for attempt in 1..IDLE_ATTEMPTS {
            match self.send(method.clone(), path, 0).await {
                Err(RegistryError::Network(_)) => sleep(RETRY_TIME * attempt).await,
                other => return other,
            }
        }
        self.send(method, path, 0).await
    }

    /// Sends a request, with as many logins as it takes.
    async fn send(
        &self,
        method: Method,
        path: &str,
        offset: u64,
    ) -> Result<Response, RegistryError> {
        let url: Url = self.address(path)?;
        let scope = format!("repository:{}:pull", self.repository);
        for _ in 0..LOGIN_ATTEMPTS {
            let pass: Option<HeaderValue> = self.access.lock().await.pass();
            let mut request = self.client.request(method.clone(), url.clone());
            for (name, value) in &self.endpoint.headers {
                request = request.header(name, value);
            }
            if path.starts_with("manifests/") {
                let types = [OCI_INDEX, DOCKER_INDEX, OCI_MANIFEST, DOCKER_MANIFEST];
                request = request.header(ACCEPT, types.join(", "));
            }
            if offset > 0 {
                request = request.header(RANGE, format!("bytes={offset}-"));
            }
            if let Some(pass) = &pass {
                request = request.header("authorization", pass);
            }
            let patience = self.endpoint.connect_time + self.silence;
            let response = timeout(patience, request.send()).await;
            let response = response.map_err(|_| RegistryError::Silent(self.silence))?;
            let response = response.map_err(RegistryError::network)?;
            let status = response.status();
            if !matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                if pass.is_some() {
                    self.access.lock().await.accepted();
                }
                return checked(response);
            }
            let plain = self.endpoint.base.starts_with("http://");
            let mut access = self.access.lock().await;
            let renewed = access.renew(
                &self.client,
                pass.as_ref(),
                response.headers(),
                (&scope, plain),
            );
            let renewed = timeout(patience, renewed).await;
            renewed.map_err(|_| RegistryError::Silent(self.silence))??;
        }
        Err(RegistryError::Denied)
    }

    fn address(&self, path: &str) -> Result<Url, RegistryError> {
        let text = format!("{}/{}/{path}", self.endpoint.base, self.repository);
        let mut url: Url = text
            .parse()
            .map_err(|_| RegistryError::Settings(format!("{text:?} is not an address")))?;
        if let Some(namespace) = &self.namespace {
            url.query_pairs_mut().append_pair("ns", namespace);
        }
        Ok(url)
    }
}

fn checked(response: Response) -> Result<Response, RegistryError> {
    let status = response.status();
    match status.as_u16() {
        200 | 206 => Ok(response),
        404 | 410 => Err(RegistryError::Absent),
        408 | 429 | 500..=599 => Err(RegistryError::Network(format!("it answered {status}"))),
        _ => Err(RegistryError::Answer(format!("it answered {status}"))),
    }
}

/// The first byte of `bytes START-END/SIZE`.
fn range_start(headers: &HeaderMap) -> Option<u64> {
    let range = headers.get(CONTENT_RANGE)?.to_str().ok()?;
    let (start, _) = range.trim().strip_prefix("bytes")?.trim().split_once('-')?;
    start.parse().ok()
}

/// The body of an answer that must be small.
pub async fn limited(response: Response) -> Result<Bytes, RegistryError> {
    let mut body = BytesMut::new();
    let mut stream = response.bytes_stream();
    while let Some(bytes) = stream.next().await {
        body.extend_from_slice(&bytes.map_err(RegistryError::network)?);
        if body.len() as u64 > DOCUMENT_BYTES {
            let message = format!("it sent a document of more than {DOCUMENT_BYTES} bytes");
            return Err(RegistryError::Answer(message));
        }
    }
    Ok(body.freeze())
}

/// A client with the settings of an endpoint. One that is asked by HTTPS is not left for plain
/// HTTP.
fn client(endpoint: &Endpoint) -> Result<Client, RegistryError> {
    // The library builds its own TLS, with the provider of the process. All of Pontoon uses ring.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let wrong = |field: &str, file: &Path, error: &dyn std::fmt::Display| {
        RegistryError::Settings(format!("{field}: {}: {error}", file.display()))
    };
    let read =
        |field: &str, file: &Path| fs::read(file).map_err(|error| wrong(field, file, &error));
    let mut builder = crate::route::follow(Client::builder())
        .user_agent(concat!("pontoon/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(endpoint.connect_time)
        .https_only(endpoint.base.starts_with("https://"))
        .tls_danger_accept_invalid_certs(endpoint.skip_verify);
    let mut authorities: Vec<Certificate> = Vec::new();
    for file in &endpoint.authorities {
        let found = Certificate::from_pem_bundle(&read("ca", file)?);
        authorities.extend(found.map_err(|error| wrong("ca", file, &error))?);
    }
    if !authorities.is_empty() {
        builder = builder.tls_certs_merge(authorities);
    }
    match endpoint.certificates.as_slice() {
        [] => {}
        [(file, key)] => {
            let mut pem: Vec<u8> = read("client", file)?;
            if let Some(key) = key {
                pem.push(b'\n');
                pem.extend(read("client", key)?);
            }
            let identity = Identity::from_pem(&pem);
            builder = builder.identity(identity.map_err(|error| wrong("client", file, &error))?);
        }
        [_, (file, _), ..] => return Err(wrong("client", file, &"only one certificate is used")),
    }
    for (name, value) in &endpoint.headers {
        if HeaderName::try_from(name).is_err() || HeaderValue::try_from(value).is_err() {
            let message = format!("header.{name} cannot be sent");
            return Err(RegistryError::Settings(message));
        }
    }
    if is_loopback(&endpoint.base) {
        builder = builder.no_proxy();
    }
    builder
        .build()
        .map_err(|error| match RegistryError::network(error) {
            RegistryError::Network(message) => RegistryError::Settings(message),
            other => other,
        })
}

/// A web proxy is not asked for what listens on this machine.
fn is_loopback(base: &str) -> bool {
    let url: Option<Url> = base.parse().ok();
    let host = url.as_ref().and_then(Url::host_str).unwrap_or_default();
    let host = host.trim_matches(['[', ']']);
    let address: Option<std::net::IpAddr> = host.parse().ok();
    host == "localhost" || address.is_some_and(|address| address.is_loopback())
}
