//! The cluster's servers: who they are, who is worth asking, and one HTTP/2 connection to each.
//!
//! A server that fails is asked last for a while; one that says, or shows by silence, that it is
//! not ready is left by its watches too.

use crate::body::Outgoing;
use crate::limits::{
    CONNECT, CONNECTION_WINDOW_BYTES, DOWN, HEALTH_FAILURES, HEALTH_PATIENCE, HEALTH_PERIOD,
    KEEP_ALIVE, KEEP_ALIVE_PATIENCE, SERVERS, STREAM_WINDOW_BYTES,
};
use crate::{ProxyError, body};
use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::{Mutex, RwLock};
use pontoon_client::http_proxy::{ProxySettings, Socket};
use pontoon_client::{sign_in::SignIn, transport::urls_of};
use pontoon_identity::{Port, Refusal, Told, kubeconfig::Profile, tls, told::Telling};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::sync::Arc;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

/// The port of a URL that names none.
const DEFAULT_PORT: u16 = 6443;

/// Why a server did not answer.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{server}: {why}")]
pub(crate) struct Failure {
    pub server: String,
    pub why: String,
    /// Whether it was a matter of certificates: the request was not looked at, and time alone mends
    /// nothing.
    pub refused: bool,
}

/// A request on its way to a server. Its URI has a path and a query only.
pub(crate) type Asked = Request<Outgoing>;

/// One server.
#[derive(Debug)]
pub(crate) struct Server {
    /// `HOST:PORT`.
    pub authority: String,
    host: String,
    port: u16,
    name: ServerName<'static>,
    standing: Mutex<Standing>,
    connection: tokio::sync::Mutex<Option<Shared>>,
}

/// The connection that requests share. Its telling is its own: what became of another says nothing
/// of what was asked here.
#[derive(Debug, Clone)]
struct Shared {
    sender: http2::SendRequest<Outgoing>,
    telling: Telling,
    /// Of the credentials that it was made with.
    generation: u64,
}

#[derive(Debug)]
struct Standing {
    down_until: Option<Instant>,
    failures: u32,
    /// Cancelled when watches are to leave; then there is another.
    left: CancellationToken,
}

impl Server {
    fn parse(url: &str, demanded: Option<&str>) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        if uri.scheme_str() != Some("https") {
            return None;
        }
        let (shown, port) = (uri.host()?, uri.port_u16().unwrap_or(DEFAULT_PORT));
        let host = shown.trim_start_matches('[').trim_end_matches(']');
        let name = demanded.unwrap_or(host);
        Some(Self {
            authority: format!("{shown}:{port}"),
            host: host.to_owned(),
            port,
            name: ServerName::try_from(name.to_owned()).ok()?,
            standing: Mutex::new(Standing {
                down_until: None,
                failures: 0,
                left: CancellationToken::new(),
            }),
            connection: tokio::sync::Mutex::new(None),
        })
    }

    fn failure(&self, why: impl ToString) -> Failure {
        Failure {
            server: self.authority.clone(),
            why: why.to_string(),
            refused: false,
        }
    }

    /// That a connection broke. HTTP may be told of a refusal before it has asked anything, and
    /// knows only that the connection is gone.
    fn lost(&self, error: &hyper::Error, telling: &Telling) -> Failure {
        match telling.last() {
            Some(words) => Failure {
                refused: true,
                ..self.failure(words)
            },
            None => self.failure(body::chain(error)),
        }
    }

    pub(crate) fn is_down(&self) -> bool {
        let until = self.standing.lock().down_until;
        until.is_some_and(|until| until > Instant::now())
    }

    /// Whether its health was checked in vain several times in a row.
    pub(crate) fn is_unhealthy(&self) -> bool {
        self.standing.lock().failures >= HEALTH_FAILURES
    }

    /// It failed a request: it is asked last for a while.
    pub(crate) fn failed(&self) {
        self.standing.lock().down_until = Some(Instant::now() + DOWN);
    }

    /// Done when watches are to leave it.
    pub(crate) fn left(&self) -> CancellationToken {
        self.standing.lock().left.clone()
    }

    /// Takes what a look at its health found.
    fn judged(&self, ready: bool) {
        let mut standing = self.standing.lock();
        if ready {
            standing.down_until = None;
            standing.failures = 0;
            return;
        }
        standing.down_until = Some(Instant::now() + DOWN);
        standing.failures += 1;
        if standing.failures == HEALTH_FAILURES {
            std::mem::take(&mut standing.left).cancel();
        }
    }

    /// A connection, and what is told of it.
    async fn dial(
        &self,
        tls: &Arc<ClientConfig>,
        proxy: &ProxySettings,
    ) -> Result<(Told<TlsStream<Socket>>, Telling), Failure> {
        let telling = Telling::new(tls.clone(), Port::Api);
        let tls = TlsConnector::from(tls.clone());
        let patience = proxy.patience(&self.host, self.port, CONNECT);
        let dialled = async {
            let stream = proxy.open(&self.host, self.port).await?;
            let connected = tls.connect(self.name.clone(), stream).await;
            connected.map_err(|error| telling.words(error))
        };
        match timeout(patience, dialled).await {
            Ok(Ok(stream)) => Ok((Told::new(stream, telling.clone()), telling)),
            Ok(Err(error)) => Err(Failure {
                refused: Refusal::is(&error),
                ..self.failure(error)
            }),
            Err(_) => Err(self.failure("no connection in time")),
        }
    }

    /// The shared connection, made when there is none.
    async fn connection(&self, dialling: &Dialling) -> Result<Shared, Failure> {
        let mut kept = self.connection.lock().await;
        let generation = dialling.sign_in.generation();
        if let Some(connection) = kept
            .as_ref()
            .filter(|kept| !kept.sender.is_closed() && kept.generation == generation)
        {
            return Ok(connection.clone());
        }
        let (stream, telling) = Box::pin(self.dial(&dialling.http2, &dialling.proxy)).await?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE_PATIENCE)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let handshake = timeout(CONNECT, builder.handshake(TokioIo::new(stream)));
        let (sender, connection) = handshake
            .await
            .map_err(|_| self.failure("no HTTP/2 in time"))?
            .map_err(|error| self.lost(&error, &telling))?;
        let authority = self.authority.clone();
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(server = authority, %error, "a connection ended");
            }
        });
        let shared = Shared {
            sender,
            telling,
            generation,
        };
        *kept = Some(shared.clone());
        Ok(shared)
    }
}

