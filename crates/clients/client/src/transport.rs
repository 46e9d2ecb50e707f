//! One HTTP/2 connection to whichever server answers.
//!
//! It is made when first needed and again after it was lost. Each time the servers are tried in
//! turn, the last good one first; a server counts as good when TLS is done with it. One that
//! answers and is of no use (it is cut off from the others, or about to end) is left by
//! [`Transport::leave`]. TLS is not tonic's but our own configuration, so that certificates can be
//! replaced while it lives.
//!
//! The servers are those it was made with and those the cluster has said since
//! ([`Transport::learn`]). A web proxy that the environment names may lie between: see
//! [`http_proxy`](crate::http_proxy).

mod signed;

pub use signed::urls_of;

use crate::{
    epochs::Epochs,
    exchange::Exchange,
    http_proxy::{ProxySettings, Socket, bracketed},
    limits,
    pulse::Pulse,
    sign_in::{SignIn, SignInError, Signed, Signer},
};
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use pontoon_identity::{
    EpochFile, Kubeconfig, Port, Refusal, Told, tls, tls::TlsError, told::Telling,
};
use pontoon_telemetry::trace;
use rustls::{ClientConfig, pki_types::ServerName};
use std::{
    fmt::Write as _,
    sync::{Arc, OnceLock},
};
use tokio::time::timeout;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::io::InspectReader;
use tonic::{
    Request,
    metadata::MetadataValue,
    service::{Interceptor, interceptor::InterceptedService},
    transport::{Channel, Endpoint, Uri},
};

/// The port of a URL that names none: the one Pontoon's servers listen on.
const DEFAULT_PORT: u16 = 6443;

/// Where the servers are, and how to speak to them.
#[derive(Debug, Clone)]
pub struct Config {
    /// `https://HOST:PORT`, at least one.
    pub servers: Vec<String>,
    /// The name to demand of every server's certificate, when not its URL's host.
    pub server_name: Option<String>,
    /// The client's side of TLS, offering HTTP/2.
    pub tls: Arc<ClientConfig>,
    /// Who asks, for the server's logs: `pontoon/0.1.0`.
    pub user_agent: String,
}

