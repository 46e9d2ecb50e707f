//! What a dead node costs, and whether an overloaded one is taken for dead.

use crate::cluster::Cluster;
use crate::faults::{self, Plan};
use crate::journal::between;
use crate::limits::{FAULT, NODES, OVERLOAD_THREADS};
use anyhow::{Context as _, Result, ensure};
use pontoon_campaign::has_condition;
use pontoon_history::outage::Kind;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, Instant};

/// Overloads the machine, then cuts the power of one node after the other. Times are milliseconds.
pub(crate) fn measure(cluster: &mut Cluster, cuts: usize, overload: Duration) -> Result<Value> {
    let watched = cluster.ground.directory().join("nodes.json");
    let mut watch = cluster.command(&["get", "nodes", "--watch", "-o", "json"]);
    let mut watch = watch.stdout(File::create(&watched)?).spawn()?;
    let figures = measure_watched(cluster, cuts, overload, &watched);
    watch.kill()?;
    watch.wait()?;
    figures
}

fn measure_watched(
    cluster: &mut Cluster,
    cuts: usize,
    overload: Duration,
    watched: &Path,
) -> Result<Value> {
    spin(overload)?;
    cluster.settle()?;
    let mistaken = deaths(&fs::read(watched)?);
    for cut in 0..cuts {
        let plan = Plan {
            kind: Kind::Power,
            node: cut % NODES,
            form: 0,
            replaces: false,
        };
        faults::run(cluster, plan)?;
        cluster.settle()?;
    }
    ensure!(
        deaths(&fs::read(watched)?) >= mistaken + cuts,
        "the watch of nodes did not show every power cut, so its count means nothing"
    );
    let (history, mut failed, mut full) = (&cluster.history, Vec::new(), Vec::new());
    for fault in &history.faults {
        let after = |moment| between(fault.from, moment).as_secs_f64() * 1e3;
        failed.push(history.last_failure(fault).map_or(0.0, |it| after(it.at)));
        let gone = format!("@{}", fault.node);
        let whole = history.answered_by(fault, NODES, |pod| pod.ends_with(&gone));
        let whole = whole.with_context(|| format!("no spare pod answered within {FAULT:?}"))?;
        full.push(after(whole));
    }
    Ok(json!({"lastFailure": failed, "fullReplicas": full, "takenForDead": [mistaken]}))
}

fn spin(time: Duration) -> Result<()> {
    let threads = std::thread::available_parallelism()?.get() * OVERLOAD_THREADS;
    let since = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| while since.elapsed() < time {});
        }
    });
    Ok(())
}

/// How often a node became suspected or not ready in the output of a watch.
fn deaths(watched: &[u8]) -> usize {
    let (mut dead, mut count) = (BTreeSet::new(), 0);
    let nodes = serde_json::Deserializer::from_slice(watched).into_iter::<Value>();
    for node in nodes.map_while(Result::ok) {
        let name = node["metadata"]["name"].to_string();
        if has_condition(&node, "Ready") && !has_condition(&node, "Suspected") {
            dead.remove(&name);
        } else {
            count += usize::from(dead.insert(name));
        }
    }
    count
}
