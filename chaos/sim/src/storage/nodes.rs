//! Nodes that run pods on local volumes and do backup jobs. Each acts on facts that may be old.

use super::calls::Call;
use super::facts::{Facts, Table, is_stopped, revision, text};
use super::objects::{self, CLAIMS, PODS};
use super::{Flaw, Site};
use pontoon_backups::internal::Snapshot;
use pontoon_wire::internal::node::v1::BackupJobResult;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The share of copies that are not crash-consistent. Several in a row must be common.
const TORN_PERCENT: u64 = 20;

/// A volume on a node's disk. A copy appears only after its last pass.
#[derive(Debug, Clone, Default)]
pub struct Volume {
    pub node: String,
    /// Its contents: so many writes to this PVC.
    pub claim: String,
    pub writes: u64,
    /// In a run with mistakes: the numbers of these writes, and the disk space that it takes.
    pub rows: BTreeSet<u64>,
    pub bytes: u64,
    pub is_mounted: bool,
    /// No pod opens it with this version of the PVC or an older one.
    pub seal: Option<u64>,
}

#[derive(Debug)]
pub struct Node {
    name: &'static str,
    facts: Arc<Facts>,
    /// It hears nothing new until then.
    deaf_until: Duration,
    /// The volumes of each pod that runs, by its uid.
    running: BTreeMap<String, Vec<String>>,
    /// The jobs that it has done, and when it reports each.
    results: BTreeMap<String, (Duration, BackupJobResult)>,
}

pub fn first_volumes() -> BTreeMap<String, Volume> {
    let volumes = CLAIMS.map(|(name, node)| {
        (
            name.into(),
            Volume {
                node: node.into(),
                claim: name.into(),
                ..Volume::default()
            },
        )
    });
    volumes.into()
}

fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

fn uid(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

impl Node {
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            facts: Arc::default(),
            deaf_until: Duration::ZERO,
            running: BTreeMap::new(),
            results: BTreeMap::new(),
        }
    }

    pub fn running_pods(&self) -> usize {
        self.running.len()
    }

    pub fn tick(&mut self, now: Duration, newest: &Arc<Facts>, site: &mut Site) -> Vec<Call> {
        if now >= self.deaf_until {
            self.facts = newest.clone();
            if site.chance.percent(site.slow_percent) {
                self.deaf_until = now + site.chance.millis(0, 1_000);
            }
        }
        let facts = self.facts.clone();
        let mut calls = self.start_pods(&facts, site);
        self.run_pods(&facts, site);
        for (id, job) in &facts.jobs {
            if job["node"] == self.name && job["result"].is_null() && job["memberResult"].is_null()
            {
                calls.extend(self.work(now, id, job, site));
            }
        }
        for (name, volume) in &facts.volumes {
            if is_deleted(volume) && volume["metadata"]["labels"]["pontoon/node"] == self.name {
                site.volumes.remove(name);
                let deletion = objects::delete("persistentvolumes", volume);
                calls.push(Call::Write(format!("erase volume {name}"), deletion));
            }
        }
        calls
    }

    /// Also confirms the end of pods that do not run.
    fn start_pods(&mut self, facts: &Facts, site: &Site) -> Vec<Call> {
        let mut calls = Vec::new();
        for (name, claims) in PODS {
            let pod = facts.pods.get(name).unwrap_or(&Value::Null);
            if pod["spec"]["nodeName"] != self.name || self.running.contains_key(uid(pod)) {
                continue;
            }
            if is_deleted(pod) {
                let deletion = objects::delete("pods", pod);
                calls.push(Call::Write(format!("end pod {name}"), deletion));
            } else if let Some(volumes) = claims.iter().map(|it| self.admit(it, site)).collect() {
                self.running.insert(uid(pod).into(), volumes);
            }
        }
        calls
    }

    /// The volume of a PVC, if a pod may open it. `moves.proto` has the rule of the seal.
    fn admit(&self, claim: &str, site: &Site) -> Option<String> {
        let (name, claim) = (self.facts.volume_of(claim)?, &self.facts.claims[claim]);
        let volume = site.volumes.get(name)?;
        let is_sealed = (volume.seal).is_some_and(|it| is_stopped(claim) || revision(claim) <= it);
        (volume.node == self.name && !volume.is_mounted && !is_sealed).then(|| name.into())
    }

    /// A pod writes until it has ended, which takes a while. It may also end by itself.
    fn run_pods(&mut self, facts: &Facts, site: &mut Site) {
        self.running.retain(|id, volumes| {
            let is_wanted = facts
                .pods
                .values()
                .any(|it| uid(it) == id && !is_deleted(it));
            let ending_percent = match site.flaw {
                Some(Flaw::IgnoresSeal) => 0,
                _ if is_wanted => site.failing_percent,
                _ => 20,
            };
            let goes_on = !site.chance.percent(ending_percent);
            for name in volumes {
                if let Some(volume) = site.volumes.get_mut(name) {
                    (volume.is_mounted, volume.seal) = (goes_on, None);
                    volume.writes += 1;
                    *site.written.entry(volume.claim.clone()).or_default() += 1;
                }
            }
            goes_on
        });
    }

    fn work(&mut self, now: Duration, id: &str, job: &Value, site: &mut Site) -> Option<Call> {
        if job["isBegun"] != true {
            return Some(Call::Begin(self.name, id.into()));
        }
        if self.results.get(id).is_some_and(|it| now < it.0) {
            return None;
        }
        // An agent that restarts does its job again, and leaves a snapshot that no record knows.
        // Another member of the group may have reported the earlier capture.
        let restarts = site.chance.percent(site.failing_percent * 5);
        if restarts || !self.results.contains_key(id) {
            let group = job["group"].as_array().into_iter().flatten().map(text);
            let mut members: Vec<&str> = group.filter(|it| *it != id).collect();
            if !members.is_empty() {
                site.count("group captured");
            }
            members.push(id);
            // A slow job outlives its backup when the leader's clock jumps meanwhile.
            let is_slow = site.chance.percent(site.slow_percent * 3);
            let end = now + Duration::from_secs(if is_slow { 2 } else { 0 });
            for member in members {
                let result = copy(now, member, &self.facts.jobs[member], site);
                self.results.insert(member.into(), (end, result));
            }
        }
        let (end, result) = self.results[id].clone();
        let report = Call::Report(self.name, id.into(), Box::new(result));
        (now >= end && site.flaw != Some(Flaw::NeverReports)).then_some(report)
    }
}

fn copy(now: Duration, id: &str, job: &Value, site: &mut Site) -> BackupJobResult {
    let name = format!("volumes/{}", text(&job["series"]));
    let new = Snapshot {
        tags: vec![format!("job={id}")],
        ..Snapshot::default()
    };
    let copies = site.volumes.contains_key(text(&job["volume"]))
        && !site.chance.percent(site.failing_percent * 5);
    let added = copies.then(|| site.add((&name, text(&job["masterKey"])), new, Table::new()));
    let mut result = BackupJobResult::default();
    match added {
        Some(Ok(snapshot)) => result.snapshot = snapshot.id,
        _ => result.error = "the copy failed".into(),
    }
    let is_torn = site.chance.percent(TORN_PERCENT);
    if !is_torn {
        site.instants.insert(result.snapshot.clone(), now);
    }
    if is_torn && site.flaw != Some(Flaw::HidesTornCopy) {
        site.count("copy torn");
        result.not_at_one_moment = "files kept changing".into();
    } else {
        result.capture = format!("{now:?}");
    }
    result
}
