//! All pods of the node: who drives which, what runtimes have that nobody claimed, and what is to
//! go.

use crate::cluster::clock::SteadyClock;
use crate::ledger::PodEntry;
use crate::limits::{
    POD_INPUTS_COUNT, REBOOT_PATIENCE, RELIST_PERIOD, RUNTIME_RETRY_FIRST, RUNTIME_RETRY_MAX,
};
use crate::metrics;
use bytes::Bytes;
use driver::predecessors::Predecessor;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use pontoon_lifecycle::internal::{PodObjects, References, blame_fence_if_killed, was_suspended};
use pontoon_lifecycle::{
    Input, Machine, NodeFacts, Phase, Recovered, RecoveredContainer, RecoveredState,
};
use pontoon_runtime::{
    ContainerState, ContainerStatus, Inventory, PodIdentity, Runtime, RuntimeEvent, SandboxState,
    SandboxStatus,
};
use pontoon_wire::internal::node::v1::Assign;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use task::{Assignment, Message, PodTask};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use view::{Attempt, PodAddresses, PodView};

pub(crate) mod admission;
mod bandwidth;
pub(crate) mod container;
pub(crate) mod driver;
mod drivers;
mod hooks;
mod inspect;
mod prefetch;
mod privileges;
mod probes;
mod protections;
mod published_logs;
pub(crate) mod shared_network;
mod shutdown;
mod task;
mod termination;
mod tombstones;
pub(crate) mod view;

/// What the node gives its pods. Other subjects cannot reach it through a pod.
pub(crate) struct Facilities {
    pub(crate) host: Arc<crate::host::Host>,
    pub(crate) cluster: Arc<crate::cluster::Cluster>,
    pub(crate) network: Arc<crate::network::Network>,
    pub(crate) storage: Arc<pontoon_volumes::internal::Storage>,
    pub(crate) images: Arc<pontoon_volumes::internal::ImageBackups>,
    pub(crate) plugins: Arc<crate::devices::Plugins>,
    pub(crate) past: Arc<crate::past::Past>,
    pub(crate) admission: admission::Admission,
    pub(crate) network_owners: shared_network::NetworkOwners,
    pub(crate) pulls: driver::pulls::Pulls,
    pub(crate) log_root: Option<std::path::PathBuf>,
    pub(crate) pod_pids: Option<u64>,
}

/// What one runtime has of one pod.
#[derive(Debug, Default)]
struct Found {
    handler: String,
    sandboxes: Vec<SandboxStatus>,
    containers: Vec<ContainerStatus>,
}

struct Driven {
    messages: mpsc::Sender<Message>,
    view: Arc<PodView>,
    driver: Arc<driver::Driver>,
    task: JoinHandle<()>,
    priority: Option<i32>,
    host_network_ports: Vec<i32>,
}

#[derive(Default)]
struct State {
    driven: BTreeMap<String, Driven>,
    /// What runtimes had when the agent started, until somebody is told to drive it or the session
    /// says that nobody is.
    unclaimed: BTreeMap<String, Found>,
    tombstones: tombstones::Tombstones,
    /// Pods the session has named since it began.
    named: BTreeSet<String>,
    /// Until the session has named all pods: new ones whose room or data another pod has. That
    /// one may have been deleted meanwhile.
    newcomers: Option<BTreeMap<String, Assignment>>,
    holds: prefetch::Holds,
}

/// The node's pods.
pub(crate) struct Pods {
    node: Arc<Facilities>,
    state: Mutex<State>,
}

impl Pods {
    /// Asks every runtime what it has, and waits until each has answered: without that a container
    /// could be started twice.
    pub(crate) async fn begin(node: Arc<Facilities>) -> Arc<Self> {
        let mut unclaimed: BTreeMap<String, Found> = BTreeMap::new();
        for (handler, runtime) in &node.host.runtimes {
            let inventory = list(&**runtime).await;
            for sandbox in inventory.sandboxes {
                let found = unclaimed.entry(sandbox.pod.uid.clone()).or_default();
                found.handler.clone_from(handler);
                found.sandboxes.push(sandbox);
            }
            for container in inventory.containers {
                let found = unclaimed.entry(container.pod_uid.clone()).or_default();
                found.handler.clone_from(handler);
                found.containers.push(container);
            }
        }
        let state = State {
            unclaimed,
            ..State::default()
        };
        Arc::new(Self {
            node,
            state: Mutex::new(state),
        })
    }

