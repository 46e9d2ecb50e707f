//! What a prefetch pulls on which nodes, and for how long its record stays. It is pure.

use crate::limits::{PREFETCH_CANDIDATES, PREFETCH_SUCCESSORS};
use crate::placement;
use crate::placement::{needs_of_claims, pod_of};
use crate::pods::{is_active, replacement};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::{Node, Pod, Secret};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_api::internal::rollout::FAILED;
use pontoon_api::rollout::STANDING;
use pontoon_api::volume::annotation;
use pontoon_objects::internal::prefetch::{Prefetch, State, Subject};
use pontoon_objects::internal::{find_readable, readable};
use pontoon_objects::summaries::PodSummary;
use pontoon_scheduler::volumes::Needs;
use pontoon_scheduler::{Cluster, Decision, Queue, schedule_judged};
use pontoon_state::{Stored, View};
use pontoon_wire::internal::node::v1::Assign;
use std::collections::BTreeSet;

pub(super) struct Order {
    /// A successor. It has a uid if it has passed admission.
    pub(super) pod: Pod,
    /// For each successor the nodes that take it, the best first.
    candidates: Vec<Vec<String>>,
    /// In a rollout, the node of each old pod.
    former: Option<Vec<Vec<String>>>,
}

impl Order {
    /// Admission may confine a pod to other nodes than the planned ones. Then the nodes of the old
    /// pods pull, which passed admission too.
    pub(super) fn candidates_for(&self, admitted: &Pod) -> &[Vec<String>] {
        let [planned, actual] = [&self.pod, admitted].map(|pod| {
            let spec = pod.spec.as_ref()?;
            Some((&spec.node_selector, &spec.affinity, &spec.node_name))
        });
        match &self.former {
            Some(former) if planned != actual => former,
            _ => &self.candidates,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relevance {
    Awaited,
    /// It is awaited, but may have no requester any more. One that is left asks again.
    Expiring,
    /// Only the scheduler may still need it.
    Over,
    /// The pod stays, or the chosen node takes no pods any more.
    Void,
}

/// Whether a node is Ready and not cordoned.
pub(super) fn is_open(view: &View, node: &str) -> bool {
    let node: Node = find_readable(view, "", node).unwrap_or_default();
    node.is_true("Ready") && node.spec.and_then(|it| it.unschedulable) != Some(true)
}

pub(super) fn relevance(view: &View, uid: &str, record: &Prefetch) -> Relevance {
    let namespace = &record.namespace;
    match &record.subject {
        Subject::Rollout {
            deployment,
            generation,
            set,
        } => {
            let deployment = view.of::<Deployment>().find(namespace, deployment);
            let set = view.of::<ReplicaSet>().find(namespace, set);
            let set = set.filter(|it| *it.meta().uid == *uid);
            let set = set.and_then(|it| readable(it.content()));
            let set = set.filter(|it| annotation(&it.metadata, STANDING) != Some(FAILED));
            if deployment.is_some_and(|it| it.meta().generation == *generation)
                && set.and_then(|it| it.spec?.replicas) == Some(0)
            {
                Relevance::Awaited
            } else {
                Relevance::Over
            }
        }
        Subject::Pod { name, to } => {
            let pod = view.of::<Pod>().find(namespace, name).filter(|it| {
                *it.meta().uid == *uid
                    && it.summary::<PodSummary>().is_ok_and(|it| !it.is_terminal())
            });
            let Some(pod) = pod.map(Stored::meta) else {
                return Relevance::Over;
            };
            let stays = !pod.deleting && pod.node.as_ref().is_none_or(|it| is_open(view, it));
            match &record.state {
                _ if stays => Relevance::Void,
                State::Failed(_) => Relevance::Expiring,
                State::Done(nodes) if nodes.is_empty() => Relevance::Expiring,
                State::Done(nodes) if to.is_none() && !is_open(view, &nodes[0]) => Relevance::Void,
                _ => Relevance::Awaited,
            }
        }
    }
}

/// Places the successors of several records, each beside those of the earlier ones.
pub(super) struct Planner<'a> {
    view: &'a View,
    /// It is built on demand, because that reads all pods.
    cluster: Option<Cluster>,
}

impl<'a> Planner<'a> {
    pub(super) const fn new(view: &'a View) -> Self {
        Self {
            view,
            cluster: None,
        }
    }

    /// `None` if there will be no successor elsewhere.
    pub(super) fn order(&mut self, record: &Prefetch) -> Option<Order> {
        let (view, namespace) = (self.view, &record.namespace);
        let alone = |node: &String| vec![node.clone()];
        let settled: Option<Vec<Vec<String>>> = match &record.state {
            State::Done(nodes) => Some(nodes.iter().map(alone).collect()),
            _ => None,
        };
        match &record.subject {
            Subject::Rollout {
                deployment, set, ..
            } => {
                let deployment = view.of::<Deployment>().find(namespace, deployment)?;
                let set = view.of::<ReplicaSet>().find(namespace, set)?;
                let pod = pod_of(set, readable(set.content())?.spec?.template?);
                let pinned = pod
                    .spec
                    .as_ref()?
                    .node_name
                    .as_ref()
                    .filter(|it| !it.is_empty());
                let known = settled.or_else(|| Some(vec![alone(pinned?)]));
                let old = active_pods(view, deployment);
                let candidates = known.or_else(|| self.place_replicas(&old, &pod))?;
                let nodes = old.iter().filter_map(|it| it.meta().node.as_deref());
                let former = nodes
                    .take(PREFETCH_SUCCESSORS)
                    .map(|it| vec![it.to_owned()]);
                let former = Some(former.collect());
                Some(Order {
                    pod,
                    candidates,
                    former,
                })
            }
            Subject::Pod { name, to } => {
                let stored = view.of::<Pod>().find(namespace, name)?;
                let pod = replacement(view, stored)?;
                let known = settled.or_else(|| Some(vec![alone(to.as_ref()?)]));
                let candidates = known.unwrap_or_else(|| {
                    self.cluster().remove_pod(&stored.key().path());
                    vec![self.place(&pod, None, &|node| is_open(view, node))]
                });
                let pod = updated(view, stored, &pod).unwrap_or(pod);
                Some(Order {
                    pod,
                    candidates,
                    former: None,
                })
            }
        }
    }

    fn cluster(&mut self) -> &mut Cluster {
        self.cluster
            .get_or_insert_with(|| placement::cluster(self.view))
    }

    /// One successor for each old pod. Quotas bound those, and do not bound `replicas`.
    fn place_replicas(&mut self, old: &[Stored<'_, Pod>], pod: &Pod) -> Option<Vec<Vec<String>>> {
        for old in old {
            self.cluster().remove_pod(&old.key().path());
        }
        let mut pod = pod.clone();
        pod.spec.as_mut()?.scheduler_name = None;
        pod.spec.as_mut()?.scheduling_gates = None;
        let placed = old.iter().take(PREFETCH_SUCCESSORS).map(|old| {
            pod.metadata.name = Some(format!("{}-next", old.meta().uid));
            pod.metadata.uid.clone_from(&pod.metadata.name);
            self.place(&pod, old.meta().node.as_deref(), &|_| true)
        });
        Some(placed.collect())
    }

    /// Counts the pod on the best node, and gives that with some others. `former` comes second: it
    /// may be the only node with the images.
    fn place(
        &mut self,
        pod: &Pod,
        former: Option<&str>,
        is_allowed: &dyn Fn(&str) -> bool,
    ) -> Vec<String> {
        let (mut queue, mut nodes) = (Queue::new(), Vec::new());
        queue.set_pod_with(pod, Needs(needs_of_claims(self.view, pod)));
        let Some(pending) = queue.take(1).pop() else {
            return nodes;
        };
        let decision = schedule_judged(self.cluster(), &pending, &mut |node, _| {
            if !is_allowed(node.as_str()) {
                return Err(String::new());
            }
            nodes.push(node.as_str().to_owned());
            Ok(0)
        });
        if let Decision::Bind { node, .. } = decision {
            nodes.sort_by_key(|it| (it != node.as_str(), Some(it.as_str()) != former));
        }
        nodes.truncate(PREFETCH_CANDIDATES);
        nodes
    }
}

/// Some nodes that would take a pod, the best first.
pub fn candidates(view: &View, pod: &Pod, is_allowed: &dyn Fn(&str) -> bool) -> Vec<String> {
    Planner::new(view).place(pod, None, is_allowed)
}

fn active_pods<'v>(view: &'v View, deployment: Stored<'v, Deployment>) -> Vec<Stored<'v, Pod>> {
    let sets = view.of::<ReplicaSet>().owned_by(&deployment.meta().uid);
    sets.flat_map(|set| view.of::<Pod>().owned_by(&set.meta().uid))
        .filter(is_active)
        .collect()
}

/// The successor of a StatefulSet's pod, if it will be of a newer revision.
fn updated(view: &View, stored: Stored<'_, Pod>, old: &Pod) -> Option<Pod> {
    let owner = stored
        .controller()
        .filter(|it| &*it.kind == "StatefulSet")?;
    let set = view
        .of::<StatefulSet>()
        .find(&stored.key().namespace, &owner.name)?;
    let StatefulSet { spec, status, .. } = readable(set.content())?;
    let (spec, newest) = (spec?, status?.update_revision?);
    let partition = spec
        .update_strategy
        .and_then(|it| it.rolling_update?.partition);
    let ordinal: i32 = stored.key().name.rsplit_once('-')?.1.parse().ok()?;
    let revision = stored.meta().labels.get("controller-revision-hash")?;
    if **revision == *newest || ordinal < partition.unwrap_or(0) {
        return None;
    }
    let mut pod = pod_of(set, spec.template);
    let volumes = pod.spec.as_mut()?.volumes.get_or_insert_default();
    // Its containers mount those of `volumeClaimTemplates`.
    for own in old.spec.as_ref()?.volumes.iter().flatten() {
        if own.persistent_volume_claim.is_some() && volumes.iter().all(|it| it.name != own.name) {
            volumes.push(own.clone());
        }
    }
    Some(pod)
}

/// A pod with its pull secrets and its RuntimeClass.
pub fn message(view: &View, pod: &Pod) -> Option<Assign> {
    let (namespace, spec) = (pod.metadata.namespace.as_deref()?, pod.spec.as_ref()?);
    let names = BTreeSet::from_iter(spec.image_pull_secrets.iter().flatten().map(|it| &it.name));
    let secrets = names
        .into_iter()
        .filter_map(|name| view.of::<Secret>().find(namespace, name));
    let class = spec.runtime_class_name.as_ref();
    let class = class.and_then(|name| view.of::<RuntimeClass>().find("", name));
    let objects = secrets.map(Stored::object).chain(class.map(Stored::object));
    Some(Assign {
        pod: serde_json::to_vec(pod).ok()?.into(),
        references: objects.map(|it| it.json.clone()).collect(),
        trace: String::new(),
    })
}
