//! What `pontoon dev` notes in its data directory for `dev stop` and `dev reset`.

use crate::node::Ground;
use anyhow::{Context as _, ensure};
use pontoon_files::{Durability, PRIVATE};
use pontoon_network::rootless::started;
use pontoon_runtime::{mounts, tree};
use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};
use serde::{Deserialize, Serialize};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) const LOCK: &str = "dev.lock";
pub(super) const LOG: &str = "dev.log";
pub(super) const HOLDER: &str = "holder";
const RUN: &str = "dev.json";
/// Exists if `pontoon dev` found the directory unused, and no server or agent has used it since.
const OWNED: &str = "dev.owned";
/// What a directory without a cluster may have. People write `registries` themselves.
const NO_DATA: [&str; 5] = [OWNED, LOG, LOCK, "registries", "lost+found"];

/// The newest run of `pontoon dev`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Run {
    pid: i32,
    /// With `boot`, it tells the process from a later one with the same id.
    started: u64,
    boot: String,
    node: Option<String>,
    pub(super) pod_cidr: String,
    pub(super) service_cidr: String,
    /// It has ended, and left nothing on the machine.
    pub(super) cleared: bool,
}

impl Run {
    pub(super) fn of_this_process(ground: &Ground) -> anyhow::Result<Self> {
        let pid = getpid().as_raw_nonzero().get();
        Ok(Self {
            pid,
            started: started(pid).context("/proc does not show this process")?,
            boot: boot(),
            node: Some(ground.node.as_str().to_owned()),
            pod_cidr: ground.cluster_cidr.clone(),
            service_cidr: ground.service_cidr.clone(),
            cleared: false,
        })
    }

    pub(super) fn read(data_dir: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(data_dir.join(RUN)).ok()?).ok()
    }

    pub(super) fn write(&self, data_dir: &Path) -> anyhow::Result<()> {
        let (path, json) = (data_dir.join(RUN), serde_json::to_vec(self)?);
        pontoon_files::replace(&path, &json, PRIVATE, Durability::UntilReboot)
            .with_context(|| format!("{} cannot be written", path.display()))
    }

    /// Notes that nothing is left. If that fails, as on a full disk, the next stop only looks again.
    pub(super) fn finish(mut self, data_dir: &Path) {
        self.cleared = true;
        let _ = self.write(data_dir);
    }

    /// Its process, if that lives. The descriptor is opened before the check, so it is no other's.
    pub(super) fn process(&self) -> Option<OwnedFd> {
        let process = pidfd_open(Pid::from_raw(self.pid.max(0))?, PidfdFlags::empty()).ok()?;
        (started(self.pid)? == self.started && boot() == self.boot).then_some(process)
    }
}

/// The node's name in the newest run.
pub(crate) fn node_name(data_dir: &Path) -> Option<String> {
    Run::read(data_dir)?.node
}

fn boot() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}

/// The entries that a reset would delete.
pub(super) fn data(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(data_dir)?.map(|entry| entry.map(|entry| entry.path()));
    let mut paths = entries.collect::<io::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| !NO_DATA.iter().any(|name| path.ends_with(name)));
    Ok(paths)
}

/// Marks an unused directory as one that a reset may empty.
pub(super) fn claim(data_dir: &Path) -> io::Result<()> {
    if data(data_dir)?.is_empty() {
        fs::File::create(data_dir.join(OWNED))?;
    }
    Ok(())
}

/// Keeps a reset away from the directory of a server or an agent.
pub(crate) fn disown(data_dir: &Path) -> anyhow::Result<()> {
    let path = data_dir.join(OWNED);
    if path.exists() {
        fs::remove_file(&path).with_context(|| format!("{} cannot be removed", path.display()))?;
    }
    Ok(())
}

pub(super) fn check_owned(data_dir: &Path) -> anyhow::Result<()> {
    ensure!(
        data_dir.join(OWNED).is_file(),
        "{} is not marked as a dev cluster's, so nothing is deleted. It has other files, a server or an agent has used it, or an \
         older version made it. If you are sure, run `pontoon dev stop`, and then `pontoon unshare rm -rf DIR`",
        data_dir.display()
    );
    Ok(())
}

/// Deletes the cluster. The mark goes after the data, so an interrupted reset can be repeated.
pub(super) fn empty(data_dir: &Path) -> anyhow::Result<()> {
    check_owned(data_dir)?;
    let data = data(data_dir)?;
    for point in mounts::below(data_dir)? {
        ensure!(
            !data.iter().any(|path| point.starts_with(path)),
            "{} is a mount point, so nothing is deleted: unmount it first",
            point.display()
        );
    }
    let notes = [LOG, OWNED, LOCK].map(|name| data_dir.join(name));
    for path in data.iter().chain(&notes) {
        tree::remove(path).with_context(|| format!("{} cannot be removed", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_later_process_with_the_same_id_is_not_the_run() {
        let config = crate::config::tests::read_as(None, &[], &[]).unwrap();
        let run = || Run::of_this_process(&Ground::of_dev(&config).unwrap()).unwrap();
        assert!(run().process().is_some());
        let (mut earlier, mut other_boot) = (run(), run());
        earlier.started -= 1;
        other_boot.boot.push('x');
        assert!(earlier.process().is_none() && other_boot.process().is_none());
    }

    #[test]
    fn only_a_directory_that_dev_had_for_itself_is_emptied() {
        let directory = tempfile::tempdir().unwrap();
        let (root, file) = (directory.path(), directory.path().join("file"));
        fs::create_dir(root.join("registries")).unwrap();
        claim(root).unwrap();
        fs::write(&file, "").unwrap();
        empty(root).unwrap();
        assert!(!file.exists() && root.join("registries").exists());

        claim(root).unwrap();
        fs::write(&file, "").unwrap();
        disown(root).unwrap();
        claim(root).unwrap();
        assert!(empty(root).is_err() && file.exists());
    }
}