    /// Drives the pods of the ledger, as they were when the agent went.
    pub(crate) fn restore(self: &Arc<Self>, entries: Vec<PodEntry>) {
        for entry in entries {
            let objects: Vec<Bytes> = entry
                .references
                .iter()
                .map(|raw| Bytes::copy_from_slice(raw.get().as_bytes()))
                .collect();
            match References::parse(&objects) {
                Ok(references) => self.drive(
                    Assignment {
                        pod: entry.pod,
                        references: Arc::new(references),
                        raw: entry.references,
                        trace: String::new(),
                    },
                    Input::Tick,
                    Vec::new(),
                ),
                Err(error) => tracing::error!(%error, "a pod of the ledger cannot be restored"),
            }
        }
    }

    /// True once the machine shuts down.
    pub(crate) fn closed(&self) -> watch::Receiver<bool> {
        self.node.admission.closed.subscribe()
    }

    /// A session began; it will name every pod of this node.
    pub(crate) fn begin_session(&self) {
        let mut state = self.state.lock();
        state.named.clear();
        state.newcomers = Some(BTreeMap::new());
    }

    /// A pod is this node's, or changed.
    pub(crate) async fn assign(self: &Arc<Self>, assign: Assign) {
        let assignment = match assignment(assign, self.node.cluster.ledger.keeps()) {
            Ok(assignment) => assignment,
            Err(error) => {
                tracing::error!(%error, "an assignment cannot be read and is passed over");
                return;
            }
        };
        let uid = assignment.pod.metadata.uid.clone().unwrap_or_default();
        let sender = {
            let mut state = self.state.lock();
            state.named.insert(uid.clone());
            if state.tombstones.contains(&uid) {
                // A pod that was removed here had been deleted. One that is to run is of a cluster
                // restored from before that.
                if assignment.pod.metadata.deletion_timestamp.is_some() {
                    self.repeat_removal(&assignment.pod);
                    return;
                }
                state.tombstones.remove(&uid);
                self.node.cluster.reporter.forget(&uid);
            }
            state.driven.get(&uid).map(|driven| driven.messages.clone())
        };
        match sender {
            // A task that has just ended leaves the message unread: the pod is removed, and its
            // last report says so.
            Some(sender) => drop(sender.send(Message::Assign(Box::new(assignment))).await),
            None => self.admit(uid, assignment),
        }
    }

    /// Drives a pod that a server has sent: to run it, or to report that the node refuses it.
    fn admit(self: &Arc<Self>, uid: String, assignment: Assignment) {
        let (pod, mut state) = (&assignment.pod, self.state.lock());
        let is_new = !state.unclaimed.contains_key(&uid)
            && pod.metadata.deletion_timestamp.is_none()
            && pod
                .status
                .iter()
                .all(|status| Phase::parse(status.phase.as_deref()) == Phase::Pending);
        let is_judged = is_new && !self.node.host.is_hollow();
        let predecessors: Vec<_> = (state.driven.iter())
            .filter(|(uid, _)| is_judged && !state.named.contains(*uid))
            .filter_map(|(_, it)| it.driver.as_predecessor_of(pod))
            .collect();
        if let Some(newcomers) = &mut state.newcomers
            && !predecessors.is_empty()
        {
            newcomers.insert(uid, assignment);
            return;
        }
        let refusal = is_judged
            .then(|| self.node.admission.admit(pod).err())
            .flatten();
        if let Some(newcomers) = &mut state.newcomers {
            newcomers.remove(&uid);
            if refusal.is_some() {
                newcomers.insert(uid, assignment);
                return;
            }
        }
        drop(state);
        self.drive(
            assignment,
            refusal.map_or(Input::Tick, Input::Reject),
            predecessors,
        );
    }

