//! A million writes to one member. Loads of seconds end before RocksDB's first compaction, or pay for all of it.

use super::{SHAPES, Write, connect, store::Cluster};
use crate::{
    etcd::Etcd,
    figures::Effort,
    load,
    members::Members,
    report::{Figure, Report, Unit},
    usage::{resident, written_bytes},
};
use anyhow::{Context as _, Result};
use std::time::Instant;

const STAGES: usize = 5;

/// Of each client in a stage.
const WRITES: usize = 200;

/// From the first write until the end of a stage.
struct Totals {
    writes: usize,
    rate: f64,
    bytes_per_write: f64,
    resident: f64,
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let etcd = stages::<Etcd>(effort).await.context("etcd")?;
    let pontoon = stages::<Members>(effort).await.context("Pontoon")?;
    for (ours, theirs) in pontoon.iter().zip(&etcd) {
        let mut tell = |what: &str, unit: Unit, value: fn(&Totals) -> f64| {
            let name = format!("the first {} writes, one member: {what}", ours.writes);
            report.add(&Figure::one(name, unit, value(ours)).against("etcd", value(theirs)));
        };
        tell("rate", Unit::PerSecond, |it| it.rate);
        tell("bytes to the disk for each", Unit::Bytes, |it| {
            it.bytes_per_write
        });
        tell("resident after them", Unit::Megabytes, |it| it.resident);
    }
    Ok(())
}

async fn stages<C: Cluster>(effort: Effort) -> Result<Vec<Totals>> {
    let cluster = C::start(1).await?;
    cluster.settle().await?;
    let (connections, pids) = (connect(&cluster, 1).await?, cluster.pids());
    let ((clients, shared), each) = (SHAPES[3], effort.of(WRITES));
    let writers = (0..clients).map(|nth| Write(connections[nth % shared].clone()));
    let mut writers: Vec<_> = writers.collect();
    let (before, began) = (written_bytes(&pids)?, Instant::now());
    let mut totals = Vec::new();
    for stage in 1..=STAGES {
        writers = load::repeat(writers, each).await?;
        let writes = stage * clients * each;
        totals.push(Totals {
            writes,
            rate: writes as f64 / began.elapsed().as_secs_f64(),
            bytes_per_write: (written_bytes(&pids)? - before) / writes as f64,
            resident: resident(&pids)?,
        });
    }
    cluster.stop()?;
    Ok(totals)
}
