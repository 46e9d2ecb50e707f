//! Sandboxes and containers in memory. A back end reads them, and the driver changes them.

use futures::StreamExt;
use futures::future::{BoxFuture, Shared};
use futures::stream::BoxStream;
use jiff::Timestamp;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use tokio::sync::{broadcast, watch};
use tokio_stream::wrappers::BroadcastStream;

use super::Backend;
use crate::limits::EVENT_QUEUE_EVENTS;
use crate::{
    ContainerId, ContainerState, ContainerStatus, Inventory, RuntimeError, RuntimeEvent, SandboxId,
    SandboxSpec, SandboxState, SandboxStatus,
};

/// A sandbox of a back end.
pub type SandboxOf<B> = Arc<Sandbox<<B as Backend>::Sandbox>>;

/// A container of a back end.
pub type ContainerOf<B> = Arc<Container<<B as Backend>::Container>>;

/// All sandboxes and containers of a back end.
pub struct Table<B: Backend> {
    pub(super) entries: Mutex<Entries<B>>,
    events: broadcast::Sender<RuntimeEvent>,
    synced: watch::Sender<bool>,
}

pub(super) struct Entries<B: Backend> {
    pub creations: BTreeMap<SandboxId, Creation>,
    pub sandboxes: BTreeMap<SandboxId, SandboxOf<B>>,
    pub containers: BTreeMap<ContainerId, ContainerOf<B>>,
}

/// A sandbox that is being made. It is listed as not ready, so that it can be removed.
pub(super) struct Creation {
    pub status: SandboxStatus,
    pub outcome: Shared<BoxFuture<'static, Result<(), RuntimeError>>>,
}

/// One sandbox. It dereferences to what the back end keeps of it.
pub struct Sandbox<T> {
    /// Its name in the runtime.
    pub id: SandboxId,
    pub(super) gate: tokio::sync::Mutex<()>,
    status: Mutex<SandboxStatus>,
    own: T,
}

/// One attempt of one container. It dereferences to what the back end keeps of it.
pub struct Container<T> {
    /// Its name in the runtime.
    pub id: ContainerId,
    /// The sandbox it runs in.
    pub sandbox: SandboxId,
    pub(super) gate: tokio::sync::Mutex<()>,
    status: watch::Sender<ContainerStatus>,
    own: T,
}

impl<B: Backend> Default for Table<B> {
    fn default() -> Self {
        Self {
            entries: Mutex::new(Entries {
                creations: BTreeMap::new(),
                sandboxes: BTreeMap::new(),
                containers: BTreeMap::new(),
            }),
            events: broadcast::Sender::new(EVENT_QUEUE_EVENTS),
            synced: watch::Sender::new(false),
        }
    }
}

impl<B: Backend> Table<B> {
    /// Enters a sandbox that an earlier agent made.
    pub fn adopt_sandbox(
        &self,
        id: SandboxId,
        spec: &SandboxSpec,
        created_at: Timestamp,
        state: SandboxState,
        own: B::Sandbox,
    ) -> SandboxOf<B> {
        let sandbox = Sandbox::new(sandbox_status(&id, spec, created_at, state), own);
        self.entries.lock().sandboxes.insert(id, sandbox.clone());
        sandbox
    }

    /// Enters an attempt that an earlier agent admitted. One that may run is adopted as created,
    /// and then [refreshed](super::refresh).
    pub fn adopt_container(&self, status: ContainerStatus, own: B::Container) -> ContainerOf<B> {
        let container = Container::new(status, own);
        let containers = &mut self.entries.lock().containers;
        containers.insert(container.id.clone(), container.clone());
        container
    }

    /// Says whether the table agrees with the back end's daemon. Calls wait while it does not.
    pub fn set_synced(&self, synced: bool) {
        self.synced.send_replace(synced);
    }

    /// A sandbox that is complete.
    pub fn sandbox(&self, id: &SandboxId) -> Option<SandboxOf<B>> {
        self.entries.lock().sandboxes.get(id).cloned()
    }

