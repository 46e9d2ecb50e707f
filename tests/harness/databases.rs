//! PostgreSQL and SQLite under writes, and the checks of their restored copies.
//!
//! Their pods run `testdata/backups/databases.py`. It reports through files, so a test sees the
//! writers also while no agent or server runs.

use crate::{NetworkNamespace, testdata};
use pontoon_fixtures::eventually_within;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Filling a large database takes long on a busy machine.
const PATIENCE: Duration = Duration::from_secs(300);
/// Debian's, which has SQLite.
const PYTHON: &str = "/usr/bin/python3";
const SCRIPT: &str = "backups/databases.py";

/// What a pod runs. Each has two writers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// 10 MB with throttled writers, two checkpoints a second, and the WAL on a second PVC.
    Postgres,
    /// 1 GB with writers that never rest, and the WAL on a second PVC.
    LargePostgres,
    /// One database with a WAL and one with a rollback journal.
    Sqlite,
}

/// A StatefulSet with its PVCs. It writes in the namespace `live`, and checks its data in `restored`.
#[derive(Debug)]
pub struct Database {
    /// The name of the StatefulSet. A PVC has this name, a hyphen and the name of its volume.
    pub name: String,
    workload: Workload,
    class: String,
    reports: PathBuf,
}

/// The number of acknowledged commits of each writer.
pub type Commits = [u64; 2];

impl Workload {
    const fn engine_and_size(self) -> [&'static str; 2] {
        match self {
            Self::Postgres => ["postgres", "small"],
            Self::LargePostgres => ["postgres", "large"],
            Self::Sqlite => ["sqlite", "small"],
        }
    }
}

impl Database {
    /// The built-in storage classes.
    pub const CLASSES: [&str; 2] = ["pontoon-local", "pontoon-directory"];

    /// Makes a place for its reports in the cluster's directory, and starts nothing.
    ///
    /// # Panics
    /// When PostgreSQL is not installed.
    #[must_use]
    pub fn new(directory: &Path, workload: Workload, class: &str) -> Self {
        let mut versions = fs::read_dir("/usr/lib/postgresql")
            .into_iter()
            .flatten()
            .flatten();
        assert!(
            versions.any(|it| it.path().join("bin/initdb").exists()),
            "install Debian's postgresql: `make packages`"
        );
        let name = format!("{}-{class}", workload.engine_and_size()[0]);
        let reports = directory.join(&name);
        fs::create_dir(&reports).expect("the directory is ours");
        fs::copy(testdata(SCRIPT), reports.join("databases.py")).expect("the directory is ours");
        Self {
            name,
            workload,
            class: class.to_owned(),
            reports,
        }
    }

