//! A node with a small disk. It runs pods, obeys orders for volumes, and does backup jobs, on facts
//! that may be old.

use super::facts::{Facts, claims_of, condition, is_deleted, node_of, uid};
use super::judge::Judge;
use super::objects;
use crate::storage::{Call as Backup, Server, Site, Volume, text};
use pontoon_backups::internal::Snapshot;
use pontoon_objects::internal::{core_target, key_target};
use pontoon_objects::{Draft, Stop};
use pontoon_state::Key;
use pontoon_volume_control::internal::orders;
use pontoon_wire::internal::node::v1::{BackupJobResult, VolumeOrder, volume_order::Wish};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug)]
pub struct Node {
    name: &'static str,
    space: u64,
    facts: Arc<Facts>,
    /// Those that follow from the facts.
    orders: Vec<VolumeOrder>,
    /// It hears nothing new until then.
    deaf_until: Duration,
    /// The volumes of each pod that runs, by its uid.
    running: BTreeMap<String, Vec<String>>,
    /// When each job that it has begun ends, and its result from then on.
    jobs: BTreeMap<String, (Duration, Option<BackupJobResult>)>,
}

/// What a node asks of a server.
#[derive(Debug)]
pub enum Call {
    /// A node and its disk space.
    Register(&'static str, u64),
    /// The pod with this uid is ready.
    Ready(Key, String),
    /// It has ended.
    Ended(Key, String),
    Done(&'static str, VolumeOrder),
    /// As an agent of 0.3.0 does for the sake of another volume.
    GiveUp(&'static str, Key),
    Backup(Backup),
}

fn volume_key(name: &str) -> Key {
    Key::new("persistentvolumes", "", name)
}

impl Call {
    pub async fn make(self, server: Server) -> anyhow::Result<()> {
        match self {
            Self::Backup(call) => server.answer(call).await,
            call => Ok(server.write(move |draft| call.draft(draft)).await?),
        }
    }

    fn draft(&self, draft: &mut Draft<'_>) -> Result<(), Stop> {
        let (target, status) = match self {
            Self::Register(node, space) if draft.view.find("nodes", "", node).is_none() => {
                return draft
                    .create(&core_target("nodes", "", ""), objects::node(node, *space))
                    .map(drop);
            }
            Self::Register(node, space) => {
                (core_target("nodes", "", node), objects::status(*space))
            }
            Self::Ready(pod, uid) | Self::Ended(pod, uid) => {
                let Some(stored) = draft.view.get(pod).filter(|it| *it.meta.uid == **uid) else {
                    return Ok(());
                };
                if matches!(self, Self::Ended(..)) {
                    draft.remove(stored);
                    return Ok(());
                }
                let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"});
                (
                    key_target(pod),
                    json!({"phase": "Running", "conditions": [ready]}),
                )
            }
            Self::Done(node, order) => {
                return orders::report(draft, node, order, Some("/volume")).map(drop);
            }
            Self::GiveUp(node, key) => {
                return orders::give_up(draft, node, key, "a volume must reserve 1Mi").map(drop);
            }
            Self::Backup(_) => return Ok(()),
        };
        let current = draft.current(&target)?;
        let mut object = current.value.clone();
        object["status"] = status;
        Ok(draft.amend(&target, &current, object).map(drop)?)
    }
}

impl Node {
    pub fn new(name: &'static str, space: u64) -> Self {
        Self {
            name,
            space,
            facts: Arc::default(),
            orders: Vec::new(),
            deaf_until: Duration::ZERO,
            running: BTreeMap::new(),
            jobs: BTreeMap::new(),
        }
    }

    pub fn tick(&mut self, site: &mut Site, judge: &mut Judge, is_healed: bool) -> Vec<Call> {
        if site.off.contains(self.name) {
            self.stop_pods(site, |_| true);
            self.jobs.clear();
            self.deaf_until = Duration::ZERO;
            return Vec::new();
        }
        if judge.now >= self.deaf_until && !Arc::ptr_eq(&self.facts, &judge.facts) {
            self.facts = judge.facts.clone();
            let own = self
                .facts
                .volumes
                .iter()
                .filter(|(_, it)| node_of(it) == self.name);
            let due =
                own.filter_map(|it| orders::order(&self.facts.view, self.name, &volume_key(it.0)));
            self.orders = due.map(|(order, _)| order).collect();
            self.deaf_until = judge.now + site.delay();
        }
        // Somebody has bought disks.
        self.space = if is_healed { 1 << 30 } else { self.space };
        let (facts, mut calls) = (self.facts.clone(), Vec::new());
        let is_current = facts.nodes.get(self.name).is_some_and(|it| {
            condition(it, "Ready")["status"] == "True"
                && it["status"]["capacity"] == objects::status(self.space)["capacity"]
        });
        calls.extend(
            (!is_current && facts.has_target()).then_some(Call::Register(self.name, self.space)),
        );
        self.run_pods(&facts, site, judge, &mut calls);
        for order in &self.orders {
            self.obey(order.clone(), site, judge, &mut calls);
        }
        for (id, job) in &facts.jobs {
            if job["node"] == self.name && job["result"].is_null() && job["memberResult"].is_null()
            {
                self.work(id, job, (site, judge.now), &mut calls);
            }
        }
        calls
    }

    fn stop_pods(&mut self, site: &mut Site, ends: impl Fn(&str) -> bool) {
        for (_, volumes) in self.running.extract_if(.., |uid, _| ends(uid)) {
            for volume in volumes {
                site.volumes
                    .entry(volume)
                    .and_modify(|it| it.is_mounted = false);
            }
        }
    }

    /// A pod writes until it has ended, which takes a while.
    fn run_pods(
        &mut self,
        facts: &Facts,
        site: &mut Site,
        judge: &mut Judge,
        calls: &mut Vec<Call>,
    ) {
        if site.chance().percent(25) {
            self.stop_pods(site, |id| {
                facts
                    .pods
                    .values()
                    .all(|it| uid(it) != id || is_deleted(it))
            });
        }
        for pod in facts
            .pods
            .values()
            .filter(|it| it["spec"]["nodeName"] == self.name)
        {
            let [namespace, name] = ["namespace", "name"].map(|it| text(&pod["metadata"][it]));
            let (key, id) = (Key::new("pods", namespace, name), uid(pod).to_owned());
            if self.running.contains_key(&id) {
                calls.extend(
                    (condition(pod, "Ready")["status"] != "True").then_some(Call::Ready(key, id)),
                );
            } else if is_deleted(pod) {
                calls.push(Call::Ended(key, id));
            } else if let Some(volumes) = claims_of(pod)
                .iter()
                .map(|it| self.admit(it, site))
                .collect::<Option<Vec<_>>>()
            {
                for (claim, volume) in claims_of(pod).iter().zip(&volumes) {
                    judge.mount(site, claim, volume);
                }
                self.running.insert(id, volumes);
            }
        }
        for volume in self.running.values().flatten() {
            judge.write(site, volume);
        }
    }

    /// The volume of a PVC, if a pod may open it. `moves.proto` has the rule of the seal.
    fn admit(&self, claim: &str, site: &Site) -> Option<String> {
        let (name, claim) = (self.facts.bound(claim)?, &self.facts.claims[claim]);
        let volume = site.volumes.get(name).filter(|it| it.node == self.name)?;
        let revision: u64 = text(&claim["metadata"]["resourceVersion"]).parse().ok()?;
        let is_sealed = volume
            .seal
            .is_some_and(|it| condition(claim, "Moving")["reason"] == "Stopped" || revision <= it);
        (!is_sealed).then(|| name.into())
    }

    fn obey(&self, order: VolumeOrder, site: &mut Site, judge: &mut Judge, calls: &mut Vec<Call>) {
        let is_done = match order.wish() {
            Wish::Delete
                if site
                    .volumes
                    .get(&order.name)
                    .is_some_and(|it| it.is_mounted) =>
            {
                false
            }
            Wish::Delete => {
                judge.erase(site, &order.name);
                true
            }
            _ => self.reserve(&order.name, order.bytes, site, calls),
        };
        calls.extend(is_done.then_some(Call::Done(self.name, order)));
    }

    /// Makes a volume or enlarges it, if the disk has the space.
    fn reserve(&self, name: &str, bytes: u64, site: &mut Site, calls: &mut Vec<Call>) -> bool {
        let listed = site
            .volumes
            .iter()
            .filter(|(other, _)| *other != name && self.facts.volumes.contains_key(*other));
        let others = Vec::from_iter(listed.filter(|(_, it)| it.node == self.name));
        if others.iter().map(|(_, it)| it.bytes).sum::<u64>() + bytes > self.space {
            let kept = others
                .iter()
                .filter(|(name, _)| self.facts.volumes[*name]["status"]["reason"] == "Kept");
            let asked = kept.filter(|_| site.chance().percent(10));
            calls.extend(asked.map(|(name, _)| Call::GiveUp(self.name, volume_key(name))));
            return false;
        }
        let empty = Volume {
            node: self.name.into(),
            ..Volume::default()
        };
        site.volumes.entry(name.into()).or_insert(empty).bytes = bytes;
        true
    }

    fn work(
        &mut self,
        id: &str,
        job: &Value,
        (site, now): (&mut Site, Duration),
        calls: &mut Vec<Call>,
    ) {
        if job["isBegun"] != true {
            return calls.push(Call::Backup(Backup::Begin(self.name, id.into())));
        }
        let longest = if job["fill"].is_null() { 300 } else { 6_000 };
        let end = self
            .jobs
            .entry(id.into())
            .or_insert((now + site.chance().millis(0, longest), None))
            .0;
        if now >= end && self.jobs[id].1.is_none() {
            let group = job["group"].as_array().into_iter().flatten().map(text);
            let facts = self.facts.clone();
            for member in group.filter(|it| *it != id).chain([id]) {
                let result = facts
                    .jobs
                    .get(member)
                    .map(|job| match job["fill"].is_null() {
                        true => copy(member, job, site, now),
                        false => self.fill(job, site, calls),
                    });
                self.jobs.insert(member.into(), (now, result));
            }
        }
        if let Some(result) = self.jobs[id].1.clone() {
            calls.push(Call::Backup(Backup::Report(
                self.name,
                id.into(),
                Box::new(result),
            )));
        }
    }

    fn fill(&self, job: &Value, site: &mut Site, calls: &mut Vec<Call>) -> BackupJobResult {
        let (name, fill, mut result) = (
            text(&job["volume"]),
            &job["fill"],
            BackupJobResult::default(),
        );
        // The volume that it replaces gives its unused space up.
        site.volumes
            .entry(text(&fill["replaces"]).into())
            .and_modify(|it| it.bytes = 0);
        let is_new = !site.volumes.contains_key(name);
        if !self.reserve(name, fill["bytes"].as_u64().unwrap_or(0), site, calls) {
            result.error = "the disk is full".into();
        } else if is_new {
            let rows = site
                .copies
                .get(text(&fill["snapshot"]))
                .cloned()
                .unwrap_or_default();
            site.volumes
                .entry(name.into())
                .and_modify(|it| it.rows = rows);
        }
        result.directory = "/volume".into();
        result
    }
}

fn copy(id: &str, job: &Value, site: &mut Site, now: Duration) -> BackupJobResult {
    let (name, mut result) = (
        format!("volumes/{}", text(&job["series"])),
        BackupJobResult::default(),
    );
    let new = Snapshot {
        tags: vec![format!("job={id}")],
        ..Snapshot::default()
    };
    let rows = site
        .volumes
        .get(text(&job["volume"]))
        .map(|it| it.rows.clone());
    let added = rows.and_then(|rows| {
        Some((
            site.add((&name, text(&job["masterKey"])), new, BTreeMap::new())
                .ok()?,
            rows,
        ))
    });
    match added {
        Some((snapshot, rows)) => {
            site.copies.insert(snapshot.id.clone(), rows);
            (result.snapshot, result.capture) = (snapshot.id, format!("{now:?}"));
        }
        None => result.error = "the copy failed".into(),
    }
    result
}
