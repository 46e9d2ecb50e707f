//! The moves of pods that even out the load of nodes.
//!
//! A pod moves to a node that has at least two fewer pods of its controller. It also moves to a
//! node that has one fewer, if that node stays clearly less loaded than the pod's own was. The load
//! of a node is the sum of the shares of its cpu, memory and pods that are requested.
//!
//! Invariants:
//! - the new node takes the pod both while the old pod runs and after it has gone;
//! - the scheduler likes the new node at least as well as the old one;
//! - no pod moves twice, and no move spreads a controller's pods less evenly.

use crate::cluster::Cluster;
use crate::limits::{MAX_MOVES, MAX_SAMPLED_NODES};
use crate::pending::PendingPod;
use crate::place::among;
use crate::requests::{Amounts, PODS, Requests};
use crate::slots::Slot;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_types::internal::conditions::Conditions as _;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// A share of 1, in the unit of loads.
const WHOLE: i128 = 1_000_000_000;

/// One pod that is to run on another node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    /// Its index among the pods that may move.
    pub pod: usize,
    /// Its node.
    pub from: String,
    /// The node of its successor.
    pub to: String,
}

/// The moves, in the order in which they are to be made.
///
/// `cluster` has the namespaces, runtime classes and services, and takes in `nodes` and `pods`.
/// `movable` are those of `pods` that may move, each with the constraints of its successor. Only
/// nodes that are Ready and not Suspected give or take pods.
///
/// A pass costs a look at every node for each pair of controller and node. Passes repeat while they
/// find moves.
#[must_use]
pub fn moves(mut cluster: Cluster, nodes: &[Node], pods: &[Pod], movable: &[Pod]) -> Vec<Move> {
    for node in nodes {
        cluster.set_node(node);
    }
    let mut planner = Planner {
        loads: BTreeMap::new(),
        siblings: BTreeMap::new(),
        moves: Vec::new(),
        cluster,
    };
    for node in nodes.iter().filter(|node| is_well(node)) {
        let slot = planner.slot(node.metadata.name.as_deref());
        planner
            .loads
            .extend(slot.map(|slot| (slot, Load::of(node))));
    }
    // A pod that is being deleted is as good as gone.
    for pod in pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
    {
        planner.count(pod);
    }
    let mut groups = planner.groups(movable);
    while planner.pass(&mut groups) {}
    planner.moves
}

fn is_well(node: &Node) -> bool {
    node.is_true("Ready") && !node.is_true("Suspected")
}

fn controller(pod: &Pod) -> Option<&str> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    Some(&owners.find(|owner| owner.controller == Some(true))?.uid)
}

/// Cpu, memory and pods.
type Size = [i64; 3];

fn size(pod: &Pod) -> Size {
    let requests = Requests::of(pod, None);
    [requests.scored_cpu, requests.scored_memory, 1]
}

struct Load {
    allocatable: Size,
    used: i128,
}

impl Load {
    fn of(node: &Node) -> Self {
        let amounts = Amounts::read(node.status.as_ref().and_then(|it| it.allocatable.as_ref()));
        Self {
            allocatable: ["cpu", "memory", PODS].map(|name| amounts.get(name)),
            used: 0,
        }
    }

    /// What a pod adds to it.
    fn share(&self, size: Size) -> i128 {
        let parts = size.into_iter().zip(self.allocatable);
        parts
            .filter_map(|(part, all)| (i128::from(part) * WHOLE).checked_div(all.into()))
            .sum()
    }
}

/// A pod that may move.
struct Candidate {
    index: usize,
    pod: PendingPod,
    size: Size,
}

/// The pods of one controller on one node that have not moved.
struct Group<'a> {
    controller: &'a str,
    slot: Slot,
    pods: Vec<Candidate>,
}

struct Planner<'a> {
    cluster: Cluster,
    /// Of the nodes that give and take pods.
    loads: BTreeMap<Slot, Load>,
    /// How many pods each controller has on each node.
    siblings: BTreeMap<(&'a str, Slot), usize>,
    moves: Vec<Move>,
}

impl<'a> Planner<'a> {
    fn slot(&self, node: Option<&str>) -> Option<Slot> {
        self.cluster.by_name.get(node?).copied()
    }

    /// The node on which a pod counts.
    fn slot_of(&self, pod: &Pod) -> Option<Slot> {
        let key = crate::cluster::pod_key(pod)?;
        Some(self.cluster.pods.get(&key)?.slot)
    }

