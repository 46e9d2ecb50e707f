//! HTTPS connections from the server to the programs that extend it, such as webhooks.
//!
//! A server need not be a node, so it cannot use the address of a service. It chooses a ready pod
//! and goes through the tunnel of that pod's node. TLS runs from end to end inside the tunnel.

mod webhooks;

pub(crate) use webhooks::WebhookClient;

use crate::gates::Holder;
use crate::rest::proxy;
use crate::server::ApiServer;
use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Service;
use pontoon_state::{Key, Object};
use pontoon_trust::Trust;
use rustls::client::WantsClientCert;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder};
use serde_json::Value;
use std::fmt;
use std::sync::{Arc, LazyLock};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// What a `WebhookClientConfig` names: a URL or a service.
#[derive(Debug)]
pub(crate) struct Destination {
    /// The name that the certificate must have.
    host: String,
    port: u16,
    pub(crate) path: String,
    service: Option<Key>,
}

/// Where a connection to a destination goes at this moment.
pub(crate) enum Route {
    Direct(String),
    Pod(Arc<Object>, u32),
}

/// TLS that trusts the certificates of a `caBundle` (PEM in base64), or the system's if it is empty.
pub(crate) fn trusting(
    bundle: &str,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, String> {
    static SYSTEM: LazyLock<Trust> = LazyLock::new(Trust::system);
    let pem = STANDARD
        .decode(bundle)
        .map_err(|error| format!("caBundle: {error}"))?;
    if pem.is_empty() {
        return Ok(SYSTEM.clone().tls());
    }
    let trust = Trust::from_pem(&pem).map_err(|_| "caBundle has no certificate in PEM")?;
    Ok(trust.tls())
}

impl Destination {
    pub(crate) fn of(config: &Value) -> Result<Self, String> {
        if let Some(url) = config["url"].as_str() {
            let url: http::Uri = url.parse().map_err(|error| format!("{url:?}: {error}"))?;
            return Ok(Self {
                host: url.host().unwrap_or("").to_owned(),
                port: url.port_u16().unwrap_or(443),
                path: url.path().to_owned(),
                service: None,
            });
        }
        let service = &config["service"];
        let [namespace, name, path] =
            ["namespace", "name", "path"].map(|field| service[field].as_str().unwrap_or(""));
        Ok(Self {
            host: format!("{name}.{namespace}.svc"),
            port: service["port"]
                .as_u64()
                .and_then(|port| port.try_into().ok())
                .unwrap_or(443),
            path: if path.is_empty() { "/" } else { path }.to_owned(),
            service: Some(Key::of::<Service>(namespace, name)),
        })
    }

    /// Host and port, for the header `Host`.
    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub(crate) fn route(&self, server: &ApiServer) -> Result<Route, String> {
        let Some(key) = &self.service else {
            return Ok(Route::Direct(self.authority()));
        };
        let view = server.verbs.replica.view();
        let service = view
            .of::<Service>()
            .get(key)
            .ok_or_else(|| format!("service {:?} not found", key.name))?;
        let typed = service.shared().map_err(|error| error.to_string())?;
        if let Some(spec) = &typed.spec
            && spec.type_.as_deref() == Some("ExternalName")
            && let Some(host) = &spec.external_name
        {
            return Ok(Route::Direct(format!("{host}:{}", self.port)));
        }
        let endpoint = proxy::endpoint(server, key, &typed, &self.port.to_string());
        endpoint
            .map(|(pod, port)| Route::Pod(pod, port))
            .map_err(|error| error.to_string())
    }

    /// Opens a connection. The caller limits the time.
    pub(crate) async fn connect(
        &self,
        server: &ApiServer,
        route: &Route,
        tls: Arc<ClientConfig>,
    ) -> Result<SendRequest<Body>, String> {
        match route {
            Route::Direct(address) => {
                let stream = TcpStream::connect(address)
                    .await
                    .map_err(|error| error.to_string())?;
                stream
                    .set_nodelay(true)
                    .map_err(|error| error.to_string())?;
                self.handshake(stream, tls).await
            }
            Route::Pod(pod, port) => {
                let tunnel = server
                    .nodes
                    .held_by(Holder::system(&self.to_string()))
                    .forward(pod, *port)
                    .await
                    .map_err(|error| error.to_string())?;
                let (ours, theirs) = tokio::io::duplex(proxy::BUFFER_BYTES);
                tokio::spawn(proxy::carry(tunnel, theirs));
                let connected = self.handshake(ours, tls).await;
                connected.map_err(|error| format!("port {port} of pod {}: {error}", pod.key.name))
            }
        }
    }

    async fn handshake(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        tls: Arc<ClientConfig>,
    ) -> Result<SendRequest<Body>, String> {
        let name = ServerName::try_from(self.host.trim_matches(['[', ']']).to_owned());
        let secured =
            TlsConnector::from(tls).connect(name.map_err(|error| error.to_string())?, stream);
        let stream = Box::pin(secured).await.map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => {
                format!("{error} (it must serve HTTPS with a certificate for {} that caBundle signed)", self.host)
            }
            _ => error.to_string(),
        })?;
        let (sender, connection) = http1::handshake(TokioIo::new(Box::new(stream)))
            .await
            .map_err(|error| error.to_string())?;
        // It ends when the sender and the last answer are dropped.
        tokio::spawn(connection.with_upgrades());
        Ok(sender)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "https://{}{}", self.authority(), self.path)
    }
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Direct(a), Self::Direct(b)) => a == b,
            (Self::Pod(a, a_port), Self::Pod(b, b_port)) => {
                a.meta.uid == b.meta.uid && a_port == b_port
            }
            _ => false,
        }
    }
}
