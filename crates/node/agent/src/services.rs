//! The node's copy of services: what the data plane and the name server are told of them.
//!
//! A service's rules are made of the Service, its EndpointSlices, and what this node itself knows
//! of its own pods: a local pod that turns unready, or begins to end, leaves its services at once,
//! long before the cluster has agreed on it.

use crate::ledger::{Ledger, ServiceEntry};
use crate::limits::{RULES_RETRY_FIRST, RULES_RETRY_MAX, SERVICES_PER_CHANGE_COUNT};
use crate::metrics;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use parking_lot::{Mutex, MutexGuard};
use pontoon_api::decode;
use pontoon_api::name::NodeName;
use pontoon_dns::resolv::ResolvConf;
use pontoon_network::dataplane::{Dataplane, DataplaneError, ServiceKey};
use pontoon_network::exposure::ServiceChange;
use pontoon_world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

mod balancer;
mod farewell;
pub(crate) mod follower;
pub(crate) mod outside;
mod rule;

use balancer::Balancer;
use farewell::Progress;

/// Whether a name server listens, or why not. `None` until it has tried.
pub type Listening = watch::Receiver<Option<Result<(), String>>>;

/// The name server of the node. The agent tells it all services with their endpoints, and the pods
/// that ask it.
pub trait Names: Send + Sync + fmt::Debug + 'static {
    /// The services that the last agent knew have been given. It is called once.
    fn restored(&self) {}

    /// A server has named every service that exists.
    fn synced(&self) {}

    /// What went wrong with it and was repaired since the last call, a sentence each. It is
    /// called whenever [`Names::listening`] announces a value.
    fn repairs(&self) -> Vec<String> {
        Vec::new()
    }

    /// What the node reports of it. With `None`, nothing.
    fn listening(&self) -> Option<Listening> {
        None
    }

    /// A service exists, or is another than before.
    fn upsert(&self, service: &Service, slices: &[EndpointSlice]);
    /// A service is gone.
    fn remove(&self, namespace: &str, name: &str);
    /// A pod of this node has an address, and tries short names in these domains.
    fn pod_joined(&self, ip: IpAddr, searches: &[String]);
    /// An address is no pod's any more.
    fn pod_left(&self, ip: IpAddr);
    /// The node's own resolver configuration at this moment. With `None`, the agent uses the one
    /// that it was started with.
    fn node_resolv_conf(&self) -> Option<Arc<ResolvConf>> {
        None
    }
}

/// Names that nobody asks for: a node without a name server.
#[derive(Clone, Copy, Debug)]
pub struct NoNames;

impl Names for NoNames {
    fn upsert(&self, _: &Service, _: &[EndpointSlice]) {}
    fn remove(&self, _: &str, _: &str) {}
    fn pod_joined(&self, _: IpAddr, _: &[String]) {}
    fn pod_left(&self, _: IpAddr) {}
}

/// How a pod of this node stands to its services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It serves.
    Ready,
    /// It is about to end and answers until it has: it serves where nobody else does (KEP-1669).
    Leaving,
    /// It does not serve.
    Unready,
}

#[derive(Debug)]
struct Known {
    service: Service,
    slices: Vec<EndpointSlice>,
}

#[derive(Debug, Default)]
struct State {
    services: BTreeMap<ServiceKey, Known>,
    /// Which services each pod is behind.
    by_pod: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// Each pod of this node. A removed one stays here, as unready, while a service names it.
    local: BTreeMap<String, Standing>,
    removed: BTreeSet<String>,
    dirty: BTreeSet<ServiceKey>,
    /// What the session has not named yet since it began; at its end these are gone.
    unseen: Option<BTreeSet<ServiceKey>>,
    /// All rules are to be replaced, not only those of the dirty services.
    replace: bool,
    /// How far this state is.
    progress: Progress,
    /// How far the rules are.
    ruled: Progress,
    follower: Option<follower::Follower>,
}

