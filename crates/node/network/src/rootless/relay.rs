//! Carries what arrives at a socket of the machine to an address of the node, and the answers back.
//! Each connection and each UDP client takes one of `flows`.

use crate::limits::{LOCAL_PORT_RETRY, LOCAL_UDP_FLOWS_COUNT, LOCAL_UDP_IDLE};
use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const DATAGRAM_BYTES: usize = 1 << 16;

/// The way of one UDP client into the node. It ends when it is dropped.
struct Flow {
    client: SocketAddr,
    inner: Arc<UdpSocket>,
    answers: JoinSet<()>,
}

pub(super) async fn tcp(listener: TcpListener, to: SocketAddr, flows: Arc<Semaphore>) {
    loop {
        let client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                tracing::warn!(%to, %error, "a connection from the machine cannot be accepted");
                sleep(LOCAL_PORT_RETRY).await;
                continue;
            }
        };
        let place = Arc::clone(&flows).acquire_owned().await;
        // A connection outlives its port, as it does in the kernel's rules.
        tokio::spawn(async move {
            if let Err(error) = carry(client, to).await {
                tracing::debug!(%to, %error, "a connection from the machine has failed");
            }
            drop(place);
        });
    }
}

async fn carry(mut client: TcpStream, to: SocketAddr) -> io::Result<()> {
    let mut inner = TcpStream::connect(to).await?;
    client.set_nodelay(true)?;
    inner.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut inner)
        .await
        .map(drop)
}

pub(super) async fn udp(outer: UdpSocket, to: SocketAddr, flows: Arc<Semaphore>) {
    let outer = Arc::new(outer);
    // The client that sent last comes first.
    let mut known: VecDeque<Flow> = VecDeque::new();
    let mut datagram = vec![0; DATAGRAM_BYTES];
    loop {
        let Ok((length, client)) = outer.recv_from(&mut datagram).await else {
            sleep(LOCAL_PORT_RETRY).await;
            continue;
        };
        known.retain_mut(|flow| flow.answers.try_join_next().is_none());
        let index = known.iter().position(|flow| flow.client == client);
        let flow = match index.and_then(|index| known.remove(index)) {
            Some(flow) => Ok(flow),
            None => Flow::open(Arc::clone(&outer), client, to, Arc::clone(&flows)).await,
        };
        match flow {
            Ok(flow) => {
                // UDP may lose a datagram.
                let _ = flow.inner.send(&datagram[..length]).await;
                known.push_front(flow);
                known.truncate(LOCAL_UDP_FLOWS_COUNT);
            }
            Err(error) => tracing::debug!(%to, %error, "a datagram from the machine is dropped"),
        }
    }
}

impl Flow {
    async fn open(
        outer: Arc<UdpSocket>,
        client: SocketAddr,
        to: SocketAddr,
        flows: Arc<Semaphore>,
    ) -> io::Result<Self> {
        let place = flows.try_acquire_owned().map_err(io::Error::other)?;
        let inner = Arc::new(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?);
        inner.connect(to).await?;
        let (mut answers, from) = (JoinSet::new(), Arc::clone(&inner));
        answers.spawn(async move {
            let mut answer = vec![0; DATAGRAM_BYTES];
            while let Ok(Ok(length)) = timeout(LOCAL_UDP_IDLE, from.recv(&mut answer)).await {
                let _ = outer.send_to(&answer[..length], client).await;
            }
            drop(place);
        });
        Ok(Self {
            client,
            inner,
            answers,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn each_udp_client_gets_its_own_answer_also_beyond_the_limit_of_flows() {
        let bind = async || UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let (outer, pod) = (bind().await, bind().await);
        let (address, to) = (outer.local_addr().unwrap(), pod.local_addr().unwrap());
        tokio::spawn(udp(
            outer,
            to,
            Arc::new(Semaphore::new(2 * LOCAL_UDP_FLOWS_COUNT)),
        ));
        let exchanges = async {
            for number in 0..3 * LOCAL_UDP_FLOWS_COUNT {
                let (client, mut seen) = (bind().await, usize::MAX.to_be_bytes());
                client
                    .send_to(&number.to_be_bytes(), address)
                    .await
                    .unwrap();
                let (_, flow) = pod.recv_from(&mut seen).await.unwrap();
                seen.reverse();
                pod.send_to(&seen, flow).await.unwrap();
                seen.fill(u8::MAX);
                client.recv(&mut seen).await.unwrap();
                assert_eq!(seen, number.to_le_bytes());
            }
        };
        timeout(LOCAL_UDP_IDLE, exchanges).await.unwrap();
    }
}
