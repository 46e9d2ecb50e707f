//! `probe`: what the node permits, by trying it in processes that end at once. Prints one [`ProbeReport`].

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Uid, fork};
use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;

use super::{container, mounts, users};
use crate::limits::POD_ID_RANGE;
use crate::plan::{OverlayReport, ProbeReport, Scratch};
use crate::syscall::{self, Restriction};

pub(super) fn probe(state: &Path) -> ExitCode {
    let report = ProbeReport {
        pid_namespace: attempt(pid_namespace),
        mount_namespace: attempt(mount_namespace),
        uts_namespace: attempt(|| unshare(CloneFlags::CLONE_NEWUTS)),
        network_namespace: attempt(|| unshare(CloneFlags::CLONE_NEWNET)),
        set_user: attempt(set_user),
        user_namespace: attempt(|| user_namespace(state)),
        overlay: overlay(state),
    };
    match serde_json::to_string(&report) {
        Ok(line) => {
            println!("{line}");
            ExitCode::SUCCESS
        }
        Err(_) => ExitCode::FAILURE,
    }
}

/// The error of a trial in a child, in words; `None` when it works.
fn attempt(trial: impl FnOnce() -> Result<(), Errno>) -> Option<String> {
    // SAFETY: the process has one thread, so the child may do anything.
    match unsafe { fork() } {
        Ok(ForkResult::Child) => {
            let code = trial().err().map_or(0, |errno| errno as i32);
            std::process::exit(code)
        }
        Ok(ForkResult::Parent { child }) => match waitpid(child, None) {
            Ok(WaitStatus::Exited(_, 0)) => None,
            Ok(WaitStatus::Exited(_, code)) => Some(Errno::from_raw(code).desc().to_owned()),
            other => Some(format!("{other:?}")),
        },
        Err(errno) => Some(errno.desc().to_owned()),
    }
}

/// A pid namespace is of use only together with a /proc of its own.
fn pid_namespace() -> Result<(), Errno> {
    unshare(CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS)?;
    detach_mounts()?;
    // SAFETY: as above.
    match unsafe { fork() }? {
        ForkResult::Child => {
            let mounted = mount(
                Some("proc"),
                "/proc",
                Some("proc"),
                MsFlags::empty(),
                None::<&str>,
            );
            std::process::exit(mounted.err().map_or(0, |errno| errno as i32))
        }
        ForkResult::Parent { child } => match waitpid(child, None)? {
            WaitStatus::Exited(_, 0) => Ok(()),
            WaitStatus::Exited(_, code) => Err(Errno::from_raw(code)),
            _ => Err(Errno::EIO),
        },
    }
}

/// Every step that volumes take.
fn mount_namespace() -> Result<(), Errno> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    detach_mounts()?;
    let tree = syscall::clone_tree(Path::new("/etc"))?;
    syscall::restrict(tree.as_fd(), Restriction::ReadOnly)?;
    syscall::attach_tree(tree.as_fd(), Path::new("/etc"))?;
    mount(
        Some("tmpfs"),
        "/etc",
        Some("tmpfs"),
        MsFlags::empty(),
        None::<&str>,
    )
}

fn detach_mounts() -> Result<(), Errno> {
    mount(
        None::<&str>,
        "/",
        None::<&str>,
        MsFlags::MS_REC | MsFlags::MS_SLAVE,
        None::<&str>,
    )
}

/// Where the upper part of a root can lie: beside the attempts, or else in memory.
fn overlay(state: &Path) -> OverlayReport {
    let place = state.join(format!("probe-{}", std::process::id()));
    let mut report = OverlayReport::default();
    for scratch in [Scratch::Disk, Scratch::Memory] {
        match attempt(|| join_layers(&place, scratch)) {
            None => report.scratch = Some(scratch),
            Some(refusal) => report.refusal = refusal,
        }
        // What is left is removed when the directory is opened again.
        let _ = fs::remove_dir_all(&place);
        if report.scratch.is_some() {
            break;
        }
    }
    report
}

/// Every step of a container's root, and a write in it.
fn join_layers(place: &Path, scratch: Scratch) -> Result<(), Errno> {
    mounts::part()?;
    fs::create_dir_all(place.join("layer/old")).map_err(failed)?;
    let layer = place.join("layer").canonicalize().map_err(failed)?;
    let layers = (&[layer][..], scratch, None);
    container::join_layers(&place.join("root"), layers, None, MsFlags::empty()).map_err(failed)?;
    std::env::set_current_dir(pontoon_runtime::oci::ROOTFS).map_err(failed)?;
    fs::remove_dir("old").map_err(failed)?;
    fs::create_dir("old").map_err(failed)
}

/// A user namespace, and mounts that show files of the disk and of memory as those of its users.
fn user_namespace(state: &Path) -> Result<(), Errno> {
    mounts::part()?;
    let open = |namespaces: &Path| fs::File::open(namespaces.join("user"));
    let users = users::with_namespaces(POD_ID_RANGE.start, open).map_err(failed)?;
    // The namespaces of running pods are mounted below it, and cannot have other owners.
    let disk = syscall::clone_mount(state)?;
    let none = MsFlags::empty();
    mount(Some("tmpfs"), state, Some("tmpfs"), none, None::<&str>)?;
    [disk, syscall::clone_mount(state)?]
        .iter()
        .try_for_each(|tree| syscall::restrict(tree.as_fd(), Restriction::OwnersOf(users.as_fd())))
}

fn failed(error: io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EIO, Errno::from_raw)
}

/// Any user but the present one; nobody's number is as good as another.
fn set_user() -> Result<(), Errno> {
    let other = Uid::from_raw(65534);
    nix::unistd::setgroups(&[])?;
    nix::unistd::setresuid(other, other, other)
}