fn known(list: &[Arc<Server>], authority: &str) -> Option<Arc<Server>> {
    let mut found = list.iter().filter(|server| server.authority == authority);
    found.next().cloned()
}

/// All of them.
pub(crate) struct Servers {
    list: RwLock<Vec<Arc<Server>>>,
    given: Vec<String>,
    demanded: Option<String>,
    dialling: RwLock<Dialling>,
}

/// What the proxy shows to servers, and believes of them.
#[derive(Clone)]
struct Dialling {
    http2: Arc<ClientConfig>,
    http1: Arc<ClientConfig>,
    proxy: ProxySettings,
    sign_in: Arc<SignIn>,
}

impl Dialling {
    fn new(profile: &Profile) -> Result<Self, ProxyError> {
        let sign_in = SignIn::new(profile)?;
        Ok(Self {
            http2: sign_in.tls(profile, tls::GRPC_PROTOCOLS)?,
            http1: sign_in.tls(profile, &[b"http/1.1".as_slice()])?,
            proxy: ProxySettings::of_profile(profile)?,
            sign_in,
        })
    }

    /// Notes a refusal of the credentials, so that the next request gets new ones.
    fn note(&self, answer: &Response<Incoming>, generation: u64) {
        let grpc = answer.headers().get("grpc-status");
        // 16 is UNAUTHENTICATED.
        if answer.status() == StatusCode::UNAUTHORIZED || grpc.is_some_and(|code| code == "16") {
            self.sign_in.refused(generation);
        }
    }
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Servers")
            .field("list", &self.authorities())
            .finish_non_exhaustive()
    }
}

impl Servers {
    /// Those of a kubeconfig, to be asked as its user.
    ///
    /// # Errors
    /// [`ProxyError`] when none of them can be dialled, or the certificates do not fit.
    pub(crate) fn new(profile: &Profile) -> Result<Self, ProxyError> {
        let servers = Self {
            list: RwLock::default(),
            given: urls_of(profile),
            demanded: profile.base.server_name.clone(),
            dialling: RwLock::new(Dialling::new(profile)?),
        };
        servers.learn(&[]);
        if servers.list.read().is_empty() {
            return Err(ProxyError::NoServer(profile.base.server.clone()));
        }
        Ok(servers)
    }

    /// Who the proxy is to the servers.
    pub(crate) fn sign_in(&self) -> Arc<SignIn> {
        Arc::clone(&self.dialling.read().sign_in)
    }

    /// Shows another certificate from now on. What runs over open connections goes on.
    ///
    /// # Errors
    /// [`ProxyError`] when it does not fit: then nothing changes.
    pub(crate) async fn renew(&self, profile: &Profile) -> Result<(), ProxyError> {
        *self.dialling.write() = Dialling::new(profile)?;
        let list = self.list.read().clone();
        for server in list {
            *server.connection.lock().await = None;
        }
        Ok(())
    }

