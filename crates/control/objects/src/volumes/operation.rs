//! The record of an operation that changes where a PVC's data is: a restore, a move, or the return
//! to a former volume (ADR 63). `volume-control` has the state machine.
//!
//! The record has the name `NAMESPACE/CLAIM`, so it is the PVC's lock. The PVCs of one pod are a
//! group, whose records change together. Times are seconds since 1970. A record may have a key, so
//! it has no `Debug`.

mod compat;

use crate::Draft;
use crate::summaries::PodSummary;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use pontoon_api::volume::local;
use pontoon_state::journal::Author;
use pontoon_state::records::Record;
use pontoon_state::{Key, Object, Precondition, View, Write, level};
use pontoon_types::internal::conditions::Conditions as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The level from which on every server knows all purposes and stages.
pub const LEVEL: u32 = level::OBJECT_REVISIONS;
/// The resources that hold operations.
pub const RESOURCES: [&str; 2] = [Operation::RESOURCE, compat::Move::RESOURCE];
/// The condition of a PVC during a move or a return.
pub const MOVING: &str = "Moving";
/// Its reason while no pod may start.
pub const STOPPED: &str = "Stopped";

/// An operation, with its `NAMESPACE/CLAIM`.
pub type Member = (String, Operation);

/// What happens to one PVC.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Operation {
    /// Why, and from where.
    pub purpose: Purpose,
    /// The operation ends with this PVC.
    pub claim_uid: String,
    /// What the new volume is like, and the copy of a restore.
    pub source: Source,
    /// Where the PVC had its volume.
    pub former_node: String,
    /// The volume that the PVC gets back after a failure, if any.
    pub former_volume: String,
    /// The only node that may get the data, if there is one.
    pub wished_node: String,
    /// The node that was chosen when it began, if any.
    pub planned_node: String,
    /// The volume that the PVC is to get.
    pub volume: String,
    /// The node of that volume, once it exists.
    pub node: Option<String>,
    /// Instead of a PVC and a volume. The record then has the name of its series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_path: Option<PathOrder>,
    /// How far it is.
    pub stage: Stage,
    /// What it waits for. When it is done, what keeps its pods from running.
    pub waiting: String,
    /// Why the last attempt failed.
    pub error: String,
    /// How many attempts have failed.
    pub failures: u32,
    /// When the last attempt ended.
    #[serde(rename = "failed")]
    pub ended: i64,
    /// Equal for the PVCs of a group. One without it stands alone.
    pub group: String,
    /// How the new volume gets its disk space.
    pub method: Method,
    /// Of a group's first member: the uids of the pods that must be gone before a volume is filled.
    pub stopped_pods: Option<Vec<String>>,
    /// Of a group's first member: the pods for which the scheduler keeps room at the destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<Pod>,
    /// Under whose name the history lists the switch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requester: Option<Requester>,
    /// Of a move: how long its pods have to stop, unless each has its own time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<i64>,
    /// Of a move: the bytes that are copied, and all.
    pub progress: [u64; 2],
    /// Why the restore was given up whose record this one has replaced. Its requester may still ask.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub failed_restore: String,
}

/// Why a PVC gets another volume. The first four take it from a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Purpose {
    /// The PVC has no data. Attempts go on until one succeeds.
    #[default]
    Create,
    /// The PVC has data. One failure ends it, so that no pod stops hours later.
    Replace,
    /// The cluster was restored. The PVC keeps its volume if its node still has that.
    Recover,
    /// The node of the PVC is lost. Attempts go on until one succeeds, or the node returns.
    LostNode,
    /// Its node is drained. The data comes from there.
    Move,
    /// It gets a volume back that has its data already.
    Return,
}

/// How far an operation is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// It gets a node. A move also copies in this stage.
    #[default]
    Open,
    /// The node fills the volume from a backup, in this job.
    Filling(String),
    /// The pods of a move are evicted for the last pass.
    Stopped,
    /// The PVC names the filled volume, and is not bound until its pods have ended.
    Switched {
        /// Where the node has the data.
        directory: String,
        /// The uids of these pods. They are listed after the switch, so that none is missed.
        pods: Option<Vec<String>>,
    },
    /// The PVC has its volume. The room for its pods is kept until they have arrived.
    Done,
    /// The PVC keeps its former volume.
    GivenUp,
}

/// How a new volume gets its disk space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Method {
    /// It is free, so the pods run while the volume is filled.
    #[default]
    Beside,
    /// The pods stop, and the former volume shrinks to its data.
    InPlace {
        /// About how many bytes that is.
        used: i64,
    },
    /// The pods stop, and the former volume is deleted.
    Discard,
}

