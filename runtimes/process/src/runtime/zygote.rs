//! The agent's end of the process that shims are forked from.

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use parking_lot::Mutex;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Stdio;

use super::{Inner, watch};
use crate::descriptors;

/// The socket of the zygote. It starts with the first container, and again after it has died.
#[derive(Debug, Default)]
pub(super) struct Zygote(Mutex<Option<OwnedFd>>);

/// Has the shim of a container forked. Returns the pipe of its report. Blocks.
pub(super) fn fork(inner: &Inner, directory: &Path) -> io::Result<OwnedFd> {
    let (ours, theirs) = io::pipe()?;
    let order =
        |socket: &OwnedFd| descriptors::send(socket, directory.as_os_str().as_bytes(), &theirs);
    let mut socket = inner.zygote.0.lock();
    match socket.as_ref().map(order) {
        None | Some(Err(Errno::EPIPE | Errno::ECONNRESET)) => order(socket.insert(start(inner)?))?,
        Some(outcome) => outcome?,
    }
    Ok(ours.into())
}

fn start(inner: &Inner) -> io::Result<OwnedFd> {
    let (kind, flags) = (SockType::SeqPacket, SockFlag::SOCK_CLOEXEC);
    let (ours, theirs) = socketpair(AddressFamily::Unix, kind, None, flags)?;
    let mut command = watch::shim(inner, "zygote");
    // The directory tells a person whose shims these are.
    command.arg(inner.state.sandboxes()).stdin(theirs);
    // Tokio reaps a child that was dropped.
    command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    Ok(ours)
}
