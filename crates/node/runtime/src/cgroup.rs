//! Control groups: versions 1, 2 and the hybrid of both, written by hand because it is little.
//!
//! Each controller lives in exactly one hierarchy, of either version. A container's group is
//! `PARENT/SANDBOX/NAME-ATTEMPT` in every hierarchy that has something to enforce or to count. What a node does not
//! permit comes back as words; only the caller knows whether somebody asked for it.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

mod counters;
mod devices;
mod disks;
pub(crate) mod freezer;
mod limits;
mod resize;

pub use counters::{Counters, TICK_NANOS};
pub use disks::{DiskIo, disks};
pub use limits::{quota_micros, shares};

use crate::RuntimeError;
use crate::contract::spec::ResourceLimits;
use crate::limits::CGROUP_KILL_ROUNDS;

/// Controllers of use here. `cpuacct` counts on version 1 what `cpu` counts on version 2.
const CONTROLLERS: [&str; 8] = [
    "cpu", "cpuacct", "memory", "pids", "io", "blkio", "devices", "freezer",
];

/// How often making a group is tried again when a parent vanishes meanwhile.
const MAKE_ATTEMPTS: usize = 8;

/// The control groups that an attempt belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CgroupPlan {
    /// Files to which a process writes `0` to join.
    pub procs: Vec<PathBuf>,
    /// File whose `oom_kill` line counts kills.
    pub oom: Option<PathBuf>,
}

/// One mounted hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hierarchy {
    mount: PathBuf,
    controllers: BTreeSet<String>,
    unified: bool,
}

/// The node's hierarchies and our place in them.
#[derive(Clone, Debug)]
pub struct Cgroups {
    hierarchies: Vec<Hierarchy>,
    /// Where hierarchies without anything to limit are mounted. Only runc makes groups there.
    others: Vec<PathBuf>,
    parent: PathBuf,
}

/// One group, in all hierarchies at once.
#[derive(Clone, Debug)]
pub struct Group {
    directories: Vec<(Hierarchy, PathBuf)>,
}

impl Cgroups {
    /// Finds what is mounted; `parent` is relative to each hierarchy's root.
    ///
    /// # Errors
    /// When the list of mounts cannot be read.
    pub fn detect(parent: &Path) -> io::Result<Self> {
        let mounts = fs::read_to_string("/proc/self/mountinfo")?;
        let controllers_of =
            |mount: &Path| fs::read_to_string(mount.join("cgroup.controllers")).unwrap_or_default();
        let parent = parent.strip_prefix("/").unwrap_or(parent).to_owned();
        let hierarchies = parse_mounts(&mounts, controllers_of);
        let used = |path: &PathBuf| hierarchies.iter().any(|h| h.mount == *path);
        let others = mount_points(&mounts).map(|(mount, _)| mount);
        Ok(Self {
            others: others.filter(|path| !used(path)).collect(),
            hierarchies,
            parent,
        })
    }

    /// Why a controller cannot be used, in words; `None` when it can. Tries by making and removing a group.
    pub fn probe(&self, controller: &str) -> Option<String> {
        let Some(hierarchy) = self
            .hierarchies
            .iter()
            .find(|h| h.controllers.contains(controller))
        else {
            return Some(format!(
                "no mounted cgroup hierarchy has the {controller} controller"
            ));
        };
        static TRIAL: AtomicU64 = AtomicU64::new(0);
        let number = TRIAL.fetch_add(1, Ordering::Relaxed);
        let trial = self
            .parent
            .join(format!("probe-{}-{number}", std::process::id()));
        let directory = hierarchy.mount.join(&trial);
        let outcome = self.make_in(hierarchy, &trial).and_then(|()| {
            // On version 2 a controller that is not delegated leaves its files out.
            let interface = if hierarchy.unified {
                format!("{controller}.max")
            } else {
                "cgroup.procs".to_owned()
            };
            fs::metadata(directory.join(interface)).map(drop)
        });
        // Removal fails only where making did.
        let _ = fs::remove_dir(&directory);
        self.remove_parent(&hierarchy.mount);
        outcome.err().map(|error| {
            format!(
                "cannot make a group in {}: {error}",
                hierarchy.mount.display()
            )
        })
    }

