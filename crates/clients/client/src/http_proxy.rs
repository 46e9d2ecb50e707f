//! The way to a server through a web proxy that the environment names: `HTTPS_PROXY` and
//! `NO_PROXY`, or the same in lower case.
//!
//! They mean what they mean to kubectl: the rules are those of Go's
//! `golang.org/x/net/http/httpproxy`. A proxy is an HTTP, HTTPS or SOCKS 5 proxy. This machine's own
//! loopback is never asked for through one.
//!
//! People's programs take the proxy whenever the environment says so. Nodes and servers
//! ([`ProxySettings::direct_first`]) take it only where there is no direct way: on many machines
//! the variables stand there for downloads, and a cluster that works must not begin to depend on
//! them.
//!
//! A kubeconfig's `proxy-url` takes the place of both variables, and holds for loopback too.

use crate::limits::{DIRECT_HEAD_START, PROXY_CONNECT_TIMEOUT};
use crate::transport::ConfigError;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::FutureExt as _;
use http::{HeaderValue, Uri};
use hyper_util::{
    client::legacy::connect::proxy::{SocksV5, Tunnel},
    rt::TokioIo,
};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use pontoon_identity::kubeconfig::Profile;
use pontoon_trust::Trust;
use rustls::pki_types::ServerName;
use std::{
    io,
    net::IpAddr,
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::either::Either;
use tower::Service as _;

/// A connection to a server: plain, or within TLS to a proxy.
pub type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Which proxy connections go through, and which go without.
#[derive(Clone, Default)]
pub struct ProxySettings {
    proxy: Option<Arc<Proxy>>,
    exceptions: Arc<[Exception]>,
    direct_first: bool,
}

#[derive(Clone)]
struct Proxy {
    protocol: Protocol,
    host: String,
    port: u16,
    user: Option<(String, String)>,
    is_of_kubeconfig: bool,
    /// What vouches for an HTTPS proxy, beside the system's authorities.
    trust: Option<Trust>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Http,
    Https,
    Socks,
    /// One that is not known here: whoever is sent to it is told so.
    Unknown,
}

/// One entry of `NO_PROXY`.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Exception {
    Everything,
    Network(IpNet),
    Address(IpAddr, Option<u16>),
    Domain {
        /// With a dot in front.
        suffix: String,
        /// Whether the domain itself is meant besides what is below it.
        itself: bool,
        port: Option<u16>,
    },
}

impl std::fmt::Debug for ProxySettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProxySettings")
            .field("proxy", &self.proxy.as_ref().map(|proxy| proxy.name()))
            .field("exceptions", &self.exceptions)
            .field("direct_first", &self.direct_first)
            .finish()
    }
}

impl ProxySettings {
    /// What the environment said when the process first asked.
    #[must_use]
    pub fn from_env() -> Self {
        static SETTINGS: LazyLock<ProxySettings> = LazyLock::new(|| {
            let value = |names: [&str; 2]| {
                let mut values = names.iter().filter_map(|name| std::env::var(name).ok());
                values.find(|value| !value.is_empty()).unwrap_or_default()
            };
            ProxySettings::new(
                &value(["HTTPS_PROXY", "https_proxy"]),
                &value(["NO_PROXY", "no_proxy"]),
            )
        });
        SETTINGS.clone()
    }

    /// As the two variables say it; without a proxy when the first one is empty.
    #[must_use]
    pub fn new(https_proxy: &str, no_proxy: &str) -> Self {
        Self {
            proxy: Proxy::parse(https_proxy).map(Arc::new),
            exceptions: no_proxy.split(',').filter_map(Exception::parse).collect(),
            direct_first: false,
        }
    }

    /// The proxy of a profile, or else of the environment.
    ///
    /// # Errors
    /// [`ConfigError::Proxy`].
    pub fn of_profile(profile: &Profile) -> Result<Self, ConfigError> {
        let mut settings = Self::from_env();
        if let Some(url) = &profile.proxy_url {
            let proxy = Proxy::parse(url).filter(|it| it.protocol != Protocol::Unknown);
            settings.proxy = Some(Arc::new(Proxy {
                is_of_kubeconfig: true,
                ..proxy.ok_or(ConfigError::Proxy)?
            }));
        }
        if let Some(proxy) = &mut settings.proxy {
            Arc::make_mut(proxy).trust = if profile.skips_verification {
                Some(Trust::unverified())
            } else {
                Trust::from_pem(profile.authorities_pem().as_bytes()).ok()
            };
        }
        Ok(settings)
    }

