//! What must hold whatever people do. It knows each write that a pod has made, and each word of a person.

use super::facts::{Facts, claims_of, condition, is_deleted, namespace_of, node_of, uid};
use super::objects::DATABASES;
use crate::storage::{Site, text};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// A pod that the scheduler has refused for so long is not just about to be tried again. A change of
/// leader fits into it.
const REFUSAL: Duration = Duration::from_secs(6);

/// A change this shortly before an answer may have come after the last look of the server.
const RACE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct Judge {
    pub now: Duration,
    pub facts: Arc<Facts>,
    /// The number of the last write.
    last_row: u64,
    /// The last write to each PVC.
    newest: BTreeMap<String, u64>,
    /// How often people have asked for other data in each namespace.
    rewinds: BTreeMap<String, usize>,
    /// How often a pod has found other data in each PVC than its predecessor left.
    rewound: BTreeMap<String, usize>,
    /// The volumes, nodes and namespaces whose data a person has given up.
    discarded: BTreeSet<String>,
    discarded_rows: BTreeSet<u64>,
    /// When a person last did something to a node or a namespace that may keep a pod from running.
    disturbed: BTreeMap<String, Duration>,
    promises: BTreeMap<String, Promise>,
    found: Vec<String>,
    /// Whether every database has written, and a backup has had them.
    pub has_begun: bool,
}

/// A command has succeeded, so the pod of a namespace must be able to run.
#[derive(Debug)]
struct Promise {
    command: String,
    began: Duration,
    ended: Duration,
    refused_since: Option<Duration>,
}

impl Judge {
    pub fn allow_rewind(&mut self, namespace: &str) {
        *self.rewinds.entry(namespace.into()).or_default() += 1;
    }

    pub fn discard(&mut self, subject: &str) {
        self.discarded.insert(subject.into());
    }

    pub fn disturb(&mut self, subject: &str) {
        self.disturbed.insert(subject.into(), self.now);
    }

    pub fn promise(&mut self, namespace: &str, command: &str, began: Duration) {
        let promise = Promise {
            command: command.into(),
            began,
            ended: self.now,
            refused_since: None,
        };
        self.promises.insert(namespace.into(), promise);
    }

    /// A pod opens a volume.
    pub fn mount(&mut self, site: &mut Site, claim: &str, name: &str) {
        let mut others = site.volumes.iter();
        if let Some((other, _)) = others.find(|(_, it)| it.is_mounted && it.claim == claim) {
            self.found.push(format!(
                "one writer: a pod opens {name} of {claim} while another has {other}"
            ));
        }
        let Some(volume) = site.volumes.get_mut(name) else {
            return;
        };
        (volume.is_mounted, volume.seal, volume.claim) = (true, None, claim.into());
        if self
            .newest
            .get(claim)
            .is_some_and(|row| !volume.rows.contains(row))
        {
            let count = self.rewound.entry(claim.into()).or_default();
            *count += 1;
            if Some(&*count) > self.rewinds.get(namespace_of(claim)) {
                self.found.push(format!("newest data: {claim} has {name} without its last write, and nobody asked for that"));
            }
        }
    }

    pub fn write(&mut self, site: &mut Site, name: &str) {
        if let Some(volume) = site.volumes.get_mut(name) {
            self.last_row += 1;
            volume.rows.insert(self.last_row);
            self.newest.insert(volume.claim.clone(), self.last_row);
        }
    }

    /// A node deletes a volume.
    pub fn erase(&mut self, site: &mut Site, name: &str) {
        if self.is_needed(site, name) {
            self.found.push(format!(
                "newest data: volume {name} is erased with the only copy of its last write"
            ));
        }
        let Some(volume) = site.volumes.remove(name) else {
            return;
        };
        // Whoever gives a copy up gives up the source of its move too.
        if [name, &volume.node]
            .iter()
            .any(|it| self.discarded.contains(*it))
        {
            self.discarded_rows.extend(volume.rows);
        }
    }

    /// A drain that moves volumes is done. `before` is from before its last step, and `held` the
    /// volumes of deleted PVCs that its check found in use.
    pub fn drained(&mut self, site: &Site, node: &str, before: &Facts, held: &[String]) {
        let unchanged = before
            .claims
            .iter()
            .filter(|(path, it)| self.facts.claims.get(*path) == Some(it) && !is_deleted(it));
        let bound = unchanged.filter_map(|(path, _)| before.bound(path));
        let held = held.iter().map(String::as_str);
        let held = Vec::from_iter(held.filter(|it| self.is_needed(site, it)));
        for name in bound.chain(held) {
            if before
                .volumes
                .get(name)
                .is_some_and(|it| node_of(it) == node)
            {
                self.found.push(format!(
                    "nothing is left: node {node} is drained, and has the data of volume {name}"
                ));
            }
        }
    }

