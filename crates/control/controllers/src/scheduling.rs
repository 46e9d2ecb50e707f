//! Feeds the scheduler from the change feed, and turns its decisions into bindings and
//! explanations.

mod arrivals;
mod prebinding;
mod preemption;
mod prefetched;
mod replicas;

use crate::controller::Intent;
use crate::devices::placing::Allocator;
use crate::limits::PODS_PER_ROUND;
use crate::volumes::placing::Claimants;
use k8s_openapi::api::core::v1::{Namespace, Node, Pod, Service};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_api::Resource as _;
use pontoon_api::{NodeName, PodUid};
use pontoon_objects::internal::prefetch::Prefetch;
use pontoon_objects::summaries::PodSummary;
use pontoon_scheduler::{Cluster, Decision, Explanation, Queue, Wake};
use pontoon_state::records::Record as _;
use pontoon_state::{Change, DecodeError, Key, Meta, Object, View};
use replicas::Replica;
use std::sync::Arc;

/// What the scheduler has decided on one pod.
#[derive(Debug)]
pub struct Placement {
    /// The pod's key.
    pub key: Key,
    /// Its uid.
    pub uid: PodUid,
    /// Where it goes, or why nowhere.
    pub node: Result<NodeName, Arc<Explanation>>,
}

/// The scheduler's view of the world, and the pods that wait.
#[derive(Debug)]
pub struct Scheduling {
    cluster: Cluster,
    queue: Queue,
    claimants: Claimants,
    allocator: Allocator,
    arrivals: arrivals::Arrivals,
    preemption: preemption::Preemption,
    prefetched: prefetched::Prefetched,
    last: Option<Box<Replica>>,
}

impl Scheduling {
    /// Reads everything from a view. The seed decides which of equally good nodes is asked first.
    #[must_use]
    pub fn new(view: &View, seed: u64) -> Self {
        let mut scheduling = Self {
            cluster: Cluster::new(seed),
            queue: Queue::new(),
            claimants: Claimants::default(),
            allocator: Allocator::default(),
            arrivals: arrivals::Arrivals::default(),
            preemption: preemption::Preemption::default(),
            prefetched: prefetched::Prefetched::default(),
            last: None,
        };
        for resource in [
            Namespace::RESOURCE,
            RuntimeClass::RESOURCE,
            Node::RESOURCE,
            Service::RESOURCE,
            Prefetch::RESOURCE,
        ] {
            for object in view.list(resource, None) {
                scheduling.set(object);
            }
        }
        scheduling.read_arrivals(view);
        for pod in view.of::<Pod>().list(None) {
            scheduling.set_replica(pod.key(), pod.meta(), pod.summary(), || pod.object());
        }
        scheduling
    }

    /// Takes in a change.
    pub fn observe(&mut self, change: &Change) {
        self.claimants.observe(change);
        self.allocator.observe(change, &mut self.queue);
        self.arrivals.observe(change);
        if self.is_own_binding(change) {
            return;
        }
        match &change.after {
            Some(object) => self.set(object),
            None => self.remove(change.object()),
        }
    }

    /// As [`Scheduling::observe`]. It decodes no pod for a routine change of its status, and only one
    /// of equal new pods.
    pub fn observe_in(&mut self, view: &View, change: &Change) {
        match (&change.before, &change.after) {
            (None, Some(pod)) if pod.key.is::<Pod>() => {
                self.claimants.observe(change);
                let node = pod.meta.node.as_ref();
                match node.and_then(|it| self.cluster.confirm(&pod.key.path(), &pod.meta.uid, it)) {
                    Some(wake) => self.queue.wake(wake),
                    None => {
                        self.set_replica(&pod.key, &pod.meta, view.summary(pod), || pod.clone())
                    }
                }
            }
            _ if self.is_routine_status(view, change) => {}
            _ => self.observe(change),
        }
    }

