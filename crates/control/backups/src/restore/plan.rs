//! What a restore would do, and why it would fail. Pure.

use super::lineage::Lineage;
use crate::images::release::Release;
use crate::records::{Purpose, Restore};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod};
use pontoon_api::Resource;
use pontoon_api::quantity::Quantity;
use pontoon_objects::Target;
use pontoon_objects::json::meta_text;
use pontoon_state::Key;
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// A caller may remove items and change their bodies before the plan is examined.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) backup: String,
    pub(crate) items: Vec<Item>,
    pub(super) images: Vec<Release>,
    /// The name and the uid of the namespace that gets the objects.
    pub(super) namespace: Option<(String, String)>,
    pub(super) lineage: Option<Lineage>,
    /// Whether an administrator has taken a privilege from the namespace since the backup.
    pub(super) has_lost_privileges: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Action {
    #[default]
    Create,
    /// The claim stays, and gets another volume.
    Replace,
    Keep,
    Skip,
}

#[derive(Default)]
pub(crate) struct Item {
    pub(crate) action: Action,
    /// Unset if the cluster does not know the kind.
    pub(crate) target: Option<Target>,
    pub(crate) body: Value,
    /// The uid that it has, or gets.
    pub(crate) uid: String,
    pub(crate) notes: Vec<String>,
    pub(crate) obstacle: Option<Obstacle>,
    pub(crate) restore: Option<Restore>,
    pub(crate) lacks_data: bool,
    /// Its uid, generation and size in the backup.
    pub(super) former_uid: String,
    pub(super) generation: i64,
    pub(super) bytes: usize,
    /// Where its owners are stored, by their uids.
    pub(super) owners: HashMap<String, Key>,
    /// A Released volume that the PVC takes back.
    pub(super) rebinds: Option<Key>,
    /// The pods that the node of its volume must suit.
    pub(super) pods: Vec<Arc<Pod>>,
    /// The least that its files take of a disk.
    pub(super) disk_bytes: i64,
}

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("the cluster has no CRD {0}: install it first")]
    NoDefinition(String),
    #[error("the cluster has no StorageClass {0}: create it first")]
    NoClass(String),
    #[error("{0}")]
    Admission(String),
    #[error("its copy cannot be read: {0}. --backup names another backup")]
    Unreadable(String),
    #[error("it has no crash-consistent copy ({0}): --allow-inconsistent takes the newest copy")]
    Inconsistent(String),
    #[error(
        "no backup has crash-consistent copies of all PVCs of its pods: --allow-inconsistent takes the newest copy of each"
    )]
    NoCommonBackup,
    #[error(
        "its pods also use PVC {0}, which has newer data: restore pvc/{0}, which restores both, or add --allow-inconsistent"
    )]
    PartnerStays(String),
    #[error("its copy is that of an earlier PVC and has {}: make this PVC larger first", size(*.0))]
    TooSmall(i64),
    #[error("its copy is from before it was replicated and has {}: make the PVC larger first, or restore with --as NAME", size(*.0))]
    DirectoryTooLarge(i64),
    #[error(
        "it or its volume is being deleted: stop its workload and wait until it is gone, or restore the PVC with --as NAME"
    )]
    Deleting,
    #[error("it has no local volume: restore with --as NAME")]
    NotLocal,
    #[error("it is being restored: wait for that with `pontoon restore`, or end it with --cancel")]
    Busy,
    #[error(
        "it is used by pod {0}, which no controller would make again: delete that pod first, or restore with --as NAME"
    )]
    BarePod(String),
    #[error("it is moving from node {0}: wait for that, or end it with `{command}`", command = suggest!("pontoon uncordon {}", .0))]
    Moving(String),
    #[error("it {0}: wait for that")]
    Locked(String),
    #[error(
        "no connected node suits its pods and keeps local volumes ({0}). Make room or change the nodes, or name one with --node"
    )]
    NoNode(String),
    #[error("its pods could not run on node {0} ({1}). --node names another")]
    UnsuitedNode(String, String),
    #[error("no node has the disk space: it needs {}, and node {node} has {}. Add a node or disk space, or delete Released volumes (`pontoon get pv`)", size(*.needed), size(*.free))]
    NoSpace {
        node: String,
        needed: i64,
        free: i64,
    },
    #[error("no node has the disk space: beside the current data, node {node} lacks {}. Add a node or disk space, or add --discard-current-data, which reads the whole copy and then deletes the current data", size(*.lack))]
    MustDiscard { node: String, lack: i64 },
    #[error(
        "its current data cannot be deleted, because node {0} has a replica and is not connected: connect that node, or run `{command}` if it is gone for good",
        command = suggest!("pontoon delete node {}", .0)
    )]
    LostReplica(String),
    #[error("a server of the cluster is too old for this restore: upgrade all servers first")]
    OldServer,
    #[error(
        "a server of the cluster is too old to restore the PVCs of a pod together: upgrade all servers first, or add --allow-inconsistent"
    )]
    NoGroups,
}

