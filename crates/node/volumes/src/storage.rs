//! Joins the parts of a node's storage.

use crate::backups::pauses::Pauses;
use crate::config::Config;
use crate::csi::{self, Csi};
use crate::local::LocalVolumes;
use crate::local::terms::MountedTerms;
use crate::ports::{ImageCache, Servers, Workloads};
use crate::provisioner::{Provisioner, Reply};
use crate::replicas::Replicas;
use crate::replicas::support::{self, NoReplicas};
use crate::trash::Trash;
use crate::{backups, disks, moves};
use futures::Stream;
use pontoon_wire::internal::node::v1::{TunnelFrame, VolumeOrder, tunnel_frame::Frame};
use std::sync::{Arc, OnceLock, Weak};
use tokio::net::TcpStream;
use tokio::sync::{OnceCell, mpsc};
use tokio::task::JoinSet;
use tonic::Status;

/// The storage of one node. Its state is on the disk, so another instance can continue.
pub struct Storage {
    /// When backups stop the writers of volumes.
    pub pauses: Pauses,
    pub(crate) config: Arc<Config>,
    pub(crate) servers: Arc<dyn Servers>,
    pub(crate) local: LocalVolumes,
    pub(crate) csi: Arc<Csi>,
    pub(crate) trash: Arc<Trash>,
    /// Weak, because the pods own the storage.
    pub(crate) pods: OnceLock<Weak<dyn Workloads>>,
    provisioner: Arc<Provisioner>,
    replicas: Arc<Replicas>,
    replica_support: OnceCell<Result<(), NoReplicas>>,
}

impl Storage {
    /// It changes no file and starts no task.
    pub fn new(config: Config, servers: Arc<dyn Servers>) -> Arc<Self> {
        let config = Arc::new(config);
        let mut local = LocalVolumes::leaving(&config.directory, config.thresholds.clone());
        local.epoch_file.clone_from(&config.epoch_file);
        Arc::new(Self {
            provisioner: Provisioner::new(config.node.clone(), local.clone(), servers.clone()),
            replicas: Replicas::new(config.clone(), local.clone(), servers.clone()),
            replica_support: OnceCell::new(),
            csi: Csi::new(config.clone(), servers.clone()),
            pauses: Pauses::default(),
            pods: OnceLock::new(),
            trash: Trash::new(&config.directory),
            config,
            servers,
            local,
        })
    }

    /// Lets drivers register. DRA drivers use the same directory, and are passed on to `dra`.
    /// Call it before pods start. It also thaws what the last instance has left frozen.
    pub fn start_drivers(&self, dra: csi::DraDrivers, tasks: &mut JoinSet<()>) {
        backups::scratch::thaw_early(&self.config.directory, tasks);
        self.csi.start(dra, tasks);
    }

    /// Cleans up after the last instance, and starts backups and the checks of volumes. Call it
    /// when `pods` knows what runs, and before the first session.
    pub fn start(&self, pods: Arc<dyn Workloads>, tasks: &mut JoinSet<()>) {
        self.pods.get_or_init(|| Arc::downgrade(&pods));
        tasks.spawn_blocking(self.local.unfinished_copies());
        backups::start(
            &self.config,
            &self.local,
            &self.servers,
            &pods,
            &self.pauses,
            tasks,
        );
        if !self.config.is_hollow {
            self.trash.empty();
            let root = self.config.directory.clone();
            tasks.spawn_blocking(move || disks::unmount_unused(&root));
            self.replicas.start(pods.clone(), tasks);
            self.provisioner.start(pods, tasks);
        }
    }

    /// Whether the machine can keep replicas. It looks once, and loads no kernel module.
    pub async fn replica_support(&self) -> Result<(), NoReplicas> {
        let check = || async {
            let checked = self.local.run(|it| Ok(support::check(it))).await;
            checked.unwrap_or(Err(NoReplicas::NoImages))
        };
        *self.replica_support.get_or_init(check).await
    }

    /// Of the pod with this uid, if it has a replicated volume.
    pub fn mounted_terms(&self, uid: &str) -> Option<MountedTerms> {
        self.local.mounted_terms(uid)
    }

    /// Gives a connection to the replica that its preamble names, or closes it.
    pub async fn accept_replica(&self, stream: TcpStream) -> std::io::Result<()> {
        self.replicas.accept(stream).await
    }

    /// Unmounts and stops all replicas, so that primaries hand over cleanly. Call it when the
    /// node's pods have ended. Only the next instance starts them again.
    pub async fn stop_replicas(&self) {
        if !self.config.is_hollow
            && let Err(error) = self.replicas.stop().await
        {
            tracing::warn!(%error, "not all replicas have stopped");
        }
    }

    /// Call it after [`Self::stop_replicas`] on a machine that shuts down, while its server still runs.
    #[doc(hidden)]
    pub async fn await_replica_drops(&self) {
        self.replicas.await_drops().await;
    }

    /// Counts unused images as space for volumes, for as long as `images` lives.
    pub fn set_image_cache(&self, images: &Arc<impl ImageCache + 'static>) {
        let images: Arc<dyn ImageCache> = images.clone();
        *self.provisioner.images.lock() = Some(Arc::downgrade(&images));
    }

    /// Begins to make, grow or delete a local volume. `reply` hears of a delay, and the result.
    pub fn take_order(&self, order: VolumeOrder, reply: Reply) {
        Arc::clone(&self.provisioner).take(order, reply);
    }

    /// Serves one end of a move over any transport, and gives the frame that ends it.
    pub async fn serve_move(
        &self,
        up: &mpsc::Sender<TunnelFrame>,
        down: impl Stream<Item = Result<TunnelFrame, Status>> + Unpin,
    ) -> Frame {
        moves::serve(&self.config, &self.local, up, down).await
    }

    /// Removes the `emptyDir` volumes of ended pods. That goes on if the future is dropped.
    pub async fn empty_trash(&self) {
        self.trash.empty();
        self.trash.emptied().await;
    }

    /// If the disk is full, asks a server to delete the kept data of deleted PVCs, oldest first.
    pub async fn give_up_kept(&self) {
        self.provisioner.free_space(0).await;
    }
}
