//! Programs and threads that run beside a story, and end with it.

use crate::expect::until_has;
use pontoon_fixtures::KillOnDrop;
use pontoon_fixtures::eventually;
use pontoon_tests::processes_of;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

/// A program that writes both of its outputs to a log.
pub(crate) struct Logged {
    process: KillOnDrop,
    log: PathBuf,
}

/// Sets a flag that stops threads at the end of a story, also of one that fails.
pub(crate) struct Stop<'a>(pub(crate) &'a AtomicBool);

impl Logged {
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> Self {
        let file = File::create(&log).unwrap();
        command.stdout(file.try_clone().unwrap()).stderr(file);
        let process = spawn(command.stdin(Stdio::null()));
        Self { process, log }
    }

    pub(crate) fn said(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    #[track_caller]
    pub(crate) fn says(&self, words: &str) {
        until_has(words, || self.said());
    }

    #[track_caller]
    pub(crate) fn ends(mut self) -> String {
        eventually("it ends", || {
            let status = self.process.0.try_wait().unwrap();
            status.ok_or_else(|| self.said())
        });
        self.said()
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[track_caller]
pub(crate) fn spawn(command: &mut Command) -> KillOnDrop {
    KillOnDrop(command.spawn().unwrap())
}

/// The processes of a cluster's directory that have `part` in their command line.
pub(crate) fn pids_with(directory: &Path, part: &str) -> Vec<i32> {
    let mut all = processes_of(directory, None);
    all.retain(|process| process.command.contains(part));
    all.iter().map(|process| process.pid).collect()
}
