//! The volumes of the built-in provisioner, in `volumes/` of the agent's directory.
//!
//! `NAME/data` is a plain volume. A volume whose size is enforced has a file system in
//! `NAME/image`, which is mounted at `NAME/mount` while pods use it. They get `NAME/mount/data`,
//! because databases refuse a directory with `lost+found` in it. On btrfs with quotas, `NAME/data`
//! is a subvolume instead. `NAME/claim.json` says whose the volume is.
//!
//! Invariants:
//! - a volume appears whole, by a rename, and is never formatted again; it goes by a rename too;
//! - an image appears and grows only with all its space reserved;
//! - an image that has released its unused space takes it again before a pod gets it;
//! - only [`LocalVolumes::make`] makes one: a pod never gets an empty directory for lost data;
//! - no volume is deleted while a pod links to it;
//! - the image of a replica is never mounted, checked or resized: its array is.

mod array;
mod convert;
mod device;
pub(crate) mod fault;
pub(crate) mod fit;
mod image;
pub(crate) mod layout;
pub(crate) mod loan;
pub(crate) mod look;
pub(crate) mod names;
mod orphan;
pub(crate) mod process;
mod release;
mod repair;
pub(crate) mod replica;
pub(crate) mod room;
mod seal;
pub(crate) mod subvolume;
pub(crate) mod terms;
mod tombstone;

use crate::claims::links;
use crate::files::{blocking, one_line};
use fit::Filled;
use image::Image;
use parking_lot::Mutex;
use pontoon_lifecycle::eviction::Thresholds;
use process::Process;
use room::Room;
use rustix::fs::{FlockOperation, flock};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Arc, Weak};
use subvolume::Subvolume;

/// The volumes of one agent. Every method but [`Self::run`] blocks.
#[derive(Debug, Clone)]
pub(crate) struct LocalVolumes {
    volumes: PathBuf,
    pods: PathBuf,
    pub(crate) room: Arc<Room>,
    /// It tells whether a seal is from before a restore of the cluster.
    pub(crate) epoch_file: Option<PathBuf>,
    /// Those of replicas, by volume.
    pub(crate) processes: Arc<Mutex<BTreeMap<String, Weak<Process>>>>,
}

/// The directory of one volume, locked for as long as this lives.
pub(crate) struct Home {
    path: PathBuf,
    lock: File,
    /// Without it, a replica has no array.
    process: Option<Arc<Process>>,
}

impl LocalVolumes {
    #[cfg(test)]
    pub(crate) fn new(agent_directory: &Path) -> Self {
        Self::leaving(agent_directory, Thresholds::default())
    }

    /// Volumes leave so much of the disk free that it does not come near these thresholds.
    pub(crate) fn leaving(agent_directory: &Path, thresholds: Thresholds) -> Self {
        let directory = agent_directory
            .canonicalize()
            .unwrap_or_else(|_| agent_directory.to_owned());
        Self {
            volumes: directory.join("volumes"),
            pods: directory.join("pods"),
            room: Arc::new(Room::new(directory.join("volumes"), thresholds)),
            epoch_file: None,
            processes: Arc::default(),
        }
    }

