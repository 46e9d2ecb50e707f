//! What end-to-end tests stand on: clusters of the real binary in network namespaces of their own, the clients that people use,
//! and waits that have a condition and a deadline.
//!
//! What it is not: a place for assertions about the product; those stand in the stories.
//!
//! Invariants:
//! * A [`Cluster`] shares nothing with another: network namespace, data directory and home are its own, so that stories run at once.
//! * Whatever a test started ends with it, also when it fails: processes are found by the namespace and the directory they are in, and
//!   killed by pid.
//! * Nothing sleeps in order to wait: [`eventually`] asks for a condition until its deadline, and says what it saw last.

#[path = "harness/agents.rs"]
mod agents;
#[path = "harness/cluster.rs"]
mod cluster;
#[path = "harness/compat.rs"]
mod compat;
#[path = "harness/databases.rs"]
mod databases;
#[path = "harness/engines.rs"]
mod engines;
#[path = "harness/lan.rs"]
mod lan;
#[path = "harness/netns.rs"]
mod netns;
#[path = "harness/postgres.rs"]
mod postgres;
#[path = "harness/proxy.rs"]
mod proxy;
#[path = "harness/replacing.rs"]
mod replacing;
#[path = "harness/script.rs"]
mod script;
#[path = "harness/servers.rs"]
mod servers;

pub use agents::AgentProcess;
pub use cluster::{Cluster, User};
pub use compat::{eventually, eventually_within};
pub use databases::{Commits, Database, Workload, reported_pause};
pub use engines::Engines;
pub use lan::Lan;
pub use netns::{NetworkNamespace, NetworkTraces};
pub use pontoon_fixtures::PATIENCE;
pub use pontoon_launcher::Output;
pub use pontoon_launcher::leftovers::{Process, control_groups_of, mounts_below, processes_of};
pub use postgres::{Postgres, Writer, shop_images};
pub use proxy::{Caller, Following, ProxyProcess};
pub use replacing::Replacing;
pub use script::Script;
pub use servers::Servers;

use pontoon_launcher::Daemon;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The repository's root.
#[must_use]
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("this crate lies in the repository")
        .to_owned()
}

/// A file of `testdata/`.
#[must_use]
pub fn testdata(name: &str) -> PathBuf {
    root().join("tests/testdata").join(name)
}

/// The binary under test: `PONTOON_BIN`, or the one built beside this test.
///
/// # Panics
/// When there is none; the message says what to run.
#[must_use]
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("PONTOON_BIN") {
        return PathBuf::from(path);
    }
    let here = std::env::current_exe().expect("a running program has a path");
    // How deep Cargo puts a test below the programs is its own affair.
    let mut beside = here.ancestors().map(|folder| folder.join("pontoon"));
    beside
        .find(|path| path.is_file())
        .expect("pontoon is not built: run `make build` first, or set PONTOON_BIN")
}

/// The binary that servers run first and are upgraded from when they are started again: `PONTOON_OLD_BIN`, or [`binary`].
#[must_use]
pub fn old_binary() -> PathBuf {
    std::env::var_os("PONTOON_OLD_BIN").map_or_else(binary, PathBuf::from)
}

/// A program of the Python environment that holds the clients, such as `kubectl` or `python3`.
///
/// # Panics
/// When it is not there; the message says what to run.
#[must_use]
pub fn client_program(name: &str) -> PathBuf {
    let venv = match std::env::var_os("PONTOON_VENV") {
        Some(path) => PathBuf::from(path),
        None => binary()
            .parent()
            .and_then(Path::parent)
            .map(|target| target.join("venv"))
            .unwrap_or_default(),
    };
    let path = venv.join("bin").join(name);
    assert!(
        path.exists(),
        "{} is not there: run `make clients`, and set PONTOON_VENV if it is elsewhere",
        path.display()
    );
    path
}

/// Fails the test with the launcher's error and its causes.
#[track_caller]
fn must<T>(result: Result<T, pontoon_launcher::Error>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{:#}", anyhow::Error::from(error)),
    }
}

/// Waits until a client succeeds.
#[track_caller]
fn eventually_succeeds(what: &str, mut client: impl FnMut() -> Output) {
    eventually(what, || {
        let answer = client();
        (answer.code == 0).then_some(()).ok_or(answer.stderr)
    });
}

/// Starts another run of `pontoon` with a log of its own.
#[track_caller]
fn launch(daemon: &mut Daemon, command: &mut Command) {
    assert!(daemon.pid().is_none(), "{command:?} runs already");
    daemon.rotate_log();
    must(daemon.start(command));
}

/// `PONTOON_TEST_LOG`, or the usual filter.
fn log_filter(usual: &str) -> String {
    std::env::var("PONTOON_TEST_LOG").unwrap_or_else(|_| usual.to_owned())
}

fn temporary_directory() -> tempfile::TempDir {
    tempfile::TempDir::with_prefix("pontoon-test-").expect("temporary files can be made")
}
