//! Makes, grows and deletes the images that are replicas. Only the mirror process reads and writes
//! such an image; `array` has the file system on its device.

use super::image::Image;
use super::layout::{image_file, mirror_directory};
use super::process::{NotServed, Process, is_replica};
use super::{Home, LocalVolumes, remove, room};
use crate::claims::{is_of_replicated_class, is_replicated};
use crate::files::{entries, make_directory};
use crate::published;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_mirror::internal::Mirror;
use pontoon_replication::internal::{Config, ReplicaState};
use rustix::fs::{CWD, FlockOperation, RenameFlags, renameat_with};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// Why a replica is not made or deleted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplicaError {
    #[error("a pod, a backup or a mount has the volume")]
    InUse,
    #[error("the volume has no image")]
    NoImage,
    #[error("it was handed over to another node, and no pod has taken it back")]
    Sealed,
    #[error("the node has a volume of this name that is not a replica, and keeps it")]
    NameTaken,
    #[error("its data is missing on this node")]
    Missing,
    #[error("the replica knows a newer config than the order to delete it, and stays")]
    NewerConfig,
    #[error(
        "a current replica lacks its image, or its state file is damaged. It is rebuilt once it is not current"
    )]
    Damaged,
    #[error(
        "it is from before the cluster's restore, and may have newer data. Next: copy what you need from {}, then delete that directory",
        .0.display()
    )]
    Orphaned(PathBuf),
    #[error(
        "the node has a plain copy, but the replicas on {0} may have newer data. Next: move the volume's directory away on this node"
    )]
    PlainCopy(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LocalVolumes {
    /// It does not wait for the volume's lock.
    pub(crate) fn is_replica(&self, name: &str) -> bool {
        is_replica(&self.volumes.join(name))
    }

    /// Whether the disk has the volume itself, and not only its draft.
    pub(crate) fn is_made(&self, name: &str) -> io::Result<bool> {
        self.path(name)?.try_exists()
    }

    /// The names of all replicas on the disk.
    pub(crate) fn replicas(&self) -> io::Result<Vec<String>> {
        let paths = entries(&self.volumes)?;
        let names = paths.iter().filter_map(|it| it.file_name()?.to_str());
        let names = names.filter(|it| !it.starts_with('.') && self.is_replica(it));
        Ok(names.map(str::to_owned).collect())
    }

    /// The handle of a replica's process, if anything holds it.
    pub(crate) fn known_process(&self, name: &str) -> Option<Arc<Process>> {
        self.processes.lock().get(name)?.upgrade()
    }

    /// Finds or makes the handle. It starts nothing.
    pub(crate) fn process(&self, name: &str) -> io::Result<Arc<Process>> {
        let (path, mut all) = (self.path(name)?, self.processes.lock());
        if let Some(process) = all.get(name).and_then(Weak::upgrade) {
            return Ok(process);
        }
        all.retain(|_, it| it.strong_count() > 0);
        let mirror = Box::new(Mirror::new(&mirror_directory(&path)));
        let process = Arc::new(Process::new(path, mirror));
        all.insert(name.to_owned(), Arc::downgrade(&process));
        Ok(process)
    }

    pub(super) fn is_assigned(&self, name: &str) -> bool {
        let process = self.known_process(name);
        process.is_some_and(|it| it.is_assigned.load(Ordering::Relaxed))
    }

    /// Whether new pods must not have a volume before it is a replica. A conversion that the leader
    /// has not begun, or that cannot succeed, holds no pod back.
    pub(crate) fn must_be_replica(&self, name: &str, volume: &PersistentVolume) -> bool {
        is_of_replicated_class(volume)
            || (is_replicated(volume) && self.is_assigned(name) && self.has_image(name))
    }

    /// Whether a new user could have a replicated volume. It does not wait for the volume's lock.
    pub(crate) fn check_served(&self, name: &str) -> Result<(), NotServed> {
        let process = self.known_process(name).ok_or(NotServed::NoProcess)?;
        process.served().map(drop)
    }

    /// A move would leave the other replicas behind.
    pub(crate) fn check_movable(&self, name: &str) -> io::Result<()> {
        if self.is_replica(name) {
            return Err(io::Error::other(
                "a replicated volume is not copied: it switches over to another replica",
            ));
        }
        Ok(())
    }

    /// Makes an empty replica with all its space.
    pub(crate) fn make_replica(
        &self,
        name: &str,
        bytes: u64,
        state: &ReplicaState,
    ) -> Result<(), ReplicaError> {
        let (path, draft) = (self.path(name)?, self.draft(name));
        if path.try_exists()? {
            return Err(ReplicaError::NameTaken);
        }
        remove(&draft)?;
        make_directory(&draft, 0o700)?;
        let home = Home::lock(&draft, FlockOperation::LockExclusive)?;
        let made = File::create_new(Image(&home).file()).and_then(|file| {
            room::write_in_place(&file);
            self.room.reserve(&file, bytes)?;
            home.become_replica(state)?;
            Ok(renameat_with(
                CWD,
                &draft,
                CWD,
                &path,
                RenameFlags::NOREPLACE,
            )?)
        });
        if let Err(error) = made {
            home.remove()?;
            return Err(error.into());
        }
        for directory in self.volumes.ancestors().take(2) {
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Makes a volume's image its first replica.
    pub(crate) fn make_source(&self, name: &str) -> Result<(), ReplicaError> {
        let home = self.open(name)?;
        let image = Image(&home);
        if !image.exists() {
            return Err(ReplicaError::NoImage);
        }
        if home.sealed_at()?.is_some() {
            return Err(ReplicaError::Sealed);
        }
        if self.is_used(&home.path)? || home.is_lent() {
            return Err(ReplicaError::InUse);
        }
        if image.unmount().is_err() || !image.wait_for_detach()? {
            return Err(ReplicaError::InUse);
        }
        self.reserve_again(&home)?;
        let file = File::options().write(true).open(image.file())?;
        self.room.reserve(&file, file.metadata()?.len())?;
        file.sync_all()?;
        Ok(home.become_replica(&ReplicaState::SOURCE)?)
    }

    /// Makes the image of a replica at least this large.
    pub(crate) fn grow_replica(&self, name: &str, bytes: u64) -> io::Result<()> {
        if image_file(&self.path(name)?).metadata()?.len() >= bytes {
            return Ok(());
        }
        let home = self.open(name)?;
        let file = File::options().write(true).open(Image(&home).file())?;
        // The length changes last and never goes back, because the process reports it at once.
        if file.metadata()?.len() < bytes {
            self.room.reserve_beyond_end(&file, bytes)?;
            file.set_len(bytes)?;
            file.sync_all()?;
        }
        Ok(())
    }

    /// Other errors say nothing about the file.
    pub(crate) fn lacks_image(&self, name: &str) -> bool {
        matches!(image_file(&self.volumes.join(name)).try_exists(), Ok(false))
    }

    /// Whether a replica's state file can be read and makes no sense.
    pub(crate) fn has_damaged_state(&self, name: &str) -> bool {
        Mirror::stored(&mirror_directory(&self.volumes.join(name))).is_err_and(|it| is_damage(&it))
    }

    /// Deletes a replica by this config, and leaves a tombstone. Any other volume stays.
    pub(crate) fn delete_replica(&self, name: &str, config: &Config) -> Result<(), ReplicaError> {
        if !self.is_replica(name) {
            return Ok(());
        }
        let home = self.open(name)?;
        match Mirror::stored(&mirror_directory(&home.path)).map(|it| it.config) {
            Ok(Some(known)) if known.epoch > config.epoch => return Err(ReplicaError::NewerConfig),
            Err(error) if !is_damage(&error) => return Err(error.into()),
            _ => {}
        }
        remove(&self.draft(name))?;
        self.write_tombstone(name, config)?;
        self.delete_locked(name, home)?;
        tracing::info!(volume = name, "a replica is deleted");
        Ok(())
    }

    /// Ends a replica's process for as long as this agent lives. The node's pods have ended. It
    /// does not wait for the volume's lock, which a check may hold for minutes.
    pub(crate) fn close_replica(&self, name: &str) -> io::Result<()> {
        let process = self.process(name)?;
        process.is_closed.store(true, Ordering::SeqCst);
        let home = Home::unlocked(&process.directory)?;
        let released = published::release(&self.pods, &home.path);
        match released.and_then(|()| Image(&home).unmount()) {
            // A link that stays costs an event at the next start.
            Ok(()) => drop(std::fs::remove_file(process.term_link())),
            Err(error) => tracing::warn!(volume = name, %error, "a replica stops while mounted"),
        }
        process.stop(|| Ok(()))
    }
}

/// Other errors, such as a lack of file descriptors, say nothing about the file.
pub(super) fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    )
}
