//! Keeps programs of images away from the program that starts them.
//!
//! What runs in a container can reach the file behind `/proc/PID/exe` of every process that it may
//! look at, and an image can name `/proc/self/exe` as the interpreter of its program. That file is
//! `pontoon` itself, on the node (CVE-2019-5736). So every process of ours that a container
//! can see runs from a read-only mount of it, which is attached nowhere.

#![allow(unsafe_code)] // mount_setattr(2) has no wrapper in `nix` or `rustix`.

use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::libc;
use nix::sys::statvfs::{FsFlags, statvfs};
use rustix::mount::{OpenTreeFlags, open_tree};
use std::convert::Infallible;
use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;

const OWN: &str = "/proc/self/exe";

/// Says that this was done, so that a kernel that does not play along is noticed.
const DONE: &str = "PONTOON_SEALED=1";

/// Begins this program anew from such a mount, with the same arguments, unless it runs from one.
/// The environment is lost.
///
/// # Errors
/// Without the right to mount.
pub fn seal() -> io::Result<()> {
    if statvfs(OWN)?.flags().contains(FsFlags::ST_RDONLY) {
        return Ok(());
    }
    let (name, value) = DONE.split_once('=').unwrap_or_default();
    if std::env::var(name).is_ok_and(|found| found == value) {
        return Err(io::Error::other(
            "this program cannot be protected from the image",
        ));
    }
    match again(&read_only_mount()?)? {}
}

fn read_only_mount() -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let program = open_tree(rustix::fs::CWD, OWN, flags)?;
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY,
        attr_clr: 0,
        propagation: 0,
        userns_fd: 0,
    };
    // SAFETY: the structure outlives the call and its true size is passed.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            program.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            &raw const attributes,
            size_of_val(&attributes),
        )
    })?;
    Ok(program)
}

fn again(program: &OwnedFd) -> Result<Infallible, Errno> {
    let arguments = std::env::args_os().map(|word| CString::new(word.into_vec()));
    let arguments: Result<Vec<CString>, _> = arguments.collect();
    let arguments = arguments.map_err(|_| Errno::EINVAL)?;
    let environment = [CString::new(DONE).map_err(|_| Errno::EINVAL)?];
    let flags = AtFlags::AT_EMPTY_PATH;
    nix::unistd::execveat(program.as_fd(), c"", &arguments, &environment, flags)
}
