//! The steps and services that the driver asks for. Their work is in the modules beside this one.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::driver::{self, Backend, Services, Table, remove_directory, remove_group};
use pontoon_runtime::internal::{ExecOverrides, LoadedImages};
use pontoon_runtime::{
    Capabilities, ContainerId, ContainerSpec, ContainerState, ContainerStatus, ExecSession,
    ExecSpec, Exit, ImageRequest, ImageStatus, RuntimeError, RuntimeVersion, SandboxId,
    SandboxSpec, StartOptions, StoredImage, signals,
};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::container::{Attempt, Container};
use super::sandbox::{self, Pod, Sandbox};
use super::{Inner, attach, blocking, ending, exec, launch, unavailable, volumes, within};
use crate::layout;
use crate::limits::{KILL_WAIT, PULSE_WAIT};
use crate::logger::LoggerPlan;

#[async_trait]
impl Backend for Inner {
    type Sandbox = Pod;
    type Container = Attempt;

    fn table(&self) -> &Table<Self> {
        &self.table
    }

    fn outage(&self) -> RuntimeError {
        let why = self.daemon.why_down();
        why.unavailable(self.config.socket.display())
    }

    fn sandbox_id(&self, spec: &SandboxSpec) -> SandboxId {
        layout::sandbox_id(&spec.pod.uid, spec.attempt)
    }

    async fn create_sandbox(
        self: &Arc<Self>,
        id: &SandboxId,
        spec: SandboxSpec,
        created_at: Timestamp,
    ) -> Result<Pod, RuntimeError> {
        let (inner, id) = (self.clone(), id.clone());
        blocking(move || sandbox::create(&inner, &id, spec, created_at)).await?
    }

    async fn is_intact(&self, sandbox: &Arc<Sandbox>) -> Result<bool, RuntimeError> {
        Ok(sandbox.is_intact())
    }

    async fn close_sandbox(&self, sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
        let mark = sandbox.directory.stopped();
        let marked = blocking(move || layout::write_whole(&mark, b"", 0o600)).await?;
        marked.map_err(|error| unavailable(&sandbox.id, error))
    }

    async fn stop_sandbox(&self, sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
        if let Some(init) = sandbox::init_of(&sandbox.directory) {
            init.end();
        }
        Ok(())
    }

    async fn remove_sandbox(&self, sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
        let (id, directory) = (sandbox.id.as_str(), sandbox.directory.clone());
        volumes::release(self, sandbox).await?;
        remove_group(self.cgroups.group(id, None), KILL_WAIT).await;
        self.cgroups.remove_others(id);
        let removed = blocking(move || sandbox::remove(&directory)).await?;
        removed.map_err(|error| unavailable(id, error))
    }

    /// Not earlier: runc gives up when a parent vanishes while it makes a group.
    fn remove_shared(&self) {
        self.cgroups.remove_empty_parents();
    }

    fn container_id(&self, sandbox: &SandboxId, spec: &ContainerSpec) -> ContainerId {
        layout::container_id(sandbox, &spec.name, spec.attempt)
    }

    fn describe(
        &self,
        sandbox: &Arc<Sandbox>,
        _status: &ContainerStatus,
        spec: &ContainerSpec,
    ) -> Result<Attempt, RuntimeError> {
        let directory = sandbox.directory.container(&spec.name, spec.attempt);
        Ok(Attempt { directory })
    }

    async fn start(
        self: &Arc<Self>,
        sandbox: &Arc<Sandbox>,
        container: &Arc<Container>,
        spec: ContainerSpec,
        options: StartOptions,
    ) -> Result<ContainerState, RuntimeError> {
        let started = launch::start(self, sandbox, container, spec, options).await;
        // After the mark, only the next inspection can tell whether the program runs.
        if started.is_err() && !container.directory.begun().exists() {
            ending::undo_start(self, container).await;
        }
        started
    }

