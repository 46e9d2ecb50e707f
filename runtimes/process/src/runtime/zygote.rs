//! The agent's end of the process that shims are forked from.

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use parking_lot::Mutex;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Child;

use super::{Inner, watch};
use crate::{descriptors, procfs};

/// The zygote and its socket. It starts with the first container, and again after it has died or
/// was stopped.
#[derive(Debug, Default)]
pub(super) struct Zygote(Mutex<Option<(Child, OwnedFd)>>);

/// Has the shim of a container forked. Returns the pipe of its report. Blocks.
pub(super) fn fork(inner: &Inner, directory: &Path) -> io::Result<OwnedFd> {
    let (ours, theirs) = io::pipe()?;
    let order = |(_, socket): &(Child, OwnedFd)| {
        descriptors::send(socket, directory.as_os_str().as_bytes(), &theirs)
    };
    let mut zygote = inner.zygote.0.lock();
    if let Some((mut child, _)) = zygote.take_if(|(child, _)| is_stopped(child)) {
        tracing::warn!("a signal has stopped the zygote; another one takes its place");
        child.start_kill()?;
    }
    match zygote.as_ref().map(order) {
        None | Some(Err(Errno::EPIPE | Errno::ECONNRESET)) => order(zygote.insert(start(inner)?))?,
        Some(outcome) => outcome?,
    }
    Ok(ours.into())
}

fn is_stopped(child: &Child) -> bool {
    let stat = child
        .id()
        .and_then(|pid| procfs::stat(pid.cast_signed()).ok());
    stat.is_some_and(|stat| stat.state == 'T')
}

fn start(inner: &Inner) -> io::Result<(Child, OwnedFd)> {
    let (kind, flags) = (SockType::SeqPacket, SockFlag::SOCK_CLOEXEC);
    let (ours, theirs) = socketpair(AddressFamily::Unix, kind, None, flags)?;
    let mut command = watch::shim(inner, "zygote");
    // The directory tells a person whose shims these are.
    command.arg(inner.state.sandboxes()).stdin(theirs);
    // Tokio reaps a child that was dropped.
    let child = command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    Ok((child, ours))
}
