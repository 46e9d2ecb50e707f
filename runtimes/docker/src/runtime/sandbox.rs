//! Sandboxes: a pause container, and the files that the containers of a pod share.

use jiff::Timestamp;
use pontoon_runtime::{RuntimeError, SandboxId, SandboxSpec, StartOptions, records, sysctls};
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::{Inner, blocking, driver, group_of, state, unavailable};
use crate::daemon::{CallError, Removal};
use crate::{pause, spec};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub id: SandboxId,
    pub spec: SandboxSpec,
    pub created_at: Timestamp,
}

pub(super) type Sandbox = driver::Sandbox<Pod>;

/// What the containers of a pod share.
pub struct Pod {
    pub(super) record: Record,
    pub(super) directory: PathBuf,
    /// The process of its pause container. An adopted sandbox has none until Docker has answered.
    pause: OnceLock<i32>,
}

impl Pod {
    pub(super) fn new(directory: PathBuf, record: Record) -> Self {
        Self {
            record,
            directory,
            pause: OnceLock::new(),
        }
    }

    /// Its network namespace, unless it shares the node's.
    pub(super) fn network(&self) -> Option<PathBuf> {
        self.record.spec.netns.as_ref()?;
        self.pause.get().copied().map(network_of)
    }

    /// Sets kernel parameters in its namespaces.
    pub(super) async fn tune(&self, options: &StartOptions) -> Result<(), RuntimeError> {
        let unknown = || unavailable(&self.record.id, "Docker has not said whether it runs");
        let pid = self.pause.get().ok_or_else(unknown)?;
        let ipc = (!options.host_ipc).then(|| PathBuf::from(format!("/proc/{pid}/ns/ipc")));
        let (wanted, network) = (options.sysctls.clone(), self.network());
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

    /// Whether its pause container runs, with the namespaces that the pod has.
    pub(super) async fn is_intact(&self, inner: &Inner) -> Result<bool, CallError> {
        let Some(pid) = self.ask(inner).await? else {
            return Ok(false);
        };
        Ok(match self.pause.get() {
            // After `docker restart` the namespaces are other ones.
            Some(known) => *known == pid,
            None => self.has_its_network(pid) && self.pause.set(pid).is_ok(),
        })
    }

    /// The sandbox of another pod that is in the network namespace which this one is to have.
    fn network_holder(&self, inner: &Inner) -> Option<SandboxId> {
        let own = &self.record.spec;
        own.netns.as_ref()?;
        let holder = inner.table.sandboxes().into_iter().find(|it| {
            it.record.spec.pod.uid != own.pod.uid
                && it.record.spec.netns == own.netns
                && it.pause.get().is_some_and(|pid| self.has_its_network(*pid))
        });
        holder.map(|it| it.id.clone())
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
        let (facts, holder) = (daemon.facts()?, self.network_holder(inner));
        let body = spec::sandbox(&inner.instance, &self.record.spec, &facts, holder.as_ref());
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

/// Makes a sandbox. After a failure, the pause container is replaced by the next try or removed as
/// a stray.
pub(super) async fn create(
    inner: &Inner,
    id: &SandboxId,
    spec: SandboxSpec,
    created_at: Timestamp,
) -> Result<Pod, RuntimeError> {
    let record = Record {
        id: id.clone(),
        spec,
        created_at,
    };
    let mut pod = Pod::new(inner.directory.join(id.as_str()), record);
    let built = pod.build(inner).await;
    if built.is_err() {
        // The error of the first step is the one to tell.
        let _ = driver::remove_directory(&pod.directory).await;
    }
    pod.pause = built?.into();
    Ok(pod)
}