/// Why a transport cannot be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// There is no server.
    #[error("no server is given")]
    NoServer,
    /// A server's URL is not one.
    #[error("{0:?} is not a server: use https://HOST:PORT")]
    Server(String),
    /// Not a name that a certificate can have.
    #[error("{0:?} is not a name that a server's certificate can have")]
    ServerName(String),
    /// The user agent cannot stand in a header.
    #[error("the user agent is not a valid header value")]
    UserAgent(#[source] tonic::transport::Error),
    /// The kubeconfig's certificates do not fit.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A token or an impersonation cannot be sent.
    #[error(transparent)]
    SignIn(#[from] SignInError),
    /// The kubeconfig's `proxy-url` is wrong. It is not quoted: it may hold a password.
    #[error("proxy-url is not a proxy: use http://, https:// or socks5://HOST:PORT")]
    Proxy,
}

/// No server could be reached; one line for each that was tried.
#[derive(Debug, thiserror::Error)]
#[error("no server can be reached:{failures}")]
pub struct ConnectError {
    failures: String,
    /// Whether all that was wrong was wrong with certificates.
    pub(crate) refused: bool,
}

/// A connection to one server at a time, made when first used.
pub type Connection = InterceptedService<Channel, Trace>;

/// A connection that every clone shares.
#[derive(Debug, Clone)]
pub struct Transport(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    servers: Arc<Servers>,
    endpoint: Endpoint,
    current: RwLock<Line>,
}

/// The shared connection, and how many were left before it.
#[derive(Debug, Clone)]
pub struct Line {
    /// To speak on. See [`Transport::channel`].
    pub connection: Connection,
    pub(crate) signed: Signed,
    /// Of the credentials that it was made with.
    generation: u64,
    /// Set when the server has confirmed the impersonation.
    impersonates: Arc<OnceLock<()>>,
    /// Calls that share a stream of it.
    pub(crate) exchange: Arc<Exchange>,
    /// What its server says of itself to calls that take long.
    pub(crate) pulse: Arc<Pulse>,
    number: u64,
    reached: Reached,
}

/// The server that a connection was last made to.
type Reached = Arc<RwLock<Option<Server>>>;

impl Line {
    fn new(endpoint: &Endpoint, servers: &Arc<Servers>, number: u64) -> Self {
        let reached = Reached::default();
        let pulse = Arc::<Pulse>::default();
        let connection = lazy(endpoint, servers, reached.clone(), pulse.clone());
        let signed = Signed::new(connection.clone(), Signer(servers.sign_in.clone()));
        Self {
            exchange: Arc::new(Exchange::new(signed.clone())),
            connection: bare(endpoint, servers, connection),
            signed,
            generation: servers.sign_in.as_ref().map_or(0, |it| it.generation()),
            impersonates: Arc::default(),
            pulse,
            number,
            reached,
        }
    }

    /// The URL of the server at its other end.
    pub(crate) fn server(&self) -> Option<String> {
        self.reached.read().as_ref().map(ToString::to_string)
    }
}

/// Adds the trace that the call is part of.
#[derive(Debug, Clone, Copy)]
pub struct Trace;

impl Interceptor for Trace {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, tonic::Status> {
        if let Some(parent) = trace::current().and_then(|text| MetadataValue::try_from(text).ok()) {
            request.metadata_mut().insert(trace::HEADER, parent);
        }
        Ok(request)
    }
}

impl Transport {
    /// To any of the configured servers, for a node or a server: a web proxy is used only where
    /// there is no direct way. Nothing is dialled before the first call.
    ///
    /// Call it inside a tokio runtime.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn new(config: &Config) -> Result<Self, ConfigError> {
        Self::through(config, ProxySettings::from_env().direct_first())
    }

    /// As [`Transport::new`], through the proxy that the settings name.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn through(config: &Config, proxy: ProxySettings) -> Result<Self, ConfigError> {
        Self::build(config, proxy, None)
    }

    fn build(
        config: &Config,
        proxy: ProxySettings,
        sign_in: Option<Arc<SignIn>>,
    ) -> Result<Self, ConfigError> {
        let parsed = config
            .servers
            .iter()
            .map(|url| Server::parse(url, config.server_name.as_deref()));
        let given: Vec<Server> = parsed.collect::<Result<_, _>>()?;
        let first = given.first().ok_or(ConfigError::NoServer)?;
        // The scheme says that tonic is not to add TLS of its own: the connector below does.
        let url = format!("http://{}:{}", bracketed(&first.host), first.port);
        let endpoint = Endpoint::from_shared(url)
            .and_then(|endpoint| endpoint.user_agent(config.user_agent.clone()))
            .map_err(ConfigError::UserAgent)?
            .http2_keep_alive_interval(limits::KEEPALIVE_INTERVAL)
            .keep_alive_timeout(limits::KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .max_frame_size(limits::FRAME_BYTES)
            .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
            .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES);
        let servers = Arc::new(Servers {
            turn: RwLock::new(Turn {
                list: given.clone(),
                first: 0,
            }),
            given,
            server_name: config.server_name.clone(),
            tls: TlsConnector::from(Arc::clone(&config.tls)),
            telling: Telling::new(Arc::clone(&config.tls), Port::Api),
            proxy,
            sign_in,
            epochs: OnceLock::new(),
        });
        let current = RwLock::new(Line::new(&endpoint, &servers, 0));
        Ok(Self(Arc::new(Shared {
            servers,
            endpoint,
            current,
        })))
    }

    /// To the servers of a kubeconfig, as the user it names, and through a web proxy if the
    /// environment says so.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn from_kubeconfig(kubeconfig: &Kubeconfig, user_agent: &str) -> Result<Self, ConfigError> {
        let config = Config {
            servers: std::iter::once(&kubeconfig.server)
                .chain(&kubeconfig.others)
                .cloned()
                .collect(),
            server_name: kubeconfig.server_name.clone(),
            tls: kubeconfig.client_config(tls::GRPC_PROTOCOLS)?,
            user_agent: user_agent.to_owned(),
        };
        Self::through(&config, ProxySettings::from_env())
    }

    /// Keeps the newest epoch that a server shows in `file`, and refuses servers of older clusters.
    /// Call it before the first call. Only the first of this and
    /// [`Transport::stop_superseded`] counts.
    pub fn refuse_superseded(&self, file: EpochFile) {
        let stops_servers = false;
        let _ = self.0.servers.epochs.set(Epochs {
            file,
            stops_servers,
        });
    }

    /// As [`Transport::refuse_superseded`], for a node: it shows such a server the newer epoch.
    /// That server stops for good when most of its nodes do so.
    pub fn stop_superseded(&self, file: EpochFile) {
        let stops_servers = true;
        let _ = self.0.servers.epochs.set(Epochs {
            file,
            stops_servers,
        });
    }

    /// The shared connection as it is at present.
    #[must_use]
    pub fn line(&self) -> Line {
        self.0.current.read().clone()
    }

    /// For services that [`Client`](crate::Client) does not know, such as `node.v1`. It signs in
    /// by certificate only: with a token, a plug-in or an impersonation, its calls fail.
    #[must_use]
    pub fn channel(&self) -> Connection {
        self.line().connection
    }

    /// A connection of its own, that nothing else speaks on.
    #[must_use]
    pub fn separate(&self) -> Connection {
        let connection = lazy(
            &self.0.endpoint,
            &self.0.servers,
            Reached::default(),
            Arc::default(),
        );
        bare(&self.0.endpoint, &self.0.servers, connection)
    }

    /// The server behind this line is of no use at present: the next one is tried from here on.
    /// Streams that are open go on. Nothing happens when another caller has left it already.
    pub fn leave(&self, line: &Line) {
        let mut current = self.0.current.write();
        if current.number == line.number {
            self.0.servers.next();
            *current = Line::new(&self.0.endpoint, &self.0.servers, line.number + 1);
        }
    }

    /// The server that was reached last is of no use at present: whoever dials next begins with
    /// another.
    pub fn turn_away(&self) {
        self.0.servers.next();
    }

    /// What the cluster says its servers are. They are tried before those that the transport was
    /// made with; a URL that is none is passed over.
    pub fn learn(&self, urls: &[String]) {
        self.0.servers.learn(urls);
    }

    /// Why a server refused this client's certificate, if that is the last that was heard of any.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        self.0.servers.telling.last()
    }

    /// Waits until a server says that another machine has taken the name of this client's node.
    pub async fn replaced(&self) -> Refusal {
        self.0.servers.telling.replaced().await
    }

    /// Whether there is more than one server to try.
    pub(crate) fn has_choice(&self) -> bool {
        self.0.servers.turn.read().list.len() > 1
    }

    /// Every server that is tried, as URLs.
    #[must_use]
    pub fn servers(&self) -> Vec<String> {
        let turn = self.0.servers.turn.read();
        turn.list.iter().map(ToString::to_string).collect()
    }
}

