//! How a node comes into a cluster: it joins once with a token, keeps its certificate fresh from
//! then on, and learns its part of the pods' network before its own is set up.
//!
//! The key is made here and never leaves. What is known is kept ([`Enrolment`]) before it is used,
//! so that a restart at any point goes on where it was and needs no token.

mod displacement;
mod renewal;

use crate::cluster::dial::{Connection, Dial};
use crate::limits::{ENROL_RETRY_FIRST, ENROL_RETRY_MAX, RENEW_TIMEOUT, WELCOME_TIMEOUT};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use parking_lot::Mutex;
use pontoon_client::Transport;
use pontoon_client::transport::{Config, ConfigError};
use pontoon_identity::authority::generations::{Announcement, is_issued_by};
use pontoon_identity::authority::{IssueError, node_request};
use pontoon_identity::enrolment::{Attempt, Enrolment, EnrolmentError};
use pontoon_identity::pem::{self, PemError};
use pontoon_identity::tls::{self, ClientCertificate, TlsError};
use pontoon_identity::token::TokenError;
use pontoon_identity::{Credentials, EpochFile, JoinToken, Presented, Role, Roots};
use pontoon_types::name::NodeName;
use pontoon_volumes::internal::Keys;
use pontoon_wire::internal::node::v1::nodes_client::NodesClient;
use pontoon_wire::internal::node::v1::{Hello, Up, down, up};
use pontoon_wire::internal::pontoon::v1::join_client::JoinClient;
use pontoon_wire::internal::pontoon::v1::{JoinAgentRequest, JoinAgentResponse};
use pontoon_world::World;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// The file with the newest epoch that the node has seen.
const EPOCH: &str = "epoch";

/// The file that keeps a refused clone out, also while the other machine restarts.
const CLONED: &str = "cloned";

/// Why a node has no place in a cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnrolError {
    /// What it kept cannot be used.
    #[error(transparent)]
    Kept(#[from] EnrolmentError),
    /// It has joined under another name.
    #[error(
        "this data directory is that of node {kept:?}, not of {asked:?}: start with --node-name {kept}, or without that setting. Another --data-dir makes a new node, without the volumes of this one"
    )]
    OtherNode {
        /// The name it has.
        kept: String,
        /// The name it was started with.
        asked: String,
    },
    /// The token is none.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// The token is for a server.
    #[error("the token is for a server: make one with `pontoon cluster token create --role agent`")]
    Role,
    /// No key or request could be made.
    #[error("the certificate request cannot be made")]
    Request(#[from] IssueError),
    /// A server's address is none, or TLS is not possible.
    #[error(transparent)]
    Transport(#[from] ConfigError),
    /// TLS is not possible.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// What the cluster gave is no certificate.
    #[error(transparent)]
    Pem(#[from] PemError),
    /// The cluster refused, or could not be asked.
    #[error("{}", pontoon_client::error::words(.0))]
    Refused(Box<tonic::Status>),
    /// The cluster took too long.
    #[error("no answer within {:?}", RENEW_TIMEOUT)]
    Slow,
    /// A server's greeting was none, or did not come.
    #[error("the server did not greet")]
    NoGreeting,
}

impl From<tonic::Status> for EnrolError {
    fn from(status: tonic::Status) -> Self {
        Self::Refused(Box::new(status))
    }
}

impl EnrolError {
    /// Whether the same may succeed a little later.
    fn may_pass(&self) -> bool {
        match self {
            Self::Refused(status) => matches!(
                status.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Cancelled
            ),
            Self::NoGreeting => true,
            _ => false,
        }
    }
}

/// A node's place in a cluster, in use.
pub struct Member {
    directory: PathBuf,
    enrolment: Mutex<Enrolment>,
    presented: Arc<Presented>,
    roots: Roots,
    /// The turn to ask for a certificate.
    renewing: tokio::sync::Mutex<()>,
    transport: Transport,
    world: World,
    other_range: tokio::sync::Notify,
    user_agent: String,
    /// Whether a server has refused this machine as a clone.
    is_clone: tokio::sync::watch::Sender<bool>,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Member")
            .field("enrolment", &*self.enrolment.lock())
            .finish_non_exhaustive()
    }
}

/// Who joins, and where.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    /// Where what is known is kept.
    pub directory: &'a Path,
    /// The node's name.
    pub node: &'a NodeName,
    /// Servers to ask, each as `https://HOST:PORT`.
    pub servers: &'a [String],
    /// Who asks, for the servers' logs.
    pub user_agent: &'a str,
    /// Clock and randomness.
    pub world: &'a World,
}

