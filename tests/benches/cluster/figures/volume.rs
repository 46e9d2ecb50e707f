//! How fast a local volume takes writes, beside the disk that its image is on.

mod databases;

use super::Effort;
use crate::report::{Figure, Report, number};
use crate::samples::Samples;
use crate::server::{Mode, Server};
use anyhow::{Result, ensure};
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Instant;

/// Of the disk's rate.
const AIM: f64 = 0.8;

const MANIFEST: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: holder}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - {name: main, image: host, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /mnt}]}
";

/// Appends to a new file.
struct Load {
    name: &'static str,
    write_bytes: usize,
    writes: usize,
    syncs_each: bool,
}

const LOADS: [Load; 2] = [
    Load {
        name: "MiB written, with one fsync at the end",
        write_bytes: 1 << 20,
        writes: 640,
        syncs_each: false,
    },
    Load {
        name: "appends of 8 KiB, each with fdatasync",
        write_bytes: 8 << 10,
        writes: 2_000,
        syncs_each: true,
    },
];

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let server = Server::start(Mode::Dev).await?;
    let measured = compare(&server, effort, report);
    let removed = server.pontoon("delete -f volume.yaml");
    server.stop().and(measured).and(removed.map(drop))
}

fn compare(server: &Server, effort: Effort, report: &mut Report) -> Result<()> {
    let place = server.home();
    fs::write(place.join("volume.yaml"), MANIFEST)?;
    server.pontoon("apply --wait -f volume.yaml")?;
    let annotation = "{.items[0].metadata.annotations.pontoon/directory}";
    let volume = server.pontoon(&format!("get pv -o jsonpath={annotation}"))?;
    let volume = Path::new(volume.trim());
    ensure!(
        volume.metadata()?.dev() != place.metadata()?.dev(),
        "the volume is a plain directory"
    );
    let mut both = |name: &str, rate: &dyn Fn(&Path) -> Result<f64>| {
        let (mut bare, mut own) = (Samples::default(), Samples::default());
        // In turns, so that a disk that changes its pace changes both.
        for _ in 0..effort.repetitions * 2 - 1 {
            bare.add(rate(place)?);
            own.add(rate(volume)?);
        }
        let peer = bare.median();
        let share = format!("{} % of the bare disk", number(own.median() / peer * 100.0));
        report.add(&Figure::rates(format!("bare disk: {name}"), bare));
        let figure = Figure::rates(format!("volume: {name}"), own).aim(peer * AIM);
        report.add(&figure.peer(share).against("a plain directory", peer));
        anyhow::Ok(())
    };
    for load in &LOADS {
        both(load.name, &|directory| load.rate(directory, effort))?;
    }
    both("SQLite's commits", &|it| databases::sqlite(it, effort))?;
    both("pgbench's transactions, 4 clients", &|it| {
        databases::pgbench(it, effort)
    })
}

impl Load {
    /// Writes in a second.
    fn rate(&self, directory: &Path, effort: Effort) -> Result<f64> {
        let (path, bytes) = (directory.join("written"), vec![7; self.write_bytes]);
        let (mut file, writes) = (File::create(&path)?, effort.of(self.writes));
        let begun = Instant::now();
        for _ in 0..writes {
            file.write_all(&bytes)?;
            if self.syncs_each {
                file.sync_data()?;
            }
        }
        file.sync_all()?;
        let rate = writes as f64 / begun.elapsed().as_secs_f64();
        drop(file);
        fs::remove_file(path)?;
        // The removal must not fall into the next measurement.
        File::open(directory)?.sync_all()?;
        Ok(rate)
    }
}
