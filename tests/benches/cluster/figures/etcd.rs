//! Pontoon beside etcd, in the same run: one member and three, one after the other, with the same clients.
//!
//! A write is a fresh key or ConfigMap with 256 bytes, a read is linearizable. As many connections on both sides, gRPC over
//! HTTP/2; etcd's without TLS, as it comes, ours with client certificates over TLS 1.3, which cannot be turned off. The first
//! connection is the leader's, the others go to the members in turn.

mod failover;
pub mod million;
mod store;

use crate::{
    etcd::Etcd,
    figures::{Effort, disk},
    load::{Costly, Operation, costly},
    members::Members,
    report::{Figure, Report, Unit, number},
    samples::Samples,
    server,
    usage::{resident, written_bytes},
};
use anyhow::{Context as _, Result};
use pontoon_client::Client;
use pontoon_identity::Kubeconfig;
use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};
use store::{Cluster, Store};
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;

/// Clients at once, and connections that they share.
const SHAPES: [(usize, usize); 4] = [(1, 1), (16, 4), (128, 8), (1_024, 16)];

/// Watchers on one connection, and the pause between two writes.
const WATCHERS: usize = 100;
const PACE: Duration = Duration::from_millis(50);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Objects that reads ask for in turn.
const READ: usize = 500;

/// Names are never used twice.
static NAMES: AtomicUsize = AtomicUsize::new(0);

fn fresh() -> String {
    format!("k{:08}", NAMES.fetch_add(1, Ordering::Relaxed))
}

pub struct Write<S>(S);

impl<S: Store> Operation for Write<S> {
    async fn call(&mut self) -> Result<()> {
        self.0.put(&fresh()).await
    }
}

/// This group's 128 writers, for other groups. The first of `servers` is the leader.
pub fn writers(servers: &[Kubeconfig]) -> Result<Vec<Write<Client>>> {
    let (clients, shared) = SHAPES[2];
    let connections = servers.iter().cycle().take(shared).map(server::grpc);
    let connections = connections.collect::<Result<Vec<_>>>()?;
    Ok((0..clients)
        .map(|nth| Write(connections[nth % shared].clone()))
        .collect())
}

struct Read<S>(S, usize);

impl<S: Store> Operation for Read<S> {
    async fn call(&mut self) -> Result<()> {
        self.1 = (self.1 + 1) % READ;
        self.0.get(&read_name(self.1)).await
    }
}

fn read_name(nth: usize) -> String {
    format!("r{nth:04}")
}

/// The writes of one of [`SHAPES`].
struct Writes {
    shape: (usize, usize),
    cost: Costly,
    /// For each write. A compaction counts for the shape during which it runs.
    disk_bytes: f64,
}

/// What was measured of one of the two.
struct Measured {
    writes: Vec<Writes>,
    reads: Vec<Costly>,
    delivery: Samples,
    resident: f64,
    bytes_per_write: f64,
}

pub async fn measure(members: usize, effort: Effort, report: &mut Report) -> Result<()> {
    disk::measure(effort, report)?;
    let etcd = all::<Etcd>(members, effort).await.context("etcd")?;
    let pontoon = all::<Members>(members, effort).await.context("Pontoon")?;
    tell(members, pontoon, etcd, report);
    Ok(())
}

/// Only the writes of 128 and 1,024 clients. They end before a server's first local backup.
pub async fn measure_writes(members: usize, effort: Effort, report: &mut Report) -> Result<()> {
    let etcd = only_writes::<Etcd>(members, effort).await.context("etcd")?;
    let pontoon = only_writes::<Members>(members, effort).await;
    tell_writes(members, pontoon.context("Pontoon")?, etcd, report);
    Ok(())
}

