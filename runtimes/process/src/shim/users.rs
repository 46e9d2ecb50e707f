//! `users`: the user namespace of a pod with `hostUsers: false`.
//!
//! Root of the pod has rights only over namespaces that this one owns. So the pod's network and ipc
//! namespaces are made with it. Mounts keep all three.

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, fork};
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use crate::layout::{self, SandboxDirectory};
use crate::limits::POD_IDS;
use crate::plan::{StartFailure, Step, Users};
use crate::syscall;

/// Makes the namespaces for the ids in the directory's record.
pub(super) fn make(directory: &SandboxDirectory) -> Result<(), StartFailure> {
    let users: Option<Users> = layout::read_record(&directory.users()).step("users.json")?;
    let users = users.ok_or(Errno::ENOENT).step("users.json")?;
    let places = [
        ("user", users.namespace),
        ("net", directory.network_namespace()),
        ("ipc", directory.ipc().namespace),
    ];
    let keep = |namespaces: &Path| {
        places.iter().try_for_each(|(kind, place)| {
            fs::write(place, "")?;
            let (namespace, none) = (namespaces.join(kind), None::<&str>);
            Ok(mount(
                Some(&namespace),
                place,
                none,
                MsFlags::MS_BIND,
                none,
            )?)
        })
    };
    with_namespaces(users.first, keep).step("user namespace")
}

/// Calls `work` with /proc/PID/ns of a process that has just made the namespaces.
pub(super) fn with_namespaces<T>(
    first: u32,
    work: impl FnOnce(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let (mut ours, mut theirs) = UnixStream::pair()?;
    // SAFETY: the process has one thread, so the child may do anything.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        drop(ours);
        let kinds = CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWIPC;
        let errno = unshare(kinds).err().map_or(0, |errno| errno as i32);
        // It waits until the parent closes its end.
        let _ = theirs.write_all(&errno.to_ne_bytes());
        let _ = theirs.read(&mut [0]);
        syscall::exit(0)
    };
    drop(theirs);
    let outcome = (|| {
        let mut errno = [0; 4];
        ours.read_exact(&mut errno)?;
        if let errno @ 1.. = i32::from_ne_bytes(errno) {
            return Err(io::Error::from_raw_os_error(errno));
        }
        let process = Path::new("/proc").join(child.to_string());
        for map in ["uid_map", "gid_map"] {
            fs::write(process.join(map), format!("0 {first} {POD_IDS}"))?;
        }
        work(&process.join("ns"))
    })();
    drop(ours);
    waitpid(child, None)?;
    outcome
}
