//! Backups and a restore of a volume through a cluster, beside `restic` on the same files.
//!
//! Both write to a directory on the same disk, and find the files in the page cache. Pontoon's times
//! are those of its commands, so they include the cluster's objects and the making of the volume.

use crate::figures::Effort;
use crate::report::{Figure, Report, number};
use crate::samples::Samples;
use anyhow::{Context as _, Result};
use pontoon_launcher::{Error, finish, run};
use pontoon_tests::{Cluster, binary};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

/// Together they are 1 GB.
const LARGE_FILES: usize = 10;
const LARGE_BYTES: usize = 80_000_000;
const SMALL_FILES: usize = 4_000;
const SMALL_BYTES: usize = 50_000;

const MANIFEST: &str = r"
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: SIZEM}}}
---
apiVersion: v1
kind: Pod
metadata: {name: user}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - {name: main, image: host, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}
";

const STEPS: [&str; 3] = ["first backup", "backup after 1 % changed", "restore"];

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let mut samples: [(Samples, Samples); 3] = Default::default();
    for _ in 0..effort.repetitions {
        once(effort, &mut samples)?;
    }
    for (step, (ours, restic)) in STEPS.into_iter().zip(samples) {
        let name = format!("volume of {} MB: {step}", effort.of(1_000));
        let figure = Figure::times(name, ours).aim(restic.median());
        report.add(&figure.peer(format!("restic in this run: {}", number(restic.median()))));
    }
    Ok(())
}

fn once(effort: Effort, samples: &mut [(Samples, Samples); 3]) -> Result<()> {
    let cluster = Cluster::start();
    let pontoon = |words: &str| drop(cluster.pontoon(words.split(' ')).ok());
    let home = cluster.directory();
    pontoon(&format!("backup target {}", home.join("target").display()));
    pontoon("backup now --wait");
    let manifest = MANIFEST.replace("SIZE", &(effort.of(1_200) + 100).to_string());
    let _ = cluster.call(binary(), ["apply", "-f", "-"], &manifest).ok();
    pontoon("wait --for=condition=Ready pod/user --timeout=60s");
    let data = volume(&cluster)?;
    let restic = |words: &str| {
        let mut command = Command::new("restic");
        run((command.args(words.split(' ')).current_dir(&data))
            .env("RESTIC_REPOSITORY", home.join("restic"))
            .env("RESTIC_CACHE_DIR", home.join("cache"))
            .env("RESTIC_PASSWORD", "words"))
    };
    let sync = |path: &Path| run(Command::new("sync").arg("--file-system").arg(path));
    let mut both = |step: usize, words: &str, peer: &dyn Fn() -> Result<String, Error>| {
        sync(&data).and(sync(home))?;
        let began = Instant::now();
        peer()?;
        samples[step].1.add_duration(began.elapsed());
        let began = Instant::now();
        pontoon(words);
        samples[step].0.add_duration(began.elapsed());
        anyhow::Ok(())
    };
    write(&data, effort, 100)?;
    both(0, "backup now --wait", &|| {
        restic("init").and_then(|_| restic("backup ."))
    })?;
    write(&data, effort, 1)?;
    both(1, "backup now --wait", &|| restic("backup ."))?;
    let copy = home.join("copy");
    let restore = format!("restore latest --target {}", copy.display());
    // Pontoon's restore is durable when it ends.
    both(2, "restore pvc/data --as copy --yes", &|| {
        restic(&restore).and_then(|_| sync(&copy))
    })
}

/// The directory of the cluster's one volume.
fn volume(cluster: &Cluster) -> Result<PathBuf> {
    let tests = ["-path", "*/volumes/*/mount/data", "-print", "-quit"];
    // Its exit code says nothing: the files of a running cluster come and go.
    let path = finish(Command::new("find").arg(cluster.data_dir()).args(tests), "")?.stdout;
    Ok(path.lines().next().context("no volume is mounted")?.into())
}

/// Writes this share of each large file, and this share of the small ones.
fn write(directory: &Path, effort: Effort, percent: usize) -> Result<()> {
    let write = |path: PathBuf, bytes: usize, at: usize| {
        // It compresses to about a half.
        let mut contents = vec![0; bytes];
        for page in contents.chunks_mut(8_192) {
            let half = page.len() / 2;
            rand::fill(&mut page[..half]);
        }
        fs::create_dir_all(path.parent().context("a file has a directory")?)?;
        let file = (File::options().create(true).write(true).truncate(false)).open(path)?;
        anyhow::Ok(file.write_all_at(&contents, at as u64)?)
    };
    let size = effort.of(LARGE_BYTES);
    for number in 0..LARGE_FILES {
        let bytes = size / 100 * percent;
        write(
            directory.join(format!("large/{number}")),
            bytes,
            (size - bytes) / 2,
        )?;
    }
    for number in (0..effort.of(SMALL_FILES)).step_by(100 / percent) {
        write(
            directory.join(format!("small/{}/{number}", number / 100)),
            SMALL_BYTES,
            0,
        )?;
    }
    Ok(())
}
