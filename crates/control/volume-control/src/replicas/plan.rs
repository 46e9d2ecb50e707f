//! The next transaction for one volume. It is pure, and conditional on the record that it read.

use super::images;
use super::images::{Pull, PullResults};
use super::nodes::{NodeState, is_gone};
use super::workload::{Capacity, Workload};
use super::{finalizers, placement, publish, switchover};
use crate::limits::{REPLICA_POLL, REPLICA_RETRY, RETIRED_REPLICAS};
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use pontoon_api::volume::{self, annotation, local};
use pontoon_objects::internal::Retention;
use pontoon_objects::internal::operation::Operation;
use pontoon_objects::internal::replication::{self, ReplicatedVolume, Unsupported};
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Stop};
use pontoon_replication::internal::{
    Config, Decision, Epoch, FORCE_PRIMARY, ForceError, Goal, Nodes, Phase, REPLICATE, Record,
    Report, SUMMARY, SWITCH_TO, Wait,
};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Object, View};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A restored cluster may lack the record of a volume that has had terms. Its first config must
/// lose against any that a disk knows.
const FIRST_EPOCH: Epoch = Epoch(1);

/// What the task does after the transaction.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) again: Option<Duration>,
    /// Other volumes whose plans depend on this change.
    pub(super) wakes: Vec<String>,
    pub(super) pulls: BTreeSet<Pull>,
    pub(super) promotion: Option<Promotion>,
}

pub(super) struct Promotion {
    pub(super) cause: Cause,
    pub(super) node: String,
    pub(super) event: Option<Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Failover,
    Switchover,
    Forced,
}

/// Why a volume gets no record.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(transparent)]
    Cluster(#[from] Unsupported),
    #[error("the number of replicas must be 2 or 3")]
    Copies,
    #[error("it is a plain directory; `pontoon volume replicate --size` makes it an image")]
    Directory,
    #[error("its node {0} cannot keep replicas")]
    Node(String),
}

/// Why a replica is not promoted by force.
#[derive(Debug, thiserror::Error)]
enum ForceRefusal {
    #[error(
        "node {0} is up and serves the volume. To give up the data there, switch that machine off first"
    )]
    Served(String),
    #[error(transparent)]
    Protocol(#[from] ForceError),
}

/// A record on its way to its next version.
pub(super) struct Step<'a> {
    pub(super) workload: Workload<'a>,
    pub(super) record: ReplicatedVolume,
    /// How many replicas it should have from its next term on.
    pub(super) next_copies: u8,
    pub(super) wait: Option<Wait>,
    pub(super) cause: Option<Cause>,
    /// Changes to the annotations of the PersistentVolume. `None` removes one.
    pub(super) annotations: Vec<(&'static str, Option<String>)>,
    now: i64,
}

pub(super) fn plan(
    draft: &mut Draft<'_>,
    name: &str,
    capacity: &mut Capacity,
    pulls: &PullResults,
) -> Result<Outcome, Stop> {
    let view = draft.view;
    if is_trial(view) {
        return Ok(Outcome::default());
    }
    let object = view.get(&Key::of::<PersistentVolume>("", name));
    let mut known = None;
    if let Some(stored) = view.get(&ReplicatedVolume::key(name)) {
        let record = view.summary::<ReplicatedVolume>(stored)?;
        if object.is_none_or(|it| *it.meta.uid != *record.volume_uid) {
            draft.remove(stored);
            return Ok(Outcome::default());
        }
        known = Some(Arc::unwrap_or_clone(record));
    }
    let Some(object) = object else {
        return Ok(Outcome::default());
    };
    let volume: PersistentVolume = object.content()?;
    let record = match known
        .map(Ok)
        .or_else(|| first_record(view, object, &volume))
    {
        Some(Ok(record)) => record,
        None if annotation(&volume.metadata, SUMMARY).is_none() => return Ok(Outcome::default()),
        other => {
            let refusal = other.and_then(Result::err).map(|it| it.to_string());
            publish::unreplicated(draft, &Current::of(object)?, &volume, refusal)?;
            return Ok(Outcome::default());
        }
    };
    if is_withdrawn(&record, &volume)
        && let Some(stored) = view.get(&ReplicatedVolume::key(name))
    {
        draft.remove(stored);
        publish::withdrawn(
            draft,
            &Current::of(object)?,
            &volume,
            &record.config().primary,
        )?;
        return Ok(Outcome::default());
    }
    let (before, was_degraded) = (record.config().clone(), record.degraded_since.is_some());
    let mut step = Step {
        workload: Workload::of(view, name, &volume),
        record,
        next_copies: before.copies,
        wait: None,
        cause: None,
        annotations: Vec::new(),
        now: draft.request.now.as_second(),
    };
    step.record.is_deleting =
        Retention::of(view, &volume) == Retention::Discarded && step.may_delete();
    if step.record.is_deleting {
        step.retire_secondaries();
    } else {
        step.read_spec();
        step.advance(capacity, pulls);
        step.track_health();
    }
    step.record.save(draft, name);
    publish::replicated(draft, &Current::of(object)?, &step)?;
    if step.has_primary() {
        finalizers::release(draft, &step)?;
    }
    Ok(step.outcome(&before, was_degraded))
}

