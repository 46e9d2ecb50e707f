//! Network namespaces of tests, and what is in them.

use crate::must;
use pontoon_launcher::{netns, run};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// A network namespace with a name, removed when dropped.
#[derive(Debug)]
pub struct NetworkNamespace {
    name: String,
}

/// What a network namespace holds, in the words of `ip` and `nft`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkTraces {
    /// Each list by its name.
    pub lists: Vec<(&'static str, Vec<String>)>,
}

impl NetworkNamespace {
    /// Makes one whose loopback is up.
    ///
    /// # Panics
    /// When it cannot be made: that needs root and Debian's iproute2.
    #[must_use]
    pub fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("pontoon-test-{}-{number}", std::process::id());
        netns::create(&name).expect("clusters in namespaces need root, iproute2 and util-linux");
        Self { name }
    }

    /// The file that stands for it.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        netns::file(&self.name)
    }

    /// The inode that tells it from others.
    #[must_use]
    pub fn inode(&self) -> u64 {
        use std::os::unix::fs::MetadataExt;
        std::fs::metadata(self.path()).map_or(0, |metadata| metadata.ino())
    }

    /// A program to be run in it.
    #[must_use]
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        netns::command(&self.path(), program)
    }

    /// Runs a program in it to its end, with words that hold no spaces; gives what it printed.
    ///
    /// # Panics
    /// When the program fails.
    pub fn run(&self, program: &str, words: &str) -> String {
        must(run(self.command(program).args(words.split(' '))))
    }

    /// Runs `work` in a thread that is in the namespace; sockets made there belong to it.
    ///
    /// # Panics
    /// When `work` does, or the namespace cannot be entered.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        netns::inside(&self.path(), work)
    }

    /// What it holds.
    #[must_use]
    pub fn traces(&self) -> NetworkTraces {
        let lists = [
            ("links", "ip", "-o link"),
            ("addresses", "ip", "-o address"),
            ("routes", "ip", "-o route show table all"),
            ("rules", "ip", "-o rule"),
            ("neighbours", "ip", "-o neighbour"),
            ("packet rules", "nft", "list ruleset"),
        ];
        let lists = lists.map(|(what, program, words)| {
            let text = self.run(program, words);
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            (what, lines.map(str::to_owned).collect())
        });
        NetworkTraces {
            lists: lists.into(),
        }
    }
}

impl Default for NetworkNamespace {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for NetworkNamespace {
    fn drop(&mut self) {
        let _ = netns::remove(&self.name);
    }
}
