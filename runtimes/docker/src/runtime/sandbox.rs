//! Sandboxes: a pause container, and the files that the containers of a pod share.

use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_runtime::{
    RuntimeError, RuntimeEvent, SandboxId, SandboxSpec, SandboxState, SandboxStatus, StartOptions,
    records, sysctls,
};
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Inner, blocking, group_of, state, unavailable};
use crate::daemon::{CallError, Removal};
use crate::{pause, spec};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub id: SandboxId,
    pub spec: SandboxSpec,
    created_at: Timestamp,
}

/// It only moves downwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Its pause container is being made.
    Unfinished,
    /// An earlier agent made it, and Docker has not said yet whether it stands.
    Recovered,
    Ready {
        pid: i32,
    },
    Closed,
}

pub(super) struct Sandbox {
    pub record: Record,
    pub directory: PathBuf,
    pub phase: Mutex<Phase>,
    /// Held by whoever changes the phase or the pause container.
    pub gate: tokio::sync::Mutex<()>,
}

impl Sandbox {
    pub(super) fn new(directory: PathBuf, record: Record, phase: Phase) -> Self {
        Self {
            record,
            directory,
            phase: Mutex::new(phase),
            gate: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn status(&self) -> SandboxStatus {
        SandboxStatus {
            id: self.record.id.clone(),
            pod: self.record.spec.pod.clone(),
            attempt: self.record.spec.attempt,
            state: match *self.phase.lock() {
                Phase::Recovered | Phase::Ready { .. } => SandboxState::Ready,
                Phase::Unfinished | Phase::Closed => SandboxState::NotReady,
            },
            created_at: self.record.created_at,
        }
    }

    /// The process of its pause container, while containers can be started in it.
    pub(super) fn pid(&self) -> Option<i32> {
        match *self.phase.lock() {
            Phase::Ready { pid } => Some(pid),
            _ => None,
        }
    }

    /// Its network namespace, unless it shares the node's.
    pub(super) fn network(&self) -> Option<PathBuf> {
        self.record.spec.netns.as_ref()?;
        self.pid().map(network_of)
    }

    /// Sets kernel parameters in its namespaces.
    pub(super) async fn tune(&self, options: &StartOptions) -> Result<(), RuntimeError> {
        let (wanted, network) = (options.sysctls.clone(), self.network());
        let pid = self.pid().filter(|_| !options.host_ipc);
        let ipc = pid.map(|pid| PathBuf::from(format!("/proc/{pid}/ns/ipc")));
        blocking(move || sysctls::apply(&wanted, network.as_deref(), ipc.as_deref())).await?
    }

    /// The pod's own files of /etc, by name.
    pub(super) fn files(&self) -> Vec<(&'static str, String)> {
        let spec = &self.record.spec;
        let all = [("resolv.conf", &spec.resolv_conf), ("hosts", &spec.hosts)];
        all.into_iter()
            .filter_map(|(name, text)| Some((name, text.clone()?)))
            .collect()
    }

    /// Brings its phase to what Docker says.
    pub(super) async fn look(&self, inner: &Inner) -> Result<(), RuntimeError> {
        let _gate = self.gate.lock().await;
        let before = *self.phase.lock();
        if matches!(before, Phase::Unfinished | Phase::Closed) {
            return Ok(());
        }
        let stands = |&pid: &i32| match before {
            Phase::Recovered => self.has_its_network(pid),
            // After `docker restart` the namespaces are other ones.
            before => before == Phase::Ready { pid },
        };
        let pid = self.ask(inner).await?.filter(stands);
        *self.phase.lock() = pid.map_or(Phase::Closed, |pid| Phase::Ready { pid });
        if pid.is_none() {
            inner.announce(RuntimeEvent::SandboxNotReady(self.record.id.clone()));
        }
        Ok(())
    }

    fn has_its_network(&self, pid: i32) -> bool {
        let inode = |path: &Path| path.metadata().map(|file| (file.dev(), file.ino())).ok();
        let named = self.record.spec.netns.as_deref();
        named.is_none_or(|named| inode(named) == inode(&network_of(pid)))
    }

    /// The process of its pause container, if that runs.
    async fn ask(&self, inner: &Inner) -> Result<Option<i32>, CallError> {
        let found = inner.daemon.inspect(self.record.id.as_str()).await?;
        Ok(found.and_then(|found| {
            let pid = i32::try_from(found.state?.pid?).ok()?;
            group_of(pid, &found.id?).map(|_| pid)
        }))
    }

    async fn build(&self, inner: &Inner) -> Result<i32, RuntimeError> {
        state::save(&self.directory, self.record.clone()).await?;
        for (name, text) in self.files() {
            let write = move |path: &Path| records::write_whole(path, text.as_bytes(), 0o644);
            state::work_in(&self.directory.join(name), write).await?;
        }
        let (daemon, name) = (&inner.daemon, self.record.id.as_str());
        {
            let _turn = inner.pause.lock().await;
            pause::ensure(daemon).await?;
        }
        let body = spec::sandbox(
            &inner.instance,
            &self.record.spec,
            daemon.facts()?.may_protect,
        );
        let made = daemon.create(name, &body, Removal::Forced).await?;
        let client = daemon.ready().await?;
        daemon.call(client.start_container(&made.id, None)).await?;
        let hint =
            "its process is not found; Docker and the agent must run directly on one machine";
        self.ask(inner)
            .await?
            .ok_or_else(|| unavailable(name, hint))
    }
}

fn network_of(pid: i32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/ns/net"))
}

/// Makes a sandbox, finishes it, or finds it.
pub(super) async fn create(inner: &Inner, spec: &SandboxSpec) -> Result<SandboxId, RuntimeError> {
    let uid = &spec.pod.uid;
    if !records::is_file_name(uid) {
        let message = format!("pod uid {uid:?} cannot be a container's name");
        return Err(RuntimeError::NotPermitted { message });
    }
    let id = SandboxId::new(format!("pontoon-{}_{uid}-{}", inner.instance, spec.attempt));
    let record = Record {
        id: id.clone(),
        spec: spec.clone(),
        created_at: Timestamp::now(),
    };
    let fresh = Sandbox::new(inner.directory.join(id.as_str()), record, Phase::Unfinished);
    let sandbox = {
        let mut table = inner.table.lock();
        Arc::clone(table.sandboxes.entry(id.clone()).or_insert(fresh.into()))
    };
    let _gate = sandbox.gate.lock().await;
    if *sandbox.phase.lock() == Phase::Unfinished {
        let pid = sandbox.build(inner).await?;
        *sandbox.phase.lock() = Phase::Ready { pid };
    }
    Ok(id)
}
