//! Starts and ends the processes of real clusters, for stories, benchmarks and campaigns.
//!
//! A server or an agent is a [`Daemon`] with its [`arguments`], often in a [`netns`]. Its user
//! chooses the layout of the cluster, and keeps its own faults, measurements and assertions.
//! This crate uses no crate of the product.

pub mod arguments;
mod command;
mod daemon;
pub mod leftovers;
pub mod netns;
pub mod procfs;

pub use command::{Output, finish, run, set_user};
pub use daemon::{Daemon, read_log, tail};

use std::process::ExitStatus;
use std::time::{Duration, Instant};

/// Why a program did not do what was asked.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages say it")]
pub enum Error {
    #[error("start {command}")]
    Start {
        command: String,
        source: std::io::Error,
    },
    #[error("{command}: {stderr}")]
    Failed { command: String, stderr: String },
    #[error("{name} runs already")]
    AlreadyRunning { name: String },
    #[error("{name} does not run")]
    NotRunning { name: String },
    #[error("{name} ended with {status}:\n{log}")]
    Ended {
        name: String,
        status: ExitStatus,
        log: String,
    },
    #[error("{name} did not {expected} within {patience:?}:\n{log}")]
    Timeout {
        name: String,
        expected: String,
        patience: Duration,
        log: String,
    },
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Repeats `attempt` until it succeeds.
///
/// # Errors
/// The last one, after `patience`.
pub fn retry<T, E>(
    patience: Duration,
    pause: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let since = Instant::now();
    loop {
        match attempt() {
            Err(_) if since.elapsed() < patience => std::thread::sleep(pause),
            last => return last,
        }
    }
}
