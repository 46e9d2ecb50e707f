//! The runtime contract over a driver.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::backend::resize_group;
use super::{Backend, Driver, Services, Table, start, stop, synced};
use crate::cgroup::Group;
use crate::contract::loaded::LoadedImages;
use crate::exec_user::ExecOverrides;
use crate::{
    Capabilities, ContainerId, ContainerSpec, ContainerStats, ContainerStatus, ExecSession,
    ExecSpec, ImageRequest, ImageStatus, Inventory, PullPolicy, ResourceLimits, Runtime,
    RuntimeError, RuntimeEvent, RuntimeVersion, SandboxId, SandboxSpec, StartOptions, StoredImage,
};

/// A type that has a driver, and so is a [`Runtime`].
pub trait Driven: Send + Sync + 'static {
    /// What the driver drives.
    type Backend: Services;

    /// The driver.
    fn driver(&self) -> &Driver<Self::Backend>;
}

fn backend<D: Driven>(runtime: &D) -> &Arc<D::Backend> {
    runtime.driver().backend()
}

async fn table<D: Driven>(runtime: &D) -> Result<&Table<D::Backend>, RuntimeError> {
    synced(&**backend(runtime)).await
}

#[async_trait]
impl<D: Driven> Runtime for D {
    fn handler(&self) -> &str {
        D::Backend::HANDLER
    }

    fn other_handlers(&self) -> Vec<String> {
        backend(self).other_handlers()
    }

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        backend(self).version().await
    }

    fn capabilities(&self) -> &Capabilities {
        backend(self).capabilities()
    }

    async fn ensure_image(&self, image: &str, policy: PullPolicy) -> Result<String, RuntimeError> {
        let request = ImageRequest {
            image: image.to_owned(),
            policy,
            logins: Vec::new(),
        };
        Ok(self.pull_image(&request).await?.id)
    }

    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        backend(self).pull_image(request).await
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        backend(self).images().await
    }

    async fn load_images(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        backend(self).load_images(archive).await
    }

    fn loaded_images(&self) -> Option<&dyn LoadedImages> {
        backend(self).loaded_images()
    }

    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError> {
        backend(self).remove_image(name).await
    }

    async fn unused_image_bytes(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<u64, RuntimeError> {
        backend(self).unused_image_bytes(needed, idle).await
    }

    async fn remove_unused_image(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        backend(self).remove_unused_image(needed, idle).await
    }

    async fn image_volume(
        &self,
        sandbox: &SandboxId,
        volume: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        let sandbox = table(self).await?.ready(sandbox)?;
        backend(self).image_volume(&sandbox, volume, image).await
    }

    async fn create_sandbox(&self, spec: &SandboxSpec) -> Result<SandboxId, RuntimeError> {
        start::create_sandbox(backend(self), spec).await
    }

    fn own_network(&self, sandbox: &SandboxId) -> Option<PathBuf> {
        backend(self).own_network(&backend(self).table().ready(sandbox).ok()?)
    }

    async fn start_container(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
    ) -> Result<ContainerStatus, RuntimeError> {
        start::start_container(backend(self), sandbox, spec, &StartOptions::default()).await
    }

    async fn start_container_with(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
        options: &StartOptions,
    ) -> Result<ContainerStatus, RuntimeError> {
        start::start_container(backend(self), sandbox, spec, options).await
    }

    async fn resize_container(
        &self,
        id: &ContainerId,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        let container = table(self).await?.container(id)?;
        backend(self).resize(&container, limits).await
    }

    async fn resize_sandbox(
        &self,
        id: &SandboxId,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        resize_group(self.sandbox_group(id), limits.clone()).await
    }

    async fn stop_container(
        &self,
        id: &ContainerId,
        grace: Duration,
    ) -> Result<ContainerStatus, RuntimeError> {
        stop::stop_container(backend(self), id, grace).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        stop::remove_container(backend(self), id).await
    }

    async fn stop_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        stop::stop_sandbox(backend(self), id, self.sandbox_group(id)).await
    }

    async fn remove_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        stop::remove_sandbox(backend(self), id).await
    }

    async fn list(&self) -> Result<Inventory, RuntimeError> {
        Ok(table(self).await?.inventory())
    }

    async fn container_status(&self, id: &ContainerId) -> Result<ContainerStatus, RuntimeError> {
        Ok(table(self).await?.container(id)?.status())
    }

    fn events(&self) -> BoxStream<'static, RuntimeEvent> {
        backend(self).table().events()
    }

    async fn exec(&self, id: &ContainerId, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        let container = table(self).await?.running(id)?;
        backend(self).exec(&container, spec).await
    }

    async fn exec_with(
        &self,
        id: &ContainerId,
        spec: &ExecSpec,
        overrides: &ExecOverrides,
    ) -> Result<ExecSession, RuntimeError> {
        let container = table(self).await?.running(id)?;
        backend(self).exec_with(&container, spec, overrides).await
    }

    async fn attach(&self, id: &ContainerId) -> Result<ExecSession, RuntimeError> {
        let container = table(self).await?.running(id)?;
        backend(self).attach(&container).await
    }

    /// Control groups count on while a daemon is away.
    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let container = backend(self).table().running(id)?;
        backend(self).stats(&container).await
    }

    fn container_group(&self, id: &ContainerId) -> Option<Group> {
        backend(self).group(&backend(self).table().container(id).ok()?)
    }

    fn sandbox_group(&self, id: &SandboxId) -> Option<Group> {
        backend(self).sandbox_group(id)
    }

    async fn writable_layer(&self, id: &ContainerId) -> Option<PathBuf> {
        let container = backend(self).table().container(id).ok()?;
        backend(self).writable_layer(&container).await
    }
}
