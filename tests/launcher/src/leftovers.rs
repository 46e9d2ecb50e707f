//! Processes, mounts and control groups of a cluster, found without knowing who started them.

use crate::{procfs, retry};
use nix::mount::{MntFlags, umount2};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long killed processes may take to be gone, on a busy machine.
const PROCESS_PATIENCE: Duration = Duration::from_secs(20);
/// The kernel lets go of their control groups a moment later.
const GROUP_PATIENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(10);

/// A running process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// Its command line, words parted by spaces.
    pub command: String,
    /// Its control groups' paths below each hierarchy's root.
    pub control_groups: Vec<String>,
}

/// Kills every process of a directory and a network, and lets go of what they held.
pub fn remove_all(directory: &Path, inode: u64) {
    let present = || processes_of(directory, Some(inode));
    let groups = control_groups_of(&present());
    // What is killed may leave children that are found only then, so look again until there is nothing.
    let _ = retry(PROCESS_PATIENCE, POLL, || {
        let left = present();
        for process in &left {
            let _ = kill(Pid::from_raw(process.pid), Signal::SIGKILL);
        }
        left.is_empty().then_some(()).ok_or(())
    });
    unmount_below(directory);
    let _ = retry(GROUP_PATIENCE, POLL, || {
        // Deepest first; what is in use or gone already says so.
        groups.iter().for_each(|group| drop(fs::remove_dir(group)));
        groups
            .iter()
            .find(|group| group.exists())
            .map_or(Ok(()), Err)
    });
}

/// Detaches what is mounted below a directory.
pub fn unmount_below(directory: &Path) {
    for point in mounts_below(directory) {
        let _ = umount2(point.as_str(), MntFlags::MNT_DETACH);
    }
}

/// The processes that are in the network namespace `inode`, or name `directory` in their command line, or have a mount out of it, or
/// work in it. Zombies are left out: they hold nothing.
#[must_use]
pub fn processes_of(directory: &Path, inode: Option<u64>) -> Vec<Process> {
    procfs::others()
        .filter_map(|pid| look(pid, directory, inode))
        .collect()
}

fn look(pid: u32, directory: &Path, inode: Option<u64>) -> Option<Process> {
    procfs::stat(pid)?.first().filter(|state| *state != "Z")?;
    let command = procfs::read(pid, "cmdline").replace('\0', " ");
    let text = directory.to_str()?;
    let name = directory.file_name()?.to_str()?;
    let in_namespace = || inode.is_some_and(|inode| procfs::is_in_network(pid, inode));
    // The fourth field is what is mounted. Where it is mounted would tell nothing: a pod's mount table begins as a copy of the machine's.
    // An agent's mounts within the directory are in the tables of strangers too.
    let from_there = |line: &str| {
        let mut fields = line.split(' ').skip(3);
        fields.next().is_some_and(|root| root.contains(name))
            && fields.next().is_some_and(|point| !point.contains(name))
    };
    let mounts = || procfs::read(pid, "mountinfo").lines().any(from_there);
    let works_there =
        || fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|path| path.starts_with(directory));
    let ours = command.contains(text) || in_namespace() || works_there() || mounts();
    let control_groups = procfs::read(pid, "cgroup")
        .lines()
        .filter_map(|line| line.rsplit_once(':').map(|(_, group)| group.to_owned()))
        .collect();
    ours.then_some(Process {
        pid: pid.cast_signed(),
        command: command.trim().to_owned(),
        control_groups,
    })
}

/// Mount points below `directory` in this process' mount namespace, the last mounted first.
#[must_use]
pub fn mounts_below(directory: &Path) -> Vec<String> {
    let text = fs::read_to_string("/proc/self/mountinfo").expect("/proc is mounted");
    let points = text.lines().filter_map(|line| line.split(' ').nth(4));
    let mut found: Vec<String> = points
        .filter(|point| Path::new(point).starts_with(directory))
        .map(str::to_owned)
        .collect();
    found.reverse();
    found
}

/// The directories of the control groups of ours that `processes` are in, deepest first.
#[must_use]
pub fn control_groups_of(processes: &[Process]) -> Vec<PathBuf> {
    let mut hierarchies = subdirectories("/sys/fs/cgroup".as_ref());
    hierarchies.push("/sys/fs/cgroup".into());
    let groups = processes.iter().flat_map(|process| &process.control_groups);
    let ours: BTreeSet<&str> = groups
        .map(|group| group.trim_start_matches('/'))
        .filter(|group| group.contains("pontoon"))
        .collect();
    let steps = ours.iter().flat_map(|group| {
        Path::new(group)
            .ancestors()
            .filter(|path| path.to_string_lossy().contains("pontoon/"))
    });
    let roots: BTreeSet<PathBuf> = steps
        .flat_map(|group| {
            hierarchies
                .iter()
                .map(move |hierarchy| hierarchy.join(group))
        })
        .collect();
    // Groups of earlier attempts hold no process, and are the cluster's all the same.
    let paths: BTreeSet<PathBuf> = roots.iter().flat_map(|root| directories(root)).collect();
    paths
        .into_iter()
        .rev()
        .filter(|path| path.is_dir())
        .collect()
}

/// A directory and all below it, each after those below it.
#[must_use]
pub fn directories(root: &Path) -> Vec<PathBuf> {
    let below = subdirectories(root)
        .into_iter()
        .flat_map(|path| directories(&path));
    below.chain([root.to_owned()]).collect()
}

fn subdirectories(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| path.is_dir()).collect()
}
