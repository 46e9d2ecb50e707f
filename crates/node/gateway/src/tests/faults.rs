//! Pods that fail, and tables that change under requests.

use super::*;
use crate::ports::{address_of, unbound};
use socket2::Socket;

/// A port that nobody else gets, and that refuses connections until it listens.
fn reserved() -> (Socket, SocketAddr) {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let socket = unbound(Some(any)).unwrap();
    socket.bind(&any.into()).unwrap();
    let address = address_of(&socket).unwrap();
    (socket, address)
}

#[tokio::test]
async fn unreachable_pods_fail_no_request_and_are_left_out_until_they_are_back() {
    let ((late, refuses), (full, silent)) = (reserved(), reserved());
    // With a full queue, the kernel drops connections as a dead node does.
    full.listen(0).unwrap();
    let _queued = TcpStream::connect(silent).await.unwrap();
    let gateway = routing_to(&[refuses, silent, echo("a").await.address]);
    for _ in 0..12 {
        has(
            &gateway.ask("POST /", "Content-Length: 2\n\nhi").await,
            "[hi]",
        );
    }
    assert_eq!(gateway.take_tally().retries, 2);
    late.listen(8).unwrap();
    let late = TcpListener::from_std(late.into()).unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = late.accept().await {
            tokio::spawn(echo_on(Box::new(stream), "late"));
        }
    });
    until(async || gateway.get("/").await.contains("<late>")).await;
}

#[tokio::test]
async fn a_request_that_a_pod_has_read_is_repeated_only_if_it_is_idempotent() {
    for (line, wanted, repeated) in [("PUT /", "[body]", 1), ("POST /", "502 Bad", 0)] {
        let crashes = pod(|mut stream| async move { drop(hear(&mut stream, "body").await) }).await;
        let sound = echo("a").await;
        let gateway = routing_to(&[crashes.address, sound.address]);
        has(
            &gateway.ask(line, "Content-Length: 4\n\nbody").await,
            wanted,
        );
        assert_eq!(crashes.connections.load(SeqCst), 1);
        assert_eq!(sound.connections.load(SeqCst), repeated);
    }
}

#[tokio::test]
async fn an_answer_that_breaks_off_does_not_look_complete() {
    let breaks = replying("HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n4\nhalf\n");
    let gateway = routing_to(&[breaks.await.address]);
    lacks(&gateway.get("/").await, "\n0\r\n");
}

#[tokio::test]
async fn a_time_limit_blames_the_side_that_is_late() {
    let (mut whole, mut idle) = (rule("/hang", vec![]), rule("/", vec![]));
    whole.options.request_millis = Some(50);
    idle.options.idle_millis = Some(1000);
    let gateway = echoing(vec![whole, idle]).await;
    has(&gateway.get("/hang").await, "504 Gateway");
    has(
        &gateway.ask("POST /", "Content-Length: 9\n\nhalf").await,
        "408 Request",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_request_fails_while_routes_and_endpoints_change() {
    let pods = [echo("a").await.address, echo("b").await.address];
    let gateway = routing_to(&pods);
    let mut stream = gateway.dial(80).await;
    let client = tokio::spawn(async move {
        for _ in 0..300 {
            say(
                &mut stream,
                "POST / HTTP/1.1\nHost: a.test\nContent-Length: 2\n\nhi",
            )
            .await;
            has(&hear(&mut stream, "\n").await, "200 OK");
            hear(&mut stream, "[hi]").await;
        }
    });
    for round in (0..).take_while(|_| !client.is_finished()) {
        let service = format!("web-{}", round / 2);
        let rule = Rule {
            backends: vec![backend(&service, 1)],
            ..Rule::default()
        };
        gateway.apply(Change {
            all: true,
            entries: vec![(round.to_string(), Some(Entry::Site(site(vec![rule]))))],
            endpoints: vec![(target(&service), vec![pods[round % 2]])],
        });
    }
    client.await.unwrap();
}

#[tokio::test]
async fn a_gateway_that_drains_answers_once_more_and_says_that_it_closes() {
    let gateway = echoing(vec![rule("/", vec![])]).await;
    let (mut stream, request) = (gateway.dial(80).await, "GET / HTTP/1.1\nHost: a.test\n\n");
    say(&mut stream, request).await;
    lacks(&hear(&mut stream, "[]").await, "close");
    drop(gateway);
    let last = talk(stream, request).await;
    has(&last, "200 OK");
    has(&last, "connection: close");
}

#[tokio::test]
async fn a_taken_port_is_explained_and_a_port_is_open_only_while_it_has_a_site() {
    let (other, address) = reserved();
    other.listen(1).unwrap();
    let ports = Ports::new(Placement::Node([(80, address)].into()), Sockets::new());
    let gateway = Gateway::new(plain_shared(), ports);
    has(
        &gateway.put_rules(vec![])[0],
        "another program listens on it",
    );
    drop(other);
    assert!(gateway.apply(Change::default()).is_empty());
    gateway.clear();
    assert!(TcpStream::connect(address).await.is_err());
    gateway.apply(Change::default());
    assert!(gateway.put_rules(vec![]).is_empty());
    let mut stream = gateway.dial(80).await;
    for _ in 0..2 {
        say(&mut stream, "GET / HTTP/1.1\nHost: a.test\n\n").await;
        has(&hear(&mut stream, "request\n").await, "404 Not");
    }
}

#[tokio::test]
async fn a_listener_that_another_program_has_closed_is_opened_again() {
    let pod = echo("a").await;
    let gateway = routing_to(&[pod.address]);
    gateway.with_ports(|ports| {
        ports
            .sockets
            .values()
            .for_each(crate::ports::stop_listening)
    });
    assert_eq!(gateway.apply(Change::default()), [""; 0]);
    has(&gateway.get("/").await, "<a>");
}