/// Whether a conversion is no longer wanted, and cannot have begun. After any other failure, the
/// image may be a replica already, or become one at the node's next try.
fn is_withdrawn(record: &ReplicatedVolume, volume: &PersistentVolume) -> bool {
    let config = record.config();
    replication::requested(volume).is_none()
        && config.term == Epoch(0)
        && record.protocol.reports.is_empty()
        && record.imageless.contains(&config.primary)
}

/// `None` if the volume needs none, or not yet.
fn first_record(
    view: &View,
    object: &Object,
    volume: &PersistentVolume,
) -> Option<Result<ReplicatedVolume, Obstacle>> {
    let requested = replication::requested(volume)?;
    let node = object.meta.labels.get(local::NODE)?;
    (local::confirmed(volume).is_some() && !local::is_doomed(volume)).then(|| {
        match replication::check_cluster(view) {
            // No pod can use a restored volume without a record, so it begins degraded.
            Err(Unsupported::TooFewNodes(_))
                if annotation(&volume.metadata, REPLICATE).is_none() => {}
            checked => checked?,
        }
        let copies = replication::copies(requested).ok_or(Obstacle::Copies)?;
        if !replication::enforces_size(volume) {
            return Err(Obstacle::Directory);
        }
        if view
            .get(&Key::of::<Node>("", node))
            .is_none_or(|it| !replication::is_capable(it))
        {
            return Err(Obstacle::Node(node.to_string()));
        }
        // The array has a leg for each requested replica, so a node that joins later gets one.
        let config = Config::first(node, copies, FIRST_EPOCH);
        Ok(ReplicatedVolume::new(&object.meta.uid, config))
    })
}