impl Applicant<'_> {
    /// The place this node has, if it has joined.
    ///
    /// # Errors
    /// [`EnrolError::OtherNode`], or what is kept cannot be used.
    pub fn kept(&self) -> Result<Option<Enrolment>, EnrolError> {
        let Some(kept) = Enrolment::read(self.directory)? else {
            return Ok(None);
        };
        if kept.node() != *self.node {
            return Err(EnrolError::OtherNode {
                kept: kept.node().as_str().to_owned(),
                asked: self.node.as_str().to_owned(),
            });
        }
        Ok(Some(kept))
    }

    /// Joins with a token. Repeated after whatever went wrong it is the same request, so that a
    /// token is good until it succeeded. It is tried again for as long as no server can be asked,
    /// and `patience` lasts.
    ///
    /// # Errors
    /// See [`EnrolError`].
    pub async fn join(&self, token: &str, patience: Duration) -> Result<Enrolment, EnrolError> {
        let parsed = JoinToken::parse(token)?;
        if parsed.role != Role::Agent {
            return Err(EnrolError::Role);
        }
        let attempt = Attempt::of(self.directory, self.node, || {
            let (key, request) = node_request(self.node)?;
            let id = self.world.entropy().uuid().to_string();
            Ok::<_, EnrolError>((id, key, request))
        })?;
        let transport = Transport::new(&Config {
            servers: self.servers.to_vec(),
            server_name: None,
            tls: tls::pinned_client(parsed.pin, tls::GRPC_PROTOCOLS, self.world)?,
            user_agent: self.user_agent.to_owned(),
        })?;
        let request = JoinAgentRequest {
            token: token.trim().to_owned(),
            attempt: attempt.id.clone(),
            node_name: self.node.as_str().to_owned(),
            csr: attempt.request.clone(),
        };
        let ask = || async {
            let mut client = JoinClient::new(transport.separate());
            Ok(client.agent(request.clone()).await?.into_inner())
        };
        let given = until(self.world, patience, ask).await?;
        let enrolment = self.enrolled(&attempt, given)?;
        // The machine has a key of its own. If the file stays, the next error names it.
        let _ = std::fs::remove_file(self.directory.join(CLONED));
        enrolment.write(self.directory)?;
        Attempt::forget(self.directory)?;
        Ok(enrolment)
    }

    fn enrolled(
        &self,
        attempt: &Attempt,
        given: JoinAgentResponse,
    ) -> Result<Enrolment, EnrolError> {
        let credentials = Credentials::from_pem(
            "the node's certificate",
            given.certificate,
            attempt.key.clone(),
        )?;
        let mut enrolment = Enrolment::new(self.node, &credentials, &given.cluster_certificate);
        enrolment.servers = given.servers;
        enrolment.service_cidr = given.service_cidr;
        enrolment.pod_cidr = given.pod_cidr;
        enrolment.cluster_domain = given.cluster_domain;
        Ok(enrolment)
    }

    /// Takes its place: from here on the node speaks to servers as itself.
    ///
    /// # Errors
    /// See [`EnrolError`].
    pub fn take(&self, enrolment: Enrolment) -> Result<Arc<Member>, EnrolError> {
        let presented = Presented::new(&enrolment.credentials()?)?;
        let authority = pem::certificates("the cluster CA", enrolment.authority.as_bytes())?;
        let mut servers = self.servers.to_vec();
        if servers.is_empty() {
            servers.clone_from(&enrolment.servers);
        }
        let roots = Roots::new(&authority)?;
        let transport = Transport::new(&Config {
            servers,
            server_name: None,
            tls: tls::client(
                &roots,
                Some(Arc::clone(&presented)),
                tls::GRPC_PROTOCOLS,
                self.world,
            )?,
            user_agent: self.user_agent.to_owned(),
        })?;
        transport.learn(&enrolment.servers);
        let epochs = EpochFile::following(&self.directory.join(EPOCH), &roots);
        transport.stop_superseded(epochs.map_err(EnrolmentError::from)?);
        Ok(Arc::new(Member {
            directory: self.directory.to_owned(),
            enrolment: Mutex::new(enrolment),
            presented,
            roots,
            renewing: tokio::sync::Mutex::default(),
            transport,
            world: self.world.clone(),
            other_range: tokio::sync::Notify::new(),
            user_agent: self.user_agent.to_owned(),
            is_clone: tokio::sync::watch::Sender::new(self.directory.join(CLONED).exists()),
        }))
    }
}