/// In whole MiB, rounded up.
fn size(bytes: i64) -> Quantity {
    Quantity::from_bytes(bytes.max(0).saturating_add((1 << 20) - 1) >> 20 << 20)
}

impl Item {
    pub(crate) fn name(&self) -> &str {
        meta_text(&self.body, "name")
    }

    pub(crate) fn key(&self) -> Option<Key> {
        self.target.as_ref().map(Target::key)
    }

    pub(crate) fn is<K: Resource>(&self) -> bool {
        self.key().is_some_and(|key| key.is::<K>())
    }

    /// Whether it is a pod, or a built-in kind that makes pods.
    pub(crate) fn is_workload(&self) -> bool {
        let spec = &self.body["spec"];
        let parts = ["containers", "template", "jobTemplate"];
        !self.is_custom() && parts.into_iter().any(|it| !spec[it].is_null())
    }

    pub(crate) fn is_custom(&self) -> bool {
        self.target
            .as_ref()
            .is_some_and(|it| it.definition().is_some())
    }

    pub(super) fn path(&self) -> String {
        self.key().map(|key| key.path()).unwrap_or_default()
    }

    pub(super) const fn is_written(&self) -> bool {
        matches!(self.action, Action::Create | Action::Replace)
    }

    pub(super) fn group(&self) -> Option<&str> {
        self.restore.as_ref().map(|it| it.group.as_str())
    }

    /// The disk space for its new volume.
    pub(super) fn needed_bytes(&self) -> i64 {
        match &self.restore {
            Some(restore) if restore.enforces_size() => restore.reserved(),
            Some(_) => self.disk_bytes,
            None => 0,
        }
    }

    /// The first obstacle stays.
    pub(super) fn block(&mut self, obstacle: Obstacle) {
        self.obstacle.get_or_insert(obstacle);
    }

    pub(super) fn shown(&self) -> wire::RestoreItem {
        let action = match self.action {
            Action::Create => "create",
            Action::Replace => "replace",
            Action::Keep => "keep",
            Action::Skip => "skip",
        };
        wire::RestoreItem {
            kind: self.body["kind"].as_str().unwrap_or_default().to_owned(),
            name: self.name().to_owned(),
            action: action.to_owned(),
            notes: self.notes.clone(),
            bytes: self.restore.as_ref().map(|it| it.source.copy.bytes),
            lacks_data: self.lacks_data,
            obstacle: self
                .obstacle
                .as_ref()
                .map(Obstacle::to_string)
                .unwrap_or_default(),
            namespace: meta_text(&self.body, "namespace").to_owned(),
        }
    }
}

impl Plan {
    /// Leaves out what has an obstacle, with its group. A missing PVC is created without its data,
    /// because its controller would create an empty one.
    pub(super) fn skip_obstacles(&mut self) {
        let blocked = self.items.iter().filter(|it| it.obstacle.is_some());
        let groups: BTreeSet<String> = blocked.filter_map(Item::group).map(str::to_owned).collect();
        for item in &mut self.items {
            let is_needed = item.action == Action::Create
                && (item.is::<PersistentVolumeClaim>() || item.is::<Namespace>());
            let why = match &item.obstacle {
                Some(Obstacle::Admission(_)) if is_needed => continue,
                Some(obstacle) => obstacle.to_string(),
                None if item.group().is_some_and(|it| groups.contains(it)) => {
                    "another PVC of its pods cannot be restored".to_owned()
                }
                None => continue,
            };
            item.lacks_data |= item
                .restore
                .take()
                .is_some_and(|it| it.purpose != Purpose::Replace);
            item.obstacle = None;
            item.notes = vec![match is_needed {
                true => format!("It gets no data: {why}."),
                false => format!("It is left out: {why}."),
            }];
            if !is_needed {
                item.action = Action::Skip;
            }
        }
    }
}