/// The connection for callers that add no headers. Where headers are needed it refuses all calls,
/// which would otherwise be made as the wrong user.
fn bare(endpoint: &Endpoint, servers: &Servers, connection: Connection) -> Connection {
    if servers.sign_in.is_none() {
        return connection;
    }
    let refusing = tower::service_fn(|_: Uri| {
        std::future::ready(Err::<TokioIo<Socket>, _>(ConnectError {
            failures: " only a Client can use a token or an impersonation".to_owned(),
            refused: true,
        }))
    });
    InterceptedService::new(endpoint.connect_with_connector_lazy(refusing), Trace)
}

fn lazy(
    endpoint: &Endpoint,
    servers: &Arc<Servers>,
    reached: Reached,
    pulse: Arc<Pulse>,
) -> Connection {
    let servers = Arc::clone(servers);
    let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
        let (servers, reached) = (Arc::clone(&servers), Arc::clone(&reached));
        let pulse = Arc::clone(&pulse);
        async move {
            let (stream, server) = servers.connect().await?;
            *reached.write() = Some(server);
            let stream = InspectReader::new(stream, move |bytes| pulse.note_received(bytes.len()));
            Ok::<_, ConnectError>(TokioIo::new(stream))
        }
    }));
    InterceptedService::new(channel, Trace)
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Server {
    host: String,
    port: u16,
    name: ServerName<'static>,
}

impl Server {
    fn parse(url: &str, demanded: Option<&str>) -> Result<Self, ConfigError> {
        let wrong = || ConfigError::Server(url.to_owned());
        let uri: Uri = url.parse().map_err(|_| wrong())?;
        if uri.scheme_str() != Some("https") {
            return Err(wrong());
        }
        let host = uri
            .host()
            .ok_or_else(wrong)?
            .trim_start_matches('[')
            .trim_end_matches(']')
            .to_owned();
        let name = demanded.unwrap_or(&host);
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| ConfigError::ServerName(name.to_owned()))?;
        Ok(Self {
            host,
            port: uri.port_u16().unwrap_or(DEFAULT_PORT),
            name,
        })
    }
}

impl std::fmt::Display for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "https://{}:{}", bracketed(&self.host), self.port)
    }
}

struct Servers {
    /// Those the transport was made with.
    given: Vec<Server>,
    turn: RwLock<Turn>,
    server_name: Option<String>,
    tls: TlsConnector,
    telling: Telling,
    proxy: ProxySettings,
    sign_in: Option<Arc<SignIn>>,
    epochs: OnceLock<Epochs>,
}