/// Repeats what may pass, for as long as `patience` lasts.
async fn until<T, F, Fut>(world: &World, patience: Duration, mut ask: F) -> Result<T, EnrolError>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, EnrolError>>,
{
    let began = world.clock().monotonic();
    let mut wait = ENROL_RETRY_FIRST;
    loop {
        let error = match ask().await {
            Ok(given) => return Ok(given),
            Err(error) => error,
        };
        let past = world.clock().monotonic().saturating_sub(began);
        if !error.may_pass() || past + wait > patience {
            return Err(error);
        }
        tracing::warn!(%error, ?wait, "the cluster cannot be asked; it is tried again");
        tokio::time::sleep(world.entropy().jitter(wait)).await;
        wait = (wait * 2).min(ENROL_RETRY_MAX);
    }
}

impl Member {
    /// What is known at present.
    #[must_use]
    pub fn enrolment(&self) -> Enrolment {
        self.enrolment.lock().clone()
    }

    /// The node's part of the pods' network: as it was, or as a server gives it, for which the node
    /// is made known to the cluster. Tried for as long as `patience` lasts.
    ///
    /// # Errors
    /// See [`EnrolError`].
    pub async fn node_cidr(&self, patience: Duration) -> Result<String, EnrolError> {
        let known = self.enrolment().node_cidr;
        if !known.is_empty() {
            return Ok(known);
        }
        let node = self.enrolment().node();
        let ask = || async {
            let given = greeted(self.transport.separate(), &node).await;
            if given.is_err() {
                self.transport.turn_away();
            }
            given
        };
        let range = until(&self.world, patience, ask).await?;
        self.keep(|enrolment| enrolment.node_cidr.clone_from(&range))?;
        Ok(range)
    }

    /// Returns when the cluster has given the node another range, as it may after the Node was
    /// deleted. [`Member::node_cidr`] then has it, and the node must start again to use it.
    pub async fn node_cidr_changed(&self) {
        self.other_range.notified().await;
    }

    async fn trust(&self, certificates: &str) -> Result<(), EnrolError> {
        let _turn = self.renewing.lock().await;
        let authorities = pem::certificates("the cluster's CAs", certificates.as_bytes())?;
        self.keep(|enrolment| certificates.clone_into(&mut enrolment.authority))?;
        self.roots.replace(&authorities)?;
        let (own, newest) = (self.presented.summary(), authorities.last());
        if !own
            .zip(newest)
            .is_some_and(|(own, newest)| is_issued_by(&own, newest))
        {
            self.renew(0).await?;
            tracing::info!("the node has a certificate of the new CA");
        }
        Ok(())
    }

    fn keep(&self, change: impl FnOnce(&mut Enrolment)) -> Result<(), EnrolmentError> {
        let mut enrolment = self.enrolment.lock();
        let mut next = enrolment.clone();
        change(&mut next);
        if next != *enrolment {
            next.write(&self.directory)?;
            *enrolment = next;
        }
        Ok(())
    }
}