    /// Works on the volumes where blocking is allowed.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let volumes = self.clone();
        blocking(move || work(&volumes)).await
    }

    fn path(&self, name: &str) -> io::Result<PathBuf> {
        if !pontoon_types::validation::format::dns_subdomain(name).is_empty() {
            return Err(io::Error::other(format!(
                "{name:?} is not the name of a volume"
            )));
        }
        Ok(self.volumes.join(name))
    }

    pub(crate) fn open(&self, name: &str) -> io::Result<Home> {
        let path = self.path(name)?;
        let mut home = Home::lock(&path, FlockOperation::LockExclusive).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!(
                    "the data of the volume is not at {}: {error}",
                    path.display()
                ),
            )
        })?;
        home.process = self.known_process(name);
        Ok(home)
    }

    /// Whether a pod of this node has a volume at or below this path.
    pub(crate) fn is_used(&self, path: &Path) -> io::Result<bool> {
        Ok(links(&self.pods)?
            .iter()
            .any(|target| target.starts_with(path)))
    }

    /// Makes a volume unless it exists. With `bytes` it tries to enforce that size, and says why if
    /// this node cannot.
    pub(crate) fn make(&self, name: &str, bytes: Option<u64>) -> io::Result<Option<String>> {
        self.make_from(name, bytes, |_| Ok(()))
    }

    /// Like [`Self::make_from`], but each further call of `fill` finds what the last one has written.
    pub(crate) fn make_in_steps(
        &self,
        name: &str,
        bytes: Option<u64>,
        fill: impl FnMut(&Path) -> io::Result<Filled>,
    ) -> io::Result<Option<String>> {
        let (path, draft) = (self.path(name)?, self.draft(name));
        if path.try_exists()? {
            return Ok(None);
        }
        remove(&draft)?;
        crate::files::make_directory(&draft, 0o700)?;
        let home = Home::lock(&draft, FlockOperation::LockExclusive)?;
        let refusal = match bytes {
            Some(_) if Subvolume(&home).is_possible() => Subvolume(&home).make().map(|()| None)?,
            Some(bytes) => match Image(&home).make(bytes, &self.room) {
                Ok(refusal) => refusal,
                Err(error) => return home.remove().and(Err(error)),
            },
            None => None,
        };
        if let Err(error) = home.fill(bytes, &self.room, fill) {
            return home.remove().and(Err(error));
        }
        let data = File::open(home.data())?;
        if fs::read_dir(home.data())?.next().is_some() {
            rustix::fs::syncfs(&data)?;
        }
        data.sync_all()?;
        drop(data);
        Image(&home).unmount()?;
        home.lock.sync_all()?;
        fs::rename(&draft, &path)?;
        for directory in self.volumes.ancestors().take(2) {
            File::open(directory)?.sync_all()?;
        }
        Ok(refusal)
    }

    fn draft(&self, name: &str) -> PathBuf {
        self.volumes.join(format!(".{name}"))
    }

    /// Makes a volume at least this large.
    pub(crate) fn grow(&self, name: &str, bytes: u64) -> io::Result<()> {
        let home = self.open(name)?;
        if home.is_replica() {
            drop(home);
            return self.grow_array(name, bytes);
        }
        if Subvolume(&home).exists() {
            return Subvolume(&home).limit(bytes);
        }
        if !Image(&home).exists() {
            return Ok(());
        }
        self.reserve_again(&home)?;
        Image(&home).grow(
            bytes,
            self.is_used(&home.path)? || home.is_lent(),
            &self.room,
        )
    }

    /// The directory that pods get.
    pub(crate) fn directory(&self, name: &str) -> io::Result<PathBuf> {
        Ok(self.open(name)?.data())
    }

    /// Deletes a volume and its data.
    pub(crate) fn delete(&self, name: &str) -> io::Result<()> {
        let path = self.path(name)?;
        remove(&self.draft(name))?;
        if !path.try_exists()? {
            return Ok(());
        }
        self.delete_locked(name, self.open(name)?)
    }

    fn delete_locked(&self, name: &str, home: Home) -> io::Result<()> {
        if self.is_used(&home.path)? {
            return Err(io::Error::other("a pod of this node still uses the volume"));
        }
        if home.is_lent() {
            return Err(io::Error::other(
                "a backup or a move still reads the volume",
            ));
        }
        if home.is_replica() {
            Image(&home).unmount()?;
            let process = self.process(name)?;
            return process.stop(|| home.rename(self.draft(name)))?.remove();
        }
        // What an interrupted deletion leaves must not be taken for a forgotten volume.
        home.rename(self.draft(name))?.remove()
    }

    /// Whether a volume is a file system of its own. It does not wait for the volume's lock.
    pub(crate) fn has_image(&self, name: &str) -> bool {
        self.volumes.join(name).join(image::FILE).exists()
    }

    /// Whether anything of a volume is on the disk.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.volumes.join(name).exists() || self.draft(name).exists()
    }

    /// Unmounts the volumes that no pod uses. One that stays mounted does no harm. Replicas are left
    /// to their workers, because their IO may wait.
    pub(crate) fn unmount_unused(&self) {
        let Ok(used) = links(&self.pods) else { return };
        for entry in fs::read_dir(&self.volumes).into_iter().flatten().flatten() {
            let path = entry.path();
            if !used.iter().any(|target| target.starts_with(&path))
                && !process::is_replica(&path)
                && let Ok(home) = Home::lock(&path, FlockOperation::NonBlockingLockExclusive)
                && Image(&home).is_mounted()
                && !home.is_lent()
                && self.is_used(&path).is_ok_and(|used| !used)
                && let Err(error) = Image(&home).unmount()
            {
                tracing::warn!(path = %path.display(), %error, "an unused volume stays mounted");
            }
        }
    }
}

impl Home {
    fn lock(path: &Path, how: FlockOperation) -> io::Result<Self> {
        let home = Self::unlocked(path)?;
        flock(&home.lock, how)?;
        Ok(home)
    }