pub async fn fail_over(effort: Effort, report: &mut Report) -> Result<()> {
    let repetitions = effort.repetitions * 2 - 1;
    let etcd = failover::measure::<Etcd>(repetitions).await?;
    let pontoon = failover::measure::<Members>(repetitions).await?;
    let name = "failover: from the leader's kill -9 to the next write acknowledged, three members";
    let figure = Figure::times(name, pontoon).aim(1_000.0);
    let figure = figure.peer(beside(&etcd, "ms"));
    report.add(&figure.against("etcd", etcd.median()));
    Ok(())
}

/// What was measured of the peer, in its unit.
fn beside(peer: &Samples, unit: &str) -> String {
    let [smallest, median, largest] = [peer.smallest(), peer.median(), peer.largest()].map(number);
    format!("etcd {median} {unit} ({smallest} to {largest})")
}

async fn connect<C: Cluster>(cluster: &C, members: usize) -> Result<Vec<C::Store>> {
    let leader = cluster.leader().await?;
    let mut connections = Vec::new();
    for nth in 0..SHAPES[3].1 {
        connections.push(cluster.connect((leader + nth) % members).await?);
    }
    Ok(connections)
}

async fn all<C: Cluster>(members: usize, effort: Effort) -> Result<Measured> {
    let cluster = C::start(members).await?;
    cluster.settle().await?;
    let connections = connect(&cluster, members).await?;
    let measured = loads(&connections, &cluster.pids(), effort).await?;
    cluster.stop()?;
    Ok(measured)
}

async fn only_writes<C: Cluster>(members: usize, effort: Effort) -> Result<Vec<Writes>> {
    let cluster = C::start(members).await?;
    let connections = connect(&cluster, members).await?;
    let writes = write_loads(&SHAPES[2..], &connections, &cluster.pids(), effort).await?;
    cluster.stop()?;
    Ok(writes)
}

async fn write_loads<S: Store>(
    shapes: &[(usize, usize)],
    connections: &[S],
    pids: &[u32],
    effort: Effort,
) -> Result<Vec<Writes>> {
    let mut writes = Vec::new();
    for &(clients, shared) in shapes {
        let writers = (0..clients).map(|nth| Write(connections[nth % shared].clone()));
        let before = written_bytes(pids)?;
        let cost = costly(writers.collect(), pids, effort).await?;
        writes.push(Writes {
            shape: (clients, shared),
            disk_bytes: (written_bytes(pids)? - before) / cost.load.operations as f64,
            cost,
        });
    }
    Ok(writes)
}

async fn loads<S: Store>(connections: &[S], pids: &[u32], effort: Effort) -> Result<Measured> {
    let mut first = connections[0].clone();
    for nth in 0..READ {
        first.put(&read_name(nth)).await?;
    }
    let delivery = deliver(&connections[0], &connections[1], effort.of(200)).await?;
    let (before, started) = (written_bytes(pids)?, NAMES.load(Ordering::Relaxed));
    let writes = write_loads(&SHAPES, connections, pids, effort).await?;
    let count = NAMES.load(Ordering::Relaxed) - started;
    let bytes_per_write = (written_bytes(pids)? - before) / count as f64;
    let mut reads = Vec::new();
    for (clients, shared) in SHAPES {
        let clients = (0..clients).map(|nth| Read(connections[nth % shared].clone(), nth));
        reads.push(costly(clients.collect(), pids, effort).await?);
    }
    Ok(Measured {
        writes,
        reads,
        delivery,
        resident: resident(pids)?,
        bytes_per_write,
    })
}

/// From when a write was sent until each watcher has read its event, in milliseconds.
async fn deliver<S: Store>(watched: &S, written: &S, events: usize) -> Result<Samples> {
    let name = |nth: usize| format!("w{nth:06}");
    let mut watchers = JoinSet::new();
    for _ in 0..WATCHERS {
        let mut stream = watched.clone().watch().await?;
        watchers.spawn(async move {
            let mut seen = Vec::new();
            while seen.len() < events {
                let names = stream.next().await.context("a watch ended")??;
                seen.extend(names.iter().map(|_| Instant::now()));
            }
            anyhow::Ok(seen)
        });
    }
    let (mut writer, mut sent) = (written.clone(), Vec::new());
    let mut pace = tokio::time::interval(PACE);
    for nth in 0..events {
        pace.tick().await;
        sent.push(Instant::now());
        writer.put(&name(nth)).await?;
    }
    let all = tokio::time::timeout(DELIVERY_TIMEOUT, watchers.join_all()).await;
    let mut samples = Samples::default();
    for seen in all.context("not every watcher was told")? {
        for (sent, seen) in sent.iter().zip(seen?) {
            samples.add_duration(seen.duration_since(*sent));
        }
    }
    Ok(samples)
}

