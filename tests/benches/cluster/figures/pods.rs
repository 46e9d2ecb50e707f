//! From creating a pod to seeing it Ready, on the process runtime.

use super::objects::{self, Events};
use crate::{
    figures::Effort,
    report::{Figure, Report},
    rest::Rest,
    samples::Samples,
    server::{self, Mode, Server},
};
use anyhow::{Context as _, Result};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use pontoon_client::messages::{Object, WatchEvent, watch_event::Type};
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
    let server = objects::cluster(Mode::Dev).await?;
    let mut rest = server.rest().await?;
    objects::quiet(&mut rest).await?;
    let client = server.grpc()?;
    let measured = async {
        singly(&mut rest, &client, HOST, effort, report).await?;
        after_listen(&mut rest, &client, effort, report).await?;
        at_once(&server, &client, HOST, effort.of(BURST), report).await
    };
    let measured = measured.await;
    // Its pods end with it, whatever was measured.
    server.stop()?;
    measured.map(drop)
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
    let (mut up, mut down) = (Samples::default(), Samples::default());
    for at in 0..effort.samples * 2 + WARM_UP {
        let name = format!("single-{at:04}");
        let mut events = watch(client).await?;
        let created = Instant::now();
        create(rest, &mut events, &sleeper(&name, workload)).await?;
        let (took, deleted) = (created.elapsed(), Instant::now());
        delete(rest, &mut events, &name).await?;
        if at >= WARM_UP {
            up.add_duration(took);
            down.add_duration(deleted.elapsed());
        }
    }
    let name = format!("pod from create to seen Ready, {workload}, one at a time");
    let figure = Figure::times(name, up.clone()).aim(workload.aim);
    report.add(&figure.latencies(up));
    let name = format!("pod from delete (no grace) to seen gone, {workload}, one at a time");
    report.add(&Figure::times(name, down));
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
        let mut events = watch(client).await?;
        create(rest, &mut events, &pod).await?;
        let seen = jiff::Timestamp::now();
        delete(rest, &mut events, &name).await?;
        let written = std::fs::read_to_string(&file).context("the program wrote no time")?;
        let listened = jiff::Timestamp::from_nanosecond(written.parse()?)?;
        times.add(seen.duration_since(listened).as_millis_f64());
    }
    let name = "pod from its program's listen to seen Ready, with a default probe";
    report.add(
        &Figure::times(name, times.clone())
            .aim(200.0)
            .latencies(times),
    );
    Ok(())
}

/// Many pods in one transaction; each one's time. Gives the last one's.
pub async fn at_once(
    server: &Server,
    client: &Client,
    workload: Workload,
    pods: usize,
    report: &mut Report,
) -> Result<Duration> {
    let mut events = watch(client).await?;
    let created = Instant::now();
    let burst = (0..pods).map(|at| sleeper(&format!("burst-{at:04}"), workload));
    objects::apply(server, burst).await?;
    let (mut seen, mut times) = (std::collections::HashSet::new(), Samples::default());
    wait(&mut events, |event| {
        if let Some(pod) = event.object.as_ref().filter(|pod| is_ready(pod))
            && seen.insert(pod.name.clone())
        {
            times.add_duration(created.elapsed());
        }
        seen.len() == pods
    })
    .await?;
    let took = created.elapsed();
    let name = format!(
        "{pods} pods in one transaction on one node, {workload}: each from create to seen Ready"
    );
    report.add(&Figure::times(name, times.clone()).latencies(times));
    Ok(took)
}

async fn watch(client: &Client) -> Result<impl Events + use<>> {
    let pods = target::collection::<Pod>(objects::NAMESPACE);
    objects::watch(client, pods, Selection::default()).await
}

/// Returns when the pod is seen Ready.
async fn create(rest: &mut Rest, events: &mut impl Events, pod: &Value) -> Result<()> {
    rest.create(&objects::path("pods"), pod).await?;
    let is_it = |seen: &Object| pod["metadata"]["name"] == seen.name && is_ready(seen);
    wait(events, |event| event.object.as_ref().is_some_and(is_it)).await
}

/// Returns when the pod is seen gone.
async fn delete(rest: &mut Rest, events: &mut impl Events, name: &str) -> Result<()> {
    rest.delete(&objects::path(&format!("pods/{name}"))).await?;
    wait(events, |event| event.r#type() == Type::Deleted).await
}

async fn wait(events: &mut impl Events, mut until: impl FnMut(&WatchEvent) -> bool) -> Result<()> {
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

fn is_ready(pod: &Object) -> bool {
    serde_json::from_slice(&pod.json).is_ok_and(|pod| objects::is_ready(&pod))
}
