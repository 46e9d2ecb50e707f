//! Messages between an agent and its process: a length with sockets attached, then JSON.
//!
//! The framing must stay as it is, because an agent uses it with the process of another release.

use crate::limits::MESSAGE_BYTES;
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use serde::{Serialize, de::DeserializeOwned};
use socket2::Socket;
use std::collections::BTreeMap;
use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::os::fd::{AsRawFd, FromRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Sockets, each under a number of the sender's choice.
pub type Sockets = BTreeMap<u16, Socket>;

/// One end of a connection. Its methods block. After an error it is of no further use.
#[derive(Debug)]
pub struct Channel(pub(crate) UnixStream);

impl Channel {
    /// Limits how long each read and write may wait.
    ///
    /// # Errors
    /// The time is zero.
    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.0.set_read_timeout(Some(timeout))?;
        self.0.set_write_timeout(Some(timeout))
    }

    /// Sends a message without sockets, and waits for the answer.
    ///
    /// # Errors
    /// As [`Channel::send`] and [`Channel::receive`].
    pub fn ask<T: DeserializeOwned>(&mut self, order: &impl Serialize) -> io::Result<(T, Sockets)> {
        self.send(order, &Sockets::new())?;
        self.receive()
    }

    /// Sends a message, with copies of sockets.
    ///
    /// # Errors
    /// The other end is gone, or does not read.
    pub fn send(&mut self, message: &impl Serialize, sockets: &Sockets) -> io::Result<()> {
        let json = serde_json::to_vec(&(message, Vec::from_iter(sockets.keys())))?;
        let length = (json.len() as u64).to_be_bytes();
        let descriptors: Vec<RawFd> = sockets.values().map(AsRawFd::as_raw_fd).collect();
        let rights = [ControlMessage::ScmRights(&descriptors)];
        let sent = uninterrupted(|| {
            sendmsg::<()>(
                self.0.as_raw_fd(),
                &[IoSlice::new(&length)],
                &rights,
                MsgFlags::MSG_NOSIGNAL,
                None,
            )
        })?;
        self.0.write_all(&length[sent..])?;
        self.0.write_all(&json)
    }

    /// Waits for a message.
    ///
    /// # Errors
    /// The other end is gone or silent, or has sent something else.
    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<(T, Sockets)> {
        let mut length = [0; 8];
        let (read, sockets) = uninterrupted(|| self.receive_sockets(&mut length))?;
        self.0.read_exact(&mut length[read..])?;
        let length = u64::from_be_bytes(length);
        if length > MESSAGE_BYTES as u64 {
            return Err(io::Error::other("a message is too large"));
        }
        let mut json = vec![0; length as usize];
        self.0.read_exact(&mut json)?;
        let (message, ports): (T, Vec<u16>) = serde_json::from_slice(&json)?;
        Ok((message, ports.into_iter().zip(sockets).collect()))
    }

    #[allow(unsafe_code)]
    fn receive_sockets(&self, bytes: &mut [u8]) -> nix::Result<(usize, Vec<Socket>)> {
        // The kernel's SCM_MAX_FD.
        let mut space = nix::cmsg_space!([RawFd; 253]);
        let mut parts = [IoSliceMut::new(bytes)];
        let message = recvmsg::<()>(
            self.0.as_raw_fd(),
            &mut parts,
            Some(&mut space),
            MsgFlags::MSG_CMSG_CLOEXEC,
        )?;
        let mut sockets = Vec::new();
        for attached in message.cmsgs()? {
            if let ControlMessageOwned::ScmRights(descriptors) = attached {
                // SAFETY: the kernel has just opened these descriptors, so nothing else owns them.
                sockets.extend(
                    descriptors
                        .into_iter()
                        .map(|fd| unsafe { Socket::from_raw_fd(fd) }),
                );
            }
        }
        Ok((message.bytes, sockets))
    }
}

fn uninterrupted<T>(mut call: impl FnMut() -> nix::Result<T>) -> nix::Result<T> {
    loop {
        match call() {
            Err(nix::Error::EINTR) => {}
            done => return done,
        }
    }
}