    /// Takes what the cluster says its servers are; those that were given stay. A URL that is none
    /// is passed over.
    pub(crate) fn learn(&self, urls: &[String]) {
        let mut list = self.list.write();
        let mut next: Vec<Arc<Server>> = Vec::new();
        for url in urls.iter().chain(&self.given) {
            let Some(server) = Server::parse(url, self.demanded.as_deref()) else {
                continue;
            };
            if known(&next, &server.authority).is_none() && next.len() < SERVERS {
                let same = known(&list, &server.authority);
                next.push(same.unwrap_or_else(|| Arc::new(server)));
            }
        }
        *list = next;
    }

    pub(crate) fn authorities(&self) -> Vec<String> {
        let list = self.list.read();
        list.iter().map(|server| server.authority.clone()).collect()
    }

    /// Whom to ask: the first that is not down, of all behind `after` in turn. `None` when all are
    /// down.
    pub(crate) fn next(&self, after: Option<&Server>) -> Option<Arc<Server>> {
        self.in_turn(after)
            .into_iter()
            .find(|server| !server.is_down())
    }

    /// As [`Servers::next`], and the one whose turn it is when all are down.
    pub(crate) fn any(&self, after: Option<&Server>) -> Arc<Server> {
        let turn = self.in_turn(after);
        let up = turn.iter().find(|server| !server.is_down());
        up.unwrap_or(&turn[0]).clone()
    }

    fn in_turn(&self, after: Option<&Server>) -> Vec<Arc<Server>> {
        let mut list = self.list.read().clone();
        let place = after.and_then(|after| {
            list.iter()
                .position(|server| server.authority == after.authority)
        });
        let count = list.len();
        list.rotate_left(place.map_or(0, |place| (place + 1) % count));
        list
    }

    /// Asks one server. The answer's body is still to come.
    pub(crate) async fn ask(
        &self,
        server: &Server,
        mut request: Asked,
    ) -> Result<Response<Incoming>, Failure> {
        let dialling = self.dialling.read().clone();
        let generation = dialling.sign_in.generation();
        dialling.sign_in.sign(request.headers_mut());
        let answer = Self::send(server, &dialling, request).await?;
        dialling.note(&answer, generation);
        Ok(answer)
    }

    async fn send(
        server: &Server,
        dialling: &Dialling,
        mut request: Asked,
    ) -> Result<Response<Incoming>, Failure> {
        let Shared {
            mut sender,
            telling,
            ..
        } = server.connection(dialling).await?;
        let uri = Uri::builder()
            .scheme("https")
            .authority(server.authority.as_str());
        let path = request.uri().path_and_query().cloned();
        let uri = uri.path_and_query(path.map_or_else(|| "/".to_owned(), |path| path.to_string()));
        *request.uri_mut() = uri.build().map_err(|error| server.failure(error))?;
        *request.version_mut() = http::Version::HTTP_2;
        let sent = async {
            sender.ready().await?;
            sender.send_request(request).await
        };
        sent.await.map_err(|error| server.lost(&error, &telling))
    }

    /// Asks one server on a connection of its own, that may switch protocols.
    pub(crate) async fn ask_alone(
        &self,
        server: &Server,
        mut request: Asked,
    ) -> Result<Response<Incoming>, Failure> {
        let dialling = self.dialling.read().clone();
        let generation = dialling.sign_in.generation();
        dialling.sign_in.sign(request.headers_mut());
        let (stream, telling) = server.dial(&dialling.http1, &dialling.proxy).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| server.lost(&error, &telling))?;
        tokio::spawn(connection.with_upgrades());
        let answer = sender.send_request(request).await;
        let answer = answer.map_err(|error| server.lost(&error, &telling))?;
        dialling.note(&answer, generation);
        Ok(answer)
    }

    /// Looks at the health of every server, until `stop`.
    pub(crate) async fn watch_health(&self, stop: &CancellationToken) {
        let mut tick = tokio::time::interval(HEALTH_PERIOD);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = tick.tick() => {}
            }
            let list = self.list.read().clone();
            let looks = list.iter().map(|server| async move {
                let ready = timeout(HEALTH_PATIENCE, self.is_ready(server)).await;
                let ready = ready.unwrap_or(false);
                if server.is_down() == ready {
                    tracing::info!(
                        server = server.authority,
                        ready,
                        "a server's health changed"
                    );
                }
                server.judged(ready);
            });
            futures::future::join_all(looks).await;
        }
    }

    async fn is_ready(&self, server: &Server) -> bool {
        let request = Request::get("/readyz").body(body::empty());
        let Ok(request) = request else { return false };
        // Without the token: its expiry says nothing of the server.
        let dialling = self.dialling.read().clone();
        match Self::send(server, &dialling, request).await {
            Ok(answer) => answer.status().is_success(),
            Err(failure) => {
                tracing::debug!(%failure, "a server is not ready");
                false
            }
        }
    }
}
