//! The node for the volumes of a group. The scheduler says where their pods fit.
//!
//! Among those nodes, a restore keeps the volumes of one former node together, and those of different
//! nodes apart. So PVCs whose pods are not known still fit, and replicas do not share a disk. The first
//! volume of a node goes where all of that node's volumes have room, or lack the least.

use super::pods::{claim_names, idle_pod, relaxed, stand_in, stand_ins, users};
use super::{has_node, own_volume};
use crate::limits::JOINS_SETTLE;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod, Toleration};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::operation::{
    Member, Operation, Purpose, awaited_pods, claim_key, precedence, split,
};
use pontoon_objects::internal::replication::{REPLICAS, is_capable};
use pontoon_objects::internal::{find_readable, has_label, readable};
use pontoon_objects::volumes::left_on;
use pontoon_scheduler::volumes::{Need, Needs, within};
use pontoon_scheduler::{Cluster, Decision, Queue, schedule_judged};
use pontoon_state::seeded::{VolumeBug, makes_volume_bug};
use pontoon_state::{Object, View};
use pontoon_successors::internal::placement::{cluster, is_node, need_of_claim};
use pontoon_types::internal::volume_annotations::VOLUME_GROUP;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes, with what other operations will bring to them.
pub struct Placement<'a> {
    view: &'a View,
    groups: &'a [Vec<Member>],
    cluster: Cluster,
    candidates: BTreeMap<&'a str, Candidate>,
    /// Where the restored volumes of each former node go.
    heirs: BTreeMap<String, Vec<String>>,
    /// The bytes that the volumes of each former node will reserve, of those without a place.
    homeless: BTreeMap<String, i64>,
    /// Whether no node has joined lately.
    is_settled: bool,
}

struct Candidate {
    volumes: usize,
    /// The bytes that further volumes may reserve. `None` if the node reserves nothing.
    room: Option<i64>,
    /// The part of `room` for volumes that will follow those of their former node.
    promised: i64,
    is_cordoned: bool,
    is_tainted: bool,
    keeps_replicas: bool,
}

/// What one group asks of a node.
#[derive(Clone)]
pub struct Demand<'a> {
    /// Its PVCs.
    pub group: &'a [Member],
    /// As [`stand_in`] gives them.
    pub pods: Vec<Pod>,
    /// The disk space for its new volumes.
    pub bytes: i64,
    /// No other node will do.
    pub only_node: Option<&'a str>,
    /// Nodes that are about to be drained.
    pub avoid: &'a [String],
}

/// Why a group gets no node.
#[derive(Debug, thiserror::Error)]
pub enum NoPlace {
    /// In the words of the scheduler.
    #[error("{0}")]
    Unsuited(String),
    /// Further nodes may be about to join.
    #[error("it waits {} seconds for another node to join in the place of {}", JOINS_SETTLE.as_secs(), .0)]
    Unsettled(String),
    /// The best node that suits a restore has too little disk space.
    #[error("node {node} has too little disk space")]
    Full {
        /// Its name.
        node: String,
        /// In bytes.
        free: i64,
    },
}

/// Less is better: it is full, keeps no replicas, is not the former node, its place among the heirs,
/// the disk space that it lacks for all volumes of the former node, and its volumes.
type Rank = (bool, bool, bool, usize, i64, usize);

impl<'a> Demand<'a> {
    /// That of a group as it is stored.
    #[must_use]
    pub fn of(view: &View, group: &'a [Member]) -> Self {
        Self {
            group,
            pods: stand_ins(view, group),
            bytes: reserved(group),
            only_node: Some(group[0].1.wished_node.as_str()).filter(|it| !it.is_empty()),
            avoid: &[],
        }
    }

    /// The same for data that must have a place even if its pods have to wait.
    #[must_use]
    pub fn relaxed(mut self) -> Self {
        self.pods = self.pods.into_iter().map(relaxed).collect();
        self
    }
}

