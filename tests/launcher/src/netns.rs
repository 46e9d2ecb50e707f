//! Network namespaces. They need root, and Debian's iproute2 and util-linux.

use crate::{Error, run};
use nix::sched::{CloneFlags, setns};
use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where namespaces have their names.
pub const DIRECTORY: &str = "/run/netns";

/// The file that stands for a namespace.
#[must_use]
pub fn file(name: &str) -> PathBuf {
    Path::new(DIRECTORY).join(name)
}

/// Makes one whose loopback is up.
///
/// # Errors
/// When `ip` fails.
pub fn create(name: &str) -> Result<(), Error> {
    run(Command::new("ip").args(["netns", "add", name]))?;
    run(command(&file(name), "ip").args(["link", "set", "lo", "up"])).map(drop)
}

/// Removes a name. The namespace lasts as long as its processes.
///
/// # Errors
/// When `ip` fails.
pub fn remove(name: &str) -> Result<(), Error> {
    run(Command::new("ip").args(["netns", "delete", name])).map(drop)
}

/// A program to be run in one. (`ip netns exec` would remount /sys and hide the control groups.)
#[must_use]
pub fn command(namespace: &Path, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", namespace.display()));
    command.arg("--").arg(program);
    command
}

/// Moves the calling thread into one. The sockets that it makes from then on belong there.
///
/// # Errors
/// Without root.
pub fn enter(namespace: &Path) -> std::io::Result<()> {
    Ok(setns(File::open(namespace)?, CloneFlags::CLONE_NEWNET)?)
}

/// Runs `work` in a thread that is in one.
///
/// # Panics
/// When `work` does, or the namespace cannot be entered.
pub fn inside<T: Send>(namespace: &Path, work: impl FnOnce() -> T + Send) -> T {
    let entered = || {
        enter(namespace).expect("root may enter a network namespace");
        work()
    };
    let ended = std::thread::scope(|scope| scope.spawn(entered).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
