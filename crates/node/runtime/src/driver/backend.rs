//! What a runtime gives the driver.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::{ContainerOf, SandboxOf, Table, blocking, unavailable};
use crate::cgroup::Group;
use crate::contract::loaded::LoadedImages;
use crate::exec_user::ExecOverrides;
use crate::{
    Capabilities, ContainerId, ContainerSpec, ContainerState, ContainerStats, ContainerStatus,
    ExecSession, ExecSpec, Exit, ImageRequest, ImageStatus, ResourceLimits, RuntimeError,
    RuntimeVersion, SandboxId, SandboxSpec, StartOptions, StoredImage,
};

/// The steps in the life of sandboxes and containers.
///
/// Each step can be repeated after a failure or after the death of the agent. A step that removes
/// something succeeds if it is absent.
#[async_trait]
pub trait Backend: Sized + Send + Sync + 'static {
    /// What the back end keeps of a sandbox.
    type Sandbox: Send + Sync + 'static;
    /// What the back end keeps of a container.
    type Container: Send + Sync + 'static;

    /// Its sandboxes and containers.
    fn table(&self) -> &Table<Self>;

    /// Why the table is not [synced](Table::set_synced).
    fn outage(&self) -> RuntimeError {
        unavailable("runtime", "it has not listed its containers yet")
    }

    /// The id of a sandbox. It is the same in every release.
    fn sandbox_id(&self, spec: &SandboxSpec) -> SandboxId;

    /// Makes what the containers of a pod share.
    async fn create_sandbox(
        self: &Arc<Self>,
        id: &SandboxId,
        spec: SandboxSpec,
        created_at: Timestamp,
    ) -> Result<Self::Sandbox, RuntimeError>;

    /// Whether all parts of a ready sandbox still exist.
    async fn is_intact(&self, sandbox: &SandboxOf<Self>) -> Result<bool, RuntimeError>;

    /// Records for the next agent that no container may start in a sandbox.
    async fn close_sandbox(&self, _sandbox: &SandboxOf<Self>) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Ends the sandbox's own processes. Its containers have ended.
    async fn stop_sandbox(&self, sandbox: &SandboxOf<Self>) -> Result<(), RuntimeError>;

    /// Removes a stopped sandbox. Its containers are removed.
    async fn remove_sandbox(&self, sandbox: &SandboxOf<Self>) -> Result<(), RuntimeError>;

    /// Removes what all sandboxes share, after the last one. The table is locked meanwhile.
    fn remove_shared(&self) {}

    /// The id of an attempt. It is the same in every release.
    fn container_id(&self, sandbox: &SandboxId, spec: &ContainerSpec) -> ContainerId;

    /// Describes or refuses a new attempt, without any effect. The table is locked meanwhile.
    fn describe(
        &self,
        sandbox: &SandboxOf<Self>,
        status: &ContainerStatus,
        spec: &ContainerSpec,
    ) -> Result<Self::Container, RuntimeError>;

    /// Starts a created attempt and returns its state. Before the program can run, it leaves a mark
    /// by which [`Backend::inspect`] knows of this start, also if the answer gets lost.
    async fn start(
        self: &Arc<Self>,
        sandbox: &SandboxOf<Self>,
        container: &ContainerOf<Self>,
        spec: ContainerSpec,
        options: StartOptions,
    ) -> Result<ContainerState, RuntimeError>;

    /// The present state of an attempt whose end the table does not know. An end is recorded, and
    /// the last output is in the log, before this returns it.
    async fn inspect(
        self: &Arc<Self>,
        container: &ContainerOf<Self>,
    ) -> Result<ContainerState, RuntimeError>;

    /// Makes sure that a created attempt never runs, and records `exit` as its end. Returns the end
    /// that is recorded, which may be an earlier one.
    async fn abandon(
        &self,
        container: &ContainerOf<Self>,
        exit: Exit,
    ) -> Result<Exit, RuntimeError>;

    /// The stop signal of a program that counts as process 1: it is of an image, and shares its pid
    /// namespace with no other container. `None` for other programs.
    fn init_stop_signal(&self, container: &ContainerOf<Self>) -> Option<i32>;

    /// Sends the stop signal to the program.
    async fn terminate(self: &Arc<Self>, container: &ContainerOf<Self>)
    -> Result<(), RuntimeError>;

    /// Takes the place of `terminate` for a process 1 without a handler, which must run on. By
    /// default the signal is dropped, as the kernel would drop it.
    async fn terminate_unhandled(
        self: &Arc<Self>,
        _container: &ContainerOf<Self>,
    ) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Kills all processes of a container.
    async fn kill(self: &Arc<Self>, container: &ContainerOf<Self>) -> Result<(), RuntimeError>;

    /// Removes a container that does not run.
    async fn remove(&self, container: &ContainerOf<Self>) -> Result<(), RuntimeError>;

    /// The control group of a container, where it has one.
    fn group(&self, container: &ContainerOf<Self>) -> Option<Group>;
}

