//! Removes the `emptyDir` volumes of ended pods in the background.
//!
//! A cache of a million files takes minutes to remove. Meanwhile its pod would stay, and with it
//! its claims and the name that its successor in a StatefulSet needs. So the volume is moved into
//! `trash/` of the agent's directory. What a killed agent has left there is removed by the next.

use parking_lot::Mutex;
use pontoon_runtime::{mounts, tree};
use std::fs::{self};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Trash {
    directory: PathBuf,
    /// Whether a thread is removing its contents.
    is_emptying: watch::Sender<bool>,
    /// Whether something has come since that thread has last looked.
    has_more: Mutex<bool>,
}

impl Trash {
    pub(crate) fn new(agent_directory: &Path) -> Arc<Self> {
        Arc::new(Self {
            directory: agent_directory.join("trash"),
            is_emptying: watch::Sender::new(false),
            has_more: Mutex::new(false),
        })
    }

    /// Takes a directory away under a name. One that cannot be moved, or that has mounts, stays for
    /// the caller to remove. Blocks.
    pub(crate) fn discard(self: &Arc<Self>, directory: &Path, name: &str) {
        let has_files = fs::read_dir(directory).is_ok_and(|mut all| all.next().is_some());
        if !has_files || !mounts::below(directory).is_ok_and(|mounts| mounts.is_empty()) {
            return;
        }
        let made = crate::files::make_directory(&self.directory, 0o700);
        if made
            .and_then(|()| fs::rename(directory, self.directory.join(name)))
            .is_ok()
        {
            self.empty();
        }
    }

    /// Begins to remove all that is in it.
    pub(crate) fn empty(self: &Arc<Self>) {
        if !self.directory.exists() {
            return;
        }
        let mut has_more = self.has_more.lock();
        *has_more = true;
        if self.is_emptying.send_replace(true) {
            return;
        }
        // Not a blocking task, for which the end of the agent would wait.
        let trash = Arc::clone(self);
        if let Err(error) = std::thread::Builder::new().spawn(move || trash.remove_all()) {
            tracing::warn!(%error, "the volumes of ended pods are removed later");
            self.is_emptying.send_replace(false);
        }
    }

    /// Resolves when no removal is under way.
    pub(crate) async fn emptied(&self) {
        // The sender is `self`, so there is no error.
        let _ = self.is_emptying.subscribe().wait_for(|is| !is).await;
    }

    fn remove_all(&self) {
        while self.goes_on() {
            for entry in fs::read_dir(&self.directory)
                .into_iter()
                .flatten()
                .flatten()
            {
                // It is tried again with the next volume, and when the disk is short of room.
                if let Err(error) = tree::remove(&entry.path()) {
                    let path = entry.path();
                    tracing::warn!(path = %path.display(), %error, "a volume could not be removed");
                }
            }
        }
    }

    fn goes_on(&self) -> bool {
        let mut has_more = self.has_more.lock();
        self.is_emptying.send_replace(*has_more);
        std::mem::take(&mut has_more)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn what_is_discarded_goes_at_once_and_is_removed_with_what_an_earlier_agent_left() {
        let agent = tempfile::tempdir().unwrap();
        let left = || fs::read_dir(agent.path().join("trash")).unwrap().count();
        fs::create_dir_all(agent.path().join("trash/earlier/a/b")).unwrap();
        let trash = Trash::new(agent.path());
        trash.empty();
        trash.emptied().await;
        assert_eq!(left(), 0);
        for number in 0..20 {
            let volume = agent.path().join("cache");
            fs::create_dir_all(volume.join("a/b/c")).unwrap();
            trash.discard(&volume, &number.to_string());
            assert!(!volume.exists());
        }
        trash.emptied().await;
        assert_eq!(left(), 0);
    }
}