impl<'a> Placement<'a> {
    /// It reads all pods. Only nodes that pass the test get volumes.
    pub fn new(
        view: &'a View,
        groups: &'a [Vec<Member>],
        is_connected: &dyn Fn(&str) -> bool,
        now: i64,
    ) -> Self {
        let mut placement = Self {
            view,
            groups,
            cluster: cluster(view),
            candidates: BTreeMap::new(),
            heirs: BTreeMap::new(),
            homeless: BTreeMap::new(),
            is_settled: true,
        };
        for stored in view.of::<Node>().list(None) {
            let Some(node) = readable(stored.content()) else {
                continue;
            };
            let joined = node
                .metadata
                .creation_timestamp
                .map_or(0, |it| it.0.as_second());
            placement.is_settled &= now.abs_diff(joined) >= JOINS_SETTLE.as_secs();
            let (name, spec) = (&*stored.key().name, node.spec.unwrap_or_default());
            if keeps_volumes(stored.as_object()) && is_connected(name) {
                let volumes = view
                    .of::<PersistentVolume>()
                    .labelled(None, local::NODE, name);
                let candidate = Candidate {
                    volumes: volumes.count(),
                    room: left_on(view, name),
                    promised: 0,
                    is_cordoned: spec.unschedulable == Some(true),
                    is_tainted: spec
                        .taints
                        .iter()
                        .flatten()
                        .any(|it| it.effect != "PreferNoSchedule"),
                    keeps_replicas: is_capable(stored.as_object()),
                };
                placement.candidates.insert(name, candidate);
            }
        }
        for group in groups {
            placement.count(group, true);
            let first = &group[0].1;
            if !first.is_restore() || first.is_over() {
                continue;
            }
            let former = first.former_node.clone();
            if let Some(node) = first.node.as_ref().filter(|it| has_node(view, it)) {
                let heirs = placement.heirs.entry(former).or_default();
                heirs.extend(
                    (first.wished_node.is_empty() && !heirs.contains(node)).then(|| node.clone()),
                );
            } else {
                let bytes = placement.homeless.entry(former).or_default();
                *bytes = bytes.saturating_add(reserved(group));
            }
        }
        placement
    }

    /// Counts so many more bytes of a node's disk as free.
    pub fn free(&mut self, node: &str, bytes: i64) {
        if let Some(it) = self.candidates.get_mut(node) {
            it.room = it.room.map(|room| room.saturating_add(bytes));
        }
    }

    /// Chooses a node, and takes the disk space and the room for the pods there.
    pub fn choose(&mut self, demand: &Demand<'_>) -> Result<String, NoPlace> {
        let (first, bytes) = (&demand.group[0].1, demand.bytes);
        let node = self.find(demand)?;
        let best = (self.candidates.get_mut(node.as_str())).expect("only candidates have a rank");
        if best.is_full(demand) {
            let free = best.room.unwrap_or(0);
            return Err(NoPlace::Full { node, free });
        }
        let heirs = self.heirs.entry(first.former_node.clone()).or_default();
        if !heirs.contains(&node) {
            if first.purpose == Purpose::Recover && best.volumes > 0 && !self.is_settled {
                return Err(NoPlace::Unsettled(first.former_node.clone()));
            }
            heirs.push(node.clone());
        }
        let followers = self.homeless.remove(&first.former_node).unwrap_or(0);
        best.volumes += 1;
        best.promised = best
            .promised
            .saturating_add(followers)
            .saturating_sub(bytes)
            .max(0);
        self.free(&node, -bytes);
        let mut chosen = demand.group.to_vec();
        (chosen[0].1.node, chosen[0].1.pods) = (Some(node.clone()), demand.pods.clone());
        self.count(&chosen, true);
        Ok(node)
    }

    /// Why the destination of a group does not take its pods, beside those with more [`precedence`].
    pub fn misfit(&mut self, demand: Demand<'_>) -> Option<String> {
        let (view, node) = (self.view, demand.group[0].1.destination());
        let order = |group| precedence(view, group);
        let others = self
            .groups
            .iter()
            .filter(|it| it[0].1.destination() == node);
        let behind = Vec::from_iter(others.filter(|it| order(it) > order(demand.group)));
        behind.iter().for_each(|it| self.count(it, false));
        let is_closed = demand.pods.is_empty()
            && demand.only_node.is_none()
            && self.candidates.get(node).is_some_and(|it| it.is_cordoned);
        let found = self.find(&Demand {
            bytes: 0,
            only_node: Some(node),
            ..demand
        });
        behind.iter().for_each(|it| self.count(it, true));
        found
            .err()
            .map(|why| why.to_string())
            .or(is_closed.then(|| "the node is cordoned".to_owned()))
    }

    /// Counts what a group will bring to its destination, or stops counting it.
    fn count(&mut self, group: &[Member], is_counted: bool) {
        let first = &group[0].1;
        let node = first.destination();
        for pod in awaited_pods(self.view, group)
            .iter()
            .filter(|_| !node.is_empty())
        {
            match self.cluster.pending(pod) {
                Some(pod) if is_counted => self.cluster.reserve(&pod, node),
                Some(pod) => _ = self.cluster.unreserve(pod.key()),
                None => {}
            }
        }
        if first.node.is_none() && !first.is_over() {
            let bytes = reserved(group);
            self.free(node, if is_counted { -bytes } else { bytes });
        }
    }

