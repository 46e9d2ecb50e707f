//! `pontoon cluster replace-authorities` in the background, while a story does other things.

use crate::{Caller, PATIENCE, Servers, binary, must};
use pontoon_fixtures::eventually;
use pontoon_launcher::Daemon;
use std::path::Path;

/// The command. It is killed when dropped, and the servers go on.
#[derive(Debug)]
pub struct Replacing(pub(crate) Daemon);

impl Replacing {
    /// Begins a replacement as the user of a kubeconfig, with a grace in seconds.
    #[must_use]
    pub fn start(servers: &Servers, kubeconfig: &Path, grace: u32) -> Self {
        let grace = format!("--grace={grace}");
        let words = ["cluster", "replace-authorities", "--yes", &grace];
        let mut command = Caller::new(servers, kubeconfig.to_owned()).command(binary(), words);
        let log = servers.directory().join("replacing.log");
        Self(must(Daemon::spawn(&mut command, log)))
    }

    /// Waits until it has printed these words.
    #[track_caller]
    pub fn says(&self, words: &str) {
        eventually(&format!("the command says {words:?}"), || {
            let said = self.0.log();
            said.contains(words).then_some(()).ok_or(said)
        });
    }

    /// Waits until it has succeeded, and gives what it printed.
    #[track_caller]
    #[must_use]
    pub fn ends(mut self) -> String {
        assert_eq!(must(self.0.await_end(PATIENCE)), 0, "{}", self.0.log());
        self.0.log()
    }
}
