//! The directory of a running backup, `backups/ID` in the agent's directory. It says what the next
//! agent must undo if this one dies. A reboot undoes it too, so nothing here is synced.

use super::freeze::Target;
use super::hooks::{Busy, Call};
use crate::claims::links_in;
use crate::files::entries;
use crate::ports::Workloads;
use pontoon_files::{Durability, PUBLIC};
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use tokio::task::JoinSet;

const DIRECTORY: &str = "backups";
/// The commands that have yet to run, as JSON.
const OWED: &str = "after.json";
const SUBVOLUME: &str = "subvolume";

#[derive(Debug)]
pub(super) struct Scratch(PathBuf);

/// Until this is dropped, the next agent would thaw some targets.
pub(super) struct FrozenMarks(Vec<PathBuf>);

impl Scratch {
    pub(super) fn path(agent_directory: &Path, id: &str) -> PathBuf {
        agent_directory.join(DIRECTORY).join(id)
    }

    pub(super) fn new(agent_directory: &Path, id: &str) -> io::Result<Self> {
        let path = Self::path(agent_directory, id);
        crate::files::make_directory(&path, 0o700)?;
        Ok(Self(path))
    }

    pub(super) fn mark_frozen<'a>(
        &self,
        targets: impl Iterator<Item = &'a Target>,
    ) -> io::Result<FrozenMarks> {
        let mut marks = FrozenMarks(Vec::new());
        for (number, target) in targets.enumerate() {
            let link = self.0.join(format!("frozen-{number}"));
            symlink(target.path(), &link)?;
            marks.0.push(link);
        }
        Ok(marks)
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

impl Drop for FrozenMarks {
    fn drop(&mut self) {
        for link in &self.0 {
            // It goes with the directory at the latest.
            let _ = fs::remove_file(link);
        }
    }
}

fn btrfs(verb: &str, paths: &[&Path]) -> io::Result<()> {
    let output = (Command::new("btrfs").args(["subvolume", verb]).args(paths)).output()?;
    let failure = || io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    output.status.success().then_some(()).ok_or_else(failure)
}

/// What an earlier agent has left, after its volumes and pods are thawed.
pub(super) fn thaw_abandoned(agent_directory: &Path) -> Vec<PathBuf> {
    let found = entries(&agent_directory.join(DIRECTORY)).unwrap_or_default();
    // The only links are the marks, also in the directories of 0.2.0.
    for path in found.iter().flat_map(|it| links_in(it).unwrap_or_default()) {
        Target::at(path).thaw();
    }
    found
}

/// Thaws before the agent has heard from its runtimes, which can take long.
pub(crate) fn thaw_early(directory: &Path, tasks: &mut JoinSet<()>) {
    let directory = directory.to_owned();
    if directory.join(DIRECTORY).exists() {
        tasks.spawn_blocking(move || drop(thaw_abandoned(&directory)));
    }
}

/// Undoes what the backups of an earlier agent have left. The commands that are owed run in the tasks
/// that it gives, and hold up only the backups of their own pods.
pub(super) async fn recover(
    directory: &Path,
    pods: &Arc<dyn Workloads>,
    busy: &Busy,
) -> JoinSet<()> {
    let (directory, mut tasks) = (directory.to_owned(), JoinSet::new());
    // Most starts find nothing, and need no thread.
    if !directory.join(DIRECTORY).exists() {
        return tasks;
    }
    let found = tokio::task::spawn_blocking(move || thaw_abandoned(&directory)).await;
    for scratch in found.unwrap_or_default().into_iter().map(Scratch) {
        let (calls, pods, busy) = (scratch.owed(), Arc::clone(pods), busy.clone());
        let mut owed = pods.pods();
        owed.retain(|pod| calls.iter().any(|it| it.is_for(pod)));
        let uids: Vec<String> = owed.into_iter().map(|it| it.id.uid).collect();
        busy.send_modify(|busy| busy.extend(uids.clone()));
        tasks.spawn(async move {
            for call in calls {
                if let Err(error) = call.run(Arc::clone(&pods)).await {
                    tracing::warn!(%error, "a command after an interrupted backup has failed");
                }
            }
            let _ = scratch.owe(&[]);
            busy.send_modify(|busy| busy.retain(|uid| !uids.contains(uid)));
            let _ = tokio::task::spawn_blocking(move || drop(scratch)).await;
        });
    }
    tasks
}
