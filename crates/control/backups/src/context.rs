//! What the leader's work and the services share: the store, the server, and the signal that a
//! record has changed.

use crate::records::{self, ONLY, Setting};
use crate::repositories::{Repositories, Restic};
use crate::{Error, leader, limits, metrics, rehearsal, service};
use pontoon_identity::Identity;
use pontoon_leader::internal::coalesced_changes;
use pontoon_objects::{Draft, Origin, Request, Start, Stop, User, VerbError, Writer};
use pontoon_repository::Progress;
use pontoon_state::{Object, Replica, View};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Channel;

/// What a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Right<'a> {
    /// To administer backups.
    Administer,
    /// To list the claims of a namespace, or of all if it is empty.
    ListClaims(&'a str),
}

/// What backups need of the server that they run in.
#[tonic::async_trait]
pub trait Server: Send + Sync + 'static {
    /// An archive of everything that was acknowledged so far. It is read on a thread that may block.
    ///
    /// # Errors
    /// When no majority confirms the view.
    async fn archive(&self) -> Result<Box<dyn Read + Send>, VerbError>;

    /// Demands a right.
    ///
    /// # Errors
    /// 403.
    async fn permit(&self, identity: &Identity, right: Right<'_>) -> Result<(), VerbError>;

    /// A request to write objects as this user.
    ///
    /// # Errors
    /// 503 when the server stops.
    fn request(&self, identity: &Identity) -> Result<Request, VerbError>;

    /// When the leader last heard of a node, in monotonic time.
    fn heard(&self, node: &str) -> Option<Duration>;

    /// A node that still reaches this node's machine, as far as the leader knows (ADR 26).
    #[doc(hidden)]
    fn witness_of(&self, _node: &str) -> Option<String> {
        None
    }

    /// The other servers by their member ids.
    async fn peers(&self) -> Vec<(u64, Result<Channel, Status>)>;

    /// The used bytes of the PVCs of a node's pods, by `NAMESPACE/CLAIM`, as far as they are known.
    #[doc(hidden)]
    async fn volume_usage(&self, _node: &str) -> BTreeMap<String, u64> {
        BTreeMap::new()
    }

    /// Runs a command in a container. Gives its exit code and the end of its output.
    #[doc(hidden)]
    async fn run_in(
        &self,
        _pod: &Object,
        _container: &str,
        _command: &[String],
    ) -> Result<(i32, Vec<u8>), VerbError> {
        Err(VerbError::BadRequest("this server runs no commands".into()))
    }

    /// The end of a container's log, or of the one before its restart.
    #[doc(hidden)]
    async fn log_tail(
        &self,
        _pod: &Object,
        _container: &str,
        _previous: bool,
    ) -> Result<Vec<u8>, VerbError> {
        Ok(Vec::new())
    }
}

/// The backups of one server. A clone shares them.
#[derive(Clone)]
pub struct Backups(pub(crate) Arc<Context>);

pub(crate) struct Context {
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) writer: Writer,
    pub(crate) world: World,
    pub(crate) cluster: String,
    pub(crate) server: Box<dyn Server>,
    pub(crate) repositories: Box<dyn Repositories>,
    /// Signals that a record of this crate has changed.
    pub(crate) changed: watch::Sender<()>,
}

impl std::fmt::Debug for Backups {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backups").finish_non_exhaustive()
    }
}

impl Backups {
    /// For the cluster with this id. `writer` writes to `replica`.
    pub fn new(
        replica: Arc<dyn Replica>,
        writer: Writer,
        world: World,
        cluster: String,
        server: Box<dyn Server>,
    ) -> Self {
        with_repositories((replica, writer), world, cluster, server, Box::new(Restic))
    }

    /// Adds the services for clients and nodes. Their requests must carry the caller's [`Identity`].
    #[must_use]
    pub fn add_api_services(&self, routes: Routes) -> Routes {
        service::of_api(&self.0, routes)
    }

    /// Adds the service for other servers.
    #[must_use]
    pub fn add_peer_services(&self, routes: Routes) -> Routes {
        service::of_peers(routes)
    }

    /// Keeps the metrics, and does the leader's work in each term in which this server leads. It
    /// runs until it is dropped.
    pub async fn run(self) {
        let context = &self.0;
        tokio::join!(
            context.signal_changes(),
            leader::run(context, &*context.repositories),
            Box::pin(rehearsal::task::run(context)),
            metrics::keep(context)
        );
    }
}

/// [`Backups::new`] with these repositories.
pub fn with_repositories(
    (replica, writer): (Arc<dyn Replica>, Writer),
    world: World,
    cluster: String,
    server: Box<dyn Server>,
    repositories: Box<dyn Repositories>,
) -> Backups {
    metrics::describe();
    Backups(Arc::new(Context {
        replica,
        writer,
        world,
        cluster,
        server,
        repositories,
        changed: watch::Sender::new(()),
    }))
}

pub(crate) fn own_request(world: &World) -> Request {
    let mut request = Request::new(User::controller("backups"), Origin::Server, world);
    request.manager = "pontoon-backups".into();
    request
}

impl Context {
    pub(crate) fn now(&self) -> i64 {
        self.world.now().as_second()
    }

    /// Writes as the server itself, without a fence.
    pub(crate) async fn write<T: Send>(
        &self,
        step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<T, Error> {
        let written = Box::pin(
            self.writer
                .write(own_request(&self.world), Start::Newest, step),
        );
        Ok(written.await?.result)
    }

    /// The newest view and its setting.
    pub(crate) async fn setting(&self) -> Result<(Arc<View>, Setting), Error> {
        let view = self.replica.read().await?;
        match records::get::<Setting>(&view, ONLY) {
            Some(setting) if !setting.is_importing => Ok((view, setting)),
            _ => Err(Error::Refused(
                "the cluster has no backup target: name one with `pontoon backup target`".into(),
            )),
        }
    }

    async fn signal_changes(&self) {
        loop {
            if let Ok(mut watch) = self.replica.watch(self.replica.view().revision()) {
                self.changed.send_replace(());
                while let Ok(sets) = coalesced_changes(&mut watch).await {
                    let mut changes = sets.iter().flat_map(|set| &set.changes);
                    let is_ours =
                        |it: &str| records::RESOURCES.contains(&it) || it == rehearsal::RESOURCE;
                    if changes.any(|it| is_ours(&it.object().key.resource)) {
                        self.changed.send_replace(());
                    }
                }
            }
            tokio::time::sleep(limits::TICK).await;
        }
    }
}

/// Waits for the next signal, or for this long.
pub(crate) async fn news(changed: &mut watch::Receiver<()>, longest: Duration) {
    let _ = tokio::time::timeout(longest, changed.changed()).await;
}

/// Runs work on a thread that may block. When the future is dropped, the work is told to stop.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce(&Progress) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    struct Cancel(Progress);
    impl Drop for Cancel {
        fn drop(&mut self) {
            self.0.cancel();
        }
    }
    let guard = Cancel(Progress::default());
    let progress = guard.0.clone();
    let done = tokio::task::spawn_blocking(move || work(&progress)).await;
    done.unwrap_or_else(|error| Err(Error::Refused(format!("an internal error: {error}"))))
}
