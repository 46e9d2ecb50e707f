//! The trait that every runtime implements. It is owned by the side that calls it, the agent.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::cgroup::Group;
use crate::error::RuntimeError;
use crate::exec_user::ExecOverrides;

pub mod capabilities;
pub mod device;
pub mod edits;
pub mod exec;
pub mod id;
pub mod image;
pub(crate) mod loaded;
pub mod options;
pub mod protections;
pub(crate) mod sharing;
pub mod spec;
pub mod status;

use capabilities::Capabilities;
use exec::{ExecSession, ExecSpec};
use id::{ContainerId, SandboxId};
use image::{ImageRequest, ImageStatus, ImageUser, StoredImage};
use loaded::LoadedImages;
use options::StartOptions;
use spec::{ContainerSpec, PullPolicy, ResourceLimits, SandboxSpec};
use status::{
    ContainerStats, ContainerStatus, Inventory, RuntimeEvent, RuntimeVersion, SandboxStatus,
};

/// Runs sandboxes (one per pod and attempt) and containers inside them.
///
/// All calls are idempotent and may be repeated after a crash of the caller. A call that is dropped
/// half-way leaves nothing that a repetition of the same call does not finish.
#[async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// The name a RuntimeClass uses in `handler`: `process`, `docker`, `containerd`.
    fn handler(&self) -> &str;

    /// More handlers that this runtime serves: see [`StartOptions::handler`].
    fn other_handlers(&self) -> Vec<String> {
        Vec::new()
    }

    /// What runs underneath, for the node's `containerRuntimeVersion`. Also serves as the health
    /// check.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`] when the daemon behind it does not answer.
    async fn version(&self) -> Result<RuntimeVersion, RuntimeError>;

    /// What this runtime isolates and limits on this node, and in words what it does not. Cheap:
    /// probed once.
    fn capabilities(&self) -> &Capabilities;

    /// Whether pods of this runtime have files on the node: volumes and logs, for which the agent
    /// makes directories. One that starts nothing has none.
    fn uses_files(&self) -> bool {
        true
    }

    /// Whether something can listen in its pods. Where nothing can, probes and hooks over the
    /// network find what they look for.
    fn listens(&self) -> bool {
        true
    }

    /// Makes sure the image can be started, pulling it when the policy asks; returns the reference
    /// by which the image is known exactly (the pod status' `imageID`).
    ///
    /// # Errors
    /// [`RuntimeError::InvalidImageName`], [`RuntimeError::ImageNotFound`],
    /// [`RuntimeError::Unavailable`].
    async fn ensure_image(&self, image: &str, policy: PullPolicy) -> Result<String, RuntimeError>;

    /// The user that a program of an image runs as when its pod names none; `None` where that is
    /// not known. Asked once the image is there.
    fn image_user(&self, _image: &str) -> Option<u32> {
        None
    }

    /// Makes sure that an image can be started. Runtimes that fetch images from registries
    /// implement this; the others have [`Runtime::ensure_image`].
    ///
    /// # Errors
    /// As [`Runtime::ensure_image`].
    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        let id = self.ensure_image(&request.image, request.policy).await?;
        let user = self.image_user(&request.image);
        Ok(ImageStatus {
            id,
            user: user.map_or(ImageUser::Unknown, ImageUser::Id),
        })
    }

    /// The images that this runtime keeps on the node, in order of name.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`].
    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Reads images from an archive (an OCI layout or what `docker save` writes, with or without
    /// compression) and returns their names.
    ///
    /// # Errors
    /// [`RuntimeError::Unsupported`] where the runtime keeps no images,
    /// [`RuntimeError::StartError`] when the archive is not whole or not an image.
    async fn load_images(
        &self,
        _archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        Err(self.keeps_no_images())
    }

    /// Forgets a name of an image, and the image when it was the last one. Containers that run keep
    /// their files.
    ///
    /// # Errors
    /// [`RuntimeError::Unsupported`] where the runtime keeps no images, [`RuntimeError::NotFound`].
    async fn remove_image(&self, _name: &str) -> Result<(), RuntimeError> {
        Err(self.keeps_no_images())
    }

    /// The way by which backups copy its loaded images, if it has one.
    #[doc(hidden)]
    fn loaded_images(&self) -> Option<&dyn LoadedImages> {
        None
    }

    /// The refusal of a runtime without images.
    fn keeps_no_images(&self) -> RuntimeError {
        RuntimeError::Unsupported {
            what: format!("the {} runtime keeps no images", self.handler()),
        }
    }

    /// Makes what the containers of a pod share. The same pod uid and attempt give the same sandbox
    /// again.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`] when the network namespace is gone,
    /// [`RuntimeError::NotPermitted`] otherwise.
    async fn create_sandbox(&self, spec: &SandboxSpec) -> Result<SandboxId, RuntimeError>;

    /// The network namespace of a sandbox, if the runtime cannot join [`SandboxSpec::netns`] and
    /// has made its own. Before it starts a container, the caller moves the pod's network there, so
    /// that [`SandboxSpec::netns`] names this namespace. If the caller dies before that, the next
    /// one finds the sandbox not ready.
    fn own_network(&self, _sandbox: &SandboxId) -> Option<PathBuf> {
        None
    }

    /// Starts one attempt of a container and returns once its program has been executed (or has
    /// already ended).
    ///
    /// An attempt that exists is not started again: its present status is returned, whatever it is.
    /// A start that fails because of what was asked (no such command, a working directory or a
    /// mount that cannot be made) returns the error and leaves the attempt in [`Runtime::list`] as
    /// exited with [`status::ExitReason::StartError`], so that its cause survives a restart of the
    /// caller.
    ///
    /// # Errors
    /// [`RuntimeError::CommandNotFound`], [`RuntimeError::StartError`], [`RuntimeError::NotFound`]
    /// for the sandbox, [`RuntimeError::Unavailable`] when it is worth repeating the same attempt.
    async fn start_container(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
    ) -> Result<ContainerStatus, RuntimeError>;

    /// As [`Runtime::start_container`]. Runtimes that start nothing ignore the options.
    ///
    /// # Errors
    /// Also [`RuntimeError::NotRunning`] for the target.
    async fn start_container_with(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
        _options: &StartOptions,
    ) -> Result<ContainerStatus, RuntimeError> {
        self.start_container(sandbox, spec).await
    }

    /// Changes the cpu and memory of a running container, as far as the runtime limits them.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`], also while it uses more memory than the new limit.
    async fn resize_container(
        &self,
        _id: &ContainerId,
        _limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// The same for the pod as a whole.
    ///
    /// # Errors
    /// As [`Runtime::resize_container`].
    async fn resize_sandbox(
        &self,
        _id: &SandboxId,
        _limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// A directory with the files of an image that is on the node, to be read only. It stays as it
    /// is until the sandbox is removed. `volume` is a DNS label. Calls for one sandbox must not
    /// overlap.
    ///
    /// # Errors
    /// [`RuntimeError::ImageNotFound`], [`RuntimeError::Unavailable`].
    async fn image_volume(
        &self,
        _sandbox: &SandboxId,
        _volume: &str,
        _image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        Err(self.keeps_no_images())
    }

    /// Asks the program to end (TERM), waits up to `grace`, then kills everything in the container.
    /// Returns when nothing of it runs. A container that has exited is left as it is.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`]; [`RuntimeError::Unavailable`] when it could not be made to end.
    async fn stop_container(
        &self,
        id: &ContainerId,
        grace: Duration,
    ) -> Result<ContainerStatus, RuntimeError>;

    /// Forgets an exited container (its log files stay; they belong to the agent). Absence is
    /// success.
    ///
    /// # Errors
    /// [`RuntimeError::Busy`] while it runs.
    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError>;

    /// Kills every container of the sandbox at once and marks it stopped. Absence is success.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`] when something could not be made to end.
    async fn stop_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError>;

    /// Stops the sandbox and forgets it with all its containers. Absence is success.
    ///
    /// # Errors
    /// As [`Runtime::stop_sandbox`].
    async fn remove_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError>;

    /// All sandboxes and containers that exist, whoever started them: the truth after a restart,
    /// and whenever an event says to look.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`].
    async fn list(&self) -> Result<Inventory, RuntimeError>;

    /// The status of one container.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`].
    async fn container_status(&self, id: &ContainerId) -> Result<ContainerStatus, RuntimeError> {
        let inventory = self.list().await?;
        inventory
            .containers
            .into_iter()
            .find(|status| status.id == *id)
            .ok_or_else(|| RuntimeError::NotFound {
                what: format!("container {id}"),
            })
    }

    /// The status of one sandbox.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`].
    async fn sandbox_status(&self, id: &SandboxId) -> Result<SandboxStatus, RuntimeError> {
        let inventory = self.list().await?;
        inventory
            .sandboxes
            .into_iter()
            .find(|status| status.id == *id)
            .ok_or_else(|| RuntimeError::NotFound {
                what: format!("sandbox {id}"),
            })
    }

    /// Signals of change from the moment of the call on. The stream is bounded: a listener that
    /// falls behind gets [`RuntimeEvent::Lost`] and must list. It ends when the runtime object is
    /// dropped.
    fn events(&self) -> BoxStream<'static, RuntimeEvent>;

    /// Runs a command beside the program of a running container, in the same namespaces and limits.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`], [`RuntimeError::NotRunning`], [`RuntimeError::CommandNotFound`].
    async fn exec(&self, id: &ContainerId, spec: &ExecSpec) -> Result<ExecSession, RuntimeError>;

    /// As [`Runtime::exec`], with another user or directory.
    #[doc(hidden)]
    async fn exec_with(
        &self,
        _id: &ContainerId,
        _spec: &ExecSpec,
        _overrides: &ExecOverrides,
    ) -> Result<ExecSession, RuntimeError> {
        Err(ExecOverrides::unsupported(self.handler()))
    }

    /// Connects to the program's own standard input and output.
    ///
    /// # Errors
    /// [`RuntimeError::Unsupported`] unless the runtime can.
    async fn attach(&self, id: &ContainerId) -> Result<ExecSession, RuntimeError> {
        Err(RuntimeError::Unsupported {
            what: format!(
                "attach to container {id}: the {} runtime keeps no attachable streams",
                self.handler()
            ),
        })
    }

    /// What the container uses at this moment.
    ///
    /// # Errors
    /// [`RuntimeError::NotFound`], [`RuntimeError::NotRunning`].
    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError>;

    /// The control group of a running container, where it has one.
    fn container_group(&self, _id: &ContainerId) -> Option<Group> {
        None
    }

    /// The control group that holds all containers of a sandbox, where there is one.
    fn sandbox_group(&self, _id: &SandboxId) -> Option<Group> {
        None
    }

    /// The directory of the node with what a running container has written to its root, where the
    /// runtime knows it. It is on the file system of the runtime's images.
    async fn writable_layer(&self, _id: &ContainerId) -> Option<PathBuf> {
        None
    }

    /// About how much disk space the removal of all unused images would free. It errs on the low side.
    #[doc(hidden)]
    async fn unused_image_bytes(
        &self,
        _needed: &[String],
        _idle: Duration,
    ) -> Result<u64, RuntimeError> {
        Ok(0)
    }

    /// Removes the image that was unused for the longest time, at least for `idle`, and returns its
    /// name. Only images that this runtime has pulled count, and none of the `needed`.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`].
    async fn remove_unused_image(
        &self,
        _needed: &[String],
        _idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        Ok(None)
    }
}
