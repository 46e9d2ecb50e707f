//! NFS shares, mounted with the node's `mount.nfs`.
//!
//! A share is mounted at `nfs/NAME` in the pod's directory, and linked among its volumes. Every
//! look at the mount point can hang with the server, so the agent reads the link and the kernel's
//! list of mounts instead.

mod flush;

pub(crate) use flush::Flush;

use crate::claims;
use crate::files::one_line;
use crate::limits::NFS_WAIT;
use k8s_openapi::api::core::v1::{NFSVolumeSource, Volume};
use pontoon_lifecycle::internal::{PodObjects, volumes};
use pontoon_types::volume;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::{self, Error};
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, mpsc};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

/// Beside the pod's directory of volumes.
const SHARES: &str = "nfs";

/// One NFS volume of a pod.
pub(crate) struct Share<'a> {
    /// Its name in the pod.
    pub(crate) volume: &'a str,
    source: &'a NFSVolumeSource,
    options: &'a [String],
    is_read_only: bool,
}

/// The shares that a pod names itself or through a claim.
pub(crate) fn shares(current: &PodObjects) -> Vec<Share<'_>> {
    Vec::from_iter(volumes(&current.pod).filter_map(|it| Share::of(current, it)))
}

/// Does work that opens the files of a pod's volumes. If a server or a replica hangs meanwhile, the
/// other tasks of this thread go on in another.
pub fn may_hang<T>(current: &PodObjects, work: impl FnOnce() -> T) -> T {
    let has_threads = || Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
    let has_replicas = current
        .references
        .volumes
        .values()
        .any(claims::is_replicated);
    if (has_replicas || !shares(current).is_empty()) && has_threads() {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Unmounts the shares in a pod's directory. It blocks for [`NFS_WAIT`] at most.
///
/// The last unmount of a share returns its delegations, and waits for the server's answer. The
/// kernel has detached the mount by then, so a thread that hangs is left behind.
pub(crate) fn release_all(pod: &Path) -> io::Result<()> {
    let (working, ended) = mpsc::channel::<()>();
    for share in std::fs::read_dir(pod.join(SHARES)).into_iter().flatten() {
        let (point, working) = (share?.path(), working.clone());
        std::thread::Builder::new().spawn(move || {
            // The removal of the pod's directory repeats what fails here, and reports it.
            while unmount(&point, UnmountFlags::DETACH).is_ok() {}
            // This detaches the copies in other mount namespaces, so it can be the last unmount.
            let _ = std::fs::remove_dir(&point);
            drop(working);
        })?;
    }
    drop(working);
    if ended.recv_timeout(NFS_WAIT) == Err(mpsc::RecvTimeoutError::Timeout) {
        tracing::warn!(pod = %pod.display(), "an NFS server has not answered an unmount");
    }
    Ok(())
}

impl<'a> Share<'a> {
    fn of(current: &'a PodObjects, volume: &'a Volume) -> Option<Self> {
        let (source, options) = match &volume.nfs {
            Some(source) => (source, None),
            None => {
                let claim = volume::claim_name(&current.pod, volume)?;
                let bound = claims::bound(&current.pod, &current.references, volume, &claim);
                let spec = bound.ok()?.1.spec.as_ref()?;
                (spec.nfs.as_ref()?, spec.mount_options.as_deref())
            }
        };
        Some(Self {
            volume: &volume.name,
            source,
            options: options.unwrap_or_default(),
            is_read_only: source.read_only == Some(true) || claims::is_read_only(volume),
        })
    }

    fn mount_point(&self, volumes: &Path) -> PathBuf {
        volumes.with_file_name(SHARES).join(self.volume)
    }

    /// `SERVER:PATH`, as nfs(5) has it.
    fn address(&self) -> io::Result<String> {
        let NFSVolumeSource { server, path, .. } = self.source;
        if server.parse::<Ipv6Addr>().is_ok() {
            return Ok(format!("[{server}]:{path}"));
        }
        // `mount` hands the address to its helper where an option could stand.
        if !server.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '[') {
            return Err(Error::other(format!(
                "{server:?} is not the name or the address of a server"
            )));
        }
        Ok(format!("{server}:{path}"))
    }

    /// The last of two options holds. The pod's machine repeats a mount, so `mount.nfs` need not.
    fn options(&self) -> String {
        let own = self.options.iter().map(String::as_str);
        let last = ["nodev"]
            .into_iter()
            .chain(self.is_read_only.then_some("ro"));
        let all: Vec<&str> = ["retry=0"].into_iter().chain(own).chain(last).collect();
        all.join(",")
    }

    /// Mounts the share unless it is mounted, and links it in `volumes`.
    pub(crate) async fn mount(&self, volumes: &Path) -> io::Result<()> {
        let (point, shares) = (self.mount_point(volumes), volumes.with_file_name(SHARES));
        tokio::fs::create_dir_all(&shares).await?;
        tokio::fs::create_dir_all(volumes).await?;
        let mounts = tokio::task::spawn_blocking(move || pontoon_runtime::mounts::below(&shares));
        if !mounts
            .await??
            .iter()
            .any(|it| it.file_name() == point.file_name())
        {
            tokio::fs::create_dir_all(&point).await?;
            self.run_mount(&point).await?;
        }
        match tokio::fs::symlink(point, volumes.join(self.volume)).await {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => Ok(()),
        }
    }

    async fn run_mount(&self, point: &Path) -> io::Result<()> {
        let address = self.address()?;
        let child = tokio::process::Command::new("mount")
            .args(["-t", "nfs", "-o", &self.options(), &address])
            .arg(point)
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .map_err(|error| Error::other(format!("mount cannot be run: {error}")))?;
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        let mut ended = std::pin::pin!(child.wait_with_output());
        let Ok(output) = timeout(NFS_WAIT, &mut ended).await else {
            // The helper is a child of `mount`, and the one that hangs.
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            return Err(self.silent());
        };
        let output = output?;
        if output.status.success() {
            return Ok(());
        }
        let helpers = ["/sbin/mount.nfs", "/usr/sbin/mount.nfs"];
        let hint = if helpers.iter().any(|it| Path::new(it).exists()) {
            ""
        } else {
            ". The node has no mount.nfs: install nfs-common or nfs-utils"
        };
        Err(Error::other(format!(
            "{address} cannot be mounted: {}{hint}",
            one_line(&output.stderr)
        )))
    }

    /// Asks the server for the size of the share, which no cache answers. A question that hangs
    /// keeps `turn`, so a pod has one thread that hangs at most.
    pub(crate) async fn ask(&self, volumes: &Path, turn: &Arc<Mutex<()>>) -> io::Result<()> {
        let point = self.mount_point(volumes);
        let answered = async {
            let (turn, (answer, answered)) =
                (Arc::clone(turn).lock_owned().await, oneshot::channel());
            // Not a blocking task, for which the end of the agent would wait.
            std::thread::Builder::new().spawn(move || {
                let _ = answer.send(rustix::fs::statvfs(&point).map(drop));
                drop(turn);
            })?;
            answered.await.map_err(Error::other)?.map_err(Error::from)
        };
        let answered = timeout(NFS_WAIT, answered).await;
        answered.unwrap_or_else(|_| Err(self.silent()))
    }

    fn silent(&self) -> Error {
        let server = &self.source.server;
        Error::other(format!(
            "the NFS server {server} has not answered in {NFS_WAIT:?}"
        ))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_server_is_no_option_and_no_option_undoes_read_only() {
        let told = |server: &str| {
            let source = NFSVolumeSource {
                server: server.to_owned(),
                path: "/a b".to_owned(),
                read_only: None,
            };
            let share = Share {
                volume: "v",
                source: &source,
                options: &["rw".to_owned(), "vers=4.1".to_owned()],
                is_read_only: true,
            };
            assert_eq!(share.options(), "retry=0,rw,vers=4.1,nodev,ro");
            share.address().ok()
        };
        assert_eq!(told("nas").unwrap(), "nas:/a b");
        assert_eq!(told("fd00::1").unwrap(), "[fd00::1]:/a b");
        assert_eq!(told("-obind"), None);
    }
}
