//! `pontoon cluster replace-authorities` in the background, while a story does other things.

use crate::cluster::code;
use crate::{Servers, binary, eventually};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// The command. It is killed when dropped, and the servers go on.
#[derive(Debug)]
pub struct Replacing {
    child: Child,
    log: PathBuf,
}

impl Replacing {
    /// Begins a replacement as the user of a kubeconfig, with a grace in seconds.
    #[must_use]
    pub fn start(servers: &Servers, kubeconfig: &Path, grace: u32) -> Self {
        let log = servers.directory().join("replacing.log");
        let file = File::create(&log).expect("the directory is ours");
        let mut command = servers.namespace().command(binary());
        command
            .args(["cluster", "replace-authorities", "--yes"])
            .arg(format!("--grace={grace}"))
            .env("KUBECONFIG", kubeconfig)
            .env("HOME", servers.directory())
            .env("NO_PROXY", "*")
            .env_remove("XDG_DATA_HOME")
            .stdin(Stdio::null())
            .stdout(file.try_clone().expect("a descriptor can be copied"))
            .stderr(file);
        let child = command.spawn().expect("nsenter is there");
        Self { child, log }
    }

    /// Waits until it has printed these words.
    #[track_caller]
    pub fn says(&self, words: &str) {
        eventually(&format!("the command says {words:?}"), || {
            let said = self.said();
            said.contains(words).then_some(()).ok_or(said)
        });
    }

    /// Waits until it has succeeded, and gives what it printed.
    #[track_caller]
    #[must_use]
    pub fn ends(mut self) -> String {
        let status = eventually("the command ends", || {
            let status = self.child.try_wait().expect("it is our child");
            status.ok_or_else(|| self.said())
        });
        assert_eq!(code(status), 0, "{}", self.said());
        self.said()
    }

    fn said(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Replacing {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
