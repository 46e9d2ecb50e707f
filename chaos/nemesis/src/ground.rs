//! What a run stands on: a directory and network namespaces named after the process that runs it.
//!
//! A run that ends removes its own; a run that was killed is cleaned up by the next, which finds names of processes that are gone. Nothing
//! else on the machine is touched.

#[allow(deprecated)]
pub use crate::compat::{namespace_file, run};
use anyhow::{Context as _, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_launcher::{leftovers, netns, procfs};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// How the names of everything begin.
const PREFIX: &str = "pontoon-chaos-";

/// The directory and the namespaces of one run. Removed when dropped.
#[derive(Debug)]
pub struct Ground {
    directory: PathBuf,
    name: String,
}

impl Ground {
    /// Makes one below `parent`, after removing what earlier runs there left. `label` tells grounds of one process apart.
    ///
    /// # Errors
    /// When namespaces or directories cannot be made: that takes root and Debian's iproute2.
    pub fn new(parent: &Path, label: &str) -> Result<Self> {
        sweep(parent)?;
        let name = format!("{PREFIX}{}-{label}", std::process::id());
        let directory = parent.join(&name);
        fs::create_dir_all(&directory).with_context(|| format!("make {}", directory.display()))?;
        Ok(Self { directory, name })
    }

    /// The directory.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Makes a network namespace whose loopback is up; gives its name.
    ///
    /// # Errors
    /// When `ip` does not do it.
    pub fn namespace(&self, label: &str) -> Result<String> {
        let name = format!("{}-{label}", self.name);
        netns::create(&name)?;
        Ok(name)
    }
}

impl Drop for Ground {
    fn drop(&mut self) {
        remove(&self.name, &self.directory);
    }
}

/// Removes what processes that are gone have left: namespaces anywhere, directories below `parent`.
///
/// # Errors
/// When `parent` cannot be read.
pub fn sweep(parent: &Path) -> Result<()> {
    fs::create_dir_all(parent).with_context(|| format!("make {}", parent.display()))?;
    for place in [Path::new(netns::DIRECTORY), parent] {
        let Ok(entries) = fs::read_dir(place) else {
            continue;
        };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Some(owner) = owner(&name)
                && !Path::new(&format!("/proc/{owner}")).exists()
            {
                remove(&name, &parent.join(&name));
            }
        }
    }
    Ok(())
}

/// The process that something is named after.
fn owner(name: &str) -> Option<u32> {
    let rest = name.strip_prefix(PREFIX)?;
    rest.split('-').next()?.parse().ok()
}

/// Ends the processes in the namespaces whose names begin with `name`, and removes those and `directory`.
fn remove(name: &str, directory: &Path) {
    let namespaces = fs::read_dir(netns::DIRECTORY)
        .into_iter()
        .flatten()
        .flatten();
    for entry in namespaces {
        let own = entry.file_name().to_string_lossy().into_owned();
        if own != name && !own.starts_with(&format!("{name}-")) {
            continue;
        }
        end_processes_in(&entry.path());
        // What cannot be removed is found by the next sweep.
        let _ = netns::remove(&own);
    }
    leftovers::unmount_below(directory);
    let hosts = fs::read_dir(directory).into_iter().flatten().flatten();
    hosts.for_each(|host| crate::control_groups::remove(&host.path()));
    let _ = fs::remove_dir_all(directory);
}

fn end_processes_in(namespace: &Path) {
    let Ok(inode) = fs::metadata(namespace).map(|metadata| metadata.ino()) else {
        return;
    };
    for pid in procfs::others().filter(|pid| procfs::is_in_network(*pid, inode)) {
        let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
    }
}