/// What a volume was like. Only a restore has the fields from `series` on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Source {
    /// In bytes.
    pub capacity: i64,
    /// The parameters of its class.
    pub attributes: BTreeMap<String, String>,
    /// `Delete` or `Retain`.
    pub reclaim_policy: String,
    /// The series of copies, which names the repository.
    pub series: String,
    /// The key of that repository.
    pub master_key: String,
    /// The id of the backup.
    pub backup: String,
    /// What that backup has of the volume.
    pub copy: VolumeCopy,
}

/// A volume in a backup.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeCopy {
    /// Its name in the repository.
    pub snapshot: String,
    /// The size of its files.
    pub bytes: u64,
    /// What it added to the repository.
    pub added_bytes: u64,
    /// Why it is not crash-consistent. Empty if it is.
    pub not_at_one_moment: String,
    /// What its node has said of it.
    pub warning: String,
    /// The other series that were captured at the same instant, in the same backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub captured_with: Vec<String>,
    /// The longest time for which its writers were stopped.
    pub pause_micros: u64,
}

/// As `HostPathOrder`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PathOrder {
    /// The directory on the node.
    pub path: String,
    /// Whether it lies in another one that is restored first.
    pub is_nested: bool,
}

/// The parts of an [`Author`] that outlast its request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Requester {
    user: String,
    tool: String,
    session: String,
}

impl Record for Operation {
    // Restores had it first.
    const RESOURCE: &'static str = "backuprestores.pontoon";
    const KIND: &'static str = "BackupRestore";
}

impl Operation {
    /// Those of the cluster, in their groups.
    #[must_use]
    pub fn groups(view: &View) -> Vec<Vec<Member>> {
        groups(Self::all(view).chain(compat::members(view)))
    }

    /// The one that has a PVC locked.
    #[must_use]
    pub fn holder(view: &View, path: &str) -> Option<Self> {
        let own = Self::find(view, path).map(|(it, _)| it);
        let moves = compat::members(view).filter(|(other, _)| other == path);
        let mut all = own.into_iter().chain(moves.map(|(_, it)| it));
        all.find(|it| !it.is_over())
    }

    /// Whether it has let go of its PVC.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Done | Stage::GivenUp)
    }

    /// Whether its data comes from a backup.
    #[must_use]
    pub const fn is_restore(&self) -> bool {
        !matches!(self.purpose, Purpose::Move | Purpose::Return)
    }

    /// The node that is to get the data. Empty until one is chosen.
    #[must_use]
    pub fn destination(&self) -> &str {
        self.node.as_deref().unwrap_or(&self.planned_node)
    }

    /// Whether its volume has a size limit.
    #[must_use]
    pub fn enforces_size(&self) -> bool {
        let attribute = self.source.attributes.get(local::ENFORCE_SIZE);
        attribute.is_none_or(|it| it != "false")
    }

    /// The bytes that its volume reserves.
    #[must_use]
    pub fn reserved(&self) -> i64 {
        match self.enforces_size() {
            true => self.source.capacity,
            false => 0,
        }
    }

    /// Whether the new volume needs the disk space of the former.
    #[must_use]
    pub fn stops_pods_first(&self) -> bool {
        self.purpose == Purpose::Replace && self.method != Method::Beside
    }

    /// Whether the PVC names the new volume.
    #[must_use]
    pub fn holds_claim(&self, view: &View, path: &str) -> bool {
        view.get(&claim_key(path)).is_some_and(|claim| {
            *claim.meta.uid == *self.claim_uid && volume_name(claim).as_ref() == Some(&self.volume)
        })
    }

    /// Whether pods are down for its sake.
    #[must_use]
    pub fn has_stopped_pods(&self, view: &View, path: &str) -> bool {
        match self.stage {
            Stage::Stopped | Stage::Switched { .. } => true,
            Stage::Done | Stage::GivenUp => false,
            _ => self.stops_pods_first() && self.holds_claim(view, path),
        }
    }
}

/// What it does to its PVC, after "PVC NAME".
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.purpose {
            Purpose::Move => write!(
                f,
                "is moving from node {} to node {}",
                self.former_node,
                self.destination()
            ),
            Purpose::Return => write!(f, "is returning to volume {}", self.volume),
            _ => write!(f, "is being restored from backup {}", self.source.backup),
        }
    }
}

impl Requester {
    /// The sender of a request.
    #[must_use]
    pub fn of(author: &Author) -> Self {
        Self {
            user: author.user.clone(),
            tool: author.tool.clone(),
            session: author.session.clone(),
        }
    }