    /// What is wrong since the last look.
    pub fn look(&mut self, site: &Site) -> Vec<String> {
        let facts = self.facts.clone();
        let has_written = |name: &str| self.newest.keys().any(|it| namespace_of(it) == name);
        self.has_begun = self.has_begun
            || (DATABASES.iter().all(|it| has_written(it.0))
                && facts
                    .view
                    .list("backups.pontoon", None)
                    .any(|it| has_copies(&it.json)));
        for name in site
            .volumes
            .keys()
            .filter(|it| !facts.volumes.contains_key(*it))
        {
            if self.is_needed(site, name) {
                self.found.push(format!("newest data: the cluster has forgotten volume {name}, with the only copy of its last write"));
            }
        }
        for (namespace, mut promise) in std::mem::take(&mut self.promises) {
            let pod = facts
                .pods
                .get(&format!("{namespace}/db-0"))
                .unwrap_or(&Value::Null);
            let claims = claims_of(pod);
            let volumes: Option<Vec<&str>> = claims.iter().map(|it| facts.bound(it)).collect();
            let nodes = volumes
                .iter()
                .flatten()
                .filter_map(|it| facts.volumes.get(*it))
                .map(node_of);
            let is_since = |subject: &str, time: Duration| {
                self.disturbed
                    .get(subject)
                    .is_some_and(|it| *it + RACE >= time)
            };
            let is_void = is_since(&namespace, promise.began)
                || nodes
                    .clone()
                    .any(|it| is_since(it, promise.ended) || site.off.contains(it));
            if is_void || (pod["spec"]["nodeName"].is_string() && !is_deleted(pod)) {
                continue;
            }
            let is_refused =
                volumes.is_some() && condition(pod, "PodScheduled")["reason"] == "Unschedulable";
            promise.refused_since = is_refused.then(|| promise.refused_since.unwrap_or(self.now));
            if promise
                .refused_since
                .is_some_and(|it| self.now > it + REFUSAL)
            {
                let why = text(&condition(pod, "PodScheduled")["message"]);
                if why.contains("Insufficient") || why.contains("unschedulable") {
                    self.found.push(format!(
                        "the pod can run: {} has succeeded, but pod {} of {namespace} waits: {why}",
                        promise.command,
                        uid(pod)
                    ));
                }
            }
            self.promises.insert(namespace, promise);
        }
        std::mem::take(&mut self.found)
    }

    /// The operations that run, and what they would leave behind.
    pub fn unfinished(&self) -> Vec<String> {
        let facts = &self.facts;
        let running = facts
            .operations
            .iter()
            .filter(|(_, it)| it["stage"] != "done" && it["stage"] != "givenUp");
        let running = running.map(|(path, it)| {
            format!(
                "{} of {path} at {}: {} {}",
                it["purpose"], it["stage"], it["waiting"], it["error"]
            )
        });
        let stopped = facts
            .claims
            .iter()
            .filter(|(_, it)| !condition(it, "Moving").is_null());
        let unbound = facts.claims.iter().filter(|(path, claim)| {
            let volume = facts.volumes.get(text(&claim["spec"]["volumeName"]));
            // Nothing binds a PVC that is being deleted.
            facts.bound(path).is_none()
                && !is_deleted(claim)
                && volume.is_some_and(|it| {
                    it["spec"]["claimRef"]["uid"] == uid(claim)
                        && facts.nodes.contains_key(node_of(it))
                })
        });
        let claims = stopped
            .chain(unbound)
            .map(|(path, it)| format!("PVC {path}: {}", it["status"]));
        let copies = facts.volumes.iter().filter(|(_, it)| {
            it["spec"]["claimRef"]["uid"].is_null() && facts.nodes.contains_key(node_of(it))
        });
        running
            .chain(claims)
            .chain(copies.map(|(name, _)| format!("the copy {name}")))
            .collect()
    }

    /// Whether a volume has a write that no other of the cluster has, and that nobody has given up.
    fn is_needed(&self, site: &Site, name: &str) -> bool {
        let Some(volume) = site.volumes.get(name).filter(|it| !it.claim.is_empty()) else {
            return false;
        };
        let subjects = [name, volume.node.as_str(), namespace_of(&volume.claim)];
        let has_row = |row: &u64| {
            let mut others = site.volumes.iter().filter(|(other, _)| *other != name);
            others.any(|(other, it)| {
                // Whoever gives a node up gives the unverified copies of its volumes up too.
                it.rows.contains(row)
                    && (self.facts.volumes.contains_key(other) || self.discarded.contains(&it.node))
            })
        };
        !subjects.iter().any(|it| self.discarded.contains(*it))
            && volume
                .rows
                .last()
                .is_some_and(|row| !has_row(row) && !self.discarded_rows.contains(row))
    }
}

fn has_copies(backup: &[u8]) -> bool {
    serde_json::from_slice::<Value>(backup)
        .is_ok_and(|it| it["record"]["copied"].as_u64() > Some(2))
}