    /// As [`Table::sandbox`], after a creation that is under way.
    pub async fn created_sandbox(&self, id: &SandboxId) -> Option<SandboxOf<B>> {
        let outcome = |creation: &Creation| creation.outcome.clone();
        let outcome = self.entries.lock().creations.get(id).map(outcome);
        if let Some(outcome) = outcome {
            outcome.await.ok()?;
        }
        self.sandbox(id)
    }

    /// All sandboxes that are complete.
    pub fn sandboxes(&self) -> Vec<SandboxOf<B>> {
        self.entries.lock().sandboxes.values().cloned().collect()
    }

    /// A container.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`].
    pub fn container(&self, id: &ContainerId) -> Result<ContainerOf<B>, RuntimeError> {
        let found = self.entries.lock().containers.get(id).cloned();
        found.ok_or_else(|| not_found(id))
    }

    /// A container that runs.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`], [`RuntimeError::NotRunning`].
    pub fn running(&self, id: &ContainerId) -> Result<ContainerOf<B>, RuntimeError> {
        let container = self.container(id)?;
        match container.is_running() {
            true => Ok(container),
            false => Err(container.not_running()),
        }
    }

    /// All containers.
    pub fn containers(&self) -> Vec<ContainerOf<B>> {
        self.entries.lock().containers.values().cloned().collect()
    }

    /// Does some work if there is no sandbox. None is made meanwhile.
    pub fn if_empty(&self, work: impl FnOnce()) {
        let entries = self.entries.lock();
        if entries.sandboxes.is_empty() && entries.creations.is_empty() {
            work();
        }
    }

    pub(super) async fn until_synced(&self) {
        // The sender lives as long as the table.
        let _ = self.synced.subscribe().wait_for(|synced| *synced).await;
    }

    pub(super) fn ready(&self, id: &SandboxId) -> Result<SandboxOf<B>, RuntimeError> {
        self.entries.lock().ready(id)
    }

    pub(super) fn containers_of(&self, sandbox: &SandboxId) -> Vec<ContainerOf<B>> {
        let mut containers = self.containers();
        containers.retain(|container| container.sandbox == *sandbox);
        containers
    }

    /// False once the container is removed, also if another one has taken its id.
    pub(super) fn holds(&self, container: &ContainerOf<B>) -> bool {
        let current = self.container(&container.id);
        current.is_ok_and(|current| Arc::ptr_eq(&current, container))
    }

    pub(super) fn inventory(&self) -> Inventory {
        let entries = self.entries.lock();
        let complete = entries.sandboxes.values();
        let begun = entries.creations.values().map(|one| one.status.clone());
        let complete = complete.map(|one| one.status.lock().clone());
        let mut sandboxes: Vec<_> = complete.chain(begun).collect();
        sandboxes.sort_by(|a, b| a.id.cmp(&b.id));
        let containers = entries.containers.values().map(|one| one.status());
        Inventory {
            sandboxes,
            containers: containers.collect(),
        }
    }

    /// The only change of a container's state. The caller holds its gate.
    pub(super) fn advance(&self, container: &ContainerOf<B>, state: ContainerState) {
        if container.has_ended() || state == ContainerState::Created {
            return;
        }
        container.status.send_modify(|status| status.state = state);
        if container.has_ended() {
            self.announce(RuntimeEvent::ContainerExited(Box::new(container.status())));
        }
    }

    pub(super) fn announce(&self, event: RuntimeEvent) {
        // An error means that nobody listens. Who asks later lists.
        let _ = self.events.send(event);
    }

    pub(super) fn events(&self) -> BoxStream<'static, RuntimeEvent> {
        let events = BroadcastStream::new(self.events.subscribe());
        let events = events.map(|event| event.unwrap_or(RuntimeEvent::Lost));
        events.boxed()
    }
}

impl<B: Backend> Entries<B> {
    pub(super) fn ready(&self, id: &SandboxId) -> Result<SandboxOf<B>, RuntimeError> {
        let found = self.sandboxes.get(id).filter(|one| one.is_ready());
        found.cloned().ok_or_else(|| RuntimeError::NotFound {
            what: format!("ready sandbox {id}"),
        })
    }
}

