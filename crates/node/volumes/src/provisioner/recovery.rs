//! Brings back a volume whose file system has met an error: its containers are killed, it is
//! checked and mounted again, and their pods start them as after any other end.

use super::Provisioner;
use crate::local::LocalVolumes;
use crate::local::look::{Listed, Seen};
use crate::mounts::local_volumes;
use crate::ports::{EventTarget, Workloads};
use pontoon_csi::local::DAMAGED;
use pontoon_lifecycle::internal::container_spec;
use pontoon_runtime::PodIdentity;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

/// The repairs that are under way. A check of a large volume must not delay the others.
pub(super) struct Repairs {
    provisioner: Arc<Provisioner>,
    pods: Arc<dyn Workloads>,
    tasks: JoinSet<(String, bool)>,
    names: BTreeSet<String>,
}

impl Repairs {
    pub(super) fn new(provisioner: Arc<Provisioner>, pods: Arc<dyn Workloads>) -> Self {
        Self {
            provisioner,
            pods,
            tasks: JoinSet::new(),
            names: BTreeSet::new(),
        }
    }

    pub(super) fn begin(&mut self, listed: &Listed, seen: &Seen) {
        for (name, said) in &seen.repaired {
            let message = format!(
                "had errors in its file system. It was checked, and takes writes again. Writes that were not synced before the error may be lost, and so may files that e2fsck names: {said}"
            );
            self.tell(listed, name, "VolumeRepaired", &message);
        }
        for name in &seen.damaged {
            if self.names.insert(name.clone()) {
                let message =
                    "has met an error and takes no writes. Its containers are stopped for a check";
                self.tell(listed, name, DAMAGED, message);
                let (volumes, pods) = (self.provisioner.volumes.clone(), self.pods.clone());
                self.tasks.spawn(repair(volumes, pods, name.clone()));
            }
        }
    }

    /// Resolves when a repair has succeeded. One that has failed waits for the next look.
    pub(super) async fn ended(&mut self) {
        while let Some(ended) = self.tasks.join_next().await {
            let Ok((name, has_succeeded)) = ended else {
                return self.names.clear();
            };
            self.names.remove(&name);
            if has_succeeded {
                return;
            }
        }
        std::future::pending().await
    }

    /// Writes a warning at a volume's claim, and at the pods that have it.
    fn tell(&self, listed: &Listed, name: &str, reason: &'static str, what: &str) {
        let Provisioner { node, servers, .. } = &*self.provisioner;
        let message = format!("volume {name} on node {node} {what}");
        tracing::warn!(volume = name, reason, what);
        if let Some(entry) = listed.get(name).filter(|it| !it.names.claim.is_empty()) {
            let claim = PodIdentity {
                namespace: entry.names.namespace.clone(),
                name: entry.names.claim.clone(),
                uid: entry.names.claim_uid.clone(),
            };
            servers.warn(EventTarget::Claim(&claim), reason, message.clone());
        }
        for pod in self.pods.users_of(name) {
            servers.warn(EventTarget::Pod(&pod.id), reason, message.clone());
        }
    }
}

async fn repair(volumes: LocalVolumes, pods: Arc<dyn Workloads>, name: String) -> (String, bool) {
    for pod in pods.pods() {
        for (container, id) in &pod.containers {
            let spec = container_spec(&pod.objects.pod, container);
            if spec.is_some_and(|it| local_volumes(&pod.objects, &it).contains(&name)) {
                // It can save nothing, and an orderly end could count as the success of a Job.
                if let Err(error) = pods.kill(&pod.handler, id).await {
                    tracing::warn!(container = %id, %error, "a container could not be stopped");
                }
            }
        }
    }
    let copy = name.clone();
    let mounted = volumes.run(move |volumes| {
        let mounted = volumes.mount(&copy);
        volumes.unmount_unused();
        mounted
    });
    let mounted = mounted.await;
    if let Err(error) = &mounted {
        tracing::error!(volume = name, %error, "a volume with errors is not back");
    }
    (name, mounted.is_ok())
}