impl Dial for Member {
    fn connection(&self) -> Connection {
        self.transport.separate()
    }

    fn epoch_file(&self) -> Option<PathBuf> {
        Some(self.directory.join(EPOCH))
    }

    fn turn_away(&self) {
        self.transport.turn_away();
    }

    fn refusal(&self) -> Option<String> {
        self.transport.refusal()
    }

    fn follow<'a>(&'a self, announced: &'a Announcement) -> BoxFuture<'a, Result<(), String>> {
        let trusted = self.trust(&announced.certificates);
        Box::pin(trusted.map(|trusted| trusted.map_err(|error| error.to_string())))
    }

    fn check_clone(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.ask_if_clone())
    }

    fn accepting(&self) -> Option<tls::Server> {
        let (own, demand) = (Arc::clone(&self.presented), ClientCertificate::Optional);
        let protocols: [&[u8]; 2] = [b"http/1.1", pontoon_identity::internal::NODE_PROTOCOL];
        tls::server(own, &self.roots, demand, &protocols, &self.world).ok()
    }

    fn replica_keys(&self) -> Option<Keys> {
        let enrolment = self.enrolment();
        let own = enrolment.credentials().ok()?;
        let authorities =
            pem::certificates("the cluster CA", enrolment.authority.as_bytes()).ok()?;
        Some(Keys {
            certificate_pem: own.certificate_pem().to_owned(),
            key_pem: own.key_pem().to_owned(),
            authorities: authorities.iter().map(|it| it.to_vec()).collect(),
        })
    }

    fn learn_range(&self, pod_cidr: &str) {
        let known = self.enrolment().node_cidr;
        if known.is_empty() || pod_cidr.is_empty() || known == pod_cidr {
            return;
        }
        match self.keep(|enrolment| pod_cidr.clone_into(&mut enrolment.node_cidr)) {
            Ok(()) => {
                tracing::warn!(
                    known,
                    pod_cidr,
                    "the node has another range of pod addresses"
                );
                self.other_range.notify_one();
            }
            Err(error) => tracing::error!(%error, pod_cidr, "the node's new range cannot be saved"),
        }
    }

    fn learn(&self, servers: &[String]) {
        self.transport.learn(servers);
        if servers.is_empty() {
            return;
        }
        if let Err(error) = self.keep(|enrolment| enrolment.servers = servers.to_vec()) {
            tracing::error!(%error, "the addresses of the servers cannot be saved; after a restart the agent uses the old ones");
        }
    }
}

/// Makes the node known and gives its range. The session is for this alone.
async fn greeted(connection: Connection, node: &NodeName) -> Result<String, EnrolError> {
    let described = Node {
        metadata: ObjectMeta {
            name: Some(node.as_str().to_owned()),
            ..ObjectMeta::default()
        },
        ..Node::default()
    };
    let described =
        serde_json::to_vec(&described).expect("Kubernetes' types can always be written");
    let hello = Up {
        message: Some(up::Message::Hello(Hello {
            node_name: node.as_str().to_owned(),
            node: described.into(),
            tokens: true,
            ..Hello::default()
        })),
    };
    // What is sent is followed by silence, not by the end: the server would take that for the
    // session's.
    let (sender, requests) = tokio::sync::mpsc::channel(1);
    let _ = sender.try_send(hello);
    let mut client = NodesClient::new(connection);
    let exchange = async {
        let requests = tokio_stream::wrappers::ReceiverStream::new(requests);
        let mut down = client.session(requests).await?.into_inner();
        match down.message().await?.and_then(|first| first.message) {
            Some(down::Message::Welcome(welcome)) => Ok(welcome.pod_cidr),
            _ => Err(EnrolError::NoGreeting),
        }
    };
    let greeted = tokio::time::timeout(WELCOME_TIMEOUT, exchange).await;
    greeted.unwrap_or(Err(EnrolError::NoGreeting))
}
