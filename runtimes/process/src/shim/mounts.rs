//! What a program of the node sees of files: a private view of the node's file system, with volumes
//! at their paths and the pod's resolv.conf and hosts.
//!
//! A volume's path may not exist on the node. It is then made without touching the node: the
//! nearest existing directory is covered by a memory file system in which every existing entry is
//! mounted again, and which has room for the missing name. Files below existing entries stay the
//! node's own, readable and writable as before; a name made directly in such a covered directory
//! lives as long as the container. An overlay would be shorter to write, but would turn every write
//! below it into one that is lost, and hide mounts. For `/` the cover becomes the root.
//!
//! Invariant: nothing here changes a mount or a file outside the private namespace, except files
//! inside volumes and in the attempt's own directory, and mounts inside bidirectional volumes.

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use pontoon_runtime::Propagation;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

mod cover;

use crate::layout::ContainerDirectory;
use crate::plan::{LaunchPlan, StartFailure};
use crate::syscall::{self, Restriction};

/// Copies of the volumes with bidirectional propagation, by their path in the container.
pub(super) type Shared = BTreeMap<PathBuf, OwnedFd>;

/// Copies them. Only a copy from before [`part`] is a peer of the node's mount.
pub(super) fn shared(plan: &LaunchPlan) -> Result<Shared, StartFailure> {
    let mut shared = Shared::new();
    for volume in &plan.spec.mounts {
        let at = &volume.container_path;
        if plan.options.propagation.get(at) == Some(&Propagation::Bidirectional) {
            let source = Source::open(&volume.host_path, at, volume.read_only)?;
            shared.insert(at.clone(), source.tree);
        }
    }
    Ok(shared)
}

/// Makes a mount namespace that follows the node's and changes nothing there.
pub(super) fn part() -> Result<(), nix::Error> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Slave, not private: what the node unmounts later is let go here too.
    let flags = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)
}

/// Makes everything that the program sees, in the namespace of [`part`].
pub(super) fn prepare(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    shared: Shared,
) -> Result<(), StartFailure> {
    // Every source is copied before the first target hides anything.
    let shown = sources(plan, shared)?;
    let failed = |what: &'static str| move |e: io::Error| StartFailure::preparation(what, e);
    let mut view = View::new(directory.stage());
    if plan.spec.privileges.read_only_root {
        fs::create_dir_all(&view.stage).map_err(failed("read-only root"))?;
        let node = File::open("/").map_err(failed("read-only root"))?;
        syscall::restrict(node.as_fd(), Restriction::ReadOnly)
            .map_err(|e| failed("read-only root")(e.into()))?;
        view.volumes.push((PathBuf::from("/"), Access::ReadOnly));
    }
    view.fill(shown, plan)?;
    if plan.isolation.pid {
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
        mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
            .map_err(|e| failed("/proc")(e.into()))?;
    }
    Ok(())
}

/// The files of the pod's network and its volumes.
fn sources(plan: &LaunchPlan, mut shared: Shared) -> Result<Vec<Source<'_>>, StartFailure> {
    // On the node it is not made where there is no such file.
    let hostname = plan.hostname_file.clone();
    let hostname = hostname.filter(|_| Path::new("/etc/hostname").is_file());
    let files = [
        (&plan.resolv_conf, "/etc/resolv.conf"),
        (&plan.hosts, "/etc/hosts"),
        (&hostname, "/etc/hostname"),
    ];
    let files = files
        .into_iter()
        .filter_map(|(file, target)| Some(Source::open(file.as_ref()?, Path::new(target), false)));
    let volumes = plan.spec.mounts.iter().map(|volume| {
        let mut source = Source::open(&volume.host_path, &volume.container_path, volume.read_only)?;
        if let Some(tree) = shared.remove(&volume.container_path) {
            source.tree = tree;
        }
        Ok(source)
    });
    files.chain(volumes).collect()
}

/// How many names a path has.
fn depth(path: &Path) -> usize {
    let is_name = |part: &Component<'_>| matches!(part, Component::Normal(_));
    path.components().filter(is_name).count()
}

/// Something to be shown: a copy of its mounts that is attached nowhere yet.
struct Source<'a> {
    tree: OwnedFd,
    is_directory: bool,
    read_only: bool,
    target: &'a Path,
}

impl<'a> Source<'a> {
    fn open(path: &Path, target: &'a Path, read_only: bool) -> Result<Self, StartFailure> {
        let failed = |e: &dyn Display| {
            StartFailure::preparation(format!("volume source {}", path.display()), e)
        };
        let is_directory = fs::metadata(path).map_err(|e| failed(&e))?.is_dir();
        let tree = syscall::clone_tree(path).map_err(|e| failed(&e.desc()))?;
        if read_only {
            syscall::restrict(tree.as_fd(), Restriction::ReadOnly)
                .map_err(|e| failed(&e.desc()))?;
        }
        Ok(Self {
            tree,
            is_directory,
            read_only,
            target,
        })
    }
}

/// The namespace while it is being made. All paths are free of symbolic links.
struct View {
    stage: PathBuf,
    /// Directories that exist in this namespace only, so that names may be made in them.
    made: Vec<PathBuf>,
    /// Volumes already shown, and whether names may be made in them: they belong to the pod.
    volumes: Vec<(PathBuf, Access)>,
    /// Covers of directories in which the program must not write.
    covers: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    ReadOnly,
    Writable,
}

impl View {
    fn new(stage: PathBuf) -> Self {
        Self {
            stage,
            made: Vec::new(),
            volumes: Vec::new(),
            covers: Vec::new(),
        }
    }

