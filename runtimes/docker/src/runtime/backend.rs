//! The steps and services that the driver asks for. Their work is in the modules beside this one.
//!
//! A removal deletes Docker's part first and the record last, so that it can be repeated.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::driver::{self, Backend, Services, Table, remove_directory};
use pontoon_runtime::internal::{ExecOverrides, LoadedImages};
use pontoon_runtime::{
    Capabilities, ContainerId, ContainerSpec, ContainerState, ContainerStatus, ExecSession,
    ExecSpec, Exit, ImageRequest, ImageStatus, ResourceLimits, RuntimeError, RuntimeVersion,
    SandboxId, SandboxSpec, StartOptions, StoredImage, mounts, signals,
};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::container::{self, Attempt};
use super::sandbox::{self, Pod};
use super::{Container, Inner, Sandbox, group_of, launch, sessions, volumes};
use crate::daemon::{CallError, Removal};
use crate::images;

#[async_trait]
impl Backend for Inner {
    type Sandbox = Pod;
    type Container = Attempt;

    fn table(&self) -> &Table<Self> {
        &self.table
    }

    fn outage(&self) -> RuntimeError {
        let early = || CallError::gone("it has not listed its containers yet");
        self.daemon.facts().err().unwrap_or_else(early).into()
    }

    fn sandbox_id(&self, spec: &SandboxSpec) -> SandboxId {
        let (instance, uid) = (&self.instance, &spec.pod.uid);
        SandboxId::new(format!("pontoon-{instance}_{uid}-{}", spec.attempt))
    }

    async fn create_sandbox(
        self: &Arc<Self>,
        id: &SandboxId,
        spec: SandboxSpec,
        created_at: Timestamp,
    ) -> Result<Pod, RuntimeError> {
        sandbox::create(self, id, spec, created_at).await
    }

    async fn is_intact(&self, sandbox: &Arc<Sandbox>) -> Result<bool, RuntimeError> {
        Ok(sandbox.is_intact(self).await?)
    }

    async fn stop_sandbox(&self, sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
        Ok(self
            .daemon
            .remove(sandbox.id.as_str(), Removal::Forced)
            .await?)
    }

    async fn remove_sandbox(&self, sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
        volumes::release(self, &sandbox.id).await?;
        remove_directory(&sandbox.directory).await
    }

    fn container_id(&self, sandbox: &SandboxId, spec: &ContainerSpec) -> ContainerId {
        ContainerId::new(format!("{sandbox}_{}_{}", spec.name, spec.attempt))
    }

    fn describe(
        &self,
        sandbox: &Arc<Sandbox>,
        status: &ContainerStatus,
        spec: &ContainerSpec,
    ) -> Result<Attempt, RuntimeError> {
        Ok(Attempt::describe(sandbox, status, spec))
    }

    async fn start(
        self: &Arc<Self>,
        sandbox: &Arc<Sandbox>,
        container: &Arc<Container>,
        spec: ContainerSpec,
        options: StartOptions,
    ) -> Result<ContainerState, RuntimeError> {
        Box::pin(launch::start(self, sandbox, container, &spec, &options)).await?;
        self.inspect(container).await
    }

    async fn inspect(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<ContainerState, RuntimeError> {
        container::inspect(self, container).await
    }

    /// An order to start it may still be on its way, and then finds nothing.
    async fn abandon(&self, container: &Arc<Container>, exit: Exit) -> Result<Exit, RuntimeError> {
        self.daemon
            .remove(container.id.as_str(), Removal::Forced)
            .await?;
        container.record_end(exit.clone()).await;
        Ok(exit)
    }

    fn init_stop_signal(&self, container: &Arc<Container>) -> Option<i32> {
        let record = container.record.lock();
        record.is_first.then_some(record.stop_signal)
    }

    async fn terminate(self: &Arc<Self>, container: &Arc<Container>) -> Result<(), RuntimeError> {
        container::signal(self, container, container.record().stop_signal).await
    }

    async fn terminate_unhandled(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<(), RuntimeError> {
        // The program is process 1, so the kernel decides.
        self.terminate(container).await
    }

    async fn kill(self: &Arc<Self>, container: &Arc<Container>) -> Result<(), RuntimeError> {
        container::signal(self, container, signals::KILL).await?;
        driver::refresh(self, container).await
    }

    async fn remove(&self, container: &Arc<Container>) -> Result<(), RuntimeError> {
        self.daemon
            .remove(container.id.as_str(), Removal::Forced)
            .await?;
        remove_directory(&container.directory).await
    }

    fn group(&self, container: &Arc<Container>) -> Option<Group> {
        let path = group_of(container.pid()?, &container.record().begun?)?;
        Some(self.cgroups.group(&path, None))
    }
}

#[async_trait]
impl Services for Inner {
    const HANDLER: &'static str = "docker";

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        self.daemon.ready().await?;
        Ok(RuntimeVersion {
            name: Self::HANDLER.to_owned(),
            version: self.daemon.facts()?.version,
        })
    }

    fn capabilities(&self) -> &Capabilities {
        &self.capabilities
    }

    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        request.refuse_host(Self::HANDLER)?;
        self.images.ensure(request).await
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        self.images.list(images::list(&self.daemon).await?).await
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
        let unused = self.images.unused(needed, idle);
        Ok(images::own_bytes(&self.daemon, &unused).await?)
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
        volumes::copy(self, &sandbox.id, volume, image).await
    }

    fn own_network(&self, sandbox: &Arc<Sandbox>) -> Option<PathBuf> {
        sandbox.network()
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
        let group = self.group(container);
        let group = group.ok_or_else(|| container.not_running())?;
        sessions::exec(self, container, group, spec, overrides).await
    }

    async fn attach(
        self: &Arc<Self>,
        container: &Arc<Container>,
    ) -> Result<ExecSession, RuntimeError> {
        sessions::attach(self, container.clone()).await
    }

    async fn writable_layer(&self, container: &Arc<Container>) -> Option<PathBuf> {
        // Docker itself names none with containerd's image store. The group proves the pid.
        let pid = self.group(container).and(container.pid())?;
        let upper = tokio::task::spawn_blocking(move || mounts::upper_directory(pid));
        upper.await.ok()?
    }

    async fn resize(
        &self,
        container: &Arc<Container>,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        container::resize(self, container, limits).await
    }
}