    fn set_replica(
        &mut self,
        key: &Key,
        meta: &Meta,
        summary: Result<Arc<PodSummary>, DecodeError>,
        object: impl FnOnce() -> Arc<Object>,
    ) {
        let Ok(summary) = summary else {
            return self.set(&object());
        };
        if let Some(replica) = self
            .last
            .take()
            .and_then(|it| it.renamed(key, meta, &summary))
        {
            self.set_pod(key, &replica.pod);
            self.last = Some(replica);
        } else if let Some(pod) = read(&object()) {
            self.set_pod(key, &pod);
            self.last = Replica::new(key, meta, &summary, pod).map(Box::new);
        }
    }

    fn set_pod(&mut self, key: &Key, pod: &Pod) {
        if !self.claimants.set_pod(key, pod) {
            self.queue.set_pod(pod);
        }
        self.allocator.set_pod(key, pod, &mut self.queue);
        self.prefetched.set_pod(key, pod);
        self.note_priority(key.path(), pod);
        let wake = self.cluster.set_pod(pod);
        self.queue.wake(wake);
    }

    fn is_routine_status(&self, view: &View, change: &Change) -> bool {
        let (Some(before), Some(after)) = (&change.before, &change.after) else {
            return false;
        };
        let is_bound = after.meta.node.is_some();
        let placed = |pod| {
            let summary = view.summary::<PodSummary>(pod).ok();
            Some(
                summary
                    // The status names the ResourceClaims that a pod waits for.
                    .filter(|it| is_bound || !it.has_resource_claims)
                    .filter(|it| !it.is_terminal() && !it.is_resizing)?
                    .assignment,
            )
        };
        after.key.is::<Pod>()
            && (is_bound || self.prefetched.is_empty())
            && before.meta == after.meta
            && !self.claimants.has_claims(&after.key)
            && placed(before).is_some_and(|was| Some(was) == placed(after))
    }

    /// Takes in a binding of its own that is written: what most changes are while many pods start,
    /// and told without reading the pod. A binding changes nothing else that placement looks at.
    fn is_own_binding(&mut self, change: &Change) -> bool {
        let (Some(before), Some(after)) = (&change.before, &change.after) else {
            return false;
        };
        let Some(node) = after.meta.node.as_ref().filter(|_| {
            before.meta.node.is_none()
                && !after.meta.deleting
                && before.meta.labels == after.meta.labels
        }) else {
            return false;
        };
        let path = after.key.path();
        let Some(wake) = self.cluster.confirm(&path, &after.meta.uid, node) else {
            return false;
        };
        self.queue.remove(&path);
        self.unreserve(&path);
        self.queue.wake(wake);
        true
    }

    fn set(&mut self, object: &Object) {
        let wake = match &*object.key.resource {
            Node::RESOURCE => read::<Node>(object).map(|node| self.cluster.set_node(&node)),
            Service::RESOURCE => {
                read::<Service>(object).map(|service| self.cluster.set_service(&service))
            }
            Namespace::RESOURCE => {
                read::<Namespace>(object).map(|namespace| self.cluster.set_namespace(&namespace))
            }
            RuntimeClass::RESOURCE => {
                read::<RuntimeClass>(object).map(|class| self.cluster.set_runtime_class(&class))
            }
            Prefetch::RESOURCE => return self.prefetched.set(object),
            Pod::RESOURCE => {
                if let Some(pod) = read(object) {
                    self.set_pod(&object.key, &pod);
                }
                return;
            }
            _ => return,
        };
        self.queue.wake(wake.unwrap_or(Wake::NONE));
    }

    fn remove(&mut self, object: &Object) {
        let path = object.key.path();
        let wake = match &*object.key.resource {
            Node::RESOURCE => self.cluster.remove_node(&object.key.name),
            Service::RESOURCE => self
                .cluster
                .remove_service(&object.key.namespace, &object.key.name),
            Namespace::RESOURCE => self.cluster.remove_namespace(&object.key.name),
            RuntimeClass::RESOURCE => self.cluster.remove_runtime_class(&object.key.name),
            Prefetch::RESOURCE => return self.prefetched.remove(object),
            Pod::RESOURCE => {
                self.queue.remove(&path);
                self.forget_priority(&path);
                self.cluster.remove_pod(&path)
            }
            _ => return,
        };
        self.queue.wake(wake);
    }

