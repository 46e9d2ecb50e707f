//! The pods of a replicated volume, their other volumes, and where they could run. It is pure.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::readable;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::volumes::owner;
use pontoon_replication::internal::{Config, Nodes};
use pontoon_scheduler::volumes::Need;
use pontoon_scheduler::{Cluster, Decision};
use pontoon_state::{Key, Stored, View};
use pontoon_successors::internal::placement::{cluster, is_node, need_of_claim, try_place};
use pontoon_successors::internal::pods::{is_active, replacement};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct Workload<'a> {
    pub(super) view: &'a View,
    pub(super) name: &'a str,
    pub(super) volume: &'a PersistentVolume,
    pub(super) claim: Option<Key>,
    /// The pods that name the PVC, without those that have ended and stay.
    pub(super) pods: Vec<Stored<'a, Pod>>,
    /// Each active pod, and the form in which the scheduler would see its successor.
    pub(super) successors: Vec<(Stored<'a, Pod>, Pod)>,
    /// The other replicated volumes of these pods.
    pub(super) siblings: BTreeMap<String, Arc<ReplicatedVolume>>,
    /// A pod that cannot leave its node.
    pub(super) tied_pod: Option<String>,
    /// What the volumes without replicas ask of a node.
    needs: Vec<Need>,
}

/// The scheduler's picture of the cluster. It reads all pods, so one pass builds it at most once.
#[derive(Default)]
pub(super) struct Capacity(Option<Box<Cluster>>);

/// How well a node suits the pods of a volume.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// A pod that waits would go on waiting, because the others take its place.
    Crowded,
    Whole,
}

impl<'a> Workload<'a> {
    pub(super) fn of(view: &'a View, name: &'a str, volume: &'a PersistentVolume) -> Self {
        let claim = owner(view, volume);
        let mut workload = Self {
            view,
            name,
            volume,
            claim: claim.clone(),
            pods: Vec::new(),
            successors: Vec::new(),
            siblings: BTreeMap::new(),
            tied_pod: None,
            needs: Vec::new(),
        };
        if let Some(claim) = claim {
            let names = |it: Arc<PodSummary>| it.claims.iter().any(|it| **it == *claim.name);
            for pod in view.of::<Pod>().list(Some(&claim.namespace)) {
                if pod.summary().is_ok_and(names) && (pod.meta().deleting || is_active(&pod)) {
                    workload.add(pod);
                }
            }
        }
        workload
    }

    /// Without those that have ended, and that only a finalizer keeps.
    pub(super) fn pods_on(&self, node: &str) -> Vec<Stored<'a, Pod>> {
        let pods = self.pods.iter().copied();
        pods.filter(|it| it.meta().node.as_deref() == Some(node))
            .filter(|it| {
                it.meta().finalizers.is_empty()
                    || !it.summary::<PodSummary>().is_ok_and(|it| it.is_terminal())
            })
            .collect()
    }

    pub(super) fn has_siblings_on(&self, node: &str) -> bool {
        self.siblings
            .values()
            .all(|it| it.config().current.contains(node))
    }

    /// The nodes that have or are to get a replica of each volume of the pods.
    pub(super) fn common_nodes(&self, own: &Config) -> Nodes {
        let siblings = self.siblings.values();
        siblings.fold(own.replicas.clone(), |all, it| &all & &it.config().replicas)
    }

    /// Those of the nodes that would best take the pods. All pods leave their node together, so
    /// none holds another there by affinity.
    pub(super) fn fitting(&self, capacity: &mut Capacity, nodes: Nodes) -> Nodes {
        if self.successors.is_empty() || nodes.is_empty() {
            return nodes;
        }
        let cluster = capacity
            .0
            .get_or_insert_with(|| Box::new(cluster(self.view)));
        let fits = nodes
            .into_iter()
            .filter_map(|it| Some((self.fit(cluster, &it)?, it)));
        let fits = Vec::from_iter(fits);
        self.remove_pods(cluster);
        for present in self.pods.iter().filter_map(|it| readable(it.content())) {
            _ = cluster.set_pod(&present);
        }
        let best = fits.iter().map(|it| it.0).max();
        fits.into_iter()
            .filter(|it| Some(it.0) == best)
            .map(|it| it.1)
            .collect()
    }

    fn fit(&self, cluster: &mut Cluster, node: &str) -> Option<Fit> {
        self.remove_pods(cluster);
        let mut left = Vec::from_iter(&self.successors);
        left.sort_by_key(|it| it.0.meta().node.is_none());
        // A pod may need another one to be there first.
        while let Some(placed) = left.iter().position(|it| self.place(cluster, &it.1, node)) {
            left.remove(placed);
        }
        if left.is_empty() {
            return Some(Fit::Whole);
        }
        self.remove_pods(cluster);
        for (stored, pod) in left {
            if stored.meta().node.is_some() || !self.place(cluster, pod, node) {
                return None;
            }
            cluster.remove_pod(&stored.key().path());
        }
        Some(Fit::Crowded)
    }

    /// Counts the pod on the node, if that takes it.
    fn place(&self, cluster: &mut Cluster, pod: &Pod, node: &str) -> bool {
        let needs = self.needs.iter().cloned().chain([is_node(node)]);
        let decision = try_place(cluster, pod, needs.collect());
        matches!(decision, Some(Decision::Bind { .. }))
    }

    fn remove_pods(&self, cluster: &mut Cluster) {
        for pod in &self.pods {
            cluster.remove_pod(&pod.key().path());
        }
    }

    fn add(&mut self, stored: Stored<'a, Pod>) {
        let (view, key) = (self.view, stored.key());
        self.pods.push(stored);
        let successor = replacement(view, stored);
        let mut is_tied =
            successor.is_none() && stored.controller().is_some() && is_active(&stored);
        let Some(mut pod) = successor.or_else(|| readable(stored.content())) else {
            return;
        };
        for (_, claim) in volume::claims_of(&pod).filter(|it| it.0.ephemeral.is_none()) {
            let Some(name) = volume_of(view, &key.namespace, &claim).filter(|it| it != self.name)
            else {
                continue;
            };
            if let Some(record) = ReplicatedVolume::get(view, &name) {
                self.siblings.insert(name, record);
            } else {
                let other = view.of::<PersistentVolume>().find("", &name);
                is_tied |= other.is_some_and(|it| it.meta().labels.contains_key(local::NODE));
                self.needs
                    .extend(need_of_claim(view, &key.namespace, &claim));
            }
        }
        if is_tied {
            self.tied_pod = Some(key.name.to_string());
        }
        if is_active(&stored) {
            let spec = pod.spec.get_or_insert_default();
            (spec.node_name, spec.scheduler_name, spec.scheduling_gates) = (None, None, None);
            pod.status = None;
            self.successors.push((stored, pod));
        }
    }
}

/// The name of a PVC's volume.
pub(super) fn volume_of(view: &View, namespace: &str, claim: &str) -> Option<String> {
    let claim = view.of::<PersistentVolumeClaim>().find(namespace, claim)?;
    readable(claim.content())?.spec?.volume_name
}
