//! From creating a pod to seeing it Ready, on the process runtime.

use super::{objects, start};
use crate::{
    figures::Effort,
    report::{Figure, Report, Unit},
    rest::Rest,
    samples::Samples,
    server::{self, Mode, Server},
};
use anyhow::{Context as _, Result};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use pontoon_client::{Client, Selection, target};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Pods that do not count, at first.
const WARM_UP: usize = 5;

/// Made at once: a node takes 110.
const BURST: usize = 50;

const READY_TIMEOUT: Duration = Duration::from_secs(300);

/// What the pods run, and what runs them.
#[derive(Debug, Clone, Copy)]
pub struct Workload {
    pub runtime: &'static str,
    pub image: &'static str,
    /// For one pod alone, in milliseconds.
    pub aim: Option<f64>,
}

const HOST: Workload = Workload {
    runtime: "process",
    image: "host",
    aim: Some(50.0),
};

impl std::fmt::Display for Workload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let image = if self.image == HOST.image {
            ""
        } else {
            " with an image"
        };
        write!(f, "{} runtime{image}", self.runtime)
    }
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let directory = server::directory()?;
    let server = Server::start(Mode::Dev, &directory).await?;
    start::node_ready(&server).await?;
    let mut rest = server.rest().await?;
    objects::namespace(&mut rest).await?;
    objects::quiet(&mut rest).await?;
    let client = server.grpc()?;
    let measured = singly(&mut rest, &client, HOST, effort, report).await;
    let measured = match measured {
        Ok(()) => after_listen(&mut rest, &client, effort, report).await,
        failed => failed,
    };
    let measured = match measured {
        Ok(()) => at_once(&server, &client, HOST, effort.of(BURST), report).await,
        failed => failed,
    };
    // Its pods end with it, whatever was measured.
    server.stop().await?;
    measured
}

/// One container, no probe: Ready says that it runs.
fn sleeper(name: &str, workload: Workload) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": objects::NAMESPACE},
        "spec": {
            "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "main", "image": workload.image, "command": ["sleep", "86400"]}],
            "runtimeClassName": workload.runtime,
        },
    })
}

