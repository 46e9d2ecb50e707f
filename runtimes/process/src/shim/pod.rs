//! `pod`: the first process of a pid namespace that all containers of a pod share.
//!
//! It reaps orphans and does nothing else. The containers see it, and one that may trace can take
//! it over. So it has an empty root, no open file, no namespace of the node, no capability, and only
//! the system calls that it needs. When it is killed, the kernel ends every process of the pod.

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl;
use nix::sys::signal::SigSet;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{Gid, Uid, setgroups, setresgid, setresuid, setsid};
use pontoon_runtime::oci::capabilities::CapabilitySet;
use pontoon_runtime::oci::seccomp;
use pontoon_runtime::seal;
use std::convert::Infallible;
use std::fs::{self, File};
use std::os::fd::{AsFd, AsRawFd};
use std::path::Path;

use super::child::{self, Link};
use super::mounts;
use crate::layout::{self, Durability, SandboxDirectory};
use crate::plan::{ProcessIdentity, StartFailure, Step};
use crate::syscall;

/// The uid and gid of nobody.
const NOBODY: u32 = 65534;

/// Starts it in these namespaces, and leaves its record. A user namespace comes last.
pub(super) fn start(directory: &SandboxDirectory, joined: &[&str]) -> Result<(), StartFailure> {
    seal::seal().step("read-only program")?;
    setsid().step("session")?;
    let joined: Result<Vec<File>, _> = joined.iter().map(File::open).collect();
    let joined = joined.step("namespaces")?;
    fs::create_dir_all(directory.stage()).step("empty root")?;
    let first = child::spawn(|link| {
        empty_root(&directory.stage()).step("empty root")?;
        unshare(CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS).step("namespaces")?;
        for namespace in &joined {
            setns(namespace, CloneFlags::empty()).step("namespaces")?;
        }
        unshare(CloneFlags::CLONE_NEWPID).step("pid namespace")?;
        link.sibling(|| stay(link))
    })?;
    let record = ProcessIdentity::of(first.on_node).step("/proc")?;
    layout::write_record(&directory.pids(), &record, Durability::UntilReboot).step("pids.json")
}

fn empty_root(stage: &Path) -> Result<(), Errno> {
    mounts::part()?;
    let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("tmpfs"), stage, Some("tmpfs"), flags, Some("size=4k"))?;
    nix::unistd::chdir(stage)?;
    nix::unistd::pivot_root(".", ".")?;
    umount2(".", MntFlags::MNT_DETACH)?;
    nix::unistd::chdir("/")
}

fn give_up_rights() -> Result<(), Errno> {
    syscall::bound_capabilities(CapabilitySet::NONE)?;
    // A user namespace of one user has no other, and keeps its groups.
    let (uid, gid) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
    let _ = setgroups(&[])
        .and_then(|()| setresgid(gid, gid, gid))
        .and_then(|()| setresuid(uid, uid, uid));
    syscall::keep_capabilities(CapabilitySet::NONE)?;
    prctl::set_no_new_privs()?;
    prctl::set_dumpable(false)
}

fn stay(link: &Link) -> Result<Infallible, StartFailure> {
    prctl::set_name(c"pontoon-pod").step("name")?;
    let all = SigSet::all();
    all.thread_block().step("signals")?;
    syscall::close_others(0, link.as_fd()).step("descriptors")?;
    give_up_rights().step("rights")?;
    seccomp::confine_reaper().step("seccomp")?;
    // The end of the socket tells the parent that all went well.
    nix::unistd::close(link.as_fd().as_raw_fd()).step("socket")?;
    loop {
        let _ = all.wait();
        while matches!(waitpid(None, Some(WaitPidFlag::WNOHANG)), Ok(status) if status.pid().is_some())
        {
        }
    }
}
