//! Requests for a Deployment that sleeps, or is about to.

use super::authentication::asking;
use super::*;
use crate::hold::Gate;
use crate::limits::{HELD_COUNT, HOLD_TIMEOUT, UNANSWERED_TIMEOUT};
use crate::refusal::Refusal;
use pontoon_routes::sleep::{Mode, Order, Report};
use tokio::time::Instant;

const ASKED: Mode = Mode::Asked {
    round: 7,
    idle_seconds: 0,
};

fn order(gateway: &Gateway, mode: Mode) -> Option<Report> {
    let order = Order::new("default".into(), vec!["web".into()], mode);
    let mut reports = gateway.order_sleep([("default/web".to_owned(), order)].into());
    reports.pop().map(|(_, report)| report)
}

fn closed_gate() -> (Arc<Gate>, Arc<Shared>) {
    let gate = Arc::new(Gate::default());
    gate.set_may_sleep(true);
    gate.close();
    (gate, Arc::new(plain_shared()))
}

#[tokio::test]
async fn a_request_after_the_confirmation_waits_for_a_new_pod_that_listens() {
    let (old, new) = (echo("old").await, echo("new").await);
    let deaf = tokio::net::TcpSocket::new_v4().unwrap();
    deaf.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let gateway = routing_to(&[old.address]);
    assert_eq!(order(&gateway, ASKED), Some(Report::Idle(7)));
    let cluster = async {
        gateway.until_rung().await;
        assert_eq!(order(&gateway, Mode::Asleep), Some(Report::Used(0)));
        // Two pods that refuse, so that the second try shows in the count.
        let other = tokio::net::TcpSocket::new_v4().unwrap();
        other.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        gateway.point("web", &[&deaf, &other].map(|it| it.local_addr().unwrap()));
        order(&gateway, Mode::Open);
        until(async || gateway.shared.retries.load(SeqCst) > 1).await;
        gateway.point("web", &[new.address]);
    };
    let (answer, ()) = tokio::join!(gateway.ask("POST /", "Content-Length: 2\n\nhi"), cluster);
    has(&answer, "<new> POST");
    has(&answer, "[hi]");
}

#[tokio::test]
async fn a_websocket_keeps_it_awake_also_from_before_the_annotation() {
    let web = pod(|mut stream| async move {
        hear(&mut stream, "\r\n\r\n").await;
        say(
            &mut stream,
            "HTTP/1.1 101 Switching\nConnection: upgrade\nUpgrade: websocket\n\n",
        )
        .await;
        hear(&mut stream, "bye").await;
    });
    let gateway = routing_to(&[web.await.address]);
    let mut client = gateway.dial(80).await;
    say(
        &mut client,
        "GET / HTTP/1.1\nHost: a.test\nConnection: upgrade\nUpgrade: websocket\n\n",
    )
    .await;
    has(&hear(&mut client, "\r\n\r\n").await, "101");
    assert_eq!(order(&gateway, ASKED), Some(Report::Used(0)));
    drop(client);
    until(async || order(&gateway, ASKED) == Some(Report::Idle(7))).await;
}

#[tokio::test]
async fn a_request_that_fails_authentication_wakes_nothing() {
    let server = replying("HTTP/1.1 403 Forbidden\n\n");
    let gateway = serving(vec![asking("auth", "/")], &[]);
    gateway.point("auth", &[server.await.address]);
    order(&gateway, Mode::Asleep);
    has(&gateway.get("/").await, "403 Forbidden");
    assert_eq!(order(&gateway, Mode::Asleep), None);
}

#[tokio::test(start_paused = true)]
async fn held_requests_are_bounded_in_number_and_time() {
    let ((gate, shared), began) = (closed_gate(), Instant::now());
    let room = HELD_COUNT.min(shared.holding.available_permits());
    let mut requests = tokio::task::JoinSet::new();
    for _ in 0..=room {
        let (mut visit, shared) = (gate.visit(), Arc::clone(&shared));
        requests.spawn(async move { visit.hold(&shared).await });
    }
    let mut answers = requests.join_all().await;
    assert_eq!(answers.remove(0), Err(Refusal::MANY_HELD));
    assert_eq!(answers, vec![Err(Refusal::NOT_AWAKE); room]);
    assert_eq!(began.elapsed().as_secs(), HOLD_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn ready_pods_serve_when_no_server_opens_the_gate() {
    let ((gate, shared), began) = (closed_gate(), Instant::now());
    gate.set_served(true);
    assert_eq!(gate.visit().hold(&shared).await, Ok(true));
    assert_eq!(began.elapsed().as_secs(), UNANSWERED_TIMEOUT.as_secs());
    assert_eq!(gate.visit().hold(&shared).await, Ok(false));
}