    /// Whether groups can be made in at least one hierarchy.
    pub fn is_usable(&self) -> bool {
        CONTROLLERS
            .iter()
            .any(|controller| self.probe(controller).is_none())
    }

    /// The group of a sandbox (`None`) or of a container in it, whether it exists or not.
    pub fn group(&self, sandbox: &str, container: Option<&str>) -> Group {
        let mut path = self.parent.join(sandbox);
        path.extend(container);
        let directories = self
            .hierarchies
            .iter()
            .map(|h| (h.clone(), h.mount.join(&path)))
            .collect();
        Group { directories }
    }

    /// Makes the group of a sandbox or container and writes its limits. Returns what could not be enforced.
    pub fn create(
        &self,
        sandbox: &str,
        container: Option<&str>,
        bounds: &ResourceLimits,
    ) -> (Group, Vec<String>) {
        let (group, unenforced) = self.make(sandbox, container, bounds);
        (group, unenforced.into_iter().map(|it| it.message).collect())
    }

    /// As [`Self::create`], for a container that is about to start.
    ///
    /// # Errors
    /// [`RuntimeError::StartError`] if the node has such limits and the kernel refuses one.
    #[doc(hidden)]
    pub fn create_for_start(
        &self,
        sandbox: &str,
        container: &str,
        bounds: &ResourceLimits,
    ) -> Result<(Group, Vec<String>), RuntimeError> {
        let (group, unenforced) = self.make(sandbox, Some(container), bounds);
        if let Some(refused) = unenforced.iter().find(|it| it.is_refused) {
            group.remove();
            let message = refused.message.clone();
            return Err(RuntimeError::StartError { message });
        }
        Ok((group, unenforced.into_iter().map(|it| it.message).collect()))
    }

    fn make(
        &self,
        sandbox: &str,
        container: Option<&str>,
        bounds: &ResourceLimits,
    ) -> (Group, Vec<limits::Unenforced>) {
        let mut path = self.parent.join(sandbox);
        path.extend(container);
        let mut group = Group {
            directories: Vec::new(),
        };
        let mut failures = Vec::new();
        for hierarchy in &self.hierarchies {
            match self.make_in(hierarchy, &path) {
                Ok(()) => group
                    .directories
                    .push((hierarchy.clone(), hierarchy.mount.join(&path))),
                Err(error) => failures.push((hierarchy, error)),
            }
        }
        match container {
            Some(_) => limits::kill_together(&group),
            None => self.weigh_parents(&group),
        }
        let unenforced = limits::write(&group, bounds, &failures);
        (group, unenforced)
    }

    /// Against the machine's other programs, all pods together weigh as much as its cores, as under
    /// kubelet. The kernel's default is the weight of one process.
    fn weigh_parents(&self, sandbox: &Group) {
        let Some((hierarchy, directory)) = sandbox.directory_of("cpu") else {
            return;
        };
        let cores = std::thread::available_parallelism().map_or(1, |it| it.get() as u64);
        let parents = directory.ancestors().skip(1);
        for parent in parents.take(self.parent.components().count()) {
            // Where this is not permitted, the pod's own request is reported as not enforced.
            let _ = limits::share(hierarchy.unified, parent, cores * 1000);
        }
    }

    /// Every sandbox that has a group, with the groups of its containers.
    pub fn found(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for hierarchy in &self.hierarchies {
            let parent = hierarchy.mount.join(&self.parent);
            for sandbox in below(&parent) {
                let containers = below(&parent.join(&sandbox));
                found.entry(sandbox).or_default().extend(containers);
            }
        }
        found
    }

    fn make_in(&self, hierarchy: &Hierarchy, path: &Path) -> io::Result<()> {
        // A neighbour that removes the empty parent at this moment makes it vanish between two steps.
        let vanished =
            |made: &io::Result<()>| matches!(made, Err(e) if e.kind() == io::ErrorKind::NotFound);
        let mut made = make_path(hierarchy, path);
        for _ in 0..MAKE_ATTEMPTS {
            if !vanished(&made) {
                break;
            }
            made = make_path(hierarchy, path);
        }
        made
    }