    /// The server still has a pod that this node removed: its last report may have been lost.
    fn repeat_removal(&self, pod: &Pod) {
        let pod_ref = pod_ref(pod);
        if !self.node.cluster.reporter.waits(&pod_ref.uid) {
            let status = pod.status.clone().unwrap_or_default();
            self.node
                .cluster
                .reporter
                .report(pod_ref, &status, true, true);
        }
    }

    /// A pod's object is gone.
    pub(crate) async fn unassign(&self, uid: &str) {
        self.node.admission.release(uid);
        let sender = {
            let mut state = self.state.lock();
            state.named.remove(uid);
            if state.tombstones.remove(uid) {
                self.node.cluster.reporter.forget(uid);
            }
            state.driven.get(uid).map(|driven| driven.messages.clone())
        };
        if let Some(sender) = sender {
            // See `assign` for a task that has just ended.
            let _ = sender.send(Message::Unassign).await;
        }
    }

    /// The session named every pod: what else is here has to go.
    pub(crate) async fn synced(self: &Arc<Self>) {
        let (senders, leftovers, known) = {
            let mut state = self.state.lock();
            let unnamed = state
                .driven
                .iter()
                .filter(|(uid, _)| !state.named.contains(*uid));
            unnamed
                .clone()
                .for_each(|(uid, _)| self.node.admission.release(uid));
            let senders: Vec<_> = unnamed.map(|(_, driven)| driven.messages.clone()).collect();
            let leftovers = std::mem::take(&mut state.unclaimed);
            let known: BTreeSet<String> = state.driven.keys().cloned().collect();
            (senders, leftovers, known)
        };
        for sender in senders {
            let _ = sender.send(Message::Unassign).await;
        }
        let newcomers = self.state.lock().newcomers.take();
        for (uid, assignment) in newcomers.into_iter().flatten() {
            self.admit(uid, assignment);
        }
        let pods = Arc::clone(self);
        tokio::spawn(async move { pods.sweep(leftovers, &known).await });
    }

    /// Removes what belongs to no pod: sandboxes, addresses, directories.
    async fn sweep(&self, leftovers: BTreeMap<String, Found>, known: &BTreeSet<String>) {
        for (uid, found) in leftovers {
            let Some(runtime) = self.node.host.runtimes.get(&found.handler) else {
                continue;
            };
            for sandbox in found.sandboxes {
                tracing::info!(uid, sandbox = %sandbox.id, "removing what no pod claims");
                if let Err(error) = runtime.remove_sandbox(&sandbox.id).await {
                    tracing::warn!(uid, %error, "a sandbox that no pod claims could not be removed");
                }
            }
        }
        for attached in self.node.network.dataplane.attached() {
            let uid = attached.uid.as_str();
            if !known.contains(uid)
                && !self.state.lock().driven.contains_key(uid)
                && let Err(error) = self.node.network.dataplane.detach(&attached.uid).await
            {
                tracing::warn!(%uid, %error, "an address that no pod claims could not be freed");
            }
        }
        self.sweep_directories(known).await;
    }

    async fn sweep_directories(&self, known: &BTreeSet<String>) {
        for folder in ["pods", "logs"] {
            let Ok(mut entries) = tokio::fs::read_dir(self.node.host.directory.join(folder)).await
            else {
                continue;
            };
            while let Ok(Some(entry)) = entries.next_entry().await {
                let name = entry.file_name().to_string_lossy().into_owned();
                let uid = if folder == "pods" {
                    name.as_str()
                } else {
                    name.rsplit('_').next().unwrap_or_default()
                };
                if !known.contains(uid) && !self.state.lock().driven.contains_key(uid) {
                    // What stays is tried again at the next sync.
                    let removed = match folder {
                        "logs" => published_logs::remove(&entry.path()).await,
                        _ => remove_files(entry.path()).await,
                    };
                    if let Err(error) = removed {
                        tracing::warn!(folder, name, %error, "files that no pod claims could not be removed");
                    }
                }
            }
        }
    }