/// The calls of [`Runtime`](crate::Runtime) that change no state. The driver looks up the sandbox
/// or container and passes them on. They mean the same as there.
#[async_trait]
pub trait Services: Backend {
    /// The name that a RuntimeClass uses in `handler`.
    const HANDLER: &'static str;

    /// More handlers that it serves.
    fn other_handlers(&self) -> Vec<String> {
        Vec::new()
    }

    /// What runs underneath.
    async fn version(&self) -> Result<RuntimeVersion, RuntimeError>;

    /// What it isolates and limits on this node.
    fn capabilities(&self) -> &Capabilities;

    /// Makes sure that an image can be started.
    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError>;

    /// The images on the node.
    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError>;

    /// Reads images from an archive.
    async fn load_images(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError>;

    /// The way by which backups copy its loaded images, if it has one.
    #[doc(hidden)]
    fn loaded_images(&self) -> Option<&dyn LoadedImages> {
        None
    }

    /// Forgets a name of an image.
    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError>;

    /// About how much disk space the removal of all unused images would free. It errs on the low side.
    #[doc(hidden)]
    async fn unused_image_bytes(
        &self,
        _needed: &[String],
        _idle: Duration,
    ) -> Result<u64, RuntimeError> {
        Ok(0)
    }

    /// Removes the image that was unused for the longest time.
    async fn remove_unused_image(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError>;

    /// A directory with the files of an image, for a ready sandbox.
    async fn image_volume(
        &self,
        sandbox: &SandboxOf<Self>,
        volume: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError>;

    /// The network namespace of a ready sandbox, if the back end has made its own.
    fn own_network(&self, _sandbox: &SandboxOf<Self>) -> Option<PathBuf> {
        None
    }

    /// The control group that holds all containers of a sandbox.
    fn sandbox_group(&self, _id: &SandboxId) -> Option<Group> {
        None
    }

    /// Runs a command in a running container.
    async fn exec(
        self: &Arc<Self>,
        container: &ContainerOf<Self>,
        spec: &ExecSpec,
    ) -> Result<ExecSession, RuntimeError>;

    /// The same with another user or directory.
    #[doc(hidden)]
    async fn exec_with(
        self: &Arc<Self>,
        _container: &ContainerOf<Self>,
        _spec: &ExecSpec,
        _overrides: &ExecOverrides,
    ) -> Result<ExecSession, RuntimeError> {
        Err(ExecOverrides::unsupported(Self::HANDLER))
    }

    /// Connects to the streams of a running container.
    async fn attach(
        self: &Arc<Self>,
        container: &ContainerOf<Self>,
    ) -> Result<ExecSession, RuntimeError>;

    /// The directory with what a container has written to its root.
    async fn writable_layer(&self, container: &ContainerOf<Self>) -> Option<PathBuf>;

    /// Changes the cpu and memory of a container.
    async fn resize(
        &self,
        container: &ContainerOf<Self>,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        resize_group(self.group(container), limits.clone()).await
    }

    /// What a running container uses.
    async fn stats(&self, container: &ContainerOf<Self>) -> Result<ContainerStats, RuntimeError> {
        let group = self.group(container);
        let group = group.ok_or_else(|| container.not_running())?;
        let (cpu, memory, pids) = blocking(move || group.usage()).await?;
        let why = "the node has no cgroup that counts its usage";
        let missing = || unavailable(&container.id, why);
        Ok(ContainerStats {
            at: Timestamp::now(),
            cpu_usage_nanos: cpu.ok_or_else(missing)?,
            memory_working_set_bytes: memory.ok_or_else(missing)?,
            pids,
        })
    }
}

pub(super) async fn resize_group(
    group: Option<Group>,
    limits: ResourceLimits,
) -> Result<(), RuntimeError> {
    blocking(move || group.map_or(Ok(()), |group| group.resize(&limits))).await?
}