/// Changes on their way to the data plane.
struct Taken {
    /// All rules, not only those of `keys`.
    all: bool,
    keys: BTreeSet<ServiceKey>,
    /// How far the rules are afterwards; `None` when some changes still wait.
    progress: Option<Progress>,
}

/// The node's services.
pub struct Services {
    node: NodeName,
    names: Arc<dyn Names>,
    state: Mutex<State>,
    work: Notify,
    /// The LoadBalancer services whose rules are in force.
    balancers: watch::Sender<outside::Balancers>,
    /// How far the state is, for those who wait for a change.
    heard: watch::Sender<Progress>,
    /// How far the rules and the gateway are.
    settled: watch::Sender<Progress>,
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.state.lock().services.len();
        f.debug_struct("Services").field("count", &count).finish()
    }
}

fn pods_of(slices: &[EndpointSlice]) -> impl Iterator<Item = &str> {
    slices
        .iter()
        .flat_map(|slice| slice.endpoints.iter().flatten())
        .filter_map(|endpoint| endpoint.target_ref.as_ref()?.uid.as_deref())
}

impl Services {
    /// None yet.
    #[must_use]
    pub fn new(node: NodeName, names: Arc<dyn Names>) -> Self {
        Self {
            node,
            names,
            state: Mutex::default(),
            work: Notify::new(),
            balancers: watch::Sender::default(),
            heard: watch::Sender::default(),
            settled: watch::Sender::default(),
        }
    }

    /// Begins with what the ledger holds: rules and names are the same before the first server is
    /// reached.
    pub(crate) fn restore(&self, entries: &[ServiceEntry]) {
        for entry in entries {
            let service = decode::stored(entry.service.get().as_bytes());
            let slices = entry
                .slices
                .iter()
                .map(|slice| decode::stored(slice.get().as_bytes()));
            let slices: Result<Vec<EndpointSlice>, _> = slices.collect();
            if let (Ok(service), Ok(slices)) = (service, slices) {
                self.upsert(service, slices, 0);
            }
        }
        self.names.restored();
        if !entries.is_empty() {
            let mut state = self.state.lock();
            state.replace = true;
            self.changed(state, 0);
        }
    }

    /// Counts a change, and has the rules follow it. `revision` is the server's, or 0.
    fn changed(&self, mut state: MutexGuard<'_, State>, revision: u64) {
        state.progress.changes += 1;
        state.progress.revision = state.progress.revision.max(revision);
        let progress = state.progress;
        drop(state);
        self.heard.send_replace(progress);
        self.work.notify_one();
    }

    /// A session began: it will name every service that exists.
    pub(crate) fn begin_session(&self) {
        let mut state = self.state.lock();
        state.unseen = Some(state.services.keys().cloned().collect());
        // This server may know less than the last one.
        state.progress.revision = 0;
    }

    /// The session named every service that existed at `revision`: the others are gone, and so are
    /// rules of services that nobody knows.
    pub(crate) fn synced(&self, ledger: &Ledger, revision: u64) {
        let gone = self.state.lock().unseen.take().unwrap_or_default();
        for key in gone {
            self.remove(&key.namespace, &key.name, revision);
            ledger.remove_service(&key.namespace, &key.name);
        }
        self.names.synced();
        let mut state = self.state.lock();
        state.replace = true;
        self.changed(state, revision);
    }

    /// A service exists, or is another than before, since `revision`.
    pub(crate) fn upsert(&self, service: Service, slices: Vec<EndpointSlice>, revision: u64) {
        let key = ServiceKey {
            namespace: service.metadata.namespace.clone().unwrap_or_default(),
            name: service.metadata.name.clone().unwrap_or_default(),
        };
        let mut state = self.state.lock();
        if let Some(unseen) = &mut state.unseen {
            unseen.remove(&key);
        }
        state.unlink(&key);
        for uid in pods_of(&slices) {
            let services = state.by_pod.entry(uid.to_owned()).or_default();
            services.insert(key.clone());
        }
        let known = Known { service, slices };
        let adjusted = state.adjusted(&known);
        self.names.upsert(&known.service, &adjusted);
        state.services.insert(key.clone(), known);
        state.forget_removed();
        state.mark_dirty(key);
        self.changed(state, revision);
    }

