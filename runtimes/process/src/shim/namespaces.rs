//! Joining namespaces that exist.

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::unistd::{Gid, Uid};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use crate::plan::{ProcessIdentity, StartFailure, Step, Users};
use crate::procfs;

/// Opens those of a process's namespaces that are not the caller's. `kinds` are names in
/// /proc/PID/ns.
pub(super) fn of(process: &ProcessIdentity, kinds: &[&str]) -> Result<Vec<File>, StartFailure> {
    let mut others = Vec::new();
    for kind in kinds {
        // A kernel can be built without a kind.
        let Ok(own) = fs::metadata(format!("/proc/self/ns/{kind}")) else {
            continue;
        };
        let what = format_args!("{kind} namespace");
        let theirs = File::open(format!("/proc/{}/ns/{kind}", process.pid)).step(what)?;
        if theirs.metadata().step(what)?.ino() != own.ino() {
            others.push(theirs);
        }
    }
    // Asked after opening: if it lives now, what was opened is its own.
    match procfs::is_alive(process.pid, process.start) {
        true => Ok(others),
        false => Err(StartFailure::preparation(
            "namespaces",
            "their process has ended",
        )),
    }
}

/// Joins them. Only later children are in a pid namespace.
pub(super) fn join(namespaces: impl IntoIterator<Item = File>) -> Result<(), StartFailure> {
    let mut namespaces = namespaces.into_iter();
    let joined = namespaces.try_for_each(|namespace| setns(namespace, CloneFlags::empty()));
    joined.step("namespaces")
}

/// Opens the user namespace of a pod that has one.
pub(super) fn open_users(users: Option<&Users>) -> Result<Option<File>, StartFailure> {
    let opened = users.map(|users| File::open(&users.namespace));
    opened.transpose().step("user namespace")
}

/// Becomes root of a pod's user namespace, which is nobody on the node.
pub(super) fn become_root_of(users: &File) -> Result<(), Errno> {
    let (uid, gid) = (Uid::from_raw(0), Gid::from_raw(0));
    setns(users, CloneFlags::CLONE_NEWUSER)?;
    nix::unistd::setgroups(&[])?;
    nix::unistd::setresgid(gid, gid, gid)?;
    nix::unistd::setresuid(uid, uid, uid)?;
    // A change of user sets this as the node's fs.suid_dumpable says.
    nix::sys::prctl::set_dumpable(false)
}
