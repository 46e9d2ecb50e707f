//! The volumes in the life of one pod: `attach` and `set_up` before its first container and after
//! each change, `check` before each container, and `release` after the last. All can be repeated.

mod attach;
mod growth;
mod replicated;
#[doc(hidden)]
pub(crate) mod usage;

use crate::backups::host_path::hold;
use crate::csi::CsiVolumes;
use crate::ephemeral::{self, Inputs};
use crate::error::{VolumeError, of_volume};
use crate::files::blocking;
use crate::limits::SIZE_ROLLOUT_WAIT;
use crate::metrics::Operation;
use crate::ports::EventTarget;
use crate::storage::Storage;
use crate::{claims, disks, mounts, nfs, plugin, published};
use k8s_openapi::api::core::v1::{Container, Volume};
use parking_lot::{Mutex, RwLock};
use pontoon_lifecycle::internal::{Facts, PodObjects, volumes};
use pontoon_runtime::PodIdentity;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// The volumes of one pod. Dropping it unmounts nothing.
pub struct PodVolumes {
    storage: Arc<Storage>,
    pod: PodIdentity,
    objects: Arc<RwLock<PodObjects>>,
    csi: CsiVolumes,
    /// Held by a question to the pod's NFS servers, for as long as that hangs.
    nfs_turn: Arc<tokio::sync::Mutex<()>>,
    nfs_flush: nfs::Flush,
    /// Whether the pod goes even if an NFS server lacks its writes.
    is_abandoned: AtomicBool,
    /// Held while volumes are mounted in kubelet's directory.
    publishing: tokio::sync::Mutex<()>,
    is_set_up: AtomicBool,
    /// Signals that the claims are linked, and may have changed.
    attached: tokio::sync::Notify,
    /// Whether the last wait for its replicated volumes has timed out.
    lacks_replica: AtomicBool,
    /// When it first met a volume that is to get a size.
    sizing_since: OnceLock<Instant>,
    /// Its claims, by their names among its volumes.
    measured: Mutex<BTreeMap<String, usage::Measured>>,
}

impl PodVolumes {
    /// The caller keeps `objects` up to date.
    pub fn new(storage: Arc<Storage>, pod: PodIdentity, objects: Arc<RwLock<PodObjects>>) -> Self {
        Self {
            csi: CsiVolumes::new(storage.csi.clone(), objects.clone()),
            storage,
            pod,
            objects,
            nfs_turn: Arc::default(),
            nfs_flush: nfs::Flush::default(),
            is_abandoned: AtomicBool::new(false),
            publishing: tokio::sync::Mutex::default(),
            is_set_up: AtomicBool::new(false),
            attached: tokio::sync::Notify::new(),
            lacks_replica: AtomicBool::new(false),
            sizing_since: OnceLock::new(),
            measured: Mutex::default(),
        }
    }

    /// The directory that has each volume, or a link to it, under its name.
    pub fn directory(&self) -> PathBuf {
        self.home().join("volumes")
    }

    /// Mounts the volumes that wait for another program or machine: those of CSI and NFS.
    pub async fn attach(&self, objects: &PodObjects) -> Result<(), VolumeError> {
        if !self.is_set_up() {
            hold::check(&*self.storage.servers, &objects.pod).await?;
            self.await_replicas_briefly().await;
        }
        self.csi.mount(objects).await?;
        for share in nfs::shares(objects) {
            let operation = Operation::begin();
            let mounted = share.mount(&self.directory()).await;
            operation.end_of_mount(plugin::NFS, &mounted);
            mounted.map_err(of_volume(share.volume))?;
        }
        Ok(())
    }

    /// Mounts local volumes, and brings all others up to date. It blocks, and calls must not overlap.
    pub fn set_up(&self, facts: &Facts<'_>, inputs: &Inputs) -> Result<(), VolumeError> {
        let not_enforced = |message: String| self.warn("SizeNotEnforced", message);
        let staying = |volume: &str| self.pod_staying_on(volume);
        attach::attach(
            &self.directory(),
            facts,
            &self.storage,
            &not_enforced,
            &staying,
        )?;
        self.attached.notify_one();
        let notes = ephemeral::prepare(&self.directory(), facts, inputs)?;
        if !self.is_set_up.swap(true, Ordering::Relaxed) {
            for note in notes {
                self.warn("VolumeOnDisk", note);
            }
        }
        Ok(())
    }

    /// Whether [`Self::set_up`] has succeeded once.
    pub fn is_set_up(&self) -> bool {
        self.is_set_up.load(Ordering::Relaxed)
    }

    /// Puts the pod and its volumes into kubelet's directory. The pod runs also where that fails.
    pub async fn publish(&self) {
        let Some(root) = &self.storage.config.kubelet_dir else {
            return;
        };
        let _turn = self.publishing.lock().await;
        let PodObjects { pod, references } = self.snapshot();
        let (own, place) = (self.home(), root.join("pods").join(&self.pod.uid));
        let made = blocking(move || published::make(&own, &place, &pod, &references));
        if let Err(error) = made.await {
            let message = format!(
                "programs that read volumes below {}, such as Velero, miss some: {error}",
                root.display()
            );
            self.warn("VolumesNotPublished", message);
        }
    }