    /// The best node for all pods. Everything stays counted as it was.
    fn find(&mut self, demand: &Demand<'_>) -> Result<String, NoPlace> {
        let (view, group) = (self.view, demand.group);
        let mut pods = demand.pods.clone();
        if pods.is_empty() {
            pods.push(idle_pod(view, group).unwrap_or_else(|| placeholder(&group[0].0)));
        } else if group[0].1.is_restore() && makes_volume_bug(VolumeBug::RestoreIgnoresRequests) {
            pods = pods.into_iter().map(relaxed).collect();
        }
        let present = users(view, group);
        for pod in &present {
            self.cluster.remove_pod(&pod.key().path());
        }
        let is_stored = self.groups.iter().any(|it| it[0] == group[0]);
        if is_stored {
            self.count(group, false);
        }
        let mut ranks = self.ranks(demand);
        // In a large cluster, the scheduler asks only some nodes.
        let best = ranks.values().flatten().min().copied();
        let mut favourites = ranks.clone();
        favourites.retain(|_, rank| rank.as_ref().ok().copied() == best);
        let found = (self.fit(demand, &pods, &mut favourites))
            .or_else(|_| self.fit(demand, &pods, &mut ranks));
        if is_stored {
            self.count(group, true);
        }
        for pod in present.iter().filter_map(|it| readable(it.content())) {
            _ = self.cluster.set_pod(&pod);
        }
        found
    }

    /// The first pod chooses. A node that another pod refuses is taken out of `ranks`.
    fn fit(
        &mut self,
        demand: &Demand<'_>,
        pods: &[Pod],
        ranks: &mut Ranks<'a>,
    ) -> Result<String, NoPlace> {
        let mut first_refusal = None;
        loop {
            let (mut chosen, mut placed, mut refusal) = (None::<String>, Vec::new(), None);
            for pod in pods {
                let mut needs = self.needs(demand.group, pod);
                needs.extend(chosen.as_deref().or(demand.only_node).map(is_node));
                let mut queue = Queue::new();
                queue.set_pod_with(pod, Needs(needs));
                let pending = queue.take(1).pop().ok_or_else(|| {
                    NoPlace::Unsuited("the scheduler does not take its pods".into())
                })?;
                let decision = schedule_judged(&mut self.cluster, &pending, &mut |node, _| {
                    let unranked = Err("node(s) are not connected, or keep no local volumes");
                    ranks
                        .get(node.as_str())
                        .copied()
                        .unwrap_or(unranked)
                        .map_err(str::to_owned)
                });
                match decision {
                    Decision::Bind { pod, node, .. }
                    | Decision::AlreadyPlaced { pod, node, .. } => {
                        chosen = Some(node.as_str().to_owned());
                        placed.push(pod);
                    }
                    Decision::Unschedulable { why, .. } => {
                        refusal = Some(why.to_string());
                        break;
                    }
                }
            }
            placed.iter().for_each(|it| _ = self.cluster.remove_pod(it));
            match (chosen, refusal) {
                (Some(node), None) => return Ok(node),
                (Some(node), Some(why)) => {
                    first_refusal.get_or_insert(why);
                    ranks.remove(node.as_str());
                }
                (None, why) => {
                    return Err(NoPlace::Unsuited(first_refusal.or(why).unwrap_or_default()));
                }
            }
        }
    }

    fn ranks(&self, demand: &Demand<'_>) -> Ranks<'a> {
        let first = &demand.group[0].1;
        let former = first.former_node.as_str();
        let heirs = self.heirs.get(former).map_or(&[][..], Vec::as_slice);
        let followers = self.homeless.get(former).copied().unwrap_or(0);
        let fellows = self.fellows(demand.group, heirs);
        let rank = |name: &str, it: &Candidate| -> Result<Rank, &'static str> {
            // Without a pod, nothing says that a taint is tolerated.
            let is_closed =
                it.is_cordoned || (demand.pods.is_empty() && it.is_tainted && name != former);
            if demand.avoid.iter().any(|it| it == name)
                || (first.purpose == Purpose::Move && name == former)
            {
                Err("node(s) are drained")
            } else if is_closed && demand.only_node.is_none() {
                Err("node(s) are cordoned or tainted")
            } else if first.is_restore() {
                let room = it.room.map(|room| room.saturating_sub(it.promised).max(0));
                Ok((
                    it.is_full(demand),
                    first.source.attributes.contains_key(REPLICAS) && !it.keeps_replicas,
                    name != former,
                    heirs.iter().position(|it| it == name).unwrap_or(usize::MAX),
                    room.map_or(0, |room| followers.saturating_sub(room).max(0)),
                    it.volumes,
                ))
            } else if it.is_full(demand) {
                Err("node(s) did not have enough free storage (Released volumes count)")
            } else {
                let is_apart = !fellows.iter().any(|it| it == name);
                Ok((false, false, is_apart, 0, 0, 0))
            }
        };
        let all = Vec::from_iter(
            self.candidates
                .iter()
                .map(|(name, it)| (*name, rank(name, it))),
        );
        let order = Vec::from_iter(BTreeSet::from_iter(all.iter().filter_map(|it| it.1.ok())));
        let place = |rank: Rank| order.partition_point(|it| *it < rank);
        all.into_iter()
            .map(|(name, rank)| (name, rank.map(place)))
            .collect()
    }