    fn unlocked(path: &Path) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            lock: File::open(path)?,
            process: None,
        })
    }

    pub(crate) fn is_replica(&self) -> bool {
        process::is_replica(&self.path)
    }

    fn data(&self) -> PathBuf {
        let image = Image(self);
        let root = if image.exists() {
            image.mount_point()
        } else {
            self.path.clone()
        };
        root.join("data")
    }

    /// Mounts the volume if it needs that, and gives the directory for pods.
    pub(crate) fn attach(&self) -> io::Result<PathBuf> {
        if Image(self).exists() {
            Image(self).mount_checked()?;
        }
        Ok(self.data())
    }

    fn rename(mut self, path: PathBuf) -> io::Result<Self> {
        Image(&self).unmount()?;
        fs::rename(&self.path, &path)?;
        self.path = path;
        Ok(self)
    }

    fn remove(self) -> io::Result<()> {
        Image(&self).unmount()?;
        Subvolume(&self).lift_limit();
        pontoon_runtime::tree::remove(&self.path)
    }

    /// Runs a program in the volume's directory. It is never killed, and it holds the volume's lock
    /// as its input, so that an agent that starts meanwhile waits for it.
    fn output(&self, program: &str, arguments: &[&str]) -> io::Result<Output> {
        Command::new(program)
            .args(arguments)
            .current_dir(&self.path)
            .env("LC_ALL", "C")
            .stdin(self.lock.try_clone()?)
            .output()
            .map_err(|error| io::Error::other(format!("{program} cannot be run: {error}")))
    }

    /// What a program prints, if it succeeds.
    fn run(&self, program: &str, arguments: &[&str]) -> io::Result<String> {
        let output = self.output(program, arguments)?;
        if !output.status.success() {
            return Err(io::Error::other(format!(
                "{program} failed: {}",
                one_line(&output.stderr)
            )));
        }
        Ok(one_line(&output.stdout))
    }
}

fn remove(draft: &Path) -> io::Result<()> {
    if draft.try_exists()? {
        Home::lock(draft, FlockOperation::LockExclusive)?.remove()?;
    }
    Ok(())
}

#[cfg(test)]
mod disk_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    pub(super) fn with_volume(name: &str) -> (tempfile::TempDir, LocalVolumes) {
        let directory = tempfile::tempdir().unwrap();
        let volumes = LocalVolumes::new(directory.path());
        volumes.make(name, None).unwrap();
        (directory, volumes)
    }

    #[test]
    fn a_repeated_order_keeps_the_data_and_a_used_volume_is_not_deleted() {
        let (directory, volumes) = with_volume("a");
        let data = volumes.directory("a").unwrap();
        fs::write(data.join("row"), "1").unwrap();
        volumes.make("a", Some(1 << 30)).unwrap();
        let pod = directory.path().join("pods/uid");
        fs::create_dir_all(pod.join("volumes")).unwrap();
        std::os::unix::fs::symlink(&data, pod.join("volumes/data")).unwrap();
        assert!(volumes.delete("a").is_err());
        crate::ephemeral::remove(&pod).unwrap();
        assert_eq!(fs::read_to_string(data.join("row")).unwrap(), "1");
        volumes.delete("a").unwrap();
        assert!(!data.exists());
        volumes.delete("a").unwrap();
    }

    #[test]
    fn a_size_that_failed_is_a_fault_until_it_is_given_up() {
        let (_directory, volumes) = with_volume("a");
        for why in [Some("too small"), None] {
            volumes.open("a").unwrap().set_size_error(why);
            // The child of another test may hold the lock for a moment.
            let mut looks = std::iter::repeat_with(|| volumes.look(&look::Listed::new()).unwrap());
            let faults = looks.find_map(|mut it| it.faults.remove("a")).unwrap();
            let expected = why.map(|it| fault::Fault::Unsized(it.to_owned()));
            assert_eq!(faults.get(pontoon_csi::local::UNSIZED), expected.as_ref());
        }
    }

    #[test]
    fn lost_data_is_not_replaced_and_names_do_not_lead_elsewhere() {
        let directory = tempfile::tempdir().unwrap();
        let volumes = LocalVolumes::new(&directory.path().join("agent"));
        volumes.make("a", None).unwrap();
        assert!(volumes.open("lost").is_err());
        assert!(volumes.grow("lost", 1).is_err());
        for name in ["", ".", "..", "a/data"] {
            assert!(volumes.delete(name).is_err(), "{name:?}");
        }
        assert!(volumes.directory("a").unwrap().is_dir());
    }
}
