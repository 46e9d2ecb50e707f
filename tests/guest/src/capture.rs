//! What crosses an interface, as `tcpdump` would show it.

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, setsockopt, socket,
    sockopt,
};
use std::os::fd::{AsRawFd as _, OwnedFd};

use crate::limits::CAPTURE_BYTES;

/// The frames of one interface, in both directions.
#[derive(Debug)]
pub struct Capture(OwnedFd);

impl Capture {
    /// Begins on an interface of the calling thread's network namespace.
    ///
    /// # Panics
    /// Without root, or without that interface.
    #[must_use]
    pub fn on(interface: &str) -> Self {
        let (family, flags) = (AddressFamily::Packet, SockFlag::SOCK_CLOEXEC);
        let socket = socket(family, SockType::Raw, flags, SockProtocol::EthAll);
        let socket = socket.expect("root may capture");
        setsockopt(&socket, sockopt::RcvBufForce, &CAPTURE_BYTES).expect("root may have room");
        let all = nix::ifaddrs::getifaddrs().expect("interfaces can be listed");
        let mut own = all.filter(|it| it.interface_name == interface);
        let link = own.find_map(|it| it.address?.as_link_addr().copied());
        bind(socket.as_raw_fd(), &link.expect("the interface is there")).expect("it can be bound");
        Self(socket)
    }

    /// Whether a frame since the last call had this text.
    ///
    /// # Panics
    /// When there was no frame at all, which would prove nothing.
    #[must_use]
    pub fn shows(&self, text: &str) -> bool {
        let (mut frame, mut count, mut is_found) = (vec![0; 1 << 16], 0, false);
        loop {
            match recv(self.0.as_raw_fd(), &mut frame, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => {
                    count += 1;
                    is_found |= String::from_utf8_lossy(&frame[..length]).contains(text);
                }
                Err(Errno::EAGAIN) => break,
                Err(errno) => panic!("the capture broke off: {errno}"),
            }
        }
        assert!(count > 0, "nothing has crossed the interface");
        is_found
    }
}