    /// Shows all sources, and makes the working directory.
    fn fill(&mut self, mut shown: Vec<Source<'_>>, plan: &LaunchPlan) -> Result<(), StartFailure> {
        // Outer paths come first, because they would hide inner ones. The sort is stable, so a
        // volume at /etc/hosts covers the pod's own file.
        shown.sort_by_key(|shown| depth(shown.target));
        for one in shown {
            self.show(one)?;
        }
        if let Some(directory) = &plan.spec.working_dir {
            self.make_working_directory(directory)?;
        }
        self.seal()
    }

    /// Shows a source at its path.
    fn show(&mut self, source: Source<'_>) -> Result<(), StartFailure> {
        let path = source.target;
        let failed =
            |e: &dyn Display| StartFailure::preparation(format!("volume at {}", path.display()), e);
        let target = match path.canonicalize() {
            Ok(existing) => existing,
            Err(error) if error.kind() == io::ErrorKind::NotFound => self
                .make(path, source.is_directory)
                .map_err(|e| failed(&e))?,
            Err(error) => return Err(failed(&error)),
        };
        let target_is_directory = fs::metadata(&target).map_err(|e| failed(&e))?.is_dir();
        match (source.is_directory, target_is_directory) {
            (true, false) => return Err(failed(&"a directory cannot be shown over a file")),
            (false, true) => return Err(failed(&"a file cannot be shown over a directory")),
            _ => {}
        }
        syscall::attach_tree(source.tree.as_fd(), &target).map_err(|e| failed(&e.desc()))?;
        let access = match source.read_only {
            true => Access::ReadOnly,
            false => Access::Writable,
        };
        // What was made at or below the path is hidden.
        self.made.retain(|made| !made.starts_with(&target));
        self.volumes.push((target, access));
        Ok(())
    }

    /// A working directory that does not exist is made, as runc does.
    fn make_working_directory(&mut self, path: &Path) -> Result<(), StartFailure> {
        // What is wrong with one that exists is told when the program enters it.
        let missing = |e: io::Error| e.kind() == io::ErrorKind::NotFound;
        if path.is_absolute() && path.metadata().is_err_and(missing) {
            self.make(path, true).map_err(|error| {
                StartFailure::preparation(format!("working directory {}", path.display()), error)
            })?;
        }
        Ok(())
    }

    /// Makes a path that does not exist, in this namespace only.
    fn make(&mut self, path: &Path, directory: bool) -> io::Result<PathBuf> {
        let (base, missing) = split_existing(path)?;
        // The innermost volume around it decides.
        let volume = self.volumes.iter().filter(|(at, _)| base.starts_with(at));
        let volume = volume
            .max_by_key(|(at, _)| depth(at))
            .map(|(_, access)| *access);
        if volume != Some(Access::Writable) && !self.made.contains(&base) {
            cover::cover(&self.stage, &base)?;
            self.made.push(base.clone());
            if volume == Some(Access::ReadOnly) {
                self.covers.push(base.clone());
            }
        }
        let mut target = base;
        for (position, name) in missing.iter().enumerate() {
            target.push(name);
            if directory || position + 1 < missing.len() {
                fs::create_dir(&target)?;
                self.made.push(target.clone());
            } else {
                File::create_new(&target)?;
            }
        }
        Ok(target)
    }

    /// Forbids writes in what covers read-only volumes.
    fn seal(&self) -> Result<(), StartFailure> {
        let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        for cover in &self.covers {
            mount(None::<&str>, cover, None::<&str>, flags, None::<&str>).map_err(|e| {
                StartFailure::preparation(format!("volume at {}", cover.display()), e.desc())
            })?;
        }
        Ok(())
    }
}

/// Symbolic links followed on the way to a path before it counts as a loop: the kernel's own limit.
const LINKS: usize = 40;

/// The longest existing part of a path, without symbolic links, and the names that are missing from
/// it. A link that points to nothing, such as /etc/resolv.conf where its service does not run, is
/// followed to what it should point to.
fn split_existing(path: &Path) -> io::Result<(PathBuf, Vec<PathBuf>)> {
    let invalid = |message: String| io::Error::new(io::ErrorKind::InvalidInput, message);
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        return Err(invalid(
            "the path must be absolute and without ..".to_owned(),
        ));
    }
    let mut missing = Vec::new();
    let mut existing = path.to_owned();
    let mut links = 0;
    loop {
        match existing.canonicalize() {
            Ok(base) => {
                missing.reverse();
                return Ok((base, missing));
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(error) => {
                let (Some(parent), Some(name)) = (existing.parent(), existing.file_name()) else {
                    return Err(error);
                };
                if let Ok(target) = existing.read_link() {
                    links += 1;
                    if links > LINKS {
                        return Err(invalid(format!(
                            "{} leads through too many links",
                            path.display()
                        )));
                    }
                    existing = parent.join(target);
                } else {
                    missing.push(PathBuf::from(name));
                    existing = parent.to_owned();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_path_is_split_where_it_stops_existing() {
        let directory = tempfile::tempdir().unwrap();
        let base = directory.path().canonicalize().unwrap();
        symlink(&base, base.join("link")).unwrap();
        symlink("nowhere", base.join("dangling")).unwrap();
        let names = |names: &[&str]| names.iter().map(PathBuf::from).collect::<Vec<_>>();
        assert_eq!(
            split_existing(&base.join("link/a/b")).unwrap(),
            (base.clone(), names(&["a", "b"]))
        );
        assert_eq!(split_existing(&base).unwrap(), (base.clone(), Vec::new()));
        symlink("loop", base.join("loop")).unwrap();
        assert_eq!(
            split_existing(&base.join("dangling/a")).unwrap(),
            (base.clone(), names(&["nowhere", "a"]))
        );
        assert!(split_existing(&base.join("loop/a")).is_err());
        assert!(split_existing(&base.join("a/../b")).is_err());
        assert!(split_existing(Path::new("a")).is_err());
    }
}