    /// The same, for a node or a server: the proxy is taken where there is no direct way.
    #[must_use]
    pub fn direct_first(mut self) -> Self {
        self.direct_first = true;
        self
    }

    /// The proxy between here and a server, if there is one.
    fn proxy_for(&self, host: &str, port: u16) -> Option<&Proxy> {
        let host = host.to_ascii_lowercase();
        let address = host.parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
        let here = host == "localhost" || address.is_some_and(|ip| ip.is_loopback());
        let excepted = || {
            let mut exceptions = self.exceptions.iter();
            exceptions.any(|exception| exception.covers(&host, address, port))
        };
        self.proxy
            .as_deref()
            .filter(|proxy| proxy.is_of_kubeconfig || !(here || excepted()))
    }

    /// How long a connection may take that would be given `usual` without a proxy.
    #[must_use]
    pub fn patience(&self, host: &str, port: u16, usual: Duration) -> Duration {
        match self.proxy_for(host, port) {
            Some(_) => usual.max(PROXY_CONNECT_TIMEOUT),
            None => usual,
        }
    }

    /// As [`ProxySettings::open`], for callers that need plain TCP.
    ///
    /// # Errors
    /// Also when the proxy speaks HTTPS.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        match self.open(host, port).await? {
            Either::Left(stream) => Ok(stream),
            Either::Right(_) => Err(io::Error::other("an https:// proxy is not supported here")),
        }
    }

    /// A connection to a server, whichever way. `host` is a name or an address without brackets.
    ///
    /// # Errors
    /// Why there is none; the proxy is named if it is to blame.
    pub async fn open(&self, host: &str, port: u16) -> io::Result<Socket> {
        let Some(proxy) = self.proxy_for(host, port) else {
            return dial(host.to_owned(), port, None).await;
        };
        if !self.direct_first {
            return proxy.connect(host, port).await;
        }
        let direct = dial(host.to_owned(), port, None).boxed();
        let proxied = async {
            tokio::time::sleep(DIRECT_HEAD_START).await;
            proxy.connect(host, port).await
        };
        let (stream, _) = futures::future::select_ok([direct, proxied.boxed()]).await?;
        Ok(stream)
    }
}