/// In which order servers are tried.
#[derive(Debug, Clone)]
struct Turn {
    list: Vec<Server>,
    /// Index of the one to begin with.
    first: usize,
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Servers")
            .field("turn", &self.turn)
            .finish_non_exhaustive()
    }
}

impl Turn {
    /// The list with what was learned, beginning with the same server as before if it is still
    /// there.
    fn learn(&mut self, learned: Vec<Server>, given: &[Server]) {
        let good = self.list.get(self.first).cloned();
        let mut list: Vec<Server> = Vec::new();
        for server in learned.into_iter().chain(given.iter().cloned()) {
            if !list.contains(&server) && list.len() < limits::SERVERS_COUNT {
                list.push(server);
            }
        }
        self.first = good
            .and_then(|good| list.iter().position(|server| *server == good))
            .unwrap_or(0);
        self.list = list;
    }
}

impl Servers {
    fn next(&self) {
        let mut turn = self.turn.write();
        turn.first = (turn.first + 1) % turn.list.len();
    }

    fn learn(&self, urls: &[String]) {
        let parsed = urls
            .iter()
            .filter_map(|url| Server::parse(url, self.server_name.as_deref()).ok());
        let learned: Vec<Server> = parsed.collect();
        if !learned.is_empty() {
            self.turn.write().learn(learned, &self.given);
        }
    }

    async fn connect(&self) -> Result<(Told<TlsStream<Socket>>, Server), ConnectError> {
        let Turn { list, first } = self.turn.read().clone();
        let mut failures = String::new();
        let mut refused = true;
        for turn in 0..list.len() {
            let index = (first + turn) % list.len();
            let server = &list[index];
            let patience = self
                .proxy
                .patience(&server.host, server.port, limits::CONNECT_TIMEOUT);
            let failure = match timeout(patience, self.dial(server)).await {
                Ok(Ok(stream)) => {
                    self.good(server);
                    tracing::debug!(%server, "connected");
                    return Ok((stream, server.clone()));
                }
                Ok(Err(error)) => {
                    refused &= Refusal::is(&error);
                    error.to_string()
                }
                Err(_) => {
                    refused = false;
                    format!("no answer within {patience:?}")
                }
            };
            // Writing to a String cannot fail.
            let _ = write!(failures, "\n  {server}: {failure}");
        }
        Err(ConnectError { failures, refused })
    }

    fn good(&self, server: &Server) {
        let mut turn = self.turn.write();
        if let Some(index) = turn.list.iter().position(|known| known == server) {
            turn.first = index;
        }
    }

    async fn dial(&self, server: &Server) -> std::io::Result<Told<TlsStream<Socket>>> {
        let stream = self.proxy.open(&server.host, server.port).await?;
        let connected = self.tls.connect(server.name.clone(), stream).await;
        let stream = connected.map_err(|error| self.telling.words(error))?;
        let stream = match self.epochs.get() {
            Some(epochs) => epochs.admit(stream)?,
            None => stream,
        };
        Ok(Told::new(stream, self.telling.clone()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn servers_are_urls_with_a_host_and_maybe_a_port() {
        let shown = |url| Server::parse(url, None).unwrap().to_string();
        assert_eq!(shown("https://a.example"), "https://a.example:6443");
        assert_eq!(shown("https://[::1]:7443"), "https://[::1]:7443");
        for wrong in ["", "a.example:6443", "http://a.example", "https://"] {
            assert!(Server::parse(wrong, None).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn learned_servers_come_first_and_the_good_one_stays_good() {
        let server = |name: &str| Server::parse(&format!("https://{name}"), None).unwrap();
        let names = |turn: &Turn| -> Vec<String> {
            turn.list.iter().map(|server| server.host.clone()).collect()
        };
        let given = [server("balancer"), server("a")];
        let mut turn = Turn {
            list: given.to_vec(),
            first: 1,
        };
        turn.learn(vec![server("b"), server("a"), server("c")], &given);
        assert_eq!(names(&turn), ["b", "a", "c", "balancer"]);
        assert_eq!(turn.first, 1);
        turn.learn(vec![server("c"), server("d")], &given);
        assert_eq!(names(&turn), ["c", "d", "balancer", "a"]);
        assert_eq!(turn.first, 3, "what was given is never forgotten");
    }

    #[test]
    fn a_demanded_name_takes_the_place_of_the_host() {
        let server = Server::parse("https://10.0.0.1", Some("kubernetes")).unwrap();
        assert_eq!(server.name.to_str(), "kubernetes");
        assert!(matches!(
            Server::parse("https://10.0.0.1", Some("not a name")),
            Err(ConfigError::ServerName(_))
        ));
    }
}