    /// Begins to drive a pod: with what its runtime has of it, or from nothing.
    fn drive(
        self: &Arc<Self>,
        assignment: Assignment,
        first: Input,
        predecessors: Vec<Predecessor>,
    ) {
        let pod_ref = pod_ref(&assignment.pod);
        let uid = pod_ref.uid.clone();
        let mut state = self.state.lock();
        let found = state.unclaimed.remove(&uid);
        state.holds.release(&assignment.pod);
        self.node.past.pod_came.notify_one();
        let runtime = self.runtime_for(&assignment, found.as_ref());
        let logs = self
            .node
            .host
            .log_directory(&pod_ref.namespace, &pod_ref.name, &uid);
        let view = Arc::new(PodView::new(pod_ref, Arc::clone(&runtime), logs));
        let (recovered, sandbox) = self.recovered(found, &view, &assignment.pod);
        let is_in_doubt = !state.named.contains(&uid)
            && (recovered.containers.iter())
                .all(|it| matches!(it.state, RecoveredState::Exited(_)));
        let turn = self.turn(&assignment.pod, is_in_doubt);
        let is_held = is_in_doubt && was_suspended(&assignment.pod) && !self.is_whole_cluster();
        let node = NodeFacts {
            ips: self.node.network.host_ips(),
        };
        let clock = SteadyClock::start(&self.node.host.world);
        let machine = Machine::new(assignment.pod.clone(), node, recovered, clock.now());
        let is_taken = !matches!(first, Input::Reject(_));
        let first = match self.node.admission.admit_images(&assignment.pod) {
            // An earlier agent took the pod, with other settings.
            Err(refusal) if is_taken && !machine.phase().is_terminal() => Input::Fail {
                reason: refusal.reason,
                message: refusal.message,
                grace: Duration::MAX,
            },
            _ => first,
        };
        if is_taken && !machine.phase().is_terminal() && runtime.uses_files() {
            self.node.admission.keep(&assignment.pod);
        }
        let (sender, messages) = mpsc::channel(POD_INPUTS_COUNT);
        // The next agent runs what it finds, so a refused pod is written only with its status.
        if is_taken && self.node.cluster.ledger.keeps() {
            let entry = PodEntry::new(assignment.pod.clone(), assignment.raw.clone());
            self.node.cluster.ledger.put_pod(&uid, &entry, true);
        }
        let objects = PodObjects {
            pod: machine.shared_pod(),
            references: Arc::clone(&assignment.references),
        };
        let driver = Arc::new(driver::Driver::new(
            self.node.clone(),
            view.clone(),
            objects,
        ));
        *driver.sandbox.lock() = sandbox;
        let task = PodTask::new(Arc::clone(&driver), machine, clock, &assignment, messages);
        let (task, pods) = (Box::new(task), Arc::clone(self));
        *driver.predecessors.lock() = predecessors;
        let handle = tokio::spawn({
            let uid = uid.clone();
            async move {
                turn.await;
                task.run(first, is_held).await;
                pods.ended(&uid);
            }
        });
        let driven = Driven {
            messages: sender,
            view,
            driver,
            task: handle,
            host_network_ports: host_network_ports(&assignment.pod),
            priority: assignment.pod.spec.and_then(|spec| spec.priority),
        };
        state.driven.insert(uid, driven);
        metrics::pods(state.driven.len());
    }

