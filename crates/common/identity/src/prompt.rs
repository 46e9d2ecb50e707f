//! The options of sockets that carry HTTP/2 between machines.

use crate::limits::UNSENT_BYTES;
use std::io;
use tokio::net::TcpStream;

/// Sends small messages at once, and keeps the kernel's queue short.
///
/// HTTP/2 sends pings and other streams between the frames of a large transfer, but they cannot
/// overtake what the kernel holds. On a narrow link that would take longer than a ping may.
///
/// # Errors
/// The socket is closed.
pub fn send_promptly(stream: &TcpStream) -> io::Result<()> {
    // Some sandboxes lack the option. The connection works without it.
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES);
    stream.set_nodelay(true)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn a_prompt_socket_holds_little_that_is_unsent() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stream = TcpStream::connect(address).await.unwrap();
        send_promptly(&stream).unwrap();
        let unsent = socket2::SockRef::from(&stream).tcp_notsent_lowat();
        assert_eq!(unsent.unwrap(), UNSENT_BYTES);
    }
}