    /// A service is gone since `revision`.
    pub(crate) fn remove(&self, namespace: &str, name: &str, revision: u64) {
        let key = ServiceKey {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let mut state = self.state.lock();
        if let Some(unseen) = &mut state.unseen {
            unseen.remove(&key);
        }
        state.unlink(&key);
        state.services.remove(&key);
        state.forget_removed();
        state.mark_dirty(key);
        self.names.remove(namespace, name);
        self.changed(state, revision);
    }

    /// How a pod of this node stands. Takes effect at once in every service the pod is behind.
    pub(crate) fn set_standing(&self, uid: &str, standing: Standing) {
        let mut state = self.state.lock();
        if state.local.insert(uid.to_owned(), standing) == Some(standing) {
            return;
        }
        state.removed.remove(uid);
        self.touch(&mut state, uid);
        self.changed(state, 0);
    }

    /// A pod of this node is gone.
    pub(crate) fn pod_removed(&self, uid: &str) {
        let mut state = self.state.lock();
        let was = state.local.insert(uid.to_owned(), Standing::Unready);
        state.removed.insert(uid.to_owned());
        if was != Some(Standing::Unready) {
            self.touch(&mut state, uid);
        }
        state.forget_removed();
        self.changed(state, 0);
    }

    fn touch(&self, state: &mut State, uid: &str) {
        let services = state.by_pod.get(uid).cloned().unwrap_or_default();
        for key in &services {
            if let Some(known) = state.services.get(key) {
                let adjusted = state.adjusted(known);
                self.names.upsert(&known.service, &adjusted);
            }
        }
        services.into_iter().for_each(|key| state.mark_dirty(key));
    }

    /// The services that the environment of a container in this namespace may name.
    pub(crate) fn visible_in(&self, namespace: Option<&str>) -> Vec<Service> {
        let state = self.state.lock();
        let services = state.services.values().map(|known| &known.service);
        let visible = services.filter(|service| {
            service.metadata.namespace.as_deref() == namespace
                || service.metadata.name.as_deref() == Some("kubernetes")
        });
        visible.cloned().collect()
    }

    /// Tells the data plane of every change; run it as a task for as long as the agent lives.
    /// Changes that arrive while one is under way go out together as the next.
    pub(crate) async fn run(self: Arc<Self>, dataplane: Arc<dyn Dataplane>, world: World) {
        let mut retry = RULES_RETRY_FIRST;
        loop {
            let Some(taken) = self.take() else {
                self.work.notified().await;
                continue;
            };
            let (all, keys) = (taken.all, taken.keys);
            let began = world.clock().monotonic();
            match self.apply(&*dataplane, all, &keys).await {
                Ok(()) => {
                    metrics::rules_changed(world.clock().monotonic().saturating_sub(began));
                    retry = RULES_RETRY_FIRST;
                    if let Some(progress) = taken.progress {
                        self.note_progress(|state| state.ruled = progress);
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, services = keys.len(), "service rules could not be changed; trying again");
                    self.put_back(all, keys);
                    tokio::time::sleep(retry).await;
                    retry = (retry * 2).min(RULES_RETRY_MAX);
                }
            }
        }
    }

    fn put_back(&self, all: bool, keys: BTreeSet<ServiceKey>) {
        let mut state = self.state.lock();
        state.replace |= all;
        state.dirty.extend(keys);
    }

    fn take(&self) -> Option<Taken> {
        let mut state = self.state.lock();
        if !state.replace && state.dirty.is_empty() {
            return None;
        }
        let all = std::mem::take(&mut state.replace);
        let mut keys = std::mem::take(&mut state.dirty);
        if !all
            && keys.len() > SERVICES_PER_CHANGE_COUNT
            && let Some(rest) = keys.iter().nth(SERVICES_PER_CHANGE_COUNT).cloned()
        {
            state.dirty = keys.split_off(&rest);
        }
        let progress = state.dirty.is_empty().then_some(state.progress);
        Some(Taken {
            all,
            keys,
            progress,
        })
    }

    async fn apply(
        &self,
        dataplane: &dyn Dataplane,
        all: bool,
        keys: &BTreeSet<ServiceKey>,
    ) -> Result<(), DataplaneError> {
        let (change, mut balancers) = self.change(all, keys);
        dataplane.change_services(change).await?;
        self.balancers.send_if_modified(|known| {
            let before = if all {
                std::mem::take(known)
            } else {
                keys.iter()
                    .filter_map(|key| known.remove_entry(key))
                    .collect()
            };
            let differs = before != balancers;
            known.append(&mut balancers);
            differs
        });
        Ok(())
    }

    fn change(
        &self,
        all: bool,
        keys: &BTreeSet<ServiceKey>,
    ) -> (ServiceChange, outside::Balancers) {
        let (state, node) = (self.state.lock(), &self.node);
        let keys: Vec<&ServiceKey> = if all {
            state.services.keys().collect()
        } else {
            keys.iter().collect()
        };
        let (mut upsert, mut gone, mut balancers) = (Vec::new(), Vec::new(), BTreeMap::new());
        for key in keys {
            if let Some(known) = state.services.get(key)
                && let (service, slices) = (&known.service, state.adjusted(known))
                && let Some(rule) = rule::of(node, key, service, &slices)
            {
                let exposure = balancer::exposure(node, &rule, service, &slices);
                upsert.push((rule, exposure));
                balancers
                    .extend(Balancer::of(node, service, &slices).map(|one| (key.clone(), one)));
            } else {
                gone.push(key.clone());
            }
        }
        let remove = (!all).then_some(gone);
        (ServiceChange { upsert, remove }, balancers)
    }
}

impl State {
    fn unlink(&mut self, key: &ServiceKey) {
        let Some(known) = self.services.get(key) else {
            return;
        };
        let pods: Vec<String> = pods_of(&known.slices).map(str::to_owned).collect();
        for uid in pods {
            if let Some(services) = self.by_pod.get_mut(&uid) {
                services.remove(key);
                if services.is_empty() {
                    self.by_pod.remove(&uid);
                }
            }
        }
    }

