//! A machine's memory: a cgroup with a limit and no swap. The [ground](crate::ground) removes it.

use crate::control_groups::{self, ROOT};
use anyhow::{Context as _, Result};
use pontoon_launcher::procfs;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

#[derive(Debug)]
pub(crate) struct MemoryCap {
    cgroup: PathBuf,
    /// The file that counts OOM kills.
    events: &'static str,
}

impl MemoryCap {
    /// Makes the cgroup `pontoon/NAME`, and notes it in `notes`, a directory of the ground.
    pub(crate) fn new(notes: &Path, name: &str, bytes: u64) -> Result<Self> {
        let memberships = procfs::read(std::process::id(), "cgroup");
        let mut lines = memberships.lines();
        let version_1 = lines.find_map(|line| Some(line.split_once(":memory:/")?.1));
        // Version 2 gives no controller to the children of a cgroup that has processes, except at its root.
        let group = Path::new(version_1.unwrap_or_default())
            .join("pontoon")
            .join(name);
        fs::create_dir_all(notes)?;
        control_groups::note_one(notes, &group.to_string_lossy())?;
        let root = Path::new(ROOT);
        let (cgroup, limit, swap, events) = match version_1 {
            Some(_) => (
                root.join("memory").join(&group),
                "memory.limit_in_bytes",
                "memory.swappiness",
                "memory.oom_control",
            ),
            None => (
                root.join(&group),
                "memory.max",
                "memory.swap.max",
                "memory.events",
            ),
        };
        fs::create_dir_all(&cgroup).with_context(|| format!("make {}", cgroup.display()))?;
        if version_1.is_none() {
            for parent in [root.to_owned(), root.join("pontoon")] {
                fs::write(parent.join("cgroup.subtree_control"), "+memory")
                    .with_context(|| format!("enable memory limits in {}", parent.display()))?;
            }
        }
        fs::write(cgroup.join(limit), bytes.to_string())
            .with_context(|| format!("set {limit} of {}", cgroup.display()))?;
        // A kernel without swap has no such file.
        let _ = fs::write(cgroup.join(swap), "0");
        Ok(Self { cgroup, events })
    }

    /// The program that is added to `command` next starts in the cgroup, so it finds its limit there.
    pub(crate) fn enter(&self, command: &mut Command) {
        command.args(["sh", "-c", r#"echo $$ >"$0" && exec "$@""#]);
        command.arg(self.cgroup.join("cgroup.procs"));
    }

    /// How many processes the kernel has killed for lack of memory.
    pub(crate) fn oom_kills(&self) -> u64 {
        let events = fs::read_to_string(self.cgroup.join(self.events)).unwrap_or_default();
        let mut lines = events.lines();
        let count = lines.find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok());
        count.unwrap_or(0)
    }
}
