//! Messages with an open file over a Unix socket (`SCM_RIGHTS`, unix(7)).

use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use std::io::{IoSlice, IoSliceMut};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};

/// Sends bytes, at least one, with a file.
pub(crate) fn send(socket: impl AsFd, bytes: &[u8], file: impl AsFd) -> Result<(), Errno> {
    let files = [file.as_fd().as_raw_fd()];
    let (socket, flags) = (socket.as_fd().as_raw_fd(), MsgFlags::MSG_NOSIGNAL);
    let rights = [ControlMessage::ScmRights(&files)];
    sendmsg::<()>(socket, &[IoSlice::new(bytes)], &rights, flags, None).map(drop)
}

/// Receives a message: its length, which is 0 at the end, and the file that came with it.
pub(crate) fn receive(
    socket: impl AsFd,
    buffer: &mut [u8],
) -> Result<(usize, Option<OwnedFd>), Errno> {
    let (mut parts, mut space) = ([IoSliceMut::new(buffer)], nix::cmsg_space!(RawFd));
    let (socket, flags) = (socket.as_fd().as_raw_fd(), MsgFlags::MSG_CMSG_CLOEXEC);
    let message = recvmsg::<()>(socket, &mut parts, Some(&mut space), flags)?;
    let files = message.cmsgs()?.flat_map(|control| match control {
        ControlMessageOwned::ScmRights(files) => files,
        _ => Vec::new(),
    });
    // SAFETY: the kernel has just made these descriptors, and nobody else knows them.
    let mut files: Vec<OwnedFd> = files
        .map(|fd| unsafe { OwnedFd::from_raw_fd(fd) })
        .collect();
    Ok((message.bytes, files.pop()))
}
