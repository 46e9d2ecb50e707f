//! The leader's task. It plans the volumes that a change or a timer concerns. It plans one at a
//! time, so each placement sees the disk space and the rebuilds of the last.

use super::images::Pulls;
use super::nodes::NodeState;
use super::plan::{Cause, Promotion, plan};
use super::request;
use super::workload::{Capacity, volume_of};
use crate::limits::{REPLICA_FULL_PASS, REPLICA_PAUSE, REPLICA_POLL};
use crate::metrics;
use crate::nodes::Nodes;
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::Resource as _;
use pontoon_api::volume::annotation;
use pontoon_leader::internal::{
    Fenced, Next, Runner, StepError, Task, async_trait, coalesced_changes,
};
use pontoon_objects::internal::replication::{ReplicatedVolume, is_capable, requested};
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::{Draft, Start, VerbError};
use pontoon_replication::internal::SUMMARY;
use pontoon_state::records::{MEMBERS, REVOCATIONS, Record as _};
use pontoon_state::{Change, DecodeError, Object, Replica as _, Summary, View, Watch};
use pontoon_successors::internal::Puller;
use pontoon_world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

struct Replicator {
    store: Fenced,
    world: World,
    nodes: Arc<dyn Nodes>,
    /// Without one, the next step plans all volumes.
    watch: Option<Watch>,
    next_full_pass: Instant,
    /// The volumes that have needed a plan since the last full pass. No other is planned.
    known: BTreeSet<String>,
    due: BTreeSet<String>,
    timers: BTreeMap<String, Instant>,
    pulls: Pulls,
    gauges: BTreeMap<String, metrics::CountedVolume>,
}

/// Whether a PersistentVolume asks for replicas, or has a summary of them.
struct MentionsReplicas(bool);

impl Summary for MentionsReplicas {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let volume: PersistentVolume = object.content()?;
        let summary = annotation(&volume.metadata, SUMMARY);
        Ok(Self(requested(&volume).or(summary).is_some()))
    }
}

/// For a PersistentVolume or a record.
pub(super) fn needs_plan(view: &View, object: &Arc<Object>) -> bool {
    !object.key.is::<PersistentVolume>()
        || view
            .summary::<MentionsReplicas>(object)
            .is_ok_and(|it| it.0)
}

/// Keeps replicated volumes served in each term in which this server leads, until it is dropped.
pub async fn run_replicas(
    runner: Runner,
    world: World,
    nodes: Arc<dyn Nodes>,
    puller: Arc<dyn Puller>,
) {
    let make = |store: Fenced| Replicator {
        pulls: Pulls::new(store.clone(), puller.clone()),
        store,
        world: world.clone(),
        nodes: nodes.clone(),
        watch: None,
        next_full_pass: Instant::now(),
        known: BTreeSet::new(),
        due: BTreeSet::new(),
        timers: BTreeMap::new(),
        gauges: BTreeMap::new(),
    };
    runner.run("replicas", make).await;
}

#[async_trait]
impl Task for Replicator {
    async fn step(&mut self) -> Result<Next, StepError> {
        let now = Instant::now();
        if self.watch.is_none() || now >= self.next_full_pass {
            self.wake_all();
        }
        self.due.extend(
            self.timers
                .extract_if(.., |_, at| *at <= now)
                .map(|it| it.0),
        );
        let mut capacity = Capacity::default();
        for name in std::mem::take(&mut self.due) {
            self.timers.remove(&name);
            if let Err(error) = self.reconcile(&name, &mut capacity).await {
                tracing::warn!(volume = name, %error, "a replicated volume is planned again");
                self.timers.insert(name, Instant::now() + REPLICA_POLL);
            }
            tokio::task::yield_now().await;
        }
        let next = self
            .timers
            .values()
            .copied()
            .fold(self.next_full_pass, Instant::min);
        // The runner asks for changes only if the time-out exceeds the pause.
        let timeout = next
            .saturating_duration_since(Instant::now())
            .max(REPLICA_PAUSE * 2);
        Ok(Next::within(timeout).not_before(REPLICA_PAUSE))
    }

    async fn changed(&mut self) {
        while let Some(watch) = &mut self.watch {
            let Ok(sets) = coalesced_changes(watch).await else {
                self.watch = None;
                return;
            };
            let view = self.store.view();
            for set in sets {
                for change in &set.changes {
                    self.observe(&view, change);
                }
            }
            if !self.due.is_empty() {
                return;
            }
        }
    }
}

