//! The processes in a guest. The kernel's command line gives them `NODE` and `BOOT`.

pub mod agent;
mod bench;
pub mod init;
mod pod;
mod signals;
mod threads;
pub mod writer;

use crate::messages::{self, Greeting, Inbox, Role};
use crate::options::SeededBug;
use crate::setup::Setup;
use anyhow::Result;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_mirror::internal::Bug;
use std::fs::{self, File};
use std::net::TcpStream;

pub const INIT: &str = "guest-init";
pub const AGENT: &str = "guest-agent";
pub const WRITER: &str = "guest-writer";

/// Each guest mounts its own tmpfs here. On the host, the path is private to the campaign.
pub const ROOT: &str = "/run/guest";
const DISK: &str = "/run/guest/disk";
const REPLICA: &str = "/run/guest/disk/replica";
const VOLUME: &str = "/run/guest/volume";

pub fn mirror() -> Result<()> {
    // Its log would be lost with the disk.
    nix::unistd::dup2_stderr(File::options().write(true).open("/dev/console")?)?;
    let setup = Setup::read()?;
    match setup.bug {
        Some(SeededBug::SkippedFlush) => Bug::SkippedFlush.select(),
        Some(SeededBug::IgnoredEpoch) => Bug::IgnoredEpoch.select(),
        Some(SeededBug::EarlyDrop) => Bug::EarlyDrop.select(),
        None => {}
    }
    Ok(pontoon_mirror::internal::run(setup.timing)?)
}

fn node() -> Result<usize> {
    Ok(std::env::var("NODE")?.parse()?)
}

fn connect(role: Role) -> Result<(Inbox, TcpStream)> {
    let (node, boot) = (node()?, std::env::var("BOOT")?.parse()?);
    messages::connect(Greeting { node, boot, role })
}

/// The guest's processes with this first argument.
fn processes(subcommand: &str) -> Result<impl Iterator<Item = Pid>> {
    let entries = fs::read_dir("/proc")?.flatten();
    let pids = entries.filter_map(|it| it.file_name().to_str()?.parse().ok());
    Ok(pids.map(Pid::from_raw).filter(move |pid| {
        let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split('\0').nth(1) == Some(subcommand)
    }))
}

/// Kills them, and counts them.
fn kill_role(subcommand: &str) -> Result<u64> {
    let killed = processes(subcommand)?.filter(|it| kill(*it, Signal::SIGKILL).is_ok());
    Ok(killed.count() as u64)
}
