//! Starting a container: its snapshot, its specification, its logger and its task.
//!
//! Each step can be found again by the container's id. A start that failed for a passing reason is
//! undone by the next one. The mark `begun.json` is the border: behind it nothing is repeated.

use jiff::Timestamp;
use pontoon_images::Image;
use pontoon_runtime::{ContainerSpec, ContainerState, RuntimeError, StartOptions};
use std::sync::Arc;

mod failure;
mod kept_layer;
mod prepare;
mod stdio;

pub(super) use failure::judge;
use prepare::Prepared;

use super::container::{BegunRecord, Container};
use super::sandbox::Sandbox;
use super::{CallError, Inner, STEP_WAIT, blocking, ending, unavailable};
use crate::layout;
use crate::library::chain_id;
use crate::proto::services::containers::v1 as containers;
use crate::proto::services::snapshots::v1::PrepareSnapshotRequest;
use crate::proto::services::tasks::v1 as tasks;
use crate::proto::types;
use pontoon_images::Library;

/// The type of a runtime specification in containerd's API.
pub(super) const SPEC_TYPE: &str = "types.containerd.io/opencontainers/runtime-spec/1/Spec";

/// Starts an attempt that has no mark.
pub(super) async fn start(
    inner: &Arc<Inner>,
    sandbox: &Arc<Sandbox>,
    container: &Arc<Container>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<ContainerState, RuntimeError> {
    let lost = |error: CallError| error.unavailable(&container.id);
    let image = inner.images.find(&spec.image).await?;
    if container.directory.plan().exists() {
        ending::discard(inner, container).await.map_err(lost)?;
    }
    // Without a record, the snapshot of an agent that dies here would stay for ever.
    let own = container.clone();
    let noted = blocking(move || ending::note(&own)).await?;
    noted.map_err(|error| unavailable(&container.id, error))?;
    let declared = image.volumes(&*inner.library).await?;
    let mut mounts = snapshot(inner, container.id.as_str(), &image).await?;
    let warning = kept_layer::attach(&mut mounts, &image, spec.attempt, &options).await?;
    let prepared = {
        let (inner, sandbox, container) = (inner.clone(), sandbox.clone(), container.clone());
        let (spec, mounts) = (spec.clone(), mounts.clone());
        let work = move || {
            let root = (&*mounts, &*declared);
            prepare::prepare(&inner, &sandbox, &container, &spec, &options, &image, root)
        };
        blocking(work).await??
    };
    container.set_warnings(
        prepared
            .record
            .warnings
            .iter()
            .cloned()
            .chain(warning)
            .collect(),
    );
    describe(inner, sandbox, container, &spec, &prepared).await?;
    let stdio = stdio::open(inner, container, &prepared.record).await?;
    let request = tasks::CreateTaskRequest {
        container_id: container.id.to_string(),
        rootfs: mounts,
        terminal: spec.tty,
        stdin: stdio.stdin,
        stdout: stdio.stdout,
        stderr: stdio.stderr,
    };
    let mut client = inner.daemon.tasks_client();
    let program = prepared.program.as_str();
    let created = inner.daemon.call(STEP_WAIT, client.create(request)).await;
    created.map_err(|error| judge(&container.directory, program, error))?;
    let begun = BegunRecord {
        at: Timestamp::now(),
        boot_id: layout::boot_id(),
    };
    layout::write_record(&container.directory.begun(), &begun)
        .map_err(|error| unavailable(&container.id, error))?;
    let started = ending::start_task(inner, container, &begun).await;
    started.map_err(|error| judge(&container.directory, program, error))
}

/// A file system above an image.
pub(super) async fn snapshot(
    inner: &Inner,
    key: &str,
    image: &Image,
) -> Result<Vec<types::Mount>, RuntimeError> {
    let request = PrepareSnapshotRequest {
        snapshotter: inner.config.snapshotter.clone(),
        key: key.to_owned(),
        parent: chain_id(&image.layers).unwrap_or_default(),
        // Nothing refers to it before the container is described.
        labels: [("containerd.io/gc.root".to_owned(), "pontoon".to_owned())].into(),
    };
    let mut client = inner.daemon.snapshots_client();
    let prepared = inner
        .daemon
        .call(STEP_WAIT, client.prepare(request.clone()))
        .await;
    let prepared = match prepared {
        Err(CallError::Absent) => {
            // The image is there, but was never unpacked for this snapshotter.
            let unpacked = inner.library.unpack(image).await;
            unpacked.map_err(|error| unavailable("image", error))?;
            inner.daemon.call(STEP_WAIT, client.prepare(request)).await
        }
        prepared => prepared,
    };
    let prepared = prepared.map_err(|error| error.unavailable("snapshot"))?;
    Ok(prepared.mounts)
}

/// Tells containerd of the container. Its labels are for people who look at it with other tools,
/// and for finding what no state directory explains.
async fn describe(
    inner: &Inner,
    sandbox: &Sandbox,
    container: &Container,
    spec: &ContainerSpec,
    prepared: &Prepared,
) -> Result<(), RuntimeError> {
    let pod = &sandbox.record.spec.pod;
    let labels = [
        ("io.kubernetes.pod.namespace", pod.namespace.clone()),
        ("io.kubernetes.pod.name", pod.name.clone()),
        ("io.kubernetes.pod.uid", pod.uid.clone()),
        ("io.kubernetes.container.name", spec.name.clone()),
        (SANDBOX_LABEL, sandbox.id.to_string()),
        ("pontoon/attempt", spec.attempt.to_string()),
        (STATE_LABEL, inner.config.state_dir.display().to_string()),
    ];
    let document = containers::Container {
        id: container.id.to_string(),
        labels: labels
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        image: spec.image.clone(),
        runtime: Some(crate::handler::runtime(prepared.handler.as_ref())),
        spec: Some(prost_types::Any {
            type_url: SPEC_TYPE.to_owned(),
            value: prepared.document.to_string().into_bytes(),
        }),
        snapshotter: inner.config.snapshotter.clone(),
        snapshot_key: container.id.to_string(),
    };
    let request = containers::CreateContainerRequest {
        container: Some(document),
    };
    let mut client = inner.daemon.containers_client();
    let created = inner.daemon.call(STEP_WAIT, client.create(request)).await;
    created
        .map(drop)
        .map_err(|error| error.unavailable(&container.id))
}

/// Says whose container it is.
pub(super) const STATE_LABEL: &str = "pontoon/state-dir";

/// Says which sandbox it belongs to.
pub(super) const SANDBOX_LABEL: &str = "pontoon/sandbox";
