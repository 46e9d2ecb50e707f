//! Registries that give reasons, redirect and ask to wait.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use super::logins::config;
use super::mock::{Mock, Reply, Request, registry};
use super::*;

fn refusal(status: u16, message: &str) -> Reply {
    let errors = serde_json::json!({"errors": [{"code": "DENIED", "message": message}]});
    Reply {
        status,
        ..Reply::body(errors.to_string().as_bytes())
    }
}

fn challenge(token_server: &str) -> Reply {
    let value = format!(r#"Bearer realm="http://{token_server}/token""#);
    refusal(401, "log in").header("www-authenticate", value)
}

/// A node whose registry `ex.org` answers as usual, unless `habit` has another answer.
async fn with(habit: impl Fn(&Request) -> Option<Reply> + Send + Sync + 'static) -> (Mock, Node) {
    let usual = registry(&sample_image());
    let answer = move |request: &Request| habit(request).unwrap_or_else(|| usual(request));
    let (mock, node) = (Mock::start(answer).await, Node::new());
    let hosts = format!(
        "server = \"http://{}\"\n[header]\nx-key = \"private\"",
        mock.address
    );
    node.set("ex.org", &hosts);
    (mock, node)
}

/// Asks for a token, and gives `token` to whoever wants one.
fn guarded(request: &Request, token: &str) -> Option<Reply> {
    if request.path.starts_with("/token") {
        return Some(Reply::body(format!(r#"{{"token": "{token}"}}"#).as_bytes()));
    }
    let is_known = request.header("authorization") == format!("Bearer {token}");
    (!is_known).then(|| challenge(request.header("host")))
}

#[tokio::test]
async fn the_reason_of_a_refusal_is_told_whichever_request_it_meets() {
    let parts = ["/manifests/1", "/manifests/sha256", "/blobs/"];
    let cases = [401, 403, 404, 412, 429].map(|status| parts.map(|part| (status, part)));
    let case = async |(status, part): (u16, &'static str)| {
        let (_mock, node) = with(move |request| {
            let refused = request.path.contains(part);
            refused.then(|| refusal(status, "3 critical\n\u{1b}vulnerabilities"))
        })
        .await;
        let message = node.pull("ex.org/app:1").await.expect_err("refused");
        assert!(
            message.contains(": 3 critical vulnerabilities") && message.matches("app").count() < 2,
            "{status} for {part}: {message}"
        );
    };
    futures::future::join_all(cases.into_iter().flatten().map(case)).await;
}

#[tokio::test]
async fn a_registry_that_does_not_know_head_is_asked_with_get() {
    for status in [405, 403, 404, 501] {
        let (_mock, node) =
            with(move |request| (request.method == "HEAD").then(|| Reply::status(status))).await;
        node.pull("ex.org/a").await.expect("GET works");
    }
}

#[tokio::test]
async fn a_token_server_that_fails_is_named() {
    // A socket that is bound and does not listen refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let closed: String = closed.local_addr().expect("an address").to_string();
    let broken = Mock::start(|_| refusal(500, "no database")).await.address;
    let strict = Mock::start(|_| refusal(401, "account locked")).await;
    for (server, expected) in [
        (&closed, format!("token server {closed} cannot be reached")),
        (&broken, format!("token server {broken}: it answered 500")),
        (&strict.address, "access denied: account locked".to_owned()),
    ] {
        let server: String = server.clone();
        let (_mock, node) = with(move |_| Some(challenge(&server))).await;
        let message = node.pull("ex.org/a").await.expect_err("no token");
        assert!(message.contains(&expected), "{message}");
        assert_eq!(message.contains("denied"), expected.contains("denied"));
    }
}

#[tokio::test]
async fn a_redirect_to_another_registry_gets_its_own_token_and_no_secret() {
    let (other, _) = with(|request| guarded(request, "theirs")).await;
    let address: String = other.address.clone();
    let (own, node) = with(move |request| {
        let path = request.path.replace("/v2/a/", "/v2/moved/a/");
        let moved = Reply::status(307).header("location", format!("http://{address}{path}"));
        guarded(request, "ours").or(Some(moved))
    })
    .await;
    let ann: String = config("ex.org", "ann");
    let pulled = node.ensure("ex.org/a", PullPolicy::Always, Some(&ann));
    pulled.await.expect("from the other registry");
    assert_eq!(other.count("GET", "scope=repository%3Amoved%2Fa%3Apull"), 1);
    for request in other.requests() {
        let authorization = request.header("authorization");
        assert!(matches!(authorization, "" | "Bearer theirs"), "{request:?}");
        assert_eq!(request.header("x-key"), "");
    }
    assert_eq!(own.requests()[0].header("x-key"), "private");
}

#[tokio::test]
async fn a_token_server_that_redirects_does_not_pass_the_login_on() {
    let other = Mock::start(|_| Reply::body(br#"{"token": "", "access_token": "t"}"#)).await;
    let location = format!("http://{}/token", other.address);
    let (_own, node) = with(move |request| match request.path.starts_with("/token") {
        true => Some(Reply::status(307).header("location", &location)),
        false => guarded(request, "t"),
    })
    .await;
    let token = r#"{"auths": {"ex.org": {"identitytoken": "long-lived"}}}"#;
    for login in [token, &config("ex.org", "ann")] {
        let pulled = node.ensure("ex.org/a", PullPolicy::Always, Some(login));
        pulled.await.expect("with a token for nobody");
    }
    for request in other.requests() {
        assert_eq!((request.header("authorization"), &*request.body), ("", ""));
    }
}

#[tokio::test]
async fn redirects_in_a_circle_end() {
    let (_mock, node) =
        with(|request| Some(Reply::status(302).header("location", &request.path))).await;
    let message = node.pull("ex.org/a").await.expect_err("a circle");
    assert!(message.contains("redirects more than 10"), "{message}");
}

#[tokio::test]
async fn a_short_wait_is_kept_whichever_request_it_meets() {
    let case = async |part: &'static str| {
        let asked = AtomicUsize::new(0);
        let (_mock, node) = with(move |request| {
            let is_first =
                request.path.contains(part) && asked.fetch_add(1, Ordering::Relaxed) == 0;
            let busy = is_first.then(|| Reply::status(429).header("retry-after", "1"));
            busy.or_else(|| guarded(request, "t"))
        })
        .await;
        let began = Instant::now();
        node.pull("ex.org/a").await.expect("after the wait");
        assert!(began.elapsed() >= Duration::from_secs(1), "{part}");
    };
    tokio::join!(case("/token"), case("/manifests/"), case("/blobs/"));
}

#[tokio::test]
async fn a_long_wait_fails_the_pull_at_once() {
    let (mock, node) = with(|_| Some(refusal(429, "quota").header("retry-after", "3600"))).await;
    let message = node.pull("ex.org/a").await.expect_err("too long");
    assert!(
        message.contains("quota (it asks to wait 3600s"),
        "{message}"
    );
    assert_eq!(mock.requests().len(), 2, "HEAD, and GET for the reason");
}

#[tokio::test]
async fn a_failed_pull_tells_of_the_loaded_image_that_its_policy_ignores() {
    let (_mock, node) = with(|_| Some(Reply::status(404))).await;
    let pull = async || {
        let pulled = node.ensure("ex.org/a", PullPolicy::Always, None).await;
        pulled.expect_err("the registry lacks it").to_string()
    };
    assert!(!pull().await.contains("IfNotPresent"));
    let archive = sample::stream(sample_image().layout("ex.org/a:latest"));
    node.images.load(archive).await.expect("loaded");
    assert!(pull().await.contains("IfNotPresent"));
}