    /// The author of a restore's switch at this time.
    #[must_use]
    pub fn author(&self, now: jiff::Timestamp) -> Author {
        let mut author = Author::default();
        (author.user, author.tool) = (self.user.clone(), self.tool.clone());
        (author.command, author.session) = ("restore".to_owned(), self.session.clone());
        author.time = now.as_millisecond();
        author
    }
}

/// The operations that take their steps together. No group is empty.
pub fn groups(members: impl IntoIterator<Item = Member>) -> Vec<Vec<Member>> {
    let mut groups = BTreeMap::<(String, bool), Vec<Member>>::new();
    for (path, it) in members {
        let is_alone = it.group.is_empty() || (it.stage == Stage::GivenUp && it.is_restore());
        let id = if is_alone { &path } else { &it.group }.clone();
        groups
            .entry((id, it.is_over()))
            .or_default()
            .push((path, it));
    }
    groups.into_values().collect()
}

/// Stores the next state of a group, provided that nobody else writes a record of its PVCs. `before`
/// is empty for a new group, and `after` for one that is forgotten.
pub fn save(draft: &mut Draft<'_>, before: &[Member], after: &[Member]) {
    let members = if after.is_empty() { before } else { after };
    let is_released_form = compat::save(draft, before, after);
    for (at, (path, _)) in members.iter().enumerate() {
        let key = Operation::key(path);
        require(draft, &key);
        let write = match after.get(at) {
            _ if is_released_form => continue,
            None => Write::Delete(key),
            Some(member) if before.get(at) == Some(member) => continue,
            Some((_, operation)) => Write::Put(key, operation.encoded(path)),
        };
        draft.transaction.writes.push(write);
    }
}

/// Makes a write depend on the version of a key that the draft has seen, or on its absence.
pub fn require(draft: &mut Draft<'_>, key: &Key) {
    let unchanged = match draft.view.get(key) {
        Some(object) => Precondition::Revision(key.clone(), object.revision),
        None => Precondition::Absent(key.clone()),
    };
    draft.transaction.preconditions.push(unchanged);
}

/// The pods of a group for which its destination must keep room: all but as many as are there.
#[must_use]
pub fn awaited_pods<'g>(view: &View, group: &'g [Member]) -> &'g [Pod] {
    let first = &group[0].1;
    if first.pods.is_empty() {
        return &[];
    }
    let pods = view.of::<Pod>().on_node(first.destination());
    let present = pods.filter(|pod| {
        let is_ours = |name: &str| {
            let path = (&*pod.key().namespace, name);
            group.iter().any(|(it, _)| split(it) == path)
        };
        let summary = pod.summary::<PodSummary>();
        summary.is_ok_and(|it| !it.is_terminal() && it.claims.iter().any(|name| is_ours(name)))
    });
    first.pods.get(present.count()..).unwrap_or_default()
}

/// Two groups can choose one node at the same moment. The one with less gets the room, both when a
/// group is checked and when its pods are scheduled.
#[must_use]
pub fn precedence(view: &View, group: &[Member]) -> (Precedence, String) {
    let (path, first) = &group[0];
    let precedence = match first.stage {
        Stage::Done if first.waiting.is_empty() => Precedence::Promised,
        Stage::Done => Precedence::Refused,
        _ if first.has_stopped_pods(view, path) => Precedence::Stopped,
        _ => Precedence::Running,
    };
    (precedence, path.clone())
}

/// How much a group depends on the room for its pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precedence {
    /// It has reported success.
    Promised,
    /// Its pods cannot run elsewhere.
    Stopped,
    /// It can still choose another node, or give up.
    Running,
    /// It has reported that its pods do not fit.
    Refused,
}

/// Whether a move or a return keeps the pods of a PVC from starting.
#[must_use]
pub fn is_stopped(claim: &PersistentVolumeClaim) -> bool {
    let moving = claim.condition(MOVING);
    moving.is_some_and(|it| it.reason.as_deref() == Some(STOPPED))
}

/// The namespace and the name in `NAMESPACE/CLAIM`.
#[must_use]
pub fn split(path: &str) -> (&str, &str) {
    path.split_once('/').unwrap_or(("", path))
}

/// The key of the PVC `NAMESPACE/CLAIM`.
#[must_use]
pub fn claim_key(path: &str) -> Key {
    let (namespace, name) = split(path);
    Key::of::<PersistentVolumeClaim>(namespace, name)
}

/// The volume that a PVC names.
#[must_use]
pub fn volume_name(claim: &Object) -> Option<String> {
    let claim: PersistentVolumeClaim = crate::unreadable::readable(claim.content())?;
    claim.spec?.volume_name
}
