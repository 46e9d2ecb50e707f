//! Pods that run in the network namespace of another pod, its owner.
//!
//! Such a pod never gets a link of its own. When the owner's link goes, it has no network, and it
//! starts again in the namespace of the next owner.

use super::task::Message;
use super::view::{PodAddresses, PodView, Stage};
use super::{Facilities, Pods};
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use pontoon_types::internal::traffic::{NETWORK_OF, SHARE_NETWORK};
use pontoon_types::volume::annotation;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::{fs, io};
use tokio::sync::Notify;

/// The pods that share their network namespace.
#[derive(Default)]
pub(crate) struct NetworkOwners {
    /// With the names that they share it by, in the order in which they started.
    all: Mutex<Vec<(String, Weak<PodView>)>>,
    changed: Notify,
}

/// Which namespace a pod has joined. It is kept in the pod's directory for the next agent.
#[derive(Serialize, Deserialize)]
pub(super) struct Membership {
    pub(super) owner_uid: String,
    pub(super) inode: u64,
}

/// The name of the network namespace that a pod joins.
pub(super) fn joined_by(pod: &Pod) -> Option<&str> {
    annotation(&pod.metadata, NETWORK_OF)
}

/// The name by which a pod shares its own.
pub(super) fn shared_by(pod: &Pod) -> Option<&str> {
    annotation(&pod.metadata, SHARE_NETWORK).filter(|_| joined_by(pod).is_none())
}

pub(super) fn inode(namespace: &Path) -> Option<u64> {
    fs::metadata(namespace).ok().map(|it| it.ino())
}

impl NetworkOwners {
    /// A pod has got or lost its network namespace.
    pub(super) fn note(&self, pod: &Pod, view: &Arc<PodView>) {
        let Some(name) = shared_by(pod) else { return };
        let (mut all, view) = (self.all.lock(), Arc::downgrade(view));
        all.retain(|(_, it)| it.strong_count() > 0 && !it.ptr_eq(&view));
        all.push((name.to_owned(), view));
        self.changed.notify_one();
    }

    /// Only an owner that runs counts, because its program may set up a firewall.
    pub(super) fn find(&self, namespace: &str, name: &str) -> Option<Arc<PodView>> {
        let all = self.all.lock();
        let named = all.iter().filter(|it| it.0 == name);
        named.filter_map(|it| it.1.upgrade()).find(|it| {
            it.pod.namespace == namespace
                && *it.stage.borrow() == Stage::Live
                && it.attempts().values().any(|attempt| attempt.running)
        })
    }
}

impl Membership {
    pub(super) fn read(node: &Facilities, uid: &str) -> Option<Self> {
        serde_json::from_slice(&fs::read(Self::file(node, uid)).ok()?).ok()
    }

    /// A file that a crash cuts short cannot be read, and the pod joins again.
    pub(super) fn write(&self, node: &Facilities, uid: &str) -> io::Result<()> {
        fs::create_dir_all(node.host.pod_directory(uid))?;
        fs::write(Self::file(node, uid), serde_json::to_vec(self)?)
    }

    pub(super) fn remove(node: &Facilities, uid: &str) -> io::Result<()> {
        match fs::remove_file(Self::file(node, uid)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// `None` when the owner does not have this namespace any more.
    pub(super) fn place(&self, node: &Facilities) -> Option<PodAddresses> {
        let mut attached = node.network.dataplane.attached().into_iter();
        let owner = attached.find(|it| it.uid.as_str() == self.owner_uid)?;
        let netns = owner
            .netns_path
            .filter(|it| inode(it) == Some(self.inode))?;
        Some(PodAddresses {
            ips: vec![owner.ip],
            netns: Some(netns),
            host: false,
        })
    }

    fn file(node: &Facilities, uid: &str) -> PathBuf {
        node.host.pod_directory(uid).join("network-of.json")
    }
}

impl Pods {
    /// Gives a new sandbox to each pod whose owner has left. It runs as long as the agent.
    pub(crate) async fn follow_network_owners(self: Arc<Self>) {
        loop {
            self.node.network_owners.changed.notified().await;
            for driver in self.drivers(Stage::Live) {
                let (uid, sandbox) = (&driver.view.pod.uid, driver.sandbox.lock().clone());
                let is_cut_off = Membership::read(&self.node, uid)
                    .is_some_and(|it| it.place(&self.node).is_none());
                if let Some(id) = sandbox.filter(|_| is_cut_off) {
                    self.send(uid, Message::SandboxLost(id)).await;
                }
            }
        }
    }
}