/// One pod after the other, each gone before the next.
pub async fn singly(
    rest: &mut Rest,
    client: &Client,
    workload: Workload,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    let path = format!("/api/v1/namespaces/{}/pods", objects::NAMESPACE);
    let (mut up, mut down) = (Samples::default(), Samples::default());
    for at in 0..effort.samples * 2 + WARM_UP {
        let name = format!("single-{at:04}");
        let target = target::collection::<Pod>(objects::NAMESPACE);
        let revision = client
            .list_page(&target, &Selection::default(), "")
            .await?
            .revision;
        let mut events = client
            .watch(&target, &Selection::default(), revision)
            .await?;
        let created = Instant::now();
        rest.post(&path, sleeper(&name, workload).to_string().into())
            .await?;
        wait(&mut events, |event| {
            event
                .object
                .as_ref()
                .is_some_and(|pod| pod.name == name && ready(&pod.json))
        })
        .await?;
        let took = created.elapsed();
        let deleted = Instant::now();
        rest.delete(&format!("{path}/{name}")).await?;
        let gone = i32::from(pontoon_wire::pontoon::v1::watch_event::Type::Deleted);
        wait(&mut events, |event| event.r#type == gone).await?;
        if at >= WARM_UP {
            up.add_duration(took);
            down.add_duration(deleted.elapsed());
        }
    }
    let mut figure = Figure::new(
        format!("pod from create to seen Ready, {workload}, one at a time"),
        Unit::Milliseconds,
        up.clone(),
    );
    figure.aim = workload.aim;
    report.add(&figure.latencies(up));
    let name = format!("pod from delete (no grace) to seen gone, {workload}, one at a time");
    report.add(&Figure::new(name, Unit::Milliseconds, down));
    Ok(())
}

/// Sleeps, listens, and writes the time of day of that into a file, in nanoseconds.
const LISTENER: &str = "\
import socket, sys, time
time.sleep(float(sys.argv[1]))
server = socket.create_server(('', 8080))
with open(sys.argv[2], 'w') as file:
    file.write(str(time.time_ns()))
while True:
    server.accept()[0].close()
";

/// Pods with a default probe whose programs listen after 0.5 to 1.5 s, one after the other.
async fn after_listen(
    rest: &mut Rest,
    client: &Client,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    let path = format!("/api/v1/namespaces/{}/pods", objects::NAMESPACE);
    let (directory, mut times) = (server::directory()?, Samples::default());
    for at in 0..effort.samples {
        let name = format!("listener-{at:04}");
        let file = directory.path().join(&name);
        // Delays that are no multiple of the pause between probes.
        let delay = format!("{}", 0.5 + (at as f64 * 0.137).fract());
        let mut pod = sleeper(&name, HOST);
        let container = &mut pod["spec"]["containers"][0];
        container["command"] = json!(["python3", "-c", LISTENER, delay, file]);
        container["readinessProbe"] = json!({"tcpSocket": {"port": 8080}});
        let (target, all) = (
            target::collection::<Pod>(objects::NAMESPACE),
            Selection::default(),
        );
        let revision = client.list_page(&target, &all, "").await?.revision;
        let mut events = client.watch(&target, &all, revision).await?;
        rest.post(&path, pod.to_string().into()).await?;
        wait(&mut events, |event| {
            let pod = event.object.as_ref();
            pod.is_some_and(|pod| pod.name == name && ready(&pod.json))
        })
        .await?;
        let seen = jiff::Timestamp::now();
        rest.delete(&format!("{path}/{name}")).await?;
        let gone = i32::from(pontoon_wire::pontoon::v1::watch_event::Type::Deleted);
        wait(&mut events, |event| event.r#type == gone).await?;
        let written = std::fs::read_to_string(&file).context("the program wrote no time")?;
        let listened = jiff::Timestamp::from_nanosecond(written.parse()?)?;
        times.add(seen.duration_since(listened).as_millis_f64());
    }
    let name = "pod from its program's listen to seen Ready, with a default probe";
    report.add(
        &Figure::new(name, Unit::Milliseconds, times.clone())
            .aim(200.0)
            .latencies(times),
    );
    Ok(())
}

/// Many pods in one transaction; each one's time, and the last one's.
pub async fn at_once(
    server: &Server,
    client: &Client,
    workload: Workload,
    pods: usize,
    report: &mut Report,
) -> Result<()> {
    let target = target::collection::<Pod>(objects::NAMESPACE);
    let revision = client
        .list_page(&target, &Selection::default(), "")
        .await?
        .revision;
    let mut events = client
        .watch(&target, &Selection::default(), revision)
        .await?;
    let created = Instant::now();
    objects::apply(
        server,
        (0..pods).map(|at| sleeper(&format!("burst-{at:04}"), workload)),
    )
    .await?;
    let (mut seen, mut times) = (std::collections::HashSet::new(), Samples::default());
    wait(&mut events, |event| {
        if let Some(pod) = event.object.as_ref().filter(|pod| ready(&pod.json))
            && seen.insert(pod.name.clone())
        {
            times.add_duration(created.elapsed());
        }
        seen.len() == pods
    })
    .await?;
    let name = format!(
        "{pods} pods in one transaction on one node, {workload}: each from create to seen Ready"
    );
    report.add(&Figure::new(name, Unit::Milliseconds, times.clone()).latencies(times));
    Ok(())
}

type Event = pontoon_wire::pontoon::v1::WatchEvent;

async fn wait(
    events: &mut (impl futures::Stream<Item = Result<Event, pontoon_client::ClientError>> + Unpin),
    mut until: impl FnMut(&Event) -> bool,
) -> Result<()> {
    let wait = async {
        loop {
            let event = events.next().await.context("the watch ended")??;
            if until(&event) {
                return Ok(());
            }
        }
    };
    tokio::time::timeout(READY_TIMEOUT, wait)
        .await
        .context("a pod did not come or go in time")?
}

fn ready(pod: &[u8]) -> bool {
    let Ok(pod) = serde_json::from_slice::<Value>(pod) else {
        return false;
    };
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