impl Proxy {
    /// Reads `[SCHEME://][USER[:PASSWORD]@]HOST[:PORT]`. What cannot be read counts as nothing, as
    /// it does for Go.
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text
            .trim()
            .split_once("://")
            .unwrap_or(("http", text.trim()));
        let (protocol, usual_port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => (Protocol::Http, 80),
            "https" => (Protocol::Https, 443),
            "socks5" | "socks5h" => (Protocol::Socks, 1080),
            _ => (Protocol::Unknown, 443),
        };
        let authority = rest.split(['/', '?', '#']).next()?;
        let (user, address) = match authority.rsplit_once('@') {
            Some((user, address)) => (Some(user), address),
            None => (None, authority),
        };
        let address: http::uri::Authority = address.parse().ok()?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let user = user.map(|user| {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            (decoded(name), decoded(password))
        });
        Some(Self {
            protocol,
            host: unbracketed(address.host()).to_owned(),
            port: address.port_u16().unwrap_or(usual_port),
            user,
            is_of_kubeconfig: false,
            trust: None,
        })
    }

    /// For messages: without user and password.
    fn name(&self) -> String {
        let host = bracketed(&self.host);
        format!("{host}:{}", self.port)
    }

    fn tls(&self) -> TlsConnector {
        let trust = match self.trust.clone() {
            Some(own) => own.or(Trust::system()),
            None => Trust::system(),
        };
        Arc::new(trust.tls().with_no_client_auth()).into()
    }

    async fn connect(&self, host: &str, port: u16) -> io::Result<Socket> {
        let origin = if self.is_of_kubeconfig {
            "proxy-url"
        } else {
            "HTTPS_PROXY"
        };
        let failed = |why: String| {
            let name = self.name();
            io::Error::other(format!("the proxy {name} ({origin}) {why}"))
        };
        let uri = |scheme, host: &str, port| {
            let built = Uri::builder()
                .scheme(scheme)
                .authority(format!("{}:{port}", bracketed(host)))
                .path_and_query("/")
                .build();
            built.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
        };
        let (proxy, server) = (
            uri("http", &self.host, self.port)?,
            uri("https", host, port)?,
        );
        let tls = (self.protocol == Protocol::Https).then(|| self.tls());
        let place = (self.host.clone(), self.port);
        let dial = tower::service_fn(move |_: Uri| {
            let dialled = dial(place.0.clone(), place.1, tls.clone());
            async move { dialled.await.map(TokioIo::new) }
        });
        let stream = match self.protocol {
            Protocol::Http | Protocol::Https => {
                let mut tunnel = Tunnel::new(proxy, dial);
                if let Some((name, password)) = &self.user {
                    let basic = format!("Basic {}", STANDARD.encode(format!("{name}:{password}")));
                    // Base64 can always stand in a header.
                    if let Ok(basic) = HeaderValue::try_from(basic) {
                        tunnel = tunnel.with_auth(basic);
                    }
                }
                let connected = tunnel.call(server).await;
                connected.map_err(|error| failed(refusal(&error, host, port)))?
            }
            Protocol::Socks => {
                let mut socks = SocksV5::new(proxy, dial);
                if let Some((name, password)) = self.user.clone() {
                    socks = socks.with_auth(name, password);
                }
                let connected = socks.call(server).await;
                connected.map_err(|error| failed(refusal(&error, host, port)))?
            }
            Protocol::Unknown => {
                let why = "is of a kind that is not supported: use http://, https:// or socks5://";
                return Err(failed(why.to_owned()));
            }
        };
        Ok(stream.into_inner())
    }
}

async fn dial(host: String, port: u16, tls: Option<TlsConnector>) -> io::Result<Socket> {
    let stream = TcpStream::connect((host.as_str(), port)).await?;
    pontoon_identity::internal::send_promptly(&stream)?;
    let Some(tls) = tls else {
        return Ok(Either::Left(stream));
    };
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let stream = Box::pin(tls.connect(name, stream)).await?;
    Ok(Either::Right(Box::new(stream)))
}

/// What a proxy did not do, and why.
fn refusal(error: &dyn std::error::Error, host: &str, port: u16) -> String {
    let mut text = format!("does not connect to {}:{port}: {error}", bracketed(host));
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

impl Exception {
    /// Reads one entry; `None` for what means nothing.
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        if text == "*" {
            return Some(Self::Everything);
        }
        if let Ok(network) = text.parse::<IpNet>() {
            return Some(Self::Network(network));
        }
        // An IPv6 address has colons of its own, and a port only behind brackets.
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port),
            _ => (text.as_str(), ""),
        };
        let port = match port {
            "" => None,
            port => Some(port.parse().ok()?),
        };
        let host = unbracketed(host);
        if let Ok(address) = host.parse::<IpAddr>() {
            return Some(Self::Address(address.to_canonical(), port));
        }
        let host = host
            .strip_prefix('*')
            .filter(|rest| rest.starts_with('.'))
            .unwrap_or(host);
        if host.is_empty() {
            return None;
        }
        let itself = !host.starts_with('.');
        let suffix = if itself {
            format!(".{host}")
        } else {
            host.to_owned()
        };
        Some(Self::Domain {
            suffix,
            itself,
            port,
        })
    }

    fn covers(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let of_port = |wanted: &Option<u16>| wanted.is_none_or(|wanted| wanted == port);
        match self {
            Self::Everything => true,
            Self::Network(network) => address.is_some_and(|address| network.contains(&address)),
            Self::Address(wanted, wanted_port) => address == Some(*wanted) && of_port(wanted_port),
            Self::Domain {
                suffix,
                itself,
                port,
            } => (host.ends_with(suffix) || (*itself && suffix[1..] == *host)) && of_port(port),
        }
    }
}

fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

pub(crate) fn bracketed(host: &str) -> String {
    if host.contains(':') {
        format!("[{host}]")
    } else {
        host.to_owned()
    }
}

#[cfg(test)]
mod tests;