    /// After a reboot, a pod waits a moment for a server to name the node's pods. Its owner may have
    /// replaced it, or its PVC may have been restored elsewhere. Its removal is then queued before
    /// any container can start.
    fn turn(&self, pod: &Pod, is_in_doubt: bool) -> impl Future<Output = ()> + use<> {
        let has_owner = pod
            .metadata
            .owner_references
            .iter()
            .any(|it| !it.is_empty());
        let has_claim = pontoon_types::volume::claims_of(pod).next().is_some();
        let waits = is_in_doubt && (has_owner || has_claim);
        let synced = waits.then(|| self.node.cluster.synced.clone());
        async move {
            if let Some(mut synced) = synced {
                // Boxed, because the task of every pod holds this future.
                let _ = Box::pin(tokio::time::timeout(
                    REBOOT_PATIENCE,
                    synced.wait_for(|it| *it),
                ))
                .await;
            }
        }
    }

    fn ended(&self, uid: &str) {
        let mut state = self.state.lock();
        state.driven.remove(uid);
        metrics::pods(state.driven.len());
        state.tombstones.insert(uid);
    }

    /// The runtime that has begun the pod, or the one that its RuntimeClass names, or the node's
    /// default. Programs of the node are run by the process runtime, where the node has it.
    fn runtime_for(&self, assignment: &Assignment, found: Option<&Found>) -> Arc<dyn Runtime> {
        let begun = found.map(|found| found.handler.clone());
        let spec = assignment.pod.spec.as_ref();
        let class = spec.and_then(|s| s.runtime_class_name.as_ref());
        let named = class.and_then(|class| assignment.references.handlers.get(class).cloned());
        let of_node = class.is_none() && runs_programs_of_the_node(&assignment.pod);
        begun
            .or(named)
            .or(of_node.then(|| "process".to_owned()))
            .and_then(|handler| self.node.host.handlers().remove(&handler))
            .unwrap_or_else(|| self.node.host.default_runtime())
    }

    fn recovered(
        &self,
        found: Option<Found>,
        view: &PodView,
        pod: &Pod,
    ) -> (Recovered, Option<pontoon_runtime::SandboxId>) {
        let Some(found) = found else {
            return (Recovered::default(), None);
        };
        let place = self.place(view, pod);
        let newest = found.sandboxes.into_iter().max_by_key(|s| s.attempt);
        let ips = place.ips.clone();
        // A sandbox without its address is of no use: another one is made.
        let usable = !ips.is_empty();
        *view.place.write() = place;
        let containers = found
            .containers
            .into_iter()
            .map(|status| self.recovered_container(status, view, pod))
            .collect();
        let recovered = Recovered {
            sandbox: newest
                .as_ref()
                .map(|s| (s.attempt, usable && s.state == SandboxState::Ready, ips)),
            containers,
        };
        (recovered, newest.map(|s| s.id))
    }

    fn place(&self, view: &PodView, pod: &Pod) -> PodAddresses {
        if shared_network::joined_by(pod).is_some() {
            let membership = shared_network::Membership::read(&self.node, &view.pod.uid);
            let place = membership.and_then(|it| it.place(&self.node));
            return place.unwrap_or_default();
        }
        let host_network = pod.spec.as_ref().and_then(|s| s.host_network) == Some(true);
        if host_network {
            return PodAddresses {
                ips: self.node.network.host_ips(),
                netns: None,
                host: true,
            };
        }
        let mut attached = self.node.network.dataplane.attached().into_iter();
        let own = attached.find(|a| a.uid.as_str() == view.pod.uid);
        own.map_or_else(PodAddresses::default, |attached| PodAddresses {
            ips: vec![attached.ip],
            netns: attached.netns_path,
            host: false,
        })
    }

    /// A pod by uid, for logs, exec and port-forward.
    pub(crate) fn view(&self, uid: &str) -> Option<Arc<PodView>> {
        let state = self.state.lock();
        state.driven.get(uid).map(|driven| Arc::clone(&driven.view))
    }

    /// Whether a pod in the node's network declares this port.
    pub(crate) fn listen_at(&self, port: u16) -> bool {
        let state = self.state.lock();
        state
            .driven
            .values()
            .any(|it| it.host_network_ports.contains(&i32::from(port)))
    }

    pub(crate) fn views(&self) -> Vec<Arc<PodView>> {
        let state = self.state.lock();
        state
            .driven
            .values()
            .map(|driven| Arc::clone(&driven.view))
            .collect()
    }