impl Step<'_> {
    /// How many replicas it should have in this term.
    pub(super) fn copies(&self) -> u8 {
        self.next_copies.min(self.record.config().copies)
    }

    pub(super) fn has_primary(&self) -> bool {
        self.record.protocol.is_verified && self.record.config().phase != Phase::Sealed
    }

    fn fresh_epoch(&self) -> Epoch {
        Epoch(self.workload.view.revision().0)
    }

    /// Deletion raises the epoch, which must not override a newer config on a disk with data.
    fn may_delete(&self) -> bool {
        let record = &self.record;
        let mut known = record.protocol.reports.values().filter_map(Report::config);
        record.is_deleting
            || (record.protocol.is_verified && known.all(|it| it.epoch <= record.config().epoch))
            || record.possible_sources(self.workload.view).is_empty()
    }

    fn read_spec(&mut self) {
        let (view, volume) = (self.workload.view, self.workload.volume);
        self.record.bytes = volume::capacity(volume).units().unsigned_abs();
        if let Some(copies) = replication::requested(volume).and_then(replication::copies) {
            // A current replica counts even if its node has lost the label.
            let is_met = self.record.config().current.len() >= usize::from(copies);
            self.next_copies = if is_met {
                copies
            } else {
                placement::possible_copies(view, copies)
            };
        } else {
            // Otherwise a node would look for the plain image, as after an undo of the conversion.
            self.annotations
                .push((REPLICATE, Some(self.next_copies.to_string())));
            self.record.refusal = Some("a replicated volume must keep 2 or 3 replicas".to_owned());
        }
    }

    fn advance(&mut self, capacity: &mut Capacity, pulls: &PullResults) {
        let volume = self.workload.volume;
        if let Some(node) = annotation(&volume.metadata, FORCE_PRIMARY) {
            let forced = self.force(node);
            self.answer(
                FORCE_PRIMARY,
                node,
                forced.as_ref().err().map(ToString::to_string),
            );
            if let Ok(next) = forced {
                let is_promotion = next.config.term != self.record.config().term;
                self.change(next);
                self.cause = is_promotion.then_some(Cause::Forced);
                return;
            }
        }
        let claim = self.workload.claim.as_ref();
        let is_locked =
            || claim.is_some_and(|it| Operation::holder(self.workload.view, &it.path()).is_some());
        self.record.switchover = match annotation(&volume.metadata, SWITCH_TO) {
            None if self.record.switchover.is_none() && is_locked() => None,
            None => switchover::automatic(&self.workload, &self.record, capacity, self.now),
            Some(to) if to == self.record.config().primary => {
                self.answer(SWITCH_TO, to, None);
                None
            }
            Some(to) => {
                switchover::requested(&self.workload, &self.record, capacity, pulls, to, self.now)
                    .unwrap_or_else(|why| {
                        self.answer(SWITCH_TO, to, Some(why.to_string()));
                        None
                    })
            }
        };
        match self
            .record
            .protocol
            .decide(&self.goal(capacity), self.fresh_epoch())
        {
            Decision::Keep => {}
            Decision::Wait(wait) => self.wait = Some(wait),
            Decision::Change(next) => self.change(next),
        }
    }

    /// A replica may have lost a primary that the servers still hear, and whose pods still write.
    fn force(&self, node: &str) -> Result<Record, ForceRefusal> {
        let (protocol, primary) = (&self.record.protocol, &self.record.config().primary);
        let state = NodeState::get(self.workload.view, primary);
        let is_up = state.is_healthy && !state.is_silent;
        if self.has_primary() && is_up && placement::is_in_sync(&self.record, primary) {
            return Err(ForceRefusal::Served(primary.clone()));
        }
        Ok(protocol.force(node, self.fresh_epoch())?)
    }

    fn goal(&self, capacity: &mut Capacity) -> Goal {
        let (workload, record) = (&self.workload, &self.record);
        let mut goal = Goal {
            replicas: record.config().replicas.clone(),
            candidates: Vec::new(),
            should_stop: record.switchover.is_some(),
            should_seal: switchover::is_stranded(workload, record, capacity),
        };
        if !self.has_primary() {
            goal.candidates = placement::candidates(workload, record, capacity, self.now);
        } else if !goal.should_stop {
            goal.replicas = placement::replicas(workload, record, self.copies(), self.now);
        }
        goal
    }

    /// Ends the request of an administrator.
    fn answer(&mut self, request: &'static str, node: &str, refusal: Option<String>) {
        self.annotations.push((request, None));
        self.record.refusal =
            refusal.map(|why| format!("node {node} cannot become the primary: {why}"));
    }

    fn change(&mut self, next: Record) {
        let record = &mut self.record;
        let before = std::mem::replace(&mut record.protocol, next).config;
        let config = &mut record.protocol.config;
        record.replaced = &(&record.replaced | &before.replicas) - &config.replicas;
        record.retired = &record.retired - &config.replicas;
        record.missing.clear();
        record.failures.retain(|it, _| config.replicas.contains(it));
        if !record.protocol.is_verified {
            record.replaced.append(&mut record.retired);
            return;
        }
        if config.term == before.term {
            return;
        }
        // No replica has seen this epoch, and `copies` only bounds the replicas: no promotion and
        // no acknowledgement depends on it. An array keeps its legs for a term.
        let requested = replication::requested(self.workload.volume).and_then(replication::copies);
        if let Some(copies) = requested.filter(|it| config.replicas.len() <= usize::from(*it)) {
            config.copies = copies;
        }
        record.progress.resyncs.clear();
        record.progress.errors.clear();
        self.cause = (config.primary != before.primary).then_some(Cause::Failover);
        if let Some(switchover) = record.switchover.take() {
            let is_done = switchover.to == config.primary;
            if is_done {
                self.cause = Some(Cause::Switchover);
            }
            if switchover.is_requested {
                let why =
                    (!is_done).then(|| "it was not fit when the primary had stopped".to_owned());
                self.answer(SWITCH_TO, &switchover.to, why);
            }
        }
    }

    fn track_health(&mut self) {
        let (view, now, config) = (self.workload.view, self.now, self.record.config().clone());
        let has_primary = self.has_primary();
        // After a promotion, a dead primary stays current until its successor drops it.
        let mut current = config.current.iter();
        let is_healing = self.record.degraded_since.is_some()
            && !current.all(|it| placement::is_in_sync(&self.record, it));
        let is_degraded =
            !has_primary || is_healing || config.current.len() < usize::from(self.copies());
        let record = &mut self.record;
        record.sealed_since = (!has_primary).then_some(record.sealed_since.unwrap_or(now));
        record.degraded_since = is_degraded.then_some(record.degraded_since.unwrap_or(now));
        let behind = &config.replicas - &config.current;
        record.failing_since.retain(|it, _| behind.contains(it));
        for node in behind {
            if placement::error(view, record, &node).is_some() {
                record.failing_since.entry(node).or_insert(now);
            }
        }
        if placement::is_redundant(record) {
            record.retired.append(&mut record.replaced);
        }
        if record.retired.len() > RETIRED_REPLICAS {
            record.retired.retain(|it| !is_gone(view, it));
        }
    }

    /// They leave the config too, so none is promoted if a PVC takes the volume back. `decide`
    /// would wait for a primary that serves. This keeps the term and only shrinks the current set,
    /// so the primary still has every acknowledged write.
    fn retire_secondaries(&mut self) {
        let (view, fresh) = (self.workload.view, self.fresh_epoch());
        let record = &mut self.record;
        let config = &mut record.protocol.config;
        let alone = Nodes::from([config.primary.clone()]);
        if config.replicas != alone {
            record.retired.extend(&config.replicas - &alone);
            record.protocol.reports.retain(|it, _| alone.contains(it));
            config.epoch = fresh.max(Epoch(config.epoch.0 + 1));
            (config.replicas, config.current) = (alone.clone(), alone);
        }
        record.retired.append(&mut record.replaced);
        record.retired.retain(|it| !is_gone(view, it));
        record.switchover = None;
    }

    fn outcome(&self, before: &Config, was_degraded: bool) -> Outcome {
        let (workload, record) = (&self.workload, &self.record);
        if record.is_deleting {
            return Outcome::default();
        }
        let is_urgent = placement::is_patient(record, self.now)
            || annotation(&workload.volume.metadata, SWITCH_TO).is_some();
        // Time, disk space and other pods change these plans, and wake no volume.
        let retries = self.has_primary()
            && (record.degraded_since.is_some()
                || record.switchover.is_some()
                || switchover::is_due(workload, record));
        let siblings = workload.siblings.keys().filter(|_| {
            record.config() != before || record.degraded_since.is_some() != was_degraded
        });
        Outcome {
            again: is_urgent
                .then_some(REPLICA_POLL)
                .or(retries.then_some(REPLICA_RETRY)),
            wakes: siblings.cloned().collect(),
            pulls: images::wanted(workload, record),
            promotion: self.cause.map(|cause| Promotion {
                cause,
                node: record.config().primary.clone(),
                event: publish::event(self, cause, &before.primary),
            }),
        }
    }
}
