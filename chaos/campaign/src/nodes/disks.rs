//! Fills and cuts the disks under volumes, while a pod on each node writes to one.
//!
//! Each node has its data directory on ext4 in a file of its own. A run fails when the verdict of
//! [`pontoon_history::durability`] is not "valid", or when a pod does not write again after a fault.

pub(crate) mod writer;

use crate::cluster::Cluster;
use crate::journal::{between, now};
use crate::limits::{DISK_BYTES, FULL_DISK, NODES};
use anyhow::{Result, ensure};
use pontoon_campaign::check_released;
use pontoon_history::durability::{History, Observation};
use pontoon_history::{Moment, Verdict};
use pontoon_launcher::run;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _, seq::SliceRandom as _};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// The file of a node with its disk.
pub(crate) const DISK: &str = "disk";
/// The file of a node with what its writer has seen.
const WRITES: &str = "writes";

/// Takes what is free at once, and the last blocks one by one. Gives the blocks that are left.
const FILL: &str = r#"
fallocate --length "$(($(stat -f -c '%a * %S' "$0") * 99 / 100))" "$0/filler"
for round in 1 2; do cat /dev/zero >>"$0/filler" 2>/dev/null; sync "$0/filler"; done
stat -f -c %a "$0"
"#;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Another program fills the disk for a while.
    Fill,
    /// The disk drops all that was not synced, and the machine loses power.
    Cut,
    /// The same while the disk is full.
    FillAndCut,
}

/// What was seen of each node's volume.
#[derive(Debug, Default)]
pub(crate) struct Volumes {
    histories: [History; NODES],
    /// When the last fault ended.
    calm: Option<Moment>,
}

impl Volumes {
    /// Each round has every fault once. The first round is always completed.
    pub(crate) fn inject(
        &mut self,
        cluster: &mut Cluster,
        seed: u64,
        time: Duration,
    ) -> Result<()> {
        start(cluster)?;
        self.settle(cluster)?;
        let (mut random, since) = (SmallRng::seed_from_u64(seed), Instant::now());
        for round in 0.. {
            let mut faults = [Fault::Fill, Fault::Cut, Fault::FillAndCut];
            faults.shuffle(&mut random);
            for fault in faults {
                if round > 0 && since.elapsed() >= time {
                    return Ok(());
                }
                let node = random.random_range(0..NODES);
                let (from, lost) = (now(), self.histories[node].lost());
                self.break_disk(cluster, fault, node)?;
                let settled = self.settle(cluster);
                println!(
                    "{from} {fault:?} n{}: {} writes were dropped, next fault {:.1} s",
                    node + 1,
                    self.histories[node].lost() - lost,
                    between(from, now()).as_secs_f64()
                );
                settled?;
            }
        }
        Ok(())
    }

    fn break_disk(&mut self, cluster: &mut Cluster, fault: Fault, node: usize) -> Result<()> {
        let data = cluster.hosts[node].file("data").display().to_string();
        if matches!(fault, Fault::Fill | Fault::FillAndCut) {
            let left = cluster.hosts[node].enter(&["sh", "-c", FILL, &data])?;
            ensure!(left.trim().parse::<u64>()? < 64, "{left} blocks are left");
            std::thread::sleep(FULL_DISK);
        }
        if matches!(fault, Fault::Cut | Fault::FillAndCut) {
            let (host, from) = (&mut cluster.hosts[node], now());
            // Without -f the journal is not written either.
            host.enter(&["xfs_io", "-x", "-c", "shutdown", &data])?;
            host.cut_power(&cluster.ground)?;
            self.histories[node].cuts.push((from, now()));
            let disk = host.file(DISK);
            cluster.eventually("the kernel lets go of the disk", |_| check_released(&disk))?;
            cluster.boot(node)?;
        }
        cluster.eventually("the disk has room again", |cluster| {
            let script = r#"mountpoint -q "$0" && rm -f "$0/filler""#;
            cluster.hosts[node].enter(&["sh", "-c", script, &data])
        })?;
        Ok(())
    }

    /// Waits until each pod syncs again, and has read back all that it wrote before.
    fn settle(&mut self, cluster: &mut Cluster) -> Result<()> {
        let calm = *self.calm.insert(now());
        cluster.eventually("the volumes work", |cluster| {
            for (history, host) in self.histories.iter_mut().zip(&cluster.hosts) {
                history.observations = writer::read(&host.file(WRITES))?;
                let mut since = history.observations.iter().filter(|it| it.0 > calm);
                let works = since.any(|it| it.2 == Observation::Synced);
                ensure!(works, "the pod on {} does not write", host.name());
                let unread = history.unread(calm);
                ensure!(unread == 0, "{} has {unread} writes to read", host.name());
            }
            Ok(())
        })
    }

    /// Prints the counts, copies the evidence, and judges it.
    pub(crate) fn check(&self, cluster: &Cluster, folder: &Path) -> Result<Verdict> {
        let mut verdict = Verdict::Valid;
        for (history, host) in self.histories.iter().zip(&cluster.hosts) {
            let count = |kind| {
                history
                    .observations
                    .iter()
                    .filter(|it| it.2 == kind)
                    .count()
            };
            println!(
                "{}: {} writes were synced, {} only returned, {} failed, {} were read back",
                host.name(),
                count(Observation::Synced),
                count(Observation::Written),
                count(Observation::Failed),
                count(Observation::Intact)
            );
            let writes = fs::read(host.file(WRITES)).unwrap_or_default();
            fs::write(folder.join(format!("{}.writes", host.name())), writes)?;
            verdict = verdict.and(history.check(self.calm.unwrap_or_else(now)));
        }
        if self.histories.iter().all(|history| history.lost() == 0) {
            let why = "no cut dropped a write that was not synced".to_owned();
            verdict = verdict.and(Verdict::Unknown(why));
        }
        Ok(verdict)
    }
}

fn start(cluster: &mut Cluster) -> Result<()> {
    let mut items = Vec::new();
    for host in &cluster.hosts[..NODES] {
        fs::create_dir(host.file("data"))?;
        fs::File::create(host.file(DISK))?.set_len(DISK_BYTES)?;
        run(Command::new("mkfs.ext4")
            .args(["-q", "-m", "0", "-b", "4096"])
            .arg(host.file(DISK)))?;
        items.push(workload(host.name(), &host.file(WRITES))?);
    }
    cluster.join()?;
    cluster.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}))
}

/// It is critical, because a node evicts other pods when its disk is full.
fn workload(node: &str, writes: &Path) -> Result<Value> {
    let container = json!({
        "name": "writer", "image": "host",
        "command": [std::env::current_exe()?, "write-volume", "/data", writes],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    let pod = json!({
        "containers": [container],
        "nodeSelector": {"kubernetes.io/hostname": node},
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "automountServiceAccountToken": false,
    });
    let claim = json!({"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}},
    }});
    Ok(json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": node, "namespace": "kube-system"},
        "spec": {
            "selector": {"matchLabels": {"app": node}},
            "template": {"metadata": {"labels": {"app": node}}, "spec": pod},
            "volumeClaimTemplates": [claim],
        },
    }))
}
