//! A whole cluster: Deployments of 30 pods, each with a Service, on hollow nodes with agents.
//!
//! Time runs from the first request until a watcher has seen every Deployment available.

use super::hollow::{Hollow, PATIENCE};
use super::objects;
use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server::Server;
use crate::usage::{megabytes, time_with_children};
use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use http::Method;
use http_body_util::BodyExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use pontoon_client::target;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::time::{Duration, Instant};

/// Of a Deployment. There are as many Deployments as nodes.
pub(super) const REPLICAS: usize = 30;

pub(super) const NAMESPACES: usize = 50;

/// Connections that create objects at once.
const CLIENTS: usize = 8;

/// Between two writes of the other client.
const PAUSE: Duration = Duration::from_millis(100);

/// Every agent has sent a heartbeat twice within it.
const AFTERMATH: Duration = Duration::from_secs(10);

const SESSIONS: &str = "pontoon_apiserver_sessions_open";

/// `PONTOON_BENCH_NODES` names one size in place of the two.
pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    if let Ok(nodes) = std::env::var("PONTOON_BENCH_NODES") {
        return once(nodes.parse()?, report).await.map(drop);
    }
    let small = once(effort.of(500), report).await?;
    let large = once(effort.of(5_000), report).await?;
    let name = "the server's processor time for a pod, at ten times the size";
    report.add(&Figure::one(name, Unit::Count, large / small).aim(1.5));
    Ok(())
}

/// Returns the server's processor time for a pod, in milliseconds.
async fn once(nodes: usize, report: &mut Report) -> Result<f64> {
    let (mut hollow, pods) = (Hollow::start(nodes).await?, nodes * REPLICAS);
    let (server, mut writes) = (hollow.server(), Samples::default());
    println!("{nodes} nodes are ready");
    let (began, before) = (Instant::now(), time_with_children(server.pid())?);
    tokio::select! {
        done = fill(&hollow, nodes) => done?,
        Err(error) = write(server, &mut writes) => return Err(error),
    };
    let (took, used) = (began.elapsed(), time_with_children(server.pid())? - before);
    let each = used.as_secs_f64() * 1e3 / pods as f64;
    let agents = hollow.agents.pid().context("the nodes have ended")?;
    let [of_server, of_nodes] = [server.pid(), agents].map(|pid| megabytes(pid, "VmHWM"));
    let name = |what: &str| format!("{nodes} nodes, {pods} pods, {nodes} Services: {what}");
    report.add(&Figure::once(name("all ready"), took).aim(300_000.0));
    let what = name("the server's processor time for a pod");
    report.add(&Figure::one(what, Unit::Milliseconds, each).aim(1.0));
    let what = name("the server at its largest");
    report.add(&Figure::one(what, Unit::Megabytes, of_server?).aim(1_500.0));
    let what = name("all nodes at their largest");
    report.add(&Figure::one(what, Unit::Megabytes, of_nodes?));
    report.add(&Figure::times(name("another client's write"), writes).aim_p99(100.0));
    let (serves, are_back, changed) = crash(&mut hollow, nodes).await?;
    report.add(&Figure::once(name("kill -9, until it serves"), serves).aim(10_000.0));
    let what = name("kill -9, until all nodes are back");
    report.add(&Figure::once(what, are_back));
    let what = name("kill -9, pods that change");
    report.add(&Figure::one(what, Unit::Count, changed as f64));
    Ok(each)
}

/// Makes so many Deployments, and waits until they are available.
pub(super) async fn fill(hollow: &Hollow, count: usize) -> Result<()> {
    let mut rest = hollow.server().rest().await?;
    for team in 0..NAMESPACES {
        let namespace = json!({"metadata": {"name": format!("team-{team}")}});
        rest.create("/api/v1/namespaces", &namespace).await?;
    }
    let all = target::collection::<Deployment>("");
    let is_available = |it: &Value| it["status"]["availableReplicas"] == REPLICAS;
    let clients =
        (0..CLIENTS).map(|first| create(hollow.server(), (first..count).step_by(CLIENTS)));
    tokio::try_join!(
        try_join_all(clients),
        hollow.wait(&all, count, is_available)
    )?;
    Ok(())
}

/// The time until the server serves, that until all nodes have sessions, and the changes of pods since.
async fn crash(hollow: &mut Hollow, nodes: usize) -> Result<(Duration, Duration, usize)> {
    let revision =
        objects::revision(&mut hollow.server().rest().await?, "/api/v1/namespaces").await?;
    let began = Instant::now();
    hollow.members.servers[0].kill();
    hollow.members.servers[0].restart().await?;
    let (serves, mut rest) = (began.elapsed(), hollow.server().rest().await?);
    let all_are_open = format!("{SESSIONS} {nodes}\n");
    while !String::from_utf8_lossy(&rest.get("/metrics").await?).contains(&all_are_open) {
        ensure!(began.elapsed() < PATIENCE, "not all nodes have come back");
        tokio::time::sleep(5 * PAUSE).await;
    }
    let (are_back, seconds) = (began.elapsed(), AFTERMATH.as_secs());
    let path = format!("/api/v1/pods?watch=1&resourceVersion={revision}&timeoutSeconds={seconds}");
    let events = rest.send(Method::GET, &path, Bytes::new()).await?;
    ensure!(events.status().is_success(), "{path}: {}", events.status());
    let events = events.into_body().collect().await?.to_bytes();
    Ok((
        serves,
        are_back,
        String::from_utf8_lossy(&events).lines().count(),
    ))
}

async fn create(server: &Server, numbers: impl Iterator<Item = usize>) -> Result<()> {
    let mut rest = server.rest().await?;
    let setting = |at| json!({"name": format!("SETTING_{at}"), "value": "a usual value"});
    let container = json!({
        "name": "app", "image": "example.test/app:1", "ports": [{"containerPort": 8080}],
        "env": Vec::from_iter((0..5).map(setting)), "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
    });
    for number in numbers {
        let (name, team) = (format!("app-{number}"), number % NAMESPACES);
        let labels = json!({"app": name, "tier": "web"});
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
        let deployment = json!({"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template});
        let service = json!({"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]});
        for (group, resource, spec) in [
            ("apis/apps", "deployments", deployment),
            ("api", "services", service),
        ] {
            let path = format!("/{group}/v1/namespaces/team-{team}/{resource}");
            let object = json!({"metadata": {"name": name}, "spec": spec});
            rest.create(&path, &object).await?;
        }
    }
    Ok(())
}

/// Replaces a ConfigMap again and again, and notes how long each write takes.
async fn write(server: &Server, latencies: &mut Samples) -> Result<Infallible> {
    let (mut rest, path) = (
        server.rest().await?,
        "/api/v1/namespaces/default/configmaps",
    );
    let map =
        |count: usize| json!({"metadata": {"name": "other"}, "data": {"count": count.to_string()}});
    rest.create(path, &map(usize::MAX)).await?;
    loop {
        let (sent, body) = (Instant::now(), map(latencies.count()).to_string().into());
        (rest.call(Method::PUT, &format!("{path}/other"), body)).await?;
        latencies.add_duration(sent.elapsed());
        tokio::time::sleep(PAUSE).await;
    }
}
