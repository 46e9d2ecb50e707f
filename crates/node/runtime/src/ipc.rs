//! What the containers of a pod talk through: shared memory and an ipc namespace.
//!
//! Mounts keep both, so they outlive every container and the agent. All functions block.

use crate::limits::SHARED_MEMORY_BYTES;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The two mounts of one pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ipc {
    /// The directory that containers see as /dev/shm.
    pub memory: PathBuf,
    /// The ipc namespace, as a file that `setns` accepts.
    pub namespace: PathBuf,
}

impl Ipc {
    /// Their places in the directory of a sandbox.
    #[must_use]
    pub fn below(directory: &Path) -> Self {
        Self {
            memory: directory.join("shm"),
            namespace: directory.join("ipc"),
        }
    }

    /// Makes what is missing. Only one caller at a time may do this for a pod.
    ///
    /// # Errors
    /// Without the right to mount or to make namespaces.
    pub fn ensure(&self) -> io::Result<()> {
        if !is_mounted(&self.memory) {
            fs::create_dir_all(&self.memory)?;
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            let options = format!("mode=1777,size={SHARED_MEMORY_BYTES}");
            mount(
                Some("shm"),
                &self.memory,
                Some("tmpfs"),
                flags,
                Some(&*options),
            )?;
        }
        if is_mounted(&self.namespace) {
            return Ok(());
        }
        keep_namespace("ipc", &self.namespace, || unshare(CloneFlags::CLONE_NEWIPC))
    }

    /// Unmounts both. The kernel frees them when their last user has ended.
    pub fn release(&self) {
        for path in [&self.memory, &self.namespace] {
            // What is not mounted, or not there, needs no unmounting.
            let _ = umount2(path, MntFlags::MNT_DETACH);
        }
    }
}

/// Mounts at `path` the namespace that `enter` makes. `kind` is its name in /proc/PID/ns.
///
/// # Errors
/// Those of `enter`, and without the right to mount.
pub fn keep_namespace(
    kind: &str,
    path: &Path,
    enter: impl FnOnce() -> nix::Result<()> + Send,
) -> io::Result<()> {
    let work = || -> io::Result<()> {
        enter()?;
        fs::write(path, "")?;
        let own = Path::new("/proc/thread-self/ns").join(kind);
        let none: Option<&str> = None;
        Ok(mount(Some(&own), path, none, MsFlags::MS_BIND, none)?)
    };
    in_own_thread(work)
}

/// Runs work that changes its thread's namespaces or directory, so that nothing else runs there.
pub(crate) fn in_own_thread(work: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    std::thread::scope(|scope| {
        let made = scope.spawn(work).join();
        made.unwrap_or_else(|_| Err(io::Error::other("work in a namespace has panicked")))
    })
}

pub(crate) fn is_mounted(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
    device(path).is_some_and(|own| Some(own) != path.parent().and_then(device))
}