    /// The name and the size of each volume.
    #[must_use]
    pub const fn volumes(&self) -> &'static [(&'static str, &'static str)] {
        match self.workload {
            Workload::Postgres => &[("data", "64Mi"), ("wal", "48Mi")],
            Workload::LargePostgres => &[("data", "2Gi"), ("wal", "2Gi")],
            Workload::Sqlite => &[("data", "32Mi")],
        }
    }

    /// One liveness probe that takes longer than `probe_seconds` restarts the pod.
    #[must_use]
    pub fn manifest(&self, freeze_timeout: Option<&str>, probe_seconds: u32) -> String {
        let mut objects =
            vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "live"}})];
        let mut volumes = vec![json!({"name": "reports", "hostPath": {"path": self.reports}})];
        let mut mounts = vec![json!({"name": "reports", "mountPath": "/reports"})];
        for (volume, size) in self.volumes() {
            let claim = format!("{}-{volume}", self.name);
            volumes.push(json!({"name": volume, "persistentVolumeClaim": {"claimName": claim}}));
            mounts.push(json!({"name": volume, "mountPath": format!("/{volume}")}));
            objects.push(json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"name": claim, "namespace": "live"},
                "spec": {
                    "storageClassName": self.class, "accessModes": ["ReadWriteOnce"],
                    "resources": {"requests": {"storage": size}},
                },
            }));
        }
        let probe = |failures: u64| {
            json!({
                "httpGet": {"path": "/", "port": 8080},
                "periodSeconds": 1, "timeoutSeconds": probe_seconds, "failureThreshold": failures,
            })
        };
        let [engine, size] = self.workload.engine_and_size();
        let container = json!({
            "name": "main", "image": "host", "volumeMounts": mounts,
            "command": [PYTHON, "/reports/databases.py", "$(NAMESPACE)", engine, size, "/", "/reports"],
            "env": [{"name": "NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}],
            "resources": {"requests": {"cpu": "100m"}},
            "startupProbe": probe(PATIENCE.as_secs()), "livenessProbe": probe(1),
        });
        let mut template = json!({
            "metadata": {"labels": {"app": self.name}},
            "spec": {"terminationGracePeriodSeconds": 1, "volumes": volumes, "containers": [container]},
        });
        if let Some(timeout) = freeze_timeout {
            template["metadata"]["annotations"] = json!({"backup.pontoon/freeze-timeout": timeout});
        }
        objects.push(json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {"name": self.name, "namespace": "live"},
            "spec": {"selector": {"matchLabels": {"app": self.name}}, "template": template},
        }));
        json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()
    }

    /// The commits so far.
    #[must_use]
    pub fn commits(&self) -> Commits {
        [0, 1].map(|writer| {
            let log = self.report(&format!("{writer}.commits"));
            newest_first(&log).next().map_or(0, |(number, _)| number)
        })
    }

    /// Waits until each writer has begun and committed another transaction.
    #[track_caller]
    pub fn await_commits_after(&self, before: Commits) {
        eventually_within(PATIENCE, &format!("{} commits", self.name), || {
            let now = self.commits();
            let has_more = now
                .iter()
                .zip(before)
                .all(|(now, before)| *now > before + 1);
            has_more.then_some(()).ok_or_else(|| self.log("live"))
        });
    }

    /// The longest time that a writer has taken from one commit to the next.
    #[must_use]
    pub fn longest_gap_after(&self, before: Commits) -> Duration {
        let [first, second] = [0_usize, 1].map(|writer| {
            let log = self.report(&format!("{writer}.commits"));
            let newer = newest_first(&log).take_while(|(number, _)| *number > before[writer]);
            newer.map(|(_, gap)| gap).max().unwrap_or_default()
        });
        first.max(second)
    }

    /// How often the writing container has started, also in another pod.
    #[must_use]
    pub fn starts(&self) -> usize {
        self.report("starts").lines().count()
    }

    /// Later checks fail for a copy that lacks one of these commits.
    pub fn require(&self, commits: Commits) {
        for (writer, count) in commits.iter().enumerate() {
            let path = self.reports.join(format!("{writer}.required"));
            fs::write(path, count.to_string()).expect("the directory is ours");
        }
        self.forget_verdict();
    }

    /// Waits for the check by the pod in the namespace `restored`.
    ///
    /// # Errors
    /// What is wrong with the copy.
    pub fn check_restored(&self) -> Result<(), String> {
        self.verdict("restored")
    }

    /// Checks a directory that has a copy of each volume under its name.
    ///
    /// # Errors
    /// What is wrong with the copy.
    pub fn check_files(&self, network: &NetworkNamespace, volumes: &Path) -> Result<(), String> {
        self.forget_verdict();
        let mut command = network.command(PYTHON);
        command
            .arg(testdata(SCRIPT))
            .arg("check")
            .args(self.workload.engine_and_size());
        let status = command.arg(volumes).arg(&self.reports).status();
        assert!(status.is_ok_and(|it| it.success()), "{}", self.log("check"));
        self.verdict("check")
    }

    /// The end of what the script has written in a mode.
    #[must_use]
    pub fn log(&self, mode: &str) -> String {
        pontoon_launcher::tail(&self.report(&format!("{mode}.log")), 12)
    }

    fn verdict(&self, mode: &str) -> Result<(), String> {
        let verdict = eventually_within(PATIENCE, &format!("{} is checked", self.name), || {
            fs::read_to_string(self.reports.join("verdict")).map_err(|_| self.log(mode))
        });
        match verdict.as_str() {
            "ok" => Ok(()),
            _ => Err(format!("{}: {verdict}\n{}", self.name, self.log(mode))),
        }
    }

    fn forget_verdict(&self) {
        let _ = fs::remove_file(self.reports.join("verdict"));
    }

    fn report(&self, name: &str) -> String {
        fs::read_to_string(self.reports.join(name)).unwrap_or_default()
    }
}

/// The longest pause in the output of `pontoon backup list ID -o json`.
///
/// # Panics
/// When the text is not such a listing.
#[must_use]
pub fn reported_pause(listing: &str) -> Duration {
    let listing: Value = serde_json::from_str(listing).expect("the listing is JSON");
    let volumes = listing["volumes"].as_array().into_iter().flatten();
    let longest = volumes.filter_map(|it| it["pauseMicros"].as_u64()).max();
    Duration::from_micros(longest.expect("the listing has volumes with pauses"))
}

/// The number of each commit in a writer's log, and the gap before it.
fn newest_first(log: &str) -> impl Iterator<Item = (u64, Duration)> {
    // The writer may be in the middle of the last line.
    log.rsplit('\n').skip(1).filter_map(|line| {
        let (number, gap) = line.split_once(' ')?;
        Some((
            number.parse().ok()?,
            Duration::from_micros(gap.parse().ok()?),
        ))
    })
}