/// How many times the peer's rate is aimed at, with this many members and clients.
const fn aim(read: bool, members: usize, clients: usize) -> Option<f64> {
    match (read, members, clients) {
        (false, 3, 1) => Some(1.0),
        (false, _, 100..) => Some(1.2),
        (true, 3, _) => Some(5.0),
        _ => None,
    }
}

fn cluster_title(members: usize) -> String {
    match members {
        1 => "one member".to_owned(),
        count => format!("{count} members"),
    }
}

fn load_title(what: &str, members: usize, (clients, connections): (usize, usize)) -> String {
    let of = cluster_title(members);
    format!("{what}, {of}, {clients} clients on {connections} connections")
}

fn tell_load(name: &str, times: Option<f64>, ours: Costly, theirs: &Costly, report: &mut Report) {
    let peer = format!(
        "{}, each p50 {} ms, p99 {} ms",
        beside(&theirs.load.rates, "/s"),
        number(theirs.load.latencies.median()),
        number(theirs.load.latencies.percentile(99.0))
    );
    let aim = times.map(|times| times * theirs.load.rates.median());
    let figure = Figure::of_load(name, ours.load).aim(aim).peer(peer);
    report.add(&figure.against("etcd", theirs.load.rates.median()));
    for (whose, ours, theirs) in [
        ("the servers", ours.servers, theirs.servers),
        ("the clients", ours.clients, theirs.clients),
    ] {
        let name = format!("{name}: processor time of {whose} for each");
        let figure = Figure::one(name, Unit::Microseconds, ours);
        report.add(&figure.against("etcd", theirs));
    }
}

fn tell_writes(members: usize, pontoon: Vec<Writes>, etcd: Vec<Writes>, report: &mut Report) {
    for (ours, theirs) in pontoon.into_iter().zip(etcd) {
        let name = load_title("write of 256 B", members, ours.shape);
        let times = aim(false, members, ours.shape.0);
        tell_load(&name, times, ours.cost, &theirs.cost, report);
        let name = format!("{name}: bytes to the disk for each");
        let figure = Figure::one(name, Unit::Bytes, ours.disk_bytes);
        report.add(&figure.against("etcd", theirs.disk_bytes));
    }
}

fn tell(members: usize, pontoon: Measured, etcd: Measured, report: &mut Report) {
    let of = cluster_title(members);
    tell_writes(members, pontoon.writes, etcd.writes, report);
    for ((shape, ours), theirs) in SHAPES.into_iter().zip(pontoon.reads).zip(etcd.reads) {
        let name = load_title("linearizable read", members, shape);
        tell_load(&name, aim(true, members, shape.0), ours, &theirs, report);
    }
    let peer = format!(
        "etcd {} ms, p99 {} ms",
        number(etcd.delivery.median()),
        number(etcd.delivery.percentile(99.0))
    );
    let name = format!("watch delivery to {WATCHERS} watchers, {of}, from sending the write");
    report.add(&Figure::times(name, pontoon.delivery).peer(peer));
    let name = format!("resident after that, {of}, all together");
    let figure = Figure::one(name, Unit::Megabytes, pontoon.resident);
    report.add(&figure.against("etcd", etcd.resident));
    let name = format!("bytes to the disk for each write, {of}, all client counts together");
    let figure = Figure::one(name, Unit::Bytes, pontoon.bytes_per_write);
    report.add(&figure.against("etcd", etcd.bytes_per_write));
}