    /// The nodes that have or get other volumes with the same [`VOLUME_GROUP`]. The moves of one drain
    /// are placed before any is stored, so the `heirs` of their node count if there is no other.
    fn fellows(&self, group: &[Member], heirs: &[String]) -> Vec<String> {
        let (view, former) = (self.view, &group[0].1.former_node);
        let mut claims = group.iter().filter_map(|it| view.get(&claim_key(&it.0)));
        let Some((claim, name)) =
            claims.find_map(|it| Some((it, it.meta.labels.get(VOLUME_GROUP)?)))
        else {
            return Vec::new();
        };
        let others = view.labelled(
            volume::CLAIMS,
            Some(&claim.key.namespace),
            VOLUME_GROUP,
            name,
        );
        let nodes = others.filter_map(|it| match Operation::holder(view, &it.key.path()) {
            Some(other) => Some(other.destination().to_owned()),
            None => own_volume(view, it)?.metadata.labels?.remove(local::NODE),
        });
        let nodes = Vec::from_iter(nodes.filter(|it| !it.is_empty() && it != former));
        if nodes.is_empty() {
            heirs.to_vec()
        } else {
            nodes
        }
    }

    /// What the classes of a move, and a pod's other volumes, ask of a node.
    fn needs(&self, group: &[Member], pod: &Pod) -> Vec<Need> {
        let (view, (path, first)) = (self.view, &group[0]);
        let mut needs = Vec::new();
        for name in claim_names(pod) {
            let path = format!("{}/{name}", split(path).0);
            if group.iter().any(|it| it.0 == path) {
                continue;
            }
            let volume = view
                .get(&claim_key(&path))
                .and_then(|it| own_volume(view, it));
            let node = volume.and_then(|it| it.metadata.labels?.remove(local::NODE));
            // A restore does not wait for a volume that is lost too.
            let is_lost = node.is_some_and(|it| !self.candidates.contains_key(it.as_str()));
            needs.extend(match Operation::holder(view, &path) {
                Some(other) => {
                    has_node(view, other.destination()).then(|| is_node(other.destination()))
                }
                None if is_lost && first.is_restore() => None,
                None => need_of_claim(view, split(&path).0, &name),
            });
        }
        for (_, moving) in group.iter().filter(|(_, it)| it.purpose == Purpose::Move) {
            let class = find_readable::<PersistentVolume>(view, "", &moving.former_volume)
                .and_then(|it| find_readable(view, "", volume::class_of_volume(&it)));
            if let Some(allowed) = class.and_then(|it: StorageClass| it.allowed_topologies) {
                let terms = Vec::from_iter(allowed.into_iter().map(|term| within(term, &[])));
                needs.push(Need::of(
                    &terms,
                    "node(s) are outside the allowedTopologies of the class",
                ));
            }
        }
        needs
    }
}

/// The place of each node among the others, or why it is out of the question.
type Ranks<'a> = BTreeMap<&'a str, Result<usize, &'static str>>;

impl Candidate {
    /// In the restore of a cluster, the node has the last word on its disk.
    fn is_full(&self, demand: &Demand<'_>) -> bool {
        demand.group[0].1.purpose != Purpose::Recover
            && self.room.is_some_and(|room| demand.bytes > room.max(0))
    }
}

fn reserved(group: &[Member]) -> i64 {
    group
        .iter()
        .map(|(_, it)| it.reserved())
        .fold(0, i64::saturating_add)
}

/// A pod that asks for nothing.
fn placeholder(claim: &str) -> Pod {
    let mut pod = stand_in(Pod::default(), claim, 0);
    let any = Toleration {
        operator: Some("Exists".to_owned()),
        ..Toleration::default()
    };
    pod.spec.get_or_insert_default().tolerations = Some(vec![any]);
    pod
}

/// Whether a node's agent keeps local volumes.
#[must_use]
pub fn keeps_volumes(node: &Object) -> bool {
    has_label(&node.meta, local::NODE_KEEPS, "true")
}
