#![allow(clippy::unwrap_used)]
use super::*;
use tokio::net::{TcpListener, TcpSocket};

#[tokio::test]
async fn a_program_that_listens_on_the_ipv6_loopback_alone_is_reached() {
    let listener = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    // The same port of the other loopback address belongs to nobody else while this runs.
    let refusing = TcpSocket::new_v4().unwrap();
    refusing
        .bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .unwrap();
    let dialled = tokio::task::spawn_blocking(move || dial_loopback(port));
    let (_, from) = listener.accept().await.unwrap();
    let stream = dialled.await.unwrap().unwrap();
    assert_eq!(stream.local_addr().unwrap(), from);
}
