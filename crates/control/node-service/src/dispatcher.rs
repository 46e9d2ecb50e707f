//! One task reads the change feed for all sessions, and routes each change to those that it concerns.
//!
//! - A change of a pod, of what a pod refers to, or of a volume goes to the inbox of its node at once.
//! - What all nodes share goes out in rounds. The first change after a quiet time starts one at once.
//!   Then the task pauses, longer with more sessions, so rounds grow under load. A flood of added
//!   endpoints waits longer still.
//!
//! An inbox names objects and holds no versions. So a slow session gets larger batches, and nobody
//! waits for it.
//!
//! Invariants:
//! - a session reads its inbox, its topics' changes and the view at one revision;
//! - a pod reaches its node after the services that its namespace had when it was bound.

mod hub;
mod round;
#[cfg(test)]
mod tests;

pub(super) use hub::{News, Subscription};
pub(super) use round::Round;

use crate::limits::{ROUND_PAUSE, ROUND_PAUSE_PER_SESSION, SESSIONS_WOKEN};
use crate::pod_routes::NODES;
use crate::policies::Policies;
use crate::services::{SERVICES, SLICES};
use crate::topics;
use hub::{Hub, Mark};
use k8s_openapi::api::core::v1::{Event, Pod};
use parking_lot::Mutex;
use pontoon_api::Resource as _;
use pontoon_api::Revision;
use pontoon_api::volume::{VOLUMES, local};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, ChangeSet, Object, Replica, View, Watch};
use round::Pending;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;

pub(super) struct Dispatcher {
    replica: Arc<dyn Replica>,
    stopping: CancellationToken,
    /// The task starts with the first session.
    started: OnceLock<Started>,
}

struct Started {
    hub: Arc<Mutex<Hub>>,
    /// The last round has all shared changes up to this revision. It is closed when the task ends.
    through: watch::Receiver<Revision>,
    awaited: Arc<Notify>,
}

impl Dispatcher {
    pub(super) fn new(replica: Arc<dyn Replica>, stopping: CancellationToken) -> Self {
        Self {
            replica,
            stopping,
            started: OnceLock::new(),
        }
    }

    /// Follows a node's changes, from a moment at which the last round has all up to `revision`.
    pub(super) async fn subscribe(
        &self,
        node: &str,
        topics: Vec<&'static str>,
        revision: Revision,
    ) -> Result<(Subscription, News), Status> {
        let started = self.started.get_or_init(|| self.start());
        let reached = started.reached(revision).await;
        let through = reached.ok_or_else(|| Status::unavailable("the store is closing"))?;
        Ok(Subscription::new(
            started.hub.clone(),
            node,
            topics,
            through,
        ))
    }

    /// The revision at which nodes have every change of services up to `revision`. `None` when no
    /// node was ever connected, or the server stops.
    pub(super) async fn services_through(&self, revision: Revision) -> Option<Revision> {
        let started = self.started.get()?;
        started.reached(revision).await?;
        Some(revision.min(started.hub.lock().round.services.revision))
    }

    fn start(&self) -> Started {
        let view = self.replica.view();
        let (sender, through) = watch::channel(Revision::default());
        let hub = Arc::new(Mutex::new(Hub::new(view.clone())));
        let awaited = Arc::new(Notify::new());
        let task = Task {
            awaited: awaited.clone(),
            replica: self.replica.clone(),
            hub: hub.clone(),
            through: sender,
            watch: None,
            ahead: VecDeque::new(),
            pending: Pending::everything(&view),
            policies: Policies::default(),
            held: Vec::new(),
            last_round: Instant::now(),
            pause: Duration::ZERO,
            view,
        };
        tokio::spawn(task.run(self.stopping.clone()));
        Started {
            hub,
            through,
            awaited,
        }
    }
}

impl Started {
    async fn reached(&self, revision: Revision) -> Option<Revision> {
        let mut through = self.through.clone();
        let reached = through
            .wait_for(|through| {
                if *through < revision {
                    self.awaited.notify_one();
                }
                *through >= revision
            })
            .await;
        reached.ok().map(|through| *through)
    }
}

struct Task {
    replica: Arc<dyn Replica>,
    hub: Arc<Mutex<Hub>>,
    through: watch::Sender<Revision>,
    /// Somebody waits for the next round.
    awaited: Arc<Notify>,
    /// Every change up to this view is routed.
    view: Arc<View>,
    watch: Option<Watch>,
    /// What the watch gave beyond the view.
    ahead: VecDeque<Arc<ChangeSet>>,
    pending: Pending,
    policies: Policies,
    /// Pods that wait for the next round, because their namespace has a new service.
    held: Vec<Mark>,
    last_round: Instant,
    pause: Duration,
}

/// Sessions must not outlive the task, even if it panics.
impl Drop for Task {
    fn drop(&mut self) {
        self.hub.lock().close();
    }
}

impl Task {
    async fn run(mut self, stopping: CancellationToken) {
        self.watch = self.replica.watch(self.view.revision()).ok();
        let policies = self.policies.present(&self.view);
        self.hub.lock().policies = policies;
        loop {
            if self.pending.is_due() && self.next_round() <= Instant::now() {
                self.begin_round().await;
            }
            if !self.pending.is_due() {
                self.through.send_replace(self.view.revision());
            }
            tokio::select! {
                biased;
                () = stopping.cancelled() => return,
                () = self.awaited.notified(), if self.pending.is_due() => self.pending.is_urgent = true,
                view = self.replica.reached(self.view.revision().next()) => match view {
                    Some(view) => self.route(view),
                    None => return,
                },
                () = tokio::time::sleep_until(self.next_round()), if self.pending.is_due() => {}
            }
            // Under load there is always a newer view.
            tokio::task::yield_now().await;
        }
    }

