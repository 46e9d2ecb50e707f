//! What the gateway counts of each route.

use super::protocols::grpc_mirror;
use super::*;
use crate::limits::{IDLE_TIMEOUT, SLOW_RESPONSE_TIME, STREAM_SUCCESS_TIME};
use crate::traffic::{Latency, Outcome};
use pontoon_routes::sleep::{Mode, Order};
use tokio::sync::mpsc;

/// Waits for the only request.
async fn outcome(gateway: &Gateway) -> Outcome {
    gateway.until_requests(0).await;
    counted(gateway)
}

fn counted(gateway: &Gateway) -> Outcome {
    let samples = gateway.take_tally().traffic;
    let (key, counts) = &samples[0];
    assert_eq!((samples.len(), counts.len(), counts[0].requests), (1, 1, 1));
    assert_eq!(key.route, "Ingress/default/web");
    assert_eq!(key.service, Some(("default".into(), "web".into())));
    counts[0].outcome
}

async fn wait_long() {
    wait(3 * SLOW_RESPONSE_TIME).await;
}

/// A gateway with the client's and the pod's end of a request whose head has arrived.
async fn under_way(head: &str) -> (Gateway, TcpStream, TcpStream) {
    let (sender, mut streams) = mpsc::channel(1);
    let web = pod(move |stream| {
        sender.try_send(stream).unwrap();
        async {}
    })
    .await;
    let gateway = routing_to(&[web.address]);
    let mut client = gateway.dial(80).await;
    say(&mut client, head).await;
    let mut server = streams.recv().await.unwrap();
    hear(&mut server, "\r\n\r\n").await;
    (gateway, client, server)
}

const GET: &str = "GET / HTTP/1.1\nHost: a.test\n\n";

#[tokio::test]
async fn an_error_of_the_gateway_counts_and_outlasts_a_change_of_the_table() {
    let gateway = routing_to(&[]);
    gateway.get("/").await;
    gateway.put_rules(vec![rule("/new", vec![])]);
    let found = outcome(&gateway).await;
    assert_eq!(
        (found.status, found.pod, found.is_error()),
        (503, None, true)
    );
}

#[tokio::test]
async fn a_client_that_gives_up_on_a_pod_is_an_error_of_that_pod() {
    let (gateway, client, server) = under_way(GET).await;
    wait_long().await;
    drop(client);
    let found = outcome(&gateway).await;
    assert_eq!((found.status, found.is_error()), (499, true));
    assert_eq!(found.pod, Some(server.local_addr().unwrap().ip()));
}

#[tokio::test]
async fn a_long_upload_is_not_slow() {
    let post = "POST / HTTP/1.1\nHost: a.test\nContent-Length: 2\n\na";
    let (gateway, mut client, mut server) = under_way(post).await;
    wait_long().await;
    say(&mut client, "z").await;
    hear(&mut server, "z").await;
    say(&mut server, "HTTP/1.1 201 Created\nContent-Length: 1\n\n!").await;
    hear(&mut client, "!").await;
    let found = outcome(&gateway).await;
    assert_eq!(found.status, 200);
    assert_ne!(found.latency, Latency::Slow);
}

#[tokio::test]
async fn a_client_that_does_not_wait_for_a_deployment_to_wake_is_no_error() {
    let gateway = routing_to(&[]);
    let order = Order::new("default".into(), vec!["web".into()], Mode::Asleep);
    gateway.order_sleep([("default/web".to_owned(), order)].into());
    let mut client = gateway.dial(80).await;
    say(&mut client, GET).await;
    gateway.until_rung().await;
    wait_long().await;
    drop(client);
    let found = outcome(&gateway).await;
    assert_eq!(
        (found.latency, found.is_error()),
        (Latency::Unmeasured, false)
    );
}

const SIZED: &str = "HTTP/1.1 200 OK\nContent-Length: 9\n\n!";
const CHUNKED: &str = "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n1\n!\n";
const PAGE: &str =
    "HTTP/1.1 200 OK\nContent-Type: text/html; charset=utf-8\nTransfer-Encoding: chunked\n\n1\n!\n";

/// As [`under_way`], when the client has the first byte of the body.
async fn answering(start: &str) -> (Gateway, TcpStream, TcpStream) {
    let (gateway, mut client, mut server) = under_way(GET).await;
    say(&mut server, start).await;
    hear(&mut client, "!").await;
    (gateway, client, server)
}

#[tokio::test]
async fn a_body_that_is_cut_off_is_an_error_unless_a_stream_loses_its_pod_to_a_rollout() {
    for (start, is_rolled, status) in [
        (SIZED, false, 502),
        (SIZED, true, 502),
        (CHUNKED, false, 502),
        (CHUNKED, true, 200),
    ] {
        let (gateway, _client, server) = answering(start).await;
        if is_rolled {
            gateway.point("web", &[]);
        }
        drop(server);
        let found = outcome(&gateway).await;
        assert_eq!((found.status, found.pod.is_some()), (status, true));
    }
}

