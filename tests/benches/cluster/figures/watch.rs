//! How soon many watchers learn of a change.
//!
//! A writer makes ConfigMaps at a steady pace. Each watcher notes when the event's bytes were read;
//! delivery is counted twice: from when the write was sent (durable write included), and from when
//! its answer came (zero for those that learned of it before the writer did).

use super::{
    objects::{self, Events},
    watcher::{self, Watcher},
};
use crate::{
    figures::Effort,
    report::{Figure, Report},
    samples::Samples,
    server::{Mode, Server},
};
use anyhow::{Context as _, Result};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_client::{Selection, messages::Object, target};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Between two writes: long enough for a thousand deliveries to end, so that none waits for those before.
const PACE: Duration = Duration::from_millis(100);

/// Events that do not count, at first.
const WARM_UP: usize = 5;

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// gRPC watchers that share a connection, as informers of one program do.
const STREAMS: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Front {
    Rest,
    Grpc,
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let server = objects::cluster(Mode::Server).await?;
    let cases = [
        (Front::Rest, "REST", 100, "a"),
        (Front::Grpc, "gRPC", 100, "b"),
        (Front::Rest, "REST", 1_000, "c"),
        (Front::Grpc, "gRPC", 1_000, "d"),
    ];
    for (front, name, watchers, prefix) in cases {
        let watchers = effort.of(watchers);
        let events = effort.samples * 2 + WARM_UP;
        let [sent, answered] = deliver(&server, front, watchers, events, prefix).await?;
        let title = format!("watch delivery by {name}, {watchers} watchers");
        let mut figure = Figure::times(format!("{title}, from the write's answer"), answered);
        if watchers == 100 {
            figure = figure.aim(1.0).aim_p99(3.0);
        }
        report.add(&figure);
        report.add(&Figure::times(title + ", from sending the write", sent));
    }
    server.stop()
}

/// What each watcher saw: when the event of that number came.
type Seen = Vec<Instant>;

async fn deliver(
    server: &Server,
    front: Front,
    watchers: usize,
    events: usize,
    prefix: &'static str,
) -> Result<[Samples; 2]> {
    let mut rest = server.rest().await?;
    let path = objects::path("configmaps");
    let revision = watcher::revision(&mut rest).await?;
    let mut tasks = JoinSet::new();
    let mut client = None;
    for nth in 0..watchers {
        if front == Front::Rest {
            let watcher = Watcher::start(server.rest().await?, &revision).await?;
            tasks.spawn(read_by_rest(watcher, events, prefix));
            continue;
        }
        let client = match &client {
            Some(client) if nth % STREAMS != 0 => client,
            _ => client.insert(server.grpc()?),
        };
        let target = target::collection::<ConfigMap>(objects::NAMESPACE);
        let (all, revision) = (Selection::default(), revision.parse()?);
        let stream = client.watch(&target, &all, revision).await?;
        tasks.spawn(read_by_grpc(stream, events, prefix));
    }
    let mut writes = Vec::new();
    let mut pace = tokio::time::interval(PACE);
    for at in 0..events {
        pace.tick().await;
        let sent = Instant::now();
        rest.post(&path, objects::config_map(&name(prefix, at)))
            .await?;
        writes.push((sent, Instant::now()));
    }
    let all = tokio::time::timeout(DELIVERY_TIMEOUT, tasks.join_all());
    let all = all.await.context("not every watcher was told")?;
    let mut samples = [Samples::default(), Samples::default()];
    for seen in all {
        for (&(sent, answered), seen) in writes.iter().zip(seen?).skip(WARM_UP) {
            samples[0].add_duration(seen.duration_since(sent));
            samples[1].add_duration(seen.saturating_duration_since(answered));
        }
    }
    Ok(samples)
}

/// Of a fixed length, so that no name begins another.
fn name(prefix: &str, at: usize) -> String {
    format!("watched-{prefix}-{at:04}")
}

async fn read_by_rest(mut watcher: Watcher, events: usize, prefix: &str) -> Result<Seen> {
    let mut seen = Seen::new();
    for at in 0..events {
        watcher.wait_for(&name(prefix, at)).await?;
        seen.push(Instant::now());
    }
    Ok(seen)
}

async fn read_by_grpc(mut stream: impl Events, events: usize, prefix: &str) -> Result<Seen> {
    let mut seen = Seen::new();
    while seen.len() < events {
        let event = stream.next().await.context("the watch ended")??;
        let is_next = |object: Object| object.name == name(prefix, seen.len());
        if event.object.is_some_and(is_next) {
            seen.push(Instant::now());
        }
    }
    Ok(seen)
}