    /// Tries every pod again, whatever happened: the full pass, in case an event was missed.
    pub fn retry_all(&mut self) {
        self.queue.wake(Wake::ALL);
        self.claimants.wake_all();
        self.allocator.retry_all(&mut self.queue);
    }

    /// Whether a round would do anything.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.queue.due() > 0 || self.claimants.has_work() || self.arrivals.is_stale
    }

    /// How many pods wait, those in the middle of being bound included.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// Places the pods whose turn it is, by priority and then by age. Each placement is assumed
    /// until [`Scheduling::observe`] confirms it or [`Scheduling::refused`] takes it back.
    pub fn round(&mut self) -> Vec<Placement> {
        let batch = self.queue.take(PODS_PER_ROUND);
        let decisions = self.decide(batch);
        self.queue.answer(&decisions);
        let placement = |decision| match decision {
            Decision::Bind { pod, uid, node } => Some(Placement {
                key: key(&pod),
                uid,
                node: Ok(node),
            }),
            Decision::Unschedulable { pod, uid, why } => Some(Placement {
                key: key(&pod),
                uid,
                node: Err(why),
            }),
            Decision::AlreadyPlaced { .. } => None,
        };
        let mut placements = decisions.into_iter().filter_map(placement).collect();
        self.claimants.hold_back(&mut placements, &self.cluster);
        self.allocator.hold_back(&mut placements);
        placements
    }

    /// Reads the claims that have changed for waiting pods. It comes before each round.
    pub fn read_claims(&mut self, view: &View) {
        self.claimants
            .resolve(view, &mut self.cluster, &mut self.queue);
        if self.arrivals.is_stale {
            self.read_arrivals(view);
        }
        self.keep_room();
        self.allocator.begin(view, &self.cluster, &mut self.queue);
    }

    /// Has `build` make one transaction of the round's pods with resource claims. It comes after each
    /// round and its [`Scheduling::preempt`]. If it gives one, [`Scheduling::allocation_ended`] must
    /// follow.
    pub fn allocation<T>(
        &mut self,
        build: impl FnOnce(Vec<Intent>) -> Result<T, String>,
    ) -> Option<T> {
        let writes = self.allocator.finish(&mut self.queue)?;
        let built = writes.map_err(|error| error.to_string()).and_then(build);
        built
            .map_err(|why| self.take_back_allocation(Some(&why)))
            .ok()
    }

    /// The transaction is committed and its changes are observed, or it will never be committed.
    pub fn allocation_ended(&mut self, is_committed: bool) {
        if is_committed {
            self.allocator.ended(None, &mut self.queue);
        } else {
            self.take_back_allocation(None);
        }
    }

    fn take_back_allocation(&mut self, unwritable: Option<&str>) {
        for (key, uid) in self.allocator.ended(unwritable, &mut self.queue) {
            self.refused(&key, &uid);
        }
        // Other pods may have been refused the devices.
        self.allocator.wake_all(&mut self.queue);
    }

    /// A pod that a round has chosen a node for, and the writes that get it volumes there. If they
    /// are not committed, [`Scheduling::unreserved`] must follow.
    pub fn reservation(&mut self, view: &View) -> Option<(Key, Vec<Intent>)> {
        self.claimants.reservation(view)
    }

    /// The volumes of a pod were not reserved: it is placed again.
    pub fn unreserved(&mut self, pod: &Key) {
        self.claimants.wake(pod);
    }

    /// A binding was not written: the pod counts nowhere, and is tried again if it still waits.
    pub fn refused(&mut self, key: &Key, uid: &PodUid) {
        let path = key.path();
        let wake = self.cluster.forget(&path, uid);
        self.queue.wake(wake);
        self.queue.retry(&path);
        self.claimants.wake_rivals(key);
    }
}

/// The key of a pod from its path, `namespace/name`.
pub(crate) fn key(path: &str) -> Key {
    let (namespace, name) = path.split_once('/').unwrap_or(("", path));
    Key::of::<Pod>(namespace, name)
}

fn read<T: serde::de::DeserializeOwned>(object: &Object) -> Option<T> {
    // Everything in the store passed its kind's decoding: what cannot be read is not one of these
    // kinds.
    object.content().ok()
}