    fn count(&mut self, pod: &'a Pod) {
        self.cluster.set_pod(pod);
        let Some(slot) = self.slot_of(pod) else {
            return;
        };
        if let Some(load) = self.loads.get_mut(&slot) {
            load.used += load.share(size(pod));
        }
        if let Some(controller) = controller(pod) {
            *self.siblings.entry((controller, slot)).or_default() += 1;
        }
    }

    fn groups(&self, movable: &'a [Pod]) -> Vec<Group<'a>> {
        let mut groups: BTreeMap<_, Vec<Candidate>> = BTreeMap::new();
        for (index, pod) in movable.iter().enumerate() {
            if let Some(key) = controller(pod).zip(self.slot_of(pod))
                && self.loads.contains_key(&key.1)
                && let Some(pending) = self.cluster.pending(pod)
            {
                let size = size(pod);
                groups.entry(key).or_default().push(Candidate {
                    index,
                    pod: pending,
                    size,
                });
            }
        }
        let group = |((controller, slot), pods)| Group {
            controller,
            slot,
            pods,
        };
        groups.into_iter().map(group).collect()
    }

    /// How crowded a node is for the pods of a controller.
    fn crowding(&self, controller: &str, slot: Slot) -> (usize, i128) {
        let siblings = self.siblings.get(&(controller, slot)).copied();
        (siblings.unwrap_or(0), self.loads[&slot].used)
    }

    /// Moves pods, always from the most crowded place, so that few moves are enough. True if any
    /// has moved.
    fn pass(&mut self, groups: &mut [Group<'a>]) -> bool {
        let before = self.moves.len();
        let mut heap: BinaryHeap<_> = groups
            .iter()
            .enumerate()
            .map(|(at, group)| (self.crowding(group.controller, group.slot), Reverse(at)))
            .collect();
        while let Some((known, Reverse(at))) = heap.pop()
            && self.moves.len() < MAX_MOVES
        {
            let group = &mut groups[at];
            let is_stale = known != self.crowding(group.controller, group.slot);
            if is_stale || self.move_one(group) {
                heap.push((self.crowding(group.controller, group.slot), Reverse(at)));
            }
        }
        self.moves.len() > before
    }

    fn move_one(&mut self, group: &mut Group<'a>) -> bool {
        let Some(candidate) = group.pods.last() else {
            return false;
        };
        let Some(to) = self.choose(group, candidate) else {
            return false;
        };
        let [from_name, to_name] =
            [group.slot, to].map(|slot| self.cluster.nodes[slot].name.as_str().to_owned());
        self.cluster.assume(&candidate.pod, &to_name);
        for (slot, change) in [(group.slot, -1_i8), (to, 1)] {
            let load = self
                .loads
                .get_mut(&slot)
                .expect("pods move between nodes with a load");
            load.used += i128::from(change) * load.share(candidate.size);
            let siblings = self.siblings.entry((group.controller, slot)).or_default();
            *siblings = siblings.saturating_add_signed(isize::from(change));
        }
        self.moves.push(Move {
            pod: candidate.index,
            from: from_name,
            to: to_name,
        });
        group.pods.pop();
        true
    }

    /// The nodes on which the pod would make things more even, the least crowded first.
    fn emptier(&self, group: &Group<'_>, size: Size) -> Vec<Slot> {
        let (siblings, load) = self.crowding(group.controller, group.slot);
        // Half a pod, so that nodes of almost the same size do not trade pods.
        let bound = load - self.loads[&group.slot].share(size) / 2;
        let mut found = Vec::new();
        for (slot, other) in &self.loads {
            let there = self.crowding(group.controller, *slot);
            let is_lighter = other.used + other.share(size) <= bound;
            if there.0 + 2 <= siblings || (there.0 < siblings && is_lighter) {
                found.push((there, *slot));
            }
        }
        found.sort_unstable();
        found.into_iter().map(|(_, slot)| slot).collect()
    }

    fn choose(&mut self, group: &Group<'_>, candidate: &Candidate) -> Option<Slot> {
        let mut slots = self.emptier(group, candidate.size);
        if slots.is_empty() {
            return None;
        }
        // The new pod comes first, so it must fit beside the old one.
        among::best(&mut self.cluster, &candidate.pod, &mut slots)?;
        slots.truncate(MAX_SAMPLED_NODES);
        slots.push(group.slot);
        let home = self.cluster.nodes[group.slot].name.clone();
        self.cluster.remove_pod(candidate.pod.key());
        let best = among::best(&mut self.cluster, &candidate.pod, &mut slots);
        self.cluster.assume(&candidate.pod, home.as_str());
        best.filter(|best| *best != group.slot)
    }
}
