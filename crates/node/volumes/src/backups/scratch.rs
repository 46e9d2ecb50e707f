//! The directory of a running backup, `backups/ID` in the agent's directory. It says what the next
//! agent must undo if this one dies. A reboot undoes it too, so nothing here is synced.

use super::freeze::{self, Freeze};
use super::hooks::Call;
use crate::files::entries;
use crate::ports::Workloads;
use pontoon_files::{Durability, PUBLIC};
use sha2::{Digest, Sha256};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

const DIRECTORY: &str = "backups";
/// A link to the mount point that may be frozen.
const FROZEN: &str = "frozen";
/// The commands that have yet to run, as JSON.
const OWED: &str = "after.json";
const SUBVOLUME: &str = "subvolume";

#[derive(Debug)]
pub(super) struct Scratch(PathBuf);

impl Scratch {
    pub(super) fn new(agent_directory: &Path, job: &str) -> io::Result<Self> {
        let name = format!("{:.16x}", Sha256::digest(job));
        let path = agent_directory.join(DIRECTORY).join(name);
        crate::files::make_directory(&path, 0o700)?;
        Ok(Self(path))
    }

    /// Runs `work` while a file system is frozen.
    pub(super) fn frozen<T>(
        &self,
        mount_point: &Path,
        limit: Duration,
        work: impl FnOnce() -> T,
    ) -> io::Result<T> {
        symlink(mount_point, self.0.join(FROZEN))?;
        let outcome = Freeze::begin(mount_point, limit).and_then(|freeze| {
            let value = work();
            freeze.end().map(|()| value)
        });
        fs::remove_file(self.0.join(FROZEN)).and(outcome)
    }

    /// A file without a name.
    pub(super) fn file(&self) -> io::Result<File> {
        let (path, mut options) = (self.0.join("aside"), File::options());
        let file = options
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)?;
        fs::remove_file(path).map(|()| file)
    }

    /// Makes a snapshot of a subvolume of btrfs.
    pub(super) fn snapshot(&self, subvolume: &Path) -> io::Result<PathBuf> {
        let path = self.0.join(SUBVOLUME);
        btrfs("snapshot", &[subvolume, &path]).map(|()| path)
    }

    pub(super) fn owe(&self, calls: &[Call]) -> io::Result<()> {
        if calls.is_empty() {
            return fs::remove_file(self.0.join(OWED));
        }
        let json = serde_json::to_vec(calls)?;
        pontoon_files::replace(&self.0.join(OWED), &json, PUBLIC, Durability::UntilReboot)
    }

    fn owed(&self) -> Vec<Call> {
        let json = fs::read(self.0.join(OWED)).unwrap_or_default();
        serde_json::from_slice(&json).unwrap_or_default()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let subvolume = self.0.join(SUBVOLUME);
        if subvolume.exists() {
            // Without the right to do this, it is removed like any directory.
            let _ = btrfs("delete", &[&subvolume]);
        }
        if self.owed().is_empty()
            && let Err(error) = pontoon_runtime::tree::remove(&self.0)
        {
            tracing::warn!(path = %self.0.display(), %error, "the files of a backup stay");
        }
    }
}

fn btrfs(verb: &str, paths: &[&Path]) -> io::Result<()> {
    let output = (Command::new("btrfs").args(["subvolume", verb]).args(paths)).output()?;
    let failure = || io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    output.status.success().then_some(()).ok_or_else(failure)
}

/// What an earlier agent has left, after its volumes are thawed.
pub(super) fn thaw_abandoned(agent_directory: &Path) -> Vec<Scratch> {
    let found = entries(&agent_directory.join(DIRECTORY)).unwrap_or_default();
    for mount_point in found
        .iter()
        .filter_map(|it| fs::read_link(it.join(FROZEN)).ok())
    {
        freeze::thaw(&mount_point);
    }
    found.into_iter().map(Scratch).collect()
}

/// Undoes what the backups of an earlier agent have left.
pub(super) async fn recover(directory: &Path, pods: &Arc<dyn Workloads>) {
    let directory = directory.to_owned();
    // Most starts find nothing, and need no thread.
    if !directory.join(DIRECTORY).exists() {
        return;
    }
    let found = tokio::task::spawn_blocking(move || thaw_abandoned(&directory)).await;
    for scratch in found.unwrap_or_default() {
        for call in scratch.owed() {
            if let Err(error) = call.run(Arc::clone(pods)).await {
                tracing::warn!(%error, "a command after an interrupted backup has failed");
            }
        }
        let _ = scratch.owe(&[]);
        let _ = tokio::task::spawn_blocking(move || drop(scratch)).await;
    }
}
