//! Messages between agent and gateway: a length with sockets attached, then JSON.
//!
//! The framing and [`Order::Identify`] must stay as they are, because an agent uses them with the
//! gateway of another release. All else is spoken only within one program.

use crate::limits::MESSAGE_BYTES;
use crate::metrics::Tally;
use crate::ports::Sockets;
use crate::{Change, Settings};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use socket2::Socket;
use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::os::fd::{AsRawFd, FromRawFd as _, RawFd};
use std::os::unix::net::UnixStream;

/// The first message to a process. It carries the sockets to begin with, and has no answer.
#[derive(Serialize, Deserialize)]
pub(super) struct Start {
    pub(super) identity: String,
    pub(super) settings: Settings,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    /// The answer is the identity from [`Start`], with all sockets.
    Identify,
    /// The answer is a [`Report`].
    Apply(Change),
    /// The answer is a [`Report`] with a tally.
    Check,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) problems: Vec<String>,
    pub(super) tally: Option<Tally>,
}

#[derive(Debug)]
pub(super) struct Channel(pub(super) UnixStream);

impl Channel {
    pub(super) fn ask<T: DeserializeOwned>(&mut self, order: &Order) -> io::Result<(T, Sockets)> {
        self.send(order, &Sockets::new())?;
        self.receive()
    }

    pub(super) fn send(&mut self, message: &impl Serialize, sockets: &Sockets) -> io::Result<()> {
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

    pub(super) fn receive<T: DeserializeOwned>(&mut self) -> io::Result<(T, Sockets)> {
        let mut length = [0; 8];
        let (read, sockets) = uninterrupted(|| self.receive_sockets(&mut length))?;
        self.0.read_exact(&mut length[read..])?;
        let length = u64::from_be_bytes(length);
        if length > MESSAGE_BYTES as u64 {
            return Err(io::Error::other("the table of routes is too large"));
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
