//! A network namespace of this run's own, so that a node's interfaces and rules touch nothing else
//! and end with it.

use anyhow::{Result, ensure};
use nix::sched::{CloneFlags, unshare};
use pontoon_tests::NetworkNamespace;
use std::process::Command;

/// Enters one, before any thread exists. Says in words where the run takes place.
pub fn enter() -> String {
    if !nix::unistd::Uid::effective().is_root() {
        return "the host's network (no root)".to_owned();
    }
    if let Err(error) = unshare(CloneFlags::CLONE_NEWNET) {
        return format!("the host's network (no namespace: {error})");
    }
    let up = Command::new("ip")
        .args(["link", "set", "lo", "up"])
        .status();
    match up {
        Ok(status) if status.success() => "a network namespace of its own".to_owned(),
        _ => "a network namespace of its own, whose loopback could not be set up".to_owned(),
    }
}

/// Runs one group in a further namespace, so that the next group finds none of its rules.
pub fn apart(group: impl AsyncFnOnce(&NetworkNamespace) -> Result<()> + Send) -> Result<()> {
    require_root()?;
    let network = NetworkNamespace::new();
    network.inside(|| tokio::runtime::Runtime::new()?.block_on(group(&network)))
}

/// For groups that make namespaces or volumes with a size.
pub fn require_root() -> Result<()> {
    ensure!(nix::unistd::Uid::effective().is_root(), "it needs root");
    Ok(())
}

/// For groups that listen on fixed ports.
pub fn require_own_network() -> Result<()> {
    let parent = format!("/proc/{}/ns/net", nix::unistd::getppid());
    let is_own = std::fs::read_link("/proc/self/ns/net")? != std::fs::read_link(parent)?;
    ensure!(is_own, "it needs root, for a network namespace of its own");
    Ok(())
}
