//! ConfigMaps as registers, through one server each, and what an error means for whoever asked.

use crate::limits::{CALL_DEADLINE, PACE, PACE_OF_FAILURE, REST};
use anyhow::{Context as _, Result};
use bytes::Bytes;
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::{Request, Response, Uri, header};
use hyper_util::rt::TokioIo;
use pontoon_client::messages::{Object, Target, WriteOptions};
use pontoon_client::transport::Config;
use pontoon_client::{Client, ClientError, Transport};
use pontoon_history::Outcome;
use pontoon_identity::{Kubeconfig, tls};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

/// What most REST clients speak.
const HTTP_1: &[&[u8]] = &[b"http/1.1"];

/// Tells clients when to stop, and how long to rest between operations.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    said: Arc<AtomicBool>,
    period: Duration,
}

impl Stop {
    /// The same signal, for clients that begin at most one operation in each `period`.
    #[must_use]
    pub fn paced(&self, period: Duration) -> Self {
        let said = Arc::clone(&self.said);
        Self { said, period }
    }

    /// Says so.
    pub fn now(&self) {
        self.said.store(true, Ordering::SeqCst);
    }

    /// Whether it was said.
    #[must_use]
    pub fn said(&self) -> bool {
        self.said.load(Ordering::SeqCst)
    }

    /// As [`rest`], and then until the period is over.
    pub(crate) async fn rest(&self, since: Instant, failed: bool) {
        rest(since, failed).await;
        if let Some(left) = self.period.checked_sub(since.elapsed()) {
            tokio::time::sleep(left).await;
        }
    }
}

/// The pause of a client after an operation that it began at `since`.
pub async fn rest(since: Instant, failed: bool) {
    let shortest = if failed { PACE_OF_FAILURE } else { PACE };
    tokio::time::sleep(shortest.max(since.elapsed() * REST)).await;
}

/// The servers of a cluster and who clients are there.
#[derive(Debug, Clone)]
pub struct Servers {
    kubeconfig: Kubeconfig,
    urls: Vec<String>,
}

impl Servers {
    /// `urls` as the administrator of `kubeconfig`.
    #[must_use]
    pub fn new(kubeconfig: Kubeconfig, urls: Vec<String>) -> Self {
        Self { kubeconfig, urls }
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> usize {
        self.urls.len()
    }

    /// A connection to one server and no other.
    ///
    /// # Errors
    /// When its URL or the kubeconfig's certificates do not fit.
    pub fn transport(&self, number: usize) -> Result<Transport> {
        self.connect(vec![self.urls[number % self.urls.len()].clone()])
    }

    fn connect(&self, urls: Vec<String>) -> Result<Transport> {
        let config = Config {
            servers: urls,
            server_name: self.kubeconfig.server_name.clone(),
            tls: self.kubeconfig.client_config(tls::GRPC_PROTOCOLS)?,
            user_agent: "pontoon-chaos".to_owned(),
        };
        Transport::new(&config).context("a transport")
    }

    /// A GET of the REST API at one server, on a connection of its own that ends with the answer's body.
    pub(crate) async fn get(&self, number: usize, path: &str) -> Result<Response<Incoming>> {
        let url: Uri = self.urls[number % self.urls.len()].parse()?;
        let authority = url.authority().context("a server's URL has no host")?;
        let name = self.kubeconfig.server_name.as_deref();
        let name = ServerName::try_from(name.unwrap_or(authority.host()).to_owned())?;
        let connector = TlsConnector::from(self.kubeconfig.client_config(HTTP_1)?);
        let socket = TcpStream::connect(authority.as_str()).await?;
        let secured = Box::pin(connector.connect(name, socket)).await?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(secured));
        let (mut sender, connection) = Box::pin(handshake).await?;
        tokio::spawn(connection);
        let request = Request::get(path)
            .header(header::HOST, authority.as_str())
            .body(Empty::<Bytes>::new())?;
        Ok(sender.send_request(request).await?)
    }

    /// A client of one server and no other.
    ///
    /// # Errors
    /// As [`transport`](Self::transport).
    pub fn client(&self, number: usize) -> Result<Client> {
        Ok(Client::new(&self.transport(number)?).with_deadline(CALL_DEADLINE))
    }

    /// A client of all servers, which begins with one of them and moves to another when its own
    /// goes, as users' clients do.
    ///
    /// # Errors
    /// As [`transport`](Self::transport).
    pub fn moving_client(&self, first: usize) -> Result<Client> {
        let mut urls = self.urls.clone();
        urls.rotate_left(first % self.urls.len());
        Ok(Client::new(&self.connect(urls)?).with_deadline(CALL_DEADLINE))
    }
}

/// A ConfigMap of a namespace, or all of them when `name` is empty.
#[must_use]
pub fn target(namespace: &str, name: &str) -> Target {
    Target {
        version: "v1".to_owned(),
        resource: "configmaps".to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..Target::default()
    }
}

/// A ConfigMap that holds `text`. With a revision it must be at that one.
#[must_use]
pub fn body(namespace: &str, name: &str, label: &str, text: &str, revision: Option<u64>) -> Bytes {
    let mut object = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": namespace, "labels": {"chaos": label}},
        "data": {"text": text}
    });
    if let Some(revision) = revision {
        object["metadata"]["resourceVersion"] = json!(revision.to_string());
    }
    Bytes::from(object.to_string())
}

/// What a ConfigMap holds.
#[must_use]
pub fn text(object: &Object) -> String {
    let value: Value = serde_json::from_slice(&object.json).unwrap_or_default();
    value["data"]["text"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

/// What a ConfigMap holds, as a number; zero when it is none, which nobody writes.
#[must_use]
pub fn number(object: &Object) -> u64 {
    text(object).parse().unwrap_or(0)
}

/// Options of every write.
#[must_use]
pub fn options() -> WriteOptions {
    WriteOptions {
        field_manager: "chaos".to_owned(),
        ..WriteOptions::default()
    }
}

/// What an error means: certainly not done, or nobody knows.
#[must_use]
pub fn outcome<A>(error: &ClientError) -> Outcome<A> {
    let text: String = error.to_string().chars().take(160).collect();
    match error {
        // An earlier copy of the request did it, and what it wrote is forgotten.
        ClientError::Status(status) if status.code == Some(410) => Outcome::Indeterminate(text),
        // Refused for what was asked, or by a full queue: nothing was proposed.
        ClientError::Status(status) if matches!(status.code, Some(400..=499)) => {
            Outcome::Failed(text)
        }
        ClientError::Unreachable(_)
        | ClientError::Refused(_)
        | ClientError::Unsent(_)
        | ClientError::Encode(_) => Outcome::Failed(text),
        _ => Outcome::Indeterminate(text),
    }
}
