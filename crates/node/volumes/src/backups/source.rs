//! A directory that is backed up, and the pods that have it.

use crate::claims;
use crate::mounts::mounted;
use crate::ports::{RunningPod, Workloads};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Volume;
use pontoon_lifecycle::internal::{PodObjects, containers, volumes};
use pontoon_repository::internal::Cutoff;
use pontoon_repository::limits::CHANGE_TIME_GRAIN;
use pontoon_runtime::cgroup::Group;
use pontoon_types::volume::claim_name;
use rustix::fs::{OFlags, fstatfs, syncfs};
use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// tmpfs and ramfs, from `linux/magic.h`. They never flush, so a mapped page changes unnoticed.
const WITHOUT_FLUSH: [u32; 2] = [0x0102_1994, 0x8584_58f6];

#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) data: PathBuf,
    /// The host path that `data` leads to, if it is one.
    pub(super) host_path: Option<PathBuf>,
    /// Its PersistentVolume, if it has one.
    pub(super) volume: Option<String>,
    /// The mount point of a file system that holds nothing else.
    pub(super) own_file_system: Option<PathBuf>,
    /// Whether it is a subvolume of btrfs.
    pub(super) is_subvolume: bool,
}

impl Source {
    pub(super) fn is_used_by(&self, objects: &PodObjects) -> bool {
        volumes(&objects.pod).any(|it| self.is_behind(it, objects))
    }

    pub(super) fn is_writable_by(&self, objects: &PodObjects) -> bool {
        let pod = &*objects.pod;
        let is_writable = |it: &Volume| !claims::is_read_only(it) && self.is_behind(it, objects);
        let is_debugged = (pod.spec.as_ref()).is_some_and(|it| it.ephemeral_containers.is_some());
        let mut mounts = containers(pod).flat_map(|it| mounted(pod, it));
        mounts.any(|(mount, volume)| mount.read_only != Some(true) && is_writable(volume))
            || is_debugged && volumes(pod).any(is_writable)
    }

    /// A host path above the directory does not count. CSI drivers and log collectors have those, and
    /// no team may have them paused.
    fn is_behind(&self, volume: &Volume, objects: &PodObjects) -> bool {
        if let Some(host) = &volume.host_path {
            return Path::new(&host.path)
                .starts_with(self.host_path.as_ref().unwrap_or(&self.data));
        }
        let claim =
            claim_name(&objects.pod, volume).and_then(|it| objects.references.claims.get(&it));
        let spec = claim.and_then(|it| it.spec.as_ref());
        self.volume.is_some() && spec.is_some_and(|it| it.volume_name == self.volume)
    }
}

/// The pods that have one of the sources, also those that are being stopped.
pub(super) fn users(pods: &dyn Workloads, sources: &[Source]) -> Vec<RunningPod> {
    let mut users = pods.pods();
    users.retain(|pod| sources.iter().any(|it| it.is_used_by(&pod.objects)));
    users
}

/// The cgroup of each running container.
pub(super) fn cgroups(pods: &dyn Workloads, pod: &RunningPod) -> Vec<Option<Group>> {
    let ids = pod.containers.values();
    ids.map(|id| pods.cgroup(&pod.handler, id)).collect()
}

/// Flushes the sources, and gives a cutoff for each. It stops no writer, and can take long.
pub(super) fn settle(pods: &dyn Workloads, sources: &[Source]) -> io::Result<Vec<Cutoff>> {
    std::thread::sleep(2 * CHANGE_TIME_GRAIN);
    // It is compared with the times of files, so it comes from the kernel's clock, not the world's.
    let cutoff = Cutoff::at(Timestamp::now());
    let groups = users(pods, sources)
        .into_iter()
        .flat_map(|pod| cgroups(pods, &pod));
    let processes = groups.flatten().flat_map(|it| it.members());
    let cutoff = cutoff.with_direct_io(processes.flat_map(direct_io_inodes).collect());
    let (mut cutoffs, mut flushed) = (Vec::new(), HashSet::new());
    for source in sources {
        let directory = File::open(&source.data)?;
        if flushed.insert(directory.metadata()?.dev()) {
            syncfs(&directory)?;
        }
        cutoffs.push(
            match WITHOUT_FLUSH.contains(&(fstatfs(&directory)?.f_type as u32)) {
                true => Cutoff::never(),
                false => cutoff.clone(),
            },
        );
    }
    Ok(cutoffs)
}

/// The files that a process has open for writes with `O_DIRECT` (proc_pid_fdinfo(5)).
pub(super) fn direct_io_inodes(pid: i32) -> Vec<u64> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let inode = |entry: fs::DirEntry| {
        let text = fs::read_to_string(entry.path()).ok()?;
        let flags = text.lines().find_map(|it| it.strip_prefix("flags:"))?;
        let flags = OFlags::from_bits_retain(u32::from_str_radix(flags.trim(), 8).ok()?);
        if !flags.contains(OFlags::DIRECT) || !flags.intersects(OFlags::WRONLY | OFlags::RDWR) {
            return None;
        }
        Some(
            process
                .join("fd")
                .join(entry.file_name())
                .metadata()
                .ok()?
                .ino(),
        )
    };
    let entries = fs::read_dir(process.join("fdinfo")).into_iter().flatten();
    entries.flatten().filter_map(inode).collect()
}
