//! Opens the host path of a job. A pod may own any directory on the way, so no link is followed, and
//! all work goes through the open directory.

pub(crate) mod hold;
pub(super) mod restore;
#[cfg(test)]
mod tests;

use super::error::JobError;
use super::source::Source;
use crate::config::Config;
use crate::ports::{RunningPod, Workloads};
use pontoon_types::volume::host_paths::{self, Coverage, overlap};
use pontoon_wire::internal::node::v1::{BackupJob, BackupJobResult};
use rustix::fs::{Mode, OFlags, fstatfs, mkdirat, openat};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The directory that a restore fills, beside its path or in a mount point.
const STAGING: &str = ".pontoon-restore";
/// A new ext4 file system has it.
const LOST_AND_FOUND: &str = "lost+found";

/// proc, sysfs, cgroup, cgroup2, devpts, debugfs, tracefs, securityfs, bpf and efivarfs, from
/// `linux/magic.h`.
const KERNEL_FILE_SYSTEMS: [u32; 10] = [
    0x9fa0,
    0x6265_6572,
    0x0027_e0eb,
    0x6367_7270,
    0x1cd1,
    0x6462_6720,
    0x7472_6163,
    0x7363_6673,
    0xcafe_4a11,
    0xde5e_81e4,
];

#[derive(Debug, thiserror::Error)]
pub(super) enum PathError {
    #[error(transparent)]
    Disk(#[from] io::Error),
    #[error("no pod on this node mounts and includes it")]
    NotMounted,
    #[error("it is a part of the node's system")]
    System,
    #[error("it overlaps Pontoon's own directory {0:?}")]
    Own(PathBuf),
    #[error("{0:?} on its way is a symbolic link; mount the path that the link leads to")]
    Link(PathBuf),
    #[error("its restore has not finished")]
    Restoring,
    #[error(
        "it is not an empty directory; stop its pods and move it away, or restore with --as PVC"
    )]
    NotEmpty,
    #[error("pod {0} runs with it; stop that pod first")]
    InUse(String),
    #[error("it needs {needed} MiB of disk space, and {free} MiB are free")]
    NoSpace { needed: u64, free: u64 },
}

/// What is at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occupancy {
    Missing,
    Empty,
    /// A mount point whose restore has not finished.
    Staged,
    Occupied,
}

impl PathError {
    pub(super) fn at(self, path: &str) -> io::Error {
        io::Error::other(format!("host path {path}: {self}"))
    }
}

/// The source of a backup, which is valid while the file is open. `None` if it is no directory.
pub(super) fn borrow(
    config: &Config,
    pods: &dyn Workloads,
    namespace: &str,
    path: &str,
) -> Result<Option<(Source, File)>, PathError> {
    let includes = |pod: &RunningPod| {
        pod.id.namespace == namespace
            && host_paths::of(&pod.objects.pod)
                .any(|it| it.path == path && it.coverage == Coverage::Included)
    };
    if !pods.pods().iter().any(includes) {
        return Err(PathError::NotMounted);
    }
    let path = Path::new(path);
    check(config, path)?;
    if !path.metadata()?.is_dir() {
        return Ok(None);
    }
    let directory =
        (path.iter().skip(1)).try_fold(File::open("/")?, |it, name| child(&it, name))?;
    if occupancy(&path_of(&directory)) == Occupancy::Staged {
        return Err(PathError::Restoring);
    }
    let source = Source {
        data: path_of(&directory),
        host_path: Some(path.to_owned()),
        volume: None,
        own_file_system: None,
        is_subvolume: false,
    };
    Ok(Some((source, directory)))
}

/// The results of all jobs, from those of the jobs with the numbers `copied`. The others have no
/// directory.
pub(super) fn results(
    jobs: &[BackupJob],
    copied: &[usize],
    back_up: impl FnOnce() -> Result<Vec<BackupJobResult>, JobError>,
) -> Result<Vec<BackupJobResult>, JobError> {
    let skipped = BackupJobResult {
        is_not_directory: true,
        ..BackupJobResult::default()
    };
    let mut all = vec![skipped; jobs.len()];
    if copied.is_empty() {
        return Ok(all);
    }
    let results = back_up().map_err(|error| match error {
        JobError::Member { number, error } => JobError::Member {
            number: copied[number],
            error,
        },
        error => error,
    })?;
    for (&number, mut result) in copied.iter().zip(results) {
        if let Some(point) = inner_mount(&jobs[number]) {
            let separator = if result.warning.is_empty() { "" } else { "; " };
            result.warning += &format!("{separator}the copy lacks the file system at {point:?}");
        }
        all[number] = result;
    }
    Ok(all)
}

/// A copy stays on one file system.
fn inner_mount(job: &BackupJob) -> Option<PathBuf> {
    let path = Path::new(&job.host_path.as_ref()?.path);
    let device = |it: &Path| it.metadata().map(|it| it.dev()).ok();
    let points = pontoon_runtime::mounts::below(path).ok()?;
    points.into_iter().find(|it| device(it) != device(path))
}

fn check(config: &Config, path: &Path) -> Result<(), PathError> {
    if host_paths::is_system(path) {
        return Err(PathError::System);
    }
    // The data directory also has a server's keys and the administrator's kubeconfig.
    let data = config
        .directory
        .parent()
        .filter(|_| config.directory.ends_with("agent"));
    for own in [
        Some(config.directory.as_path()),
        data,
        config.kubelet_dir.as_deref(),
    ]
    .into_iter()
    .flatten()
    {
        if overlap(own, path) || own.canonicalize().is_ok_and(|it| overlap(it, path)) {
            return Err(PathError::Own(own.to_owned()));
        }
    }
    Ok(())
}

/// Opens a name without access to it, so that a pipe or a device does nothing.
fn child(parent: &File, name: &OsStr) -> Result<File, PathError> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(openat(parent, name, flags, Mode::empty()).map_err(io::Error::from)?);
    let (kind, system) = (
        file.metadata()?.file_type(),
        fstatfs(&file).map_err(io::Error::from)?,
    );
    if kind.is_symlink() {
        Err(PathError::Link(name.into()))
    } else if !kind.is_dir() {
        Err(PathError::Disk(io::ErrorKind::NotADirectory.into()))
    } else if KERNEL_FILE_SYSTEMS.contains(&(system.f_type as u32)) {
        Err(PathError::System)
    } else {
        Ok(file)
    }
}

fn made_child(parent: &File, name: &OsStr, mode: u32) -> Result<File, PathError> {
    match mkdirat(parent, name, Mode::from_raw_mode(mode)) {
        Ok(()) | Err(Errno::EXIST) => child(parent, name),
        Err(error) => Err(PathError::Disk(error.into())),
    }
}

fn path_of(open: &File) -> PathBuf {
    format!("/proc/self/fd/{}", open.as_raw_fd()).into()
}

/// What cannot be listed is occupied.
fn occupancy(path: &Path) -> Occupancy {
    let is_blank =
        |it: io::Result<fs::DirEntry>| it.is_ok_and(|it| it.file_name() == LOST_AND_FOUND);
    match fs::read_dir(path).map(|mut entries| entries.all(is_blank)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Occupancy::Missing,
        Ok(true) => Occupancy::Empty,
        Ok(false) if path.join(STAGING).exists() => Occupancy::Staged,
        _ => Occupancy::Occupied,
    }
}