#[tokio::test]
async fn a_silent_body_is_an_error_only_in_a_page_or_before_its_declared_length() {
    for (start, status) in [(SIZED, 504), (PAGE, 504), (CHUNKED, 200)] {
        let (gateway, client, _server) = answering(start).await;
        wait_long().await;
        drop(client);
        assert_eq!(outcome(&gateway).await.status, status);

        let (gateway, _client, _server) = answering(start).await;
        wait(IDLE_TIMEOUT).await;
        assert_eq!(outcome(&gateway).await.status, status);
    }
}

#[tokio::test]
async fn a_client_that_abandons_a_download_between_bursts_is_no_error() {
    let (gateway, mut client, mut server) = answering(SIZED).await;
    for _ in 0..4 {
        say(&mut server, "!").await;
        hear(&mut client, "!").await;
        wait_long().await;
    }
    drop(client);
    assert_eq!(outcome(&gateway).await.status, 200);
}

#[tokio::test]
async fn a_lasting_stream_counts_once_while_it_is_open() {
    let (gateway, mut client, mut server) = answering(CHUNKED).await;
    wait(2 * STREAM_SUCCESS_TIME).await;
    say(&mut server, "1\n!\n").await;
    hear(&mut client, "!").await;
    assert_eq!(counted(&gateway).status, 200);
    drop(server);
    gateway.until_requests(0).await;
    assert!(gateway.take_tally().traffic.is_empty());
}

#[tokio::test]
async fn a_page_that_stalls_does_not_become_a_stream() {
    let (gateway, client, _server) = answering(PAGE).await;
    wait(2 * STREAM_SUCCESS_TIME).await;
    drop(client);
    assert_eq!(outcome(&gateway).await.status, 504);
}

#[tokio::test]
async fn an_answer_that_has_no_body_is_not_cut_off() {
    for (method, status) in [("HEAD", 200), ("GET", 204), ("GET", 304)] {
        let (gateway, _client, mut server) = under_way(&GET.replace("GET", method)).await;
        let head = format!("HTTP/1.1 {status} OK\nContent-Length: 9\n\n");
        say(&mut server, &head).await;
        drop(server);
        assert_eq!(outcome(&gateway).await.status, 200);
    }
}

#[tokio::test]
async fn a_server_fault_in_grpc_trailers_is_an_error() {
    let gateway = grpc_mirror(|_| ()).await;
    for (code, status) in [(0_u16, 200), (1, 200), (4, 504), (13, 500), (14, 503)] {
        let request = Request::post("http://a.test/Chat/Talk").body(()).unwrap();
        let (answer, mut up) = send_http2(gateway.dial(80).await, request, false).await;
        let mut down = answer.await.unwrap().into_body();
        let mut trailers = http::HeaderMap::new();
        trailers.insert("grpc-status", code.into());
        up.send_trailers(trailers.clone()).unwrap();
        assert_eq!(down.trailers().await.unwrap(), Some(trailers));
        assert_eq!(outcome(&gateway).await.status, status);
    }
}

fn put_routes(gateway: &Gateway, host: &str, routes: &[(&str, &str)]) {
    let rules = routes.iter().map(|&(route, path)| Rule {
        source: format!("Ingress/{route}"),
        ..rule(path, vec![])
    });
    let mut site = site(vec![]);
    site.hosts = [(host.to_owned(), Vec::from_iter(rules))].into();
    gateway.put("site", Entry::Site(site));
}

async fn assert_uncounted(gateway: &Gateway, path: &str) {
    has(&gateway.get(path).await, "no route matches");
    assert!(gateway.take_tally().traffic.is_empty());
}

#[tokio::test]
async fn a_request_that_lost_its_rule_counts_for_that_route_alone() {
    let gateway = serving(vec![], &[]);
    for path in ["/old", "/new", "/newer"] {
        put_routes(
            &gateway,
            "a.test",
            &[("other/api", "/api"), ("default/web", path)],
        );
    }
    assert_uncounted(&gateway, "/wp-admin").await;
    has(&gateway.get("/old/page").await, "no route matches");
    assert_eq!(counted(&gateway).status, 404);
    wait(crate::limits::FORMER_RULE_TIME).await;
    assert_uncounted(&gateway, "/old/page").await;
}

#[tokio::test]
async fn a_former_host_counts_until_another_namespace_serves_it() {
    let gateway = serving(vec![], &[]);
    for host in ["a.test", "b.test"] {
        put_routes(&gateway, host, &[("default/web", "/")]);
    }
    gateway.get("/").await;
    assert_eq!(counted(&gateway).status, 404);
    put_routes(&gateway, "a.test", &[("other/api", "/api")]);
    assert_uncounted(&gateway, "/").await;
}