impl<T> Sandbox<T> {
    pub(super) fn new(status: SandboxStatus, own: T) -> Arc<Self> {
        Arc::new(Self {
            id: status.id.clone(),
            gate: tokio::sync::Mutex::default(),
            status: Mutex::new(status),
            own,
        })
    }

    /// The status of an attempt in this sandbox before its start.
    pub fn attempt(
        &self,
        id: ContainerId,
        name: &str,
        attempt: u32,
        image: &str,
    ) -> ContainerStatus {
        ContainerStatus {
            id,
            sandbox: self.id.clone(),
            pod_uid: self.status.lock().pod.uid.clone(),
            name: name.to_owned(),
            attempt,
            image: image.to_owned(),
            state: ContainerState::Created,
            warnings: Vec::new(),
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.status.lock().state == SandboxState::Ready
    }

    /// Makes it not ready for good. True if it was ready.
    pub(super) fn close(&self) -> bool {
        let state = &mut self.status.lock().state;
        std::mem::replace(state, SandboxState::NotReady) == SandboxState::Ready
    }
}

impl<T: 'static> Container<T> {
    pub(super) fn new(status: ContainerStatus, own: T) -> Arc<Self> {
        Arc::new(Self {
            id: status.id.clone(),
            sandbox: status.sandbox.clone(),
            gate: tokio::sync::Mutex::default(),
            status: watch::Sender::new(status),
            own,
        })
    }

    /// What a list says of it.
    pub fn status(&self) -> ContainerStatus {
        self.status.borrow().clone()
    }

    /// Says what could not be enforced.
    pub fn set_warnings(&self, warnings: Vec<String>) {
        self.status.send_modify(|status| status.warnings = warnings);
    }

    /// Whether its program runs.
    pub fn is_running(&self) -> bool {
        matches!(self.status.borrow().state, ContainerState::Running { .. })
    }

    /// The process of its program, while that runs.
    pub fn pid(&self) -> Option<i32> {
        match self.status.borrow().state {
            ContainerState::Running { pid, .. } => pid,
            _ => None,
        }
    }

    /// Its exit code, once it has ended.
    pub fn exit_code(&self) -> Option<i32> {
        match &self.status.borrow().state {
            ContainerState::Exited(exit) => Some(exit.exit_code),
            _ => None,
        }
    }

    /// Whether its end is known.
    pub fn has_ended(&self) -> bool {
        self.exit_code().is_some()
    }

    /// Resolves once its end is known.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + use<T> {
        let mut status = self.status.subscribe();
        let has_ended =
            |status: &ContainerStatus| matches!(status.state, ContainerState::Exited(_));
        async move {
            // An error means that the container was removed, so it does not run.
            let _ = status.wait_for(has_ended).await;
        }
    }

    /// Whether somebody starts, inspects or removes it at this moment.
    pub fn is_busy(&self) -> bool {
        self.gate.try_lock().is_err()
    }

    /// The refusal of what needs a running container.
    pub fn not_running(&self) -> RuntimeError {
        let what = format!("container {}", self.id);
        RuntimeError::NotRunning { what }
    }

    pub(super) fn is_created(&self) -> bool {
        self.status.borrow().state == ContainerState::Created
    }

    pub(super) fn in_use(&self) -> RuntimeError {
        let what = format!("container {}", self.id);
        RuntimeError::Busy { what }
    }
}

impl<T> Deref for Sandbox<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.own
    }
}

impl<T> Deref for Container<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.own
    }
}

pub(super) fn sandbox_status(
    id: &SandboxId,
    spec: &SandboxSpec,
    created_at: Timestamp,
    state: SandboxState,
) -> SandboxStatus {
    SandboxStatus {
        id: id.clone(),
        pod: spec.pod.clone(),
        attempt: spec.attempt,
        state,
        created_at,
    }
}

pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    let what = format!("container {id}");
    RuntimeError::NotFound { what }
}