    fn senders(&self) -> Vec<mpsc::Sender<Message>> {
        let state = self.state.lock();
        state.driven.values().map(|d| d.messages.clone()).collect()
    }

    /// Does nothing if the pod has no task.
    async fn send(&self, uid: &str, message: Message) {
        let messages = |driven: &Driven| driven.messages.clone();
        let sender = self.state.lock().driven.get(uid).map(messages);
        if let Some(sender) = sender {
            let _ = sender.send(message).await;
        }
    }

    /// Follows one runtime's events, and lists it now and then for what they missed.
    pub(crate) async fn follow(self: Arc<Self>, runtime: Arc<dyn Runtime>) {
        let mut listed = None;
        loop {
            let mut events = runtime.events();
            self.relist(&*runtime, &mut listed).await;
            loop {
                let event = tokio::time::timeout(RELIST_PERIOD, events.next()).await;
                match event {
                    Ok(Some(event)) => self.pass_on(&*runtime, event, &mut listed).await,
                    Ok(None) => break,
                    Err(_) => self.relist(&*runtime, &mut listed).await,
                }
            }
            tokio::time::sleep(RUNTIME_RETRY_FIRST).await;
        }
    }

    async fn pass_on(
        &self,
        runtime: &dyn Runtime,
        event: RuntimeEvent,
        listed: &mut Option<Instant>,
    ) {
        match event {
            RuntimeEvent::ContainerExited(status) => {
                let uid = status.pod_uid.clone();
                self.send(&uid, Message::Exited(status)).await;
            }
            RuntimeEvent::SandboxNotReady(id) => {
                for sender in self.senders() {
                    let _ = sender.send(Message::SandboxLost(id.clone())).await;
                }
            }
            RuntimeEvent::Lost => self.relist(runtime, listed).await,
        }
    }

    /// Compares what the pods believe with what the runtime says, and tells them of the difference.
    async fn relist(&self, runtime: &dyn Runtime, listed: &mut Option<Instant>) {
        let mut views = self.views();
        views.retain(|it| it.runtime.handler() == runtime.handler());
        let believed: Vec<_> = views.iter().map(|view| (view, view.attempts())).collect();
        let operation = metrics::Operation::begin();
        let inventory = metrics::runtime_call("list_containers", runtime.list()).await;
        operation.end_of_relist(listed);
        let Ok(inventory) = inventory else {
            return;
        };
        let by_id: BTreeMap<_, _> = inventory
            .containers
            .into_iter()
            .map(|c| (c.id.clone(), c))
            .collect();
        for (view, attempts) in believed {
            for (name, attempt) in attempts.into_iter().filter(|(_, a)| a.running) {
                let message = match by_id.get(&attempt.id) {
                    None => Message::Vanished {
                        container: name.clone(),
                        attempt: attempt.number,
                    },
                    Some(status) if matches!(status.state, ContainerState::Exited(_)) => {
                        Message::Exited(Box::new(status.clone()))
                    }
                    Some(_) => continue,
                };
                if (view.attempt(&name)).is_some_and(|it| it.running && it.number == attempt.number)
                {
                    metrics::signal_lost();
                    self.send(&view.pod.uid, message).await;
                }
            }
        }
    }

    /// Lets go of every pod without touching it.
    pub(crate) async fn let_go(&self) {
        let driven = std::mem::take(&mut self.state.lock().driven);
        for driven in driven.into_values() {
            driven.task.abort();
            // Either it was aborted or it ended by itself just before.
            let _ = driven.task.await;
        }
    }

    /// Stops and removes every pod. Once `hurry` is true, containers have no more time.
    pub(crate) async fn discard(&self, grace: Duration, hurry: &watch::Receiver<bool>) {
        let ends = self.senders().into_iter().map(|sender| async move {
            let ((done, wait), hurry) = (oneshot::channel(), hurry.clone());
            // Either error means that the task ended by itself: the pod is removed.
            let _ = sender.send(Message::Discard { grace, hurry, done }).await;
            let _ = wait.await;
        });
        futures::future::join_all(ends).await;
    }
}