    /// Waits for the repair of a container's local volumes, and asks its NFS servers for an answer.
    /// An ephemeral container gets the CSI volumes that no other container uses.
    pub async fn check(&self, container: &Container) -> Result<(), VolumeError> {
        let objects = self.snapshot();
        Box::pin(self.csi.mount_for(&objects, container)).await?;
        // No container starts without the pod's replicated volumes, also one that mounts none.
        self.await_replicas_briefly().await;
        let mut local = self.replicated(&objects);
        local.extend(mounts::local_volumes(&objects, container));
        local.sort();
        local.dedup();
        for name in &local {
            let copy = name.clone();
            let mounted = self.storage.local.run(move |it| it.mount(&copy)).await;
            mounted.map_err(of_volume(name))?;
        }
        if !local.is_empty() {
            // A repair has taken the volume out of kubelet's directory.
            self.publish().await;
        }
        for share in nfs::shares(&objects) {
            if mounts::mounted(&objects.pod, container).any(|(_, it)| it.name == share.volume) {
                let answered = share.ask(&self.directory(), &self.nfs_turn).await;
                answered.map_err(of_volume(share.volume))?;
            }
        }
        Ok(())
    }

    /// Lets mounts propagate through a volume.
    pub fn share(&self, volume: &Volume) -> io::Result<()> {
        let pods = self.storage.config.directory.join("pods");
        published::share(&pods, &mounts::path_of(&self.directory(), volume))
    }

    /// Grows and refreshes mounted volumes until it is dropped. It ends if the pod can have none.
    pub async fn keep(self: Arc<Self>) {
        if volumes(&self.snapshot().pod).any(claims::is_linked) {
            futures::future::join(self.csi.keep(), Box::pin(self.follow_sizes())).await;
        }
    }

    /// Whether another program mounts one of the volumes.
    pub fn needs_csi_driver(&self) -> bool {
        self.csi.has_volumes()
    }

    /// Asks each of the pod's NFS servers for an answer.
    pub async fn check_nfs_servers(&self) -> Result<(), VolumeError> {
        for share in nfs::shares(&self.snapshot()) {
            let answered = share.ask(&self.directory(), &self.nfs_turn).await;
            answered.map_err(of_volume(share.volume))?;
        }
        Ok(())
    }

    /// Lets [`Self::release`] give up on an NFS server. For a pod that nothing waits for any more.
    pub fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    async fn flush_shares(&self) -> io::Result<()> {
        let objects = self.snapshot();
        let shares = nfs::shares(&objects);
        let Err(error) = self.nfs_flush.wait(&self.home(), &shares).await else {
            return Ok(());
        };
        let risk = "may arrive later and replace newer ones";
        if self.is_abandoned.load(Ordering::Relaxed) {
            self.warn("WritesNotFlushed", format!("{error}. They {risk}"));
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{error}. The pod stays until NFS answers. Its writes {risk} from other nodes"
        )))
    }

    /// Removes the pod's directory and unmounts its volumes. The data of claims stays. It fails
    /// while an NFS server may lack writes of the pod.
    pub async fn release(&self) -> io::Result<()> {
        self.flush_shares().await?;
        let (pod, uid, home) = (self.snapshot().pod, &self.pod.uid, self.home());
        for Volume { name, .. } in volumes(&pod).filter(|it| it.empty_dir.is_some()) {
            let (path, name) = (self.directory().join(name), format!("{uid}_{name}"));
            let trash = Arc::clone(&self.storage.trash);
            tokio::task::spawn_blocking(move || trash.discard(&path, &name)).await?;
        }
        if let Err(cause) = blocking(move || ephemeral::remove(&home)).await {
            let error = format!("{}: {cause}", self.home().display());
            tracing::warn!(pod = %self.pod.name, error, "the files of a pod could not be removed");
            return Err(io::Error::new(cause.kind(), error));
        }
        self.csi.unmount(uid).await?;
        if pontoon_types::volume::claims_of(&pod).count() > 0 {
            let local = self.storage.local.clone();
            tokio::task::spawn_blocking(move || local.unmount_unused()).await?;
            let root = self.storage.config.directory.clone();
            tokio::task::spawn_blocking(move || disks::unmount_unused(&root)).await?;
        }
        Ok(())
    }

    /// Kubelet's name for the kind of each volume.
    pub fn plugins(&self) -> Vec<&'static str> {
        let PodObjects { pod, references } = self.snapshot();
        Vec::from_iter(volumes(&pod).map(|it| plugin::of(&pod, &references, it)))
    }

    /// A pod that has mounted a local volume, and that no rollout is replacing.
    fn pod_staying_on(&self, volume: &str) -> Option<String> {
        if self.sizing_since.get_or_init(Instant::now).elapsed() < SIZE_ROLLOUT_WAIT {
            return None;
        }
        let pods = self.storage.pods.get()?.upgrade()?;
        let staying = pods.users_of(volume).into_iter().find(|it| {
            it.objects.pod.metadata.deletion_timestamp.is_none()
                && self.storage.local.is_used_by(volume, &it.id.uid)
        });
        staying.map(|it| it.id.name)
    }

    fn home(&self) -> PathBuf {
        self.storage.config.pod_directory(&self.pod.uid)
    }

    fn snapshot(&self) -> PodObjects {
        self.objects.read().clone()
    }

    fn warn(&self, reason: &'static str, message: String) {
        tracing::warn!(pod = %self.pod.name, reason, message);
        (self.storage.servers).warn(EventTarget::Pod(&self.pod), reason, message);
    }
}
