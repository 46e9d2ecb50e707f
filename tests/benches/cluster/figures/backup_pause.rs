//! How long a backup stops a busy PostgreSQL of 1 GB, on each storage class.
//!
//! Two clients commit without rest. Their longest gap between two commits is measured during each
//! backup, and then for the same time without one.

use crate::figures::Effort;
use crate::report::{Figure, Report};
use crate::samples::Samples;
use anyhow::{Result, ensure};
use pontoon_tests::{Cluster, Database, Workload, binary, reported_pause};
use std::thread::sleep;
use std::time::Instant;

const AIM_MILLISECONDS: f64 = 1_000.0;
/// No probe ends a measurement.
const PROBE_SECONDS: u32 = 120;

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let (workload, size) = match effort.scale < Effort::FULL.scale {
        true => (Workload::Postgres, "10 MB"),
        false => (Workload::LargePostgres, "1 GB"),
    };
    for class in Database::CLASSES {
        let [reported, during, without, whole] = back_up(effort, workload, class)?;
        let figure = |what: &str, samples: Samples| {
            let name = format!("busy PostgreSQL of {size} on {class}: {what}");
            Figure::times(name, samples)
        };
        report.add(&figure("reported pause", reported).aim(AIM_MILLISECONDS));
        report.add(&figure("longest gap between commits", during).aim(AIM_MILLISECONDS));
        report.add(&figure("longest gap without a backup", without));
        report.add(&figure("whole backup", whole));
    }
    Ok(())
}

fn back_up(effort: Effort, workload: Workload, class: &str) -> Result<[Samples; 4]> {
    let cluster = Cluster::start();
    let pontoon = |words: &str| {
        let output = cluster.pontoon(words.split(' '));
        ensure!(
            output.code == 0,
            "{words}: {}{}",
            output.stdout,
            output.stderr
        );
        anyhow::Ok(output.stdout)
    };
    let home = cluster.directory();
    pontoon(&format!("backup target {}", home.join("target").display()))?;
    pontoon("backup now --wait")?;
    let database = Database::new(home, workload, class);
    let manifest = database.manifest(None, PROBE_SECONDS);
    let _ = cluster.call(binary(), ["apply", "-f", "-"], &manifest).ok();
    database.await_commits_after([0, 0]);
    sleep(effort.warm_up);
    let gap_after = |before| {
        database.await_commits_after(database.commits());
        database.longest_gap_after(before)
    };
    let mut samples: [Samples; 4] = Default::default();
    let [reported, during, without, whole] = &mut samples;
    for _ in 0..effort.repetitions {
        let (before, began) = (database.commits(), Instant::now());
        pontoon("backup now --wait")?;
        let took = began.elapsed();
        whole.add_duration(took);
        during.add_duration(gap_after(before));
        reported.add_duration(reported_pause(&pontoon("backup list latest -o json")?));
        let before = database.commits();
        sleep(took);
        without.add_duration(gap_after(before));
    }
    ensure!(
        database.starts() == 1,
        "it has restarted: {}",
        database.log("live")
    );
    Ok(samples)
}
