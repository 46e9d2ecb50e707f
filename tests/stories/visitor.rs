//! Plain HTTP requests to a gateway, one for each connection.

use pontoon_tests::{Cluster, NetworkNamespace, PATIENCE};
use std::io::{self, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// Sends a request from a network to port 80 of an address, and gives the whole answer.
pub(crate) fn send_request(
    network: &NetworkNamespace,
    address: &str,
    request: &str,
    timeout: Duration,
) -> Result<String, String> {
    let answer = network.inside(|| {
        let mut stream = TcpStream::connect((address, 80))?;
        stream.set_read_timeout(Some(timeout))?;
        stream.write_all(request.as_bytes())?;
        io::read_to_string(stream)
    });
    answer.map_err(|error| error.to_string())
}

pub(crate) fn front_page_request(host: &str) -> String {
    format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
}

/// Asks the gateway of `pontoon dev` for the front page of a host.
pub(crate) fn front_page(cluster: &Cluster, host: &str) -> Result<String, String> {
    let request = front_page_request(host);
    send_request(cluster.namespace(), "127.0.0.1", &request, PATIENCE)
}

/// An answer with another status is an error.
pub(crate) fn with_status(answer: String, status: &str) -> Result<String, String> {
    match answer.split(' ').nth(1) == Some(status) {
        true => Ok(answer),
        false => Err(answer),
    }
}