    /// Removes the empty groups that runc has made for a sandbox where there is nothing to limit.
    pub fn remove_others(&self, sandbox: &str) {
        for mount in &self.others {
            // Absence is no error, and what is still in use stays.
            let _ = fs::remove_dir(mount.join(&self.parent).join(sandbox));
        }
    }

    /// Removes our place in the hierarchies when nothing is left in it.
    pub fn remove_empty_parents(&self) {
        let used = self.hierarchies.iter().map(|hierarchy| &hierarchy.mount);
        used.chain(&self.others)
            .for_each(|mount| self.remove_parent(mount));
    }

    fn remove_parent(&self, mount: &Path) {
        let mut path = self.parent.clone();
        while path.components().next().is_some() {
            // The kernel refuses while there is a group below, which is the answer sought.
            if fs::remove_dir(mount.join(&path)).is_err() || !path.pop() {
                return;
            }
        }
    }
}

/// The names of the groups in a group; none where it is not there.
fn below(group: &Path) -> Vec<String> {
    let entries = fs::read_dir(group).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

fn members(group: &Path) -> Vec<i32> {
    let text = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    let own = text.lines().filter_map(|line| line.parse().ok());
    let others = below(group);
    own.chain(others.iter().flat_map(|name| members(&group.join(name))))
        .collect()
}

/// Makes a path step by step. On version 2 the controllers are passed down at each; one that cannot be passed on is
/// missing below, and said so when a limit is written.
fn make_path(hierarchy: &Hierarchy, path: &Path) -> io::Result<()> {
    let mut directory = hierarchy.mount.clone();
    for part in path.components() {
        if hierarchy.unified {
            for controller in &hierarchy.controllers {
                let _ = fs::write(
                    directory.join("cgroup.subtree_control"),
                    format!("+{controller}"),
                );
            }
        }
        directory.push(part);
        match fs::create_dir(&directory) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

impl Group {
    /// What a shim needs to join it.
    pub fn plan(&self) -> CgroupPlan {
        let procs = self
            .directories
            .iter()
            .map(|(_, directory)| directory.join("cgroup.procs"))
            .collect();
        let oom = self.directory_of("memory").map(|(hierarchy, directory)| {
            directory.join(if hierarchy.unified {
                "memory.events"
            } else {
                "memory.oom_control"
            })
        });
        CgroupPlan { procs, oom }
    }

    fn directory_of(&self, controller: &str) -> Option<(&Hierarchy, &Path)> {
        let has =
            |(hierarchy, _): &&(Hierarchy, PathBuf)| hierarchy.controllers.contains(controller);
        self.directories
            .iter()
            .find(has)
            .map(|(hierarchy, directory)| (hierarchy, directory.as_path()))
    }

    /// Makes an OOM kill take all its processes. Only for a container whose group an engine has made.
    #[doc(hidden)]
    pub fn kill_together(&self) {
        limits::kill_together(self);
    }

    /// Kills every process in it. With a unified hierarchy of Linux 5.14 the kernel does it in one step; otherwise the
    /// members are killed until none is left.
    pub fn kill(&self) {
        for (_, directory) in &self.directories {
            if fs::write(directory.join("cgroup.kill"), "1").is_ok() {
                return;
            }
        }
        let Some((_, directory)) = self.directories.first() else {
            return;
        };
        for _ in 0..CGROUP_KILL_ROUNDS {
            let members = fs::read_to_string(directory.join("cgroup.procs")).unwrap_or_default();
            if members.is_empty() {
                return;
            }
            for member in members.lines().filter_map(|line| line.parse().ok()) {
                let _ = kill(Pid::from_raw(member), Signal::SIGKILL);
            }
        }
    }

    /// The processes in it, groups below it included.
    #[must_use]
    pub fn members(&self) -> Vec<i32> {
        let directory = self.directories.first().map(|(_, directory)| directory);
        directory.map(|path| members(path)).unwrap_or_default()
    }

    /// How often the kernel killed a process of it for want of memory.
    #[must_use]
    pub fn oom_kills(&self) -> u64 {
        self.plan().oom.as_deref().map_or(0, oom_kills)
    }

    /// Removes it; false while the kernel still counts somebody in it.
    pub fn remove(&self) -> bool {
        self.directories
            .iter()
            .all(|(_, directory)| match fs::remove_dir(directory) {
                Ok(()) => true,
                Err(error) => error.kind() == io::ErrorKind::NotFound,
            })
    }

    /// Processor time in nanoseconds, memory working set in bytes, processes; each where it is counted.
    pub fn usage(&self) -> (Option<u64>, Option<u64>, Option<u64>) {
        (
            self.cpu_nanos(),
            self.working_set(),
            self.number("pids", "pids.current", "pids.current"),
        )
    }

    fn cpu_nanos(&self) -> Option<u64> {
        if let Some(nanos) = self.number("cpuacct", "cpuacct.usage", "cpuacct.usage") {
            return Some(nanos);
        }
        let (_, unified) = self
            .directories
            .iter()
            .find(|(hierarchy, _)| hierarchy.unified)?;
        Some(1000 * field(&unified.join("cpu.stat"), "usage_usec")?)
    }

    /// Usage without the file cache that the kernel can drop at once, as kubelet counts it.
    fn working_set(&self) -> Option<u64> {
        let used = self.number("memory", "memory.usage_in_bytes", "memory.current")?;
        let (hierarchy, directory) = self.directory_of("memory")?;
        let cache = if hierarchy.unified {
            "inactive_file"
        } else {
            "total_inactive_file"
        };
        Some(used.saturating_sub(field(&directory.join("memory.stat"), cache).unwrap_or(0)))
    }

    fn number(&self, controller: &str, v1: &str, v2: &str) -> Option<u64> {
        let (hierarchy, directory) = self.directory_of(controller)?;
        fs::read_to_string(directory.join(if hierarchy.unified { v2 } else { v1 }))
            .ok()?
            .trim()
            .parse()
            .ok()
    }
}

/// How often the kernel killed in the group whose counter this is.
pub fn oom_kills(counter: &Path) -> u64 {
    field(counter, "oom_kill").unwrap_or(0)
}

/// A number from a file of `NAME NUMBER` lines.
pub(crate) fn field(path: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| {
        line.strip_prefix(name)?
            .strip_prefix(' ')?
            .trim()
            .parse()
            .ok()
    })
}

/// Every hierarchy's place, with its type, source and options (proc_pid_mountinfo(5)).
fn mount_points(mountinfo: &str) -> impl Iterator<Item = (PathBuf, Vec<&str>)> {
    mountinfo.lines().filter_map(|line| {
        let (place, kind) = line.split_once(" - ")?;
        let mount = place.split(' ').nth(4).map(PathBuf::from)?;
        kind.starts_with("cgroup")
            .then(|| (mount, kind.split(' ').collect()))
    })
}

/// The hierarchies that limit or count something.
fn parse_mounts(mountinfo: &str, controllers_of: impl Fn(&Path) -> String) -> Vec<Hierarchy> {
    let known = |names: &mut dyn Iterator<Item = &str>| -> BTreeSet<String> {
        names
            .filter(|name| CONTROLLERS.contains(name))
            .map(str::to_owned)
            .collect()
    };
    let mut hierarchies: Vec<Hierarchy> = Vec::new();
    for (mount, kind) in mount_points(mountinfo) {
        let hierarchy = match kind.as_slice() {
            ["cgroup2", ..] => {
                let controllers = known(&mut controllers_of(&mount).split_whitespace());
                Hierarchy {
                    mount,
                    controllers,
                    unified: true,
                }
            }
            ["cgroup", _, options] => {
                let controllers = known(&mut options.split(','));
                Hierarchy {
                    mount,
                    controllers,
                    unified: false,
                }
            }
            _ => continue,
        };
        let repeated = hierarchies
            .iter()
            .any(|h| h.unified == hierarchy.unified && h.controllers == hierarchy.controllers);
        // An empty unified hierarchy still kills in one step, so it is kept.
        if (hierarchy.unified || !hierarchy.controllers.is_empty()) && !repeated {
            hierarchies.push(hierarchy);
        }
    }
    // The first hierarchy lists a group's members, and containers of older agents lack these.
    let is_recent = |name: &String| name == "blkio" || name == "devices" || name == "freezer";
    hierarchies.sort_by_key(|hierarchy| hierarchy.controllers.iter().any(is_recent));
    hierarchies
}

#[cfg(test)]
mod tests;