async fn remove_files(pod: std::path::PathBuf) -> std::io::Result<()> {
    tokio::task::spawn_blocking(move || pontoon_volumes::internal::remove(&pod)).await?
}

fn runs_programs_of_the_node(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|s| &s.containers);
    let mut images = containers.map(|container| container.image.as_deref());
    images.all(|image| image == Some("host"))
}

async fn list(runtime: &dyn Runtime) -> Inventory {
    let mut wait = RUNTIME_RETRY_FIRST;
    loop {
        match runtime.list().await {
            Ok(inventory) => return inventory,
            Err(error) => {
                let handler = runtime.handler();
                tracing::warn!(handler, %error, "the runtime does not answer; nothing starts before it does");
                tokio::time::sleep(wait).await;
                wait = (wait * 2).min(RUNTIME_RETRY_MAX);
            }
        }
    }
}

impl Pods {
    fn recovered_container(
        &self,
        status: ContainerStatus,
        view: &PodView,
        pod: &Pod,
    ) -> RecoveredContainer {
        let id = format!("{}://{}", view.runtime.handler(), status.id);
        let running = matches!(status.state, ContainerState::Running { .. });
        let attempt = Attempt {
            number: status.attempt,
            id: status.id,
            running,
        };
        view.set(&status.name, attempt);
        let exited = |exit| {
            let which = (status.name.as_str(), status.attempt);
            let mut exit = driver::exit_of(exit);
            if self.node.storage.mounted_terms(&view.pod.uid).is_some() {
                blame_fence_if_killed(&mut exit);
            }
            driver::explained(&self.node, view, pod, which, exit)
        };
        let state = match status.state {
            ContainerState::Created => RecoveredState::Starting,
            ContainerState::Running { started_at, .. } => RecoveredState::Running { started_at },
            ContainerState::Exited(exit) => RecoveredState::Exited(exited(exit)),
        };
        RecoveredContainer {
            name: status.name,
            attempt: status.attempt,
            id,
            state,
        }
    }
}

fn pod_ref(pod: &Pod) -> PodIdentity {
    let meta = &pod.metadata;
    PodIdentity {
        namespace: meta.namespace.clone().unwrap_or_default(),
        name: meta.name.clone().unwrap_or_default(),
        uid: meta.uid.clone().unwrap_or_default(),
    }
}

/// Why an assignment cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadAssignment {
    #[error("not a pod")]
    Pod(#[source] serde_json::Error),
    #[error("the pod has no uid")]
    Uid,
    #[error(transparent)]
    Reference(#[from] pontoon_lifecycle::internal::BadReference),
}

fn host_network_ports(pod: &Pod) -> Vec<i32> {
    pod.spec
        .iter()
        .filter(|it| it.host_network == Some(true))
        .flat_map(|it| it.init_containers.iter().flatten().chain(&it.containers))
        .flat_map(|it| it.ports.iter().flatten())
        .map(|it| it.container_port)
        .collect()
}

fn assignment(assign: Assign, for_ledger: bool) -> Result<Assignment, BadAssignment> {
    let references = &assign.references;
    let mut pod: Pod = pontoon_types::decode::stored(&assign.pod).map_err(BadAssignment::Pod)?;
    // No node reads them, and decoded they are most of a pod's memory.
    pod.metadata.managed_fields = None;
    let uid = pod.metadata.uid.as_deref().unwrap_or_default();
    // The uid names files: it must be one.
    if uid.is_empty() || !uid.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        return Err(BadAssignment::Uid);
    }
    let parsed = References::parse(references)?;
    let raw = references
        .iter()
        .filter(|_| for_ledger)
        .filter_map(|bytes| serde_json::from_slice::<Box<RawValue>>(bytes).ok())
        .collect();
    Ok(Assignment {
        pod,
        references: Arc::new(parsed),
        raw,
        trace: assign.trace,
    })
}
