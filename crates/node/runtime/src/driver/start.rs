//! A sandbox is made once, and an attempt is started at most once.

use futures::FutureExt;
use jiff::Timestamp;
use std::sync::Arc;

use super::table::{Creation, sandbox_status};
use super::{Backend, Container, ContainerOf, Sandbox, detach, synced};
use crate::{
    ContainerSpec, ContainerState, ContainerStatus, Exit, ExitReason, RuntimeError, SandboxId,
    SandboxSpec, SandboxState, SandboxStatus, StartOptions, records,
};

/// Exit code of a container whose program never ran.
const NEVER_RAN: i32 = 128;

/// Makes a sandbox, joins its creation, or finds it.
pub(super) async fn create_sandbox<B: Backend>(
    backend: &Arc<B>,
    spec: &SandboxSpec,
) -> Result<SandboxId, RuntimeError> {
    check_name("pod uid", &spec.pod.uid)?;
    let table = synced(&**backend).await?;
    let id = backend.sandbox_id(spec);
    let outcome = {
        let mut entries = table.entries.lock();
        if entries.sandboxes.contains_key(&id) {
            return Ok(id);
        }
        let creation = entries.creations.entry(id.clone()).or_insert_with(|| {
            let status = sandbox_status(&id, spec, Timestamp::now(), SandboxState::NotReady);
            let outcome = detach(create(backend.clone(), status.clone(), spec.clone()));
            let outcome = outcome.boxed().shared();
            Creation { status, outcome }
        });
        creation.outcome.clone()
    };
    outcome.await.map(|()| id)
}

async fn create<B: Backend>(
    backend: Arc<B>,
    mut status: SandboxStatus,
    spec: SandboxSpec,
) -> Result<(), RuntimeError> {
    let (maker, id, at) = (backend.clone(), status.id.clone(), status.created_at);
    // A panic of the back end must end the creation too.
    let made = detach(async move { maker.create_sandbox(&id, spec, at).await }).await;
    let mut entries = backend.table().entries.lock();
    entries.creations.remove(&status.id);
    status.state = SandboxState::Ready;
    let sandbox = Sandbox::new(status, made?);
    entries.sandboxes.insert(sandbox.id.clone(), sandbox);
    Ok(())
}

/// Starts an attempt, or tells what became of it.
pub(super) async fn start_container<B: Backend>(
    backend: &Arc<B>,
    sandbox: &SandboxId,
    spec: &ContainerSpec,
    options: &StartOptions,
) -> Result<ContainerStatus, RuntimeError> {
    check_name("container name", &spec.name)?;
    synced(&**backend).await?;
    let container = admit(&**backend, sandbox, spec)?;
    let (backend, spec, mut options) = (backend.clone(), spec.clone(), options.clone());
    crate::ulimits::add_open_files(&mut options.ulimits);
    detach(async move {
        let _gate = container.gate.lock().await;
        if !backend.table().holds(&container) {
            // It was removed while this call waited at the gate. A repetition admits it again.
            return Err(container.in_use());
        }
        if never_started(&backend, &container).await? {
            start(&backend, &container, spec, options).await?;
        }
        Ok(container.status())
    })
    .await
}

/// Finds the attempt in the table, or enters it while its sandbox is ready.
fn admit<B: Backend>(
    backend: &B,
    sandbox: &SandboxId,
    spec: &ContainerSpec,
) -> Result<ContainerOf<B>, RuntimeError> {
    let id = backend.container_id(sandbox, spec);
    let mut entries = backend.table().entries.lock();
    if let Some(known) = entries.containers.get(&id) {
        return Ok(known.clone());
    }
    let sandbox = entries.ready(sandbox)?;
    let status = sandbox.attempt(id.clone(), &spec.name, spec.attempt, &spec.image);
    let own = backend.describe(&sandbox, &status, spec)?;
    let container = Container::new(status, own);
    entries.containers.insert(id, container.clone());
    Ok(container)
}

/// A failure that is the attempt's own ends it. After any other, the attempt can be started again.
async fn start<B: Backend>(
    backend: &Arc<B>,
    container: &ContainerOf<B>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<(), RuntimeError> {
    let sandbox = backend.table().ready(&container.sandbox)?;
    let error = match backend.start(&sandbox, container, spec, options).await {
        Ok(state) => {
            backend.table().advance(container, state);
            return Ok(());
        }
        Err(error) => error,
    };
    let reason = match error {
        RuntimeError::CannotRun { .. } => ExitReason::ContainerCannotRun,
        RuntimeError::CommandNotFound { .. } | RuntimeError::StartError { .. } => {
            ExitReason::StartError
        }
        _ => return Err(error),
    };
    abandon(&**backend, container, reason, error.to_string()).await?;
    Err(error)
}

/// Whether the program has never run. The table alone cannot tell, because the answer to a start
/// may have been lost. The caller holds the gate.
pub(super) async fn never_started<B: Backend>(
    backend: &Arc<B>,
    container: &ContainerOf<B>,
) -> Result<bool, RuntimeError> {
    if container.is_created() {
        let state = backend.inspect(container).await?;
        backend.table().advance(container, state);
    }
    Ok(container.is_created())
}

/// Ends an attempt whose program has never run. The caller holds the gate.
pub(super) async fn abandon<B: Backend>(
    backend: &B,
    container: &ContainerOf<B>,
    reason: ExitReason,
    message: String,
) -> Result<(), RuntimeError> {
    let exit = Exit {
        exit_code: NEVER_RAN,
        signal: None,
        reason,
        message,
        started_at: None,
        finished_at: Timestamp::now(),
    };
    let state = ContainerState::Exited(backend.abandon(container, exit).await?);
    backend.table().advance(container, state);
    Ok(())
}

/// Back ends make the names of files from uids and names.
fn check_name(what: &str, name: &str) -> Result<(), RuntimeError> {
    if records::is_file_name(name) {
        return Ok(());
    }
    let message = format!("{what} {name:?} cannot be a directory's name");
    Err(RuntimeError::NotPermitted { message })
}
