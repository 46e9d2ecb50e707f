#![allow(clippy::unwrap_used)]
use super::*;
use crate::pods::hooks;
use pontoon_fixtures::typed;
use pontoon_runtime::fake::FakeRuntime;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

async fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// Answers each path with the text that `pages` has for it.
async fn serve(pages: impl Fn(&str) -> String + Send + 'static) -> u16 {
    let (listener, port) = listen().await;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1024];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let answer = pages(request.split(' ').nth(1).unwrap());
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    port
}

async fn get(port: u16) -> Result<Option<String>, String> {
    let action = typed(json!({"port": port, "path": "healthz"}));
    http_get(&action, None, Some("127.0.0.1".parse().unwrap()))
        .await
        .map_err(|error| error.to_string())
}

#[tokio::test]
async fn an_http_probe_is_good_from_200_to_399() {
    let good = serve(|_| "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n".to_owned()).await;
    assert_eq!(get(good).await, Ok(None));
    let moved = serve(|_| "HTTP/1.1 302 Found\r\ncontent-length: 4\r\n\r\naway".to_owned()).await;
    let warning = "Probe terminated redirects, Response body: ";
    assert_eq!(get(moved).await, Ok(Some(format!("{warning}away"))));
    let other = typed(json!({"port": moved, "host": "127.0.0.1"}));
    assert_eq!(
        http_get(&other, None, None).await.unwrap(),
        Some(warning.to_owned())
    );
    let bad = serve(|_| "HTTP/1.1 503 No\r\ncontent-length: 0\r\n\r\n".to_owned()).await;
    assert_eq!(
        get(bad).await,
        Err("HTTP probe failed with statuscode: 503".to_owned())
    );
}

/// Answers each path with its own first lines.
async fn site(pages: fn(&str) -> String) -> u16 {
    serve(move |path| format!("HTTP/1.1 {}\r\ncontent-length: 0\r\n\r\n", pages(path))).await
}

#[tokio::test]
async fn a_redirect_is_followed_within_the_pod_and_not_to_others() {
    let ill = site(|path| match path {
        "/healthz" => "302 Found\r\nlocation: /login?next=%2F".to_owned(),
        "/login?next=%2F" => "500 Ill".to_owned(),
        other => format!("404 {other}"),
    });
    assert_eq!(
        get(ill.await).await,
        Err("HTTP probe failed with statuscode: 500".to_owned())
    );
    let away = site(|_| "301 Gone\r\nlocation: http://192.0.2.1/".to_owned());
    assert!(get(away.await).await.unwrap().is_some());
    let turns = site(|path| format!("307 On\r\nlocation: {path}"));
    let message = get(turns.await).await.unwrap_err();
    assert!(message.ends_with("stopped after 10 redirects"), "{message}");
}

#[tokio::test]
async fn a_port_that_nobody_listens_on_is_refused_in_the_known_words() {
    let (_, port) = listen().await;
    let message = get(port).await.unwrap_err();
    let expected = format!(
        "Get \"http://127.0.0.1:{port}/healthz\": dial tcp 127.0.0.1:{port}: connect: connection refused"
    );
    assert_eq!(message, expected);
}

#[test]
fn a_port_may_be_named_by_the_container() {
    let container: Container =
        typed(json!({"name": "c", "ports": [{"name": "web", "containerPort": 8080}]}));
    let port = |port| port_of(&port, Some(&container));
    assert_eq!(port(IntOrString::String("web".to_owned())), Some(8080));
    assert_eq!(port(IntOrString::Int(9)), Some(9));
    assert_eq!(port(IntOrString::String("none".to_owned())), None);
}

/// Probes a port that nobody listens on, and runs a hook that asks it.
async fn looks(runtime: FakeRuntime) -> (ProbeOutcome, Result<(), String>) {
    let (_, port) = listen().await;
    let container: Container = typed(json!({
        "name": "c",
        "readinessProbe": {"tcpSocket": {"port": port}},
        "lifecycle": {"postStart": {"httpGet": {"port": port}}},
    }));
    let runtime: Arc<dyn Runtime> = Arc::new(runtime);
    let (id, ip) = (ContainerId::new("c-0"), Some([127, 0, 0, 1].into()));
    let target = Target {
        runtime: &runtime,
        id: &id,
        container: &container,
        ip,
        warn: &drop::<String>,
    };
    let outcome = probe(&target, ProbeKind::Readiness, Duration::from_secs(5)).await;
    let hook = container.lifecycle.as_ref().unwrap().post_start.as_ref();
    let hook = hooks::run(hook.unwrap(), &runtime, &id, ip, Some(&container)).await;
    (outcome, hook.map_err(|error| error.to_string()))
}

#[tokio::test]
async fn where_nothing_can_listen_a_look_at_a_port_finds_what_it_looks_for() {
    let runtime = FakeRuntime::new(Arc::new(jiff::Timestamp::now));
    let (outcome, hook) = looks(runtime.clone()).await;
    assert!(matches!(outcome, ProbeOutcome::Failure(_)) && hook.is_err());
    let (outcome, hook) = looks(runtime.deaf()).await;
    assert!(matches!(outcome, ProbeOutcome::Success) && hook.is_ok());
}

#[test]
fn a_probes_command_has_the_variables_of_the_containers_spec() {
    let container = json!({"name": "c", "env": [{"name": "PORT", "value": "8080"}]});
    let container: Container = typed(container);
    let action = json!({"command": ["check", "$(PORT)", "$(NONE)", "$$(PORT)", "$PORT"]});
    let action: ExecAction = typed(action);
    let wanted = ["check", "8080", "$(NONE)", "$(PORT)", "$PORT"];
    assert_eq!(expanded(&action, &container), wanted);
}