    async fn inspect(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<ContainerState, RuntimeError> {
        let state = ending::inspect(self, container).await;
        state.map_err(|error| error.unavailable(&container.id))
    }

    async fn abandon(&self, container: &Arc<Container>, exit: Exit) -> Result<Exit, RuntimeError> {
        let (own, end) = (container.clone(), exit.clone());
        blocking(move || ending::record(&own, &end)).await?;
        ending::undo_start(self, container).await;
        Ok(exit)
    }

    /// The logger's init is process 1 here, so the signal would end the program at once. Other
    /// runtimes make the program process 1, and it gets the same grace period.
    fn init_stop_signal(&self, container: &Arc<Container>) -> Option<i32> {
        let plan: LoggerPlan = layout::read_record(&container.directory.logger()).ok()??;
        container.stop_signal().ok().filter(|_| plan.own_processes)
    }

    async fn terminate(self: &Arc<Self>, container: &Arc<Container>) -> Result<(), RuntimeError> {
        let signal = container.stop_signal();
        let signal = signal.map_err(|error| unavailable(&container.id, error))?;
        ending::signal(self, container, signal).await
    }

    async fn kill(self: &Arc<Self>, container: &Arc<Container>) -> Result<(), RuntimeError> {
        ending::signal(self, container, signals::KILL).await
    }

    async fn remove(&self, container: &Arc<Container>) -> Result<(), RuntimeError> {
        let discarded = ending::discard(self, container).await;
        discarded.map_err(|error| error.unavailable(&container.id))?;
        remove_group(self.group_of(container), KILL_WAIT).await;
        remove_directory(container.directory.path()).await
    }

    fn group(&self, container: &Arc<Container>) -> Option<Group> {
        Some(self.group_of(container))
    }
}

#[async_trait]
impl Services for Inner {
    const HANDLER: &'static str = "containerd";

    fn other_handlers(&self) -> Vec<String> {
        self.handlers.lock().keys().cloned().collect()
    }

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        let mut client = self.daemon.version_client();
        let answer = match self.daemon.ready().await {
            Ok(()) => within(PULSE_WAIT, client.version(())).await,
            Err(error) => Err(error),
        };
        let answer = answer.map_err(|error| error.unavailable(self.config.socket.display()));
        Ok(RuntimeVersion {
            name: Self::HANDLER.to_owned(),
            version: answer?.version.trim_start_matches('v').to_owned(),
        })
    }

    fn capabilities(&self) -> &Capabilities {
        &self.capabilities
    }

    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        request.refuse_host(Self::HANDLER)?;
        driver::synced(self).await?;
        let (_, status) = self.images.ensure(request).await?;
        Ok(status)
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        self.images.list().await
    }

    async fn load_images(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        self.images.load(archive).await
    }

    fn loaded_images(&self) -> Option<&dyn LoadedImages> {
        Some(&self.images)
    }

    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError> {
        self.images.remove(name).await
    }

    async fn unused_image_bytes(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<u64, RuntimeError> {
        self.images.unused_bytes(needed, idle).await
    }

    async fn remove_unused_image(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        self.images.remove_unused(needed, idle).await
    }

    async fn image_volume(
        &self,
        sandbox: &Arc<Sandbox>,
        volume: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        volumes::mount(self, sandbox, volume, image).await
    }

    fn sandbox_group(&self, id: &SandboxId) -> Option<Group> {
        Some(self.cgroups.group(id.as_str(), None))
    }

    async fn exec(
        self: &Arc<Self>,
        container: &Arc<Container>,
        spec: &ExecSpec,
    ) -> Result<ExecSession, RuntimeError> {
        self.exec_with(container, spec, &ExecOverrides::default())
            .await
    }

    async fn exec_with(
        self: &Arc<Self>,
        container: &Arc<Container>,
        spec: &ExecSpec,
        overrides: &ExecOverrides,
    ) -> Result<ExecSession, RuntimeError> {
        exec::exec(self, container, spec, overrides).await
    }

    async fn attach(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<ExecSession, RuntimeError> {
        attach::attach(self, container).await
    }

    async fn writable_layer(&self, container: &Arc<Container>) -> Option<PathBuf> {
        let pid = container.pid()?;
        let upper =
            tokio::task::spawn_blocking(move || pontoon_runtime::mounts::upper_directory(pid));
        upper.await.ok()?
    }
}
