//! A request through the gateway to a sleeping Deployment, and the next one to its running pod.

use crate::{
    figures::Effort,
    report::{Figure, Report},
    rest::Rest,
    samples::Samples,
    server::{self, Mode, Server},
};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A web server that starts at once, in Perl.
const PROGRAM: &str = r#"use IO::Socket::INET;
my $listener = IO::Socket::INET->new(LocalPort => 8080, Listen => 16) or die;
while (my $client = $listener->accept) {
    while (<$client>) { last if /^\r$/ }
    print $client "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\nawake";
    close $client;
}"#;

const ASLEEP_TIMEOUT: Duration = Duration::from_secs(60);

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_own_network()?;
    let directory = server::directory()?;
    let ports = ["--gateway-ports=80=127.0.0.1:80,443=127.0.0.1:443"];
    let server = Server::start_in(&directory, Mode::Dev, &ports).await?;
    let measured = async {
        let mut rest = server.rest().await?;
        declare(&mut rest).await?;
        compare(&mut rest, effort, report).await
    }
    .await;
    measured.and(server.stop())
}

async fn declare(rest: &mut Rest) -> Result<()> {
    let command = json!(["perl", "-e", PROGRAM]);
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "web", "annotations": {"pontoon/sleep-after": "1s"}},
        "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "main", "image": "host", "command": command}]},
        }},
    });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
        "spec": {"selector": {"app": "web"}, "ports": [{"port": 8080}]},
    });
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 8080}}}}]);
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"},
        "spec": {"rules": [{"host": "web.test", "http": {"paths": paths}}]},
    });
    for (api, resource, object) in [
        ("api/v1", "services", service),
        ("apis/networking.k8s.io/v1", "ingresses", ingress),
        ("apis/apps/v1", "deployments", deployment),
    ] {
        let path = format!("/{api}/namespaces/default/{resource}");
        rest.create(&path, &object).await?;
    }
    Ok(())
}

async fn compare(rest: &mut Rest, effort: Effort, report: &mut Report) -> Result<()> {
    let [mut sleeping, mut running, mut later]: [Samples; 3] = Default::default();
    for _ in 0..effort.samples {
        let asleep = tokio::time::timeout(ASLEEP_TIMEOUT, fall_asleep(rest)).await;
        asleep.context("it does not fall asleep")??;
        let (first, second) = (request().await?, request().await?);
        sleeping.add_duration(first);
        running.add_duration(second);
        later.add_duration(first.saturating_sub(second));
    }
    report.add(&Figure::times("answer from a running pod", running));
    report.add(&Figure::times(
        "answer from a sleeping Deployment",
        sleeping,
    ));
    report.add(&Figure::times("delay of an answer by sleep", later).aim(300.0));
    Ok(())
}

/// Returns when the last pod is gone.
async fn fall_asleep(rest: &mut Rest) -> Result<()> {
    loop {
        let web = rest
            .get("/apis/apps/v1/namespaces/default/deployments/web")
            .await?;
        let pods = rest.get("/api/v1/namespaces/default/pods").await?;
        let pods: Value = serde_json::from_slice(&pods)?;
        if String::from_utf8_lossy(&web).contains("\"Asleep\"") && pods["items"][0].is_null() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn request() -> Result<Duration> {
    let (began, mut answer) = (Instant::now(), String::new());
    let mut stream = TcpStream::connect("127.0.0.1:80").await?;
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")
        .await?;
    stream.read_to_string(&mut answer).await?;
    ensure!(answer.ends_with("awake"), "the gateway answers {answer:?}");
    Ok(began.elapsed())
}
