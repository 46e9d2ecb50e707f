//! One question to a name server, to see whether it works.

use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RecordType};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use tokio::net::UdpSocket;

use crate::limits::UDP_ANSWER_BYTES;

/// The IPv4 addresses that `server` gives for a full name, over UDP. The caller limits the time.
///
/// # Errors
/// When the name is not valid, the question cannot be sent, or the answer is not DNS.
pub async fn addresses(server: SocketAddr, name: &str) -> io::Result<Vec<IpAddr>> {
    let name = Name::from_ascii(name).map_err(io::Error::other)?;
    // The socket is new and connected, so the id has nothing to tell apart.
    let mut question = Message::new(1, MessageType::Query, OpCode::Query);
    question.add_query(Query::query(name, RecordType::A));
    let question = question.to_vec().map_err(io::Error::other)?;
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(server).await?;
    socket.send(&question).await?;
    let mut buffer = vec![0; usize::from(UDP_ANSWER_BYTES)];
    let length = socket.recv(&mut buffer).await?;
    let answer = Message::from_vec(&buffer[..length]).map_err(io::Error::other)?;
    let records = answer.answers.iter();
    Ok(records.filter_map(|record| record.data.ip_addr()).collect())
}