    /// The changes from the last view to this one. If the feed has forgotten some, the views are
    /// compared.
    fn changes_until(&mut self, view: &View) -> Vec<Arc<ChangeSet>> {
        while let Some(watch) = &mut self.watch {
            if watch.revision() >= view.revision() {
                let due = (self.ahead).partition_point(|set| set.revision <= view.revision());
                return self.ahead.drain(..due).collect();
            }
            match watch.poll() {
                Ok(Some(sets)) => self.ahead.extend(sets),
                Ok(None) | Err(_) => break,
            }
        }
        self.ahead.clear();
        self.watch = self.replica.watch(view.revision()).ok();
        vec![Arc::new(ChangeSet {
            revision: view.revision(),
            changes: view.changes_since(&self.view).collect(),
            trace: Arc::default(),
        })]
    }

    fn route(&mut self, view: Arc<View>) {
        let sets = self.changes_until(&view);
        let changes = || sets.iter().flat_map(|set| &set.changes);
        let mut marks = Vec::new();
        for set in &sets {
            for change in &set.changes {
                self.mark(change, &set.trace, &view, &mut marks);
            }
        }
        let followed = topics::KINDS.iter().map(|kind| {
            let concerned = changes().filter(|change| (kind.concerns)(change, &view));
            (kind.name, concerned.cloned().collect::<Vec<_>>())
        });
        let followed: Vec<_> = followed.filter(|(_, all)| !all.is_empty()).collect();
        let policies = self.policies.changed(&view, &sets);
        let mut hub = self.hub.lock();
        if let Some(policies) = policies {
            hub.policies = policies;
            self.pending.is_urgent = true;
        }
        for (topic, changes) in followed {
            self.pending.is_urgent |= hub.append(topic, view.revision(), changes);
        }
        marks.into_iter().for_each(|mark| hub.deliver(mark, true));
        hub.view = view.clone();
        drop(hub);
        self.view = view;
    }

    fn mark(&mut self, change: &Change, trace: &Arc<str>, view: &View, marks: &mut Vec<Mark>) {
        let object = change.object();
        let versions = || change.before.iter().chain(&change.after);
        match &*object.key.resource {
            Pod::RESOURCE if is_news_to_node(change, view) => {
                let had_node = change.before.iter().any(|pod| pod.meta.node.is_some());
                let waits = !had_node && self.pending.has_new_service(&object.key.namespace);
                let nodes = versions().filter_map(|pod| pod.meta.node.clone());
                let mark = |node| Mark::Pod(node, object.key.clone(), trace.clone());
                if waits { &mut self.held } else { marks }.extend(nodes.map(mark));
            }
            Pod::RESOURCE | Event::RESOURCE => {}
            SERVICES | SLICES => self.pending.add_service(change, view),
            NODES => self.pending.add_node(change, view),
            MEMBERS => self.pending.is_urgent = true,
            _ if topics::encryption::may_switch(change) => self.pending.is_urgent = true,
            resource => {
                let versions = versions().filter(|_| resource == VOLUMES);
                let nodes = versions.filter_map(|it| it.meta.labels.get(local::NODE));
                marks.extend(nodes.map(|node| Mark::Volume(node.clone(), object.key.clone())));
                marks.push(Mark::Reference(object.key.clone(), trace.clone()));
            }
        }
    }

    fn publish(&mut self) -> Vec<Arc<Notify>> {
        let last = self.hub.lock().round.clone();
        let round = std::mem::take(&mut self.pending).into_round(&last, &self.view);
        let mut hub = self.hub.lock();
        self.held
            .drain(..)
            .for_each(|mark| hub.deliver(mark, false));
        hub.publish(round)
    }

    async fn begin_round(&mut self) {
        let wakes = self.publish();
        let sessions = u32::try_from(wakes.len()).unwrap_or(u32::MAX);
        // Requests of clients must not wait behind thousands of sessions.
        for some in wakes.chunks(SESSIONS_WOKEN) {
            some.iter().for_each(|wake| wake.notify_one());
            if some.len() == SESSIONS_WOKEN {
                tokio::task::yield_now().await;
            }
        }
        self.last_round = Instant::now();
        self.pause = ROUND_PAUSE.min(ROUND_PAUSE_PER_SESSION * sessions);
    }

    fn next_round(&self) -> Instant {
        self.last_round + self.pause * self.pending.pauses()
    }
}

/// Whether a pod has a node, and more has changed than what the node has reported itself.
fn is_news_to_node(change: &Change, view: &View) -> bool {
    let assignment = |pod: &Arc<Object>| Some(view.summary::<PodSummary>(pod).ok()?.assignment);
    match (&change.before, &change.after) {
        (Some(before), Some(after)) if before.meta == after.meta => {
            after.meta.node.is_some()
                && assignment(before).is_none_or(|was| Some(was) != assignment(after))
        }
        _ => true,
    }
}
