//! The ports of TCP and UDP listeners.

use super::*;
use crate::limits::{CONNECTIONS_PER_FLOW_COUNT, FLOW_IDLE_TIMEOUT};
use crate::ports::address_of;
use crate::udp;
use pontoon_routes::Port;
use tokio::net::UdpSocket;

fn relay(port: Port, backends: Vec<Backend>) -> Entry {
    Entry::Site(Site::relay(None, port, backends))
}

#[tokio::test]
async fn a_pod_speaks_first_and_answers_after_the_client_has_closed_its_half() {
    let pod = pod(|mut stream| async move {
        let heard = talk(&mut stream, "ready\n").await;
        say(&mut stream, &heard.to_uppercase()).await;
    });
    let gateway = Gateway::on_loopback();
    gateway.put("relay", relay(Port::Tcp(25), vec![backend("web", 1)]));
    gateway.point("web", &[pod.await.address]);
    let mut stream = gateway.dial(25).await;
    assert_eq!(hear(&mut stream, "\n").await, "ready\r\n");
    say(&mut stream, "mail").await;
    stream.shutdown().await.unwrap();
    assert_eq!(hear(&mut stream, "\n").await, "MAIL");

    gateway.put("relay", relay(Port::Tcp(25), Vec::new()));
    assert_eq!(hear(&mut gateway.dial(25).await, "\n").await, "");
}

#[tokio::test]
async fn a_relay_of_the_nodes_gets_nothing_of_a_site_with_its_own_address() {
    let gateway = Gateway::on_loopback();
    gateway.put("relay", relay(Port::Tcp(80), vec![backend("web", 1)]));
    gateway.point("web", &[echo("relayed").await.address]);
    has(&gateway.get("/").await, "<relayed>");
    let own = Site {
        address: Some([127, 0, 0, 1].into()),
        ..site(Vec::new())
    };
    gateway.put("site", Entry::Site(own));
    has(&gateway.get("/").await, "404 Not");
}

/// Answers with its name and the datagram.
async fn udp_pod(name: &'static str) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = vec![0; 65_536];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let answer = [name.as_bytes(), &buffer[..length]].concat();
            socket.send_to(&answer, from).await.unwrap();
        }
    });
    address
}

/// It has room for two flows. New flows go in turn to the pods a, b, c and d.
async fn udp_gateway(sockets: Sockets) -> (Gateway, u16) {
    let port = address_of(sockets.values().next().unwrap()).unwrap().port();
    let mut shared = plain_shared();
    shared.capacity = 2 * CONNECTIONS_PER_FLOW_COUNT;
    let gateway = Gateway::new(shared, Ports::new(Placement::Loopback, sockets));
    let entry = relay(Port::Udp(port), vec![backend("web", 1)]);
    assert_eq!(gateway.put("relay", entry), [""; 0]);
    let mut pods = Vec::new();
    for name in ["a", "b", "c", "d"] {
        pods.push(udp_pod(name).await);
    }
    gateway.point("web", &pods);
    (gateway, port)
}

fn bound(address: &str) -> Sockets {
    [(0, udp::socket::bind(address.parse().unwrap()).unwrap())].into()
}

/// It hears only what comes from this address.
async fn udp_client(address: &str, port: u16) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect((address, port)).await.unwrap();
    socket
}

async fn ask(client: &UdpSocket, text: &str) -> String {
    client.send(text.as_bytes()).await.unwrap();
    let mut buffer = vec![0; 65_536];
    let length = tokio::time::timeout(PATIENCE, client.recv(&mut buffer)).await;
    buffer.truncate(length.unwrap().unwrap());
    String::from_utf8(buffer).unwrap()
}

#[tokio::test]
async fn a_datagram_is_answered_whole_and_from_the_address_that_it_was_sent_to() {
    for all in ["0.0.0.0:0", "[::]:0"] {
        let (_gateway, port) = udp_gateway(bound(all)).await;
        let client = udp_client("127.0.0.2", port).await;
        for text in [String::new(), "x".repeat(60_000)] {
            assert_eq!(ask(&client, &text).await, format!("a{text}"));
        }
    }
}

#[tokio::test]
async fn the_idlest_flow_makes_room_and_an_idle_one_ends() {
    let (_gateway, port) = udp_gateway(bound("127.0.0.1:0")).await;
    let mut clients = Vec::new();
    for _ in 0..3 {
        clients.push(udp_client("127.0.0.1", port).await);
    }
    for (client, pod) in [(0, "a"), (1, "b"), (0, "a"), (2, "c"), (0, "a"), (1, "d")] {
        assert_eq!(ask(&clients[client], "").await, pod);
    }
    wait(FLOW_IDLE_TIMEOUT).await;
    assert_eq!(ask(&clients[1], "").await, "a");
}

#[tokio::test]
async fn a_flow_follows_endpoints_and_routes_and_a_successor_gets_its_port() {
    let (gateway, port) = udp_gateway(bound("127.0.0.1:0")).await;
    let client = udp_client("127.0.0.1", port).await;
    assert_eq!(ask(&client, "").await, "a");
    gateway.point("web", &[udp_pod("new").await]);
    assert_eq!(ask(&client, "").await, "new");
    gateway.put("relay", relay(Port::Udp(port), vec![backend("other", 1)]));
    gateway.point("other", &[udp_pod("other").await]);
    assert_eq!(ask(&client, "").await, "other");

    let sockets = gateway.with_ports(|ports| ports.for_successor()).unwrap();
    let (successor, _) = udp_gateway(sockets).await;
    gateway.with_ports(Ports::leave);
    assert_eq!(ask(&client, "").await, "a");
    successor.clear();
    until(async || UdpSocket::bind(("127.0.0.1", port)).await.is_ok()).await;
}