    /// Removed pods are remembered only while a service names them.
    fn forget_removed(&mut self) {
        let by_pod = &self.by_pod;
        let gone: Vec<String> = self
            .removed
            .iter()
            .filter(|uid| !by_pod.contains_key(*uid))
            .cloned()
            .collect();
        for uid in gone {
            self.removed.remove(&uid);
            self.local.remove(&uid);
        }
    }

    /// The slices with what this node knows of its own pods.
    fn adjusted(&self, known: &Known) -> Vec<EndpointSlice> {
        let spec = known.service.spec.as_ref();
        let unready_too = spec.and_then(|s| s.publish_not_ready_addresses) == Some(true);
        let mut slices = known.slices.clone();
        if unready_too {
            return slices;
        }
        for endpoint in slices
            .iter_mut()
            .flat_map(|s| s.endpoints.iter_mut().flatten())
        {
            let uid = endpoint.target_ref.as_ref().and_then(|t| t.uid.as_deref());
            if let Some(standing) = uid.and_then(|uid| self.local.get(uid)) {
                let conditions = endpoint.conditions.get_or_insert_default();
                // The cluster may have heard of a deletion first.
                let leaving =
                    *standing == Standing::Leaving || conditions.terminating == Some(true);
                conditions.ready = Some(*standing == Standing::Ready && !leaving);
                conditions.serving = Some(*standing != Standing::Unready);
                conditions.terminating = Some(leaving);
            }
        }
        slices
    }
}

#[cfg(test)]
mod tests;