impl Replicator {
    fn wake_all(&mut self) {
        let view = self.store.view();
        self.watch = self.store.watch(view.revision()).ok();
        self.next_full_pass = Instant::now() + REPLICA_FULL_PASS;
        self.known = self.gauges.keys().cloned().collect();
        for volume in view.of::<PersistentVolume>().list(None) {
            if volume.summary::<MentionsReplicas>().is_ok_and(|it| it.0) {
                self.known.insert(volume.key().name.to_string());
            }
        }
        let records = view.list(ReplicatedVolume::RESOURCE, None);
        self.known.extend(records.map(|it| it.key.name.to_string()));
        self.wake_known();
    }

    fn wake_known(&mut self) {
        self.due.extend(self.known.iter().cloned());
    }

    fn wake_claim(&mut self, view: &View, namespace: &str, claim: &str) {
        let volume = volume_of(view, namespace, claim).filter(|it| self.known.contains(it));
        self.due.extend(volume);
    }

    fn observe(&mut self, view: &View, change: &Change) {
        let (object, versions) = (change.object(), [&change.before, &change.after]);
        let key = &object.key;
        match &*key.resource {
            PersistentVolume::RESOURCE | ReplicatedVolume::RESOURCE
                if self.known.contains(&*key.name) || needs_plan(view, object) =>
            {
                self.known.insert(key.name.to_string());
                self.due.insert(key.name.to_string());
            }
            _ if self.known.is_empty() => {}
            MEMBERS => self.wake_known(),
            Node::RESOURCE => {
                let [could, can] = versions.map(|it| it.as_deref().is_some_and(is_capable));
                if could != can {
                    self.wake_known();
                } else if ReplicatedVolume::images_on(view, &key.name) > 0 {
                    let [before, after] =
                        versions.map(|it| view.summary::<NodeState>(it.as_ref()?).ok());
                    if before != after {
                        self.wake_node(view, &key.name);
                    }
                }
            }
            REVOCATIONS => self.wake_node(view, key.name.trim_start_matches("node/")),
            PersistentVolumeClaim::RESOURCE => {
                self.wake_claim(view, &key.namespace, &key.name);
            }
            Pod::RESOURCE => {
                if let Ok(pod) = view.summary::<PodSummary>(object) {
                    for claim in &pod.claims {
                        self.wake_claim(view, &key.namespace, claim);
                    }
                }
            }
            _ => {}
        }
    }

    fn wake_node(&mut self, view: &View, node: &str) {
        self.due.extend(
            ReplicatedVolume::on_node(view, node)
                .into_iter()
                .map(|it| it.0),
        );
    }

    async fn reconcile(&mut self, name: &str, capacity: &mut Capacity) -> Result<(), VerbError> {
        let pulls = self.pulls.results(name);
        let step = |draft: &mut Draft<'_>| plan(draft, name, capacity, &pulls);
        let written = self.store.write(request(&self.world), Start::Local, step);
        let outcome = written.await?.result;
        self.due.extend(outcome.wakes);
        self.pulls.set(name, outcome.pulls);
        if let Some(again) = outcome.again {
            self.timers.insert(name.to_owned(), Instant::now() + again);
        }
        self.count(name);
        if let Some(Promotion { cause, node, event }) = outcome.promotion {
            tracing::info!(volume = name, node, ?cause, "a replica is promoted");
            metrics::promoted(match cause {
                Cause::Failover => "failover",
                Cause::Switchover => "switchover",
                Cause::Forced => "forced",
            });
            let events = Vec::from_iter(event.map(|it| Bytes::from(it.to_string())));
            self.nodes.record(&node, &events).await;
        }
        Ok(())
    }

    fn count(&mut self, name: &str) {
        self.gauges.remove(name);
        let state = match ReplicatedVolume::get(&self.store.view(), name) {
            None => return,
            Some(it) if it.is_deleting => "deleting",
            Some(it) if it.sealed_since.is_some() => "unavailable",
            Some(it) if it.degraded_since.is_some() => "degraded",
            Some(_) => "healthy",
        };
        self.gauges
            .insert(name.to_owned(), metrics::CountedVolume::new(state));
    }
}
