//! The topic of network policies: an [`Evaluator`] over the view. The dispatcher runs it for all
//! sessions, and publishes its facts together with the view. So a pod never precedes its facts.

use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_objects::internal::{scratch, trial};
use pontoon_objects::summaries::PodSummary;
use pontoon_policy::{Cluster, Endpoint, Evaluator, Labels, Name, Policy, Snapshot, Touched};
use pontoon_state::{Change, ChangeSet, Key, Stored, View};
use std::sync::Arc;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

#[derive(Default)]
pub(super) struct Policies {
    evaluator: Evaluator,
    /// The limit that the evaluator was made with.
    egress_limit: Option<Arc<[Ipv4Net]>>,
}

impl Policies {
    /// The facts of all nodes in the first view.
    pub(super) fn present(&mut self, view: &View) -> Snapshot {
        (self.evaluator, self.egress_limit) = (Evaluator::default(), trial::destinations(view));
        self.update(view, &Touched::default()).unwrap_or_default()
    }

    /// The facts of all nodes after the changes up to `view`, or `None` when they are the same.
    pub(super) fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Snapshot> {
        if self.egress_limit != trial::destinations(view) {
            return Some(self.present(view));
        }
        let (mut touched, is_active) = (Touched::default(), self.evaluator.is_active());
        for change in sets.iter().flat_map(|set| &set.changes) {
            let key = &change.object().key;
            match &*key.resource {
                NetworkPolicy::RESOURCE => touched.policies.insert(key.namespace.clone()),
                Namespace::RESOURCE if scratch::is_scratch(&key.name) => {
                    touched.namespaces.insert(key.name.clone());
                    touched.policies.insert(key.name.clone())
                }
                _ if !is_active => continue,
                Pod::RESOURCE if may_be_another_endpoint(change, view) => {
                    touched.endpoints.insert(name_of(key))
                }
                Node::RESOURCE => touched.endpoints.insert(Name::Gateway(key.name.clone())),
                Namespace::RESOURCE if is_relabelled(change) => {
                    touched.namespaces.insert(key.name.clone())
                }
                _ => continue,
            };
        }
        if touched == Touched::default() {
            return None;
        }
        self.update(view, &touched)
    }

    fn update(&mut self, view: &View, touched: &Touched) -> Option<Snapshot> {
        let all_pods = || names(view.of::<Pod>().list(None));
        let may_list = !self.evaluator.is_active() || !touched.policies.is_empty();
        let mut update = || self.evaluator.update(&Objects(view), touched, all_pods);
        // It can read every pod of the cluster, and sessions must answer pings meanwhile.
        match Handle::try_current().map(|it| it.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) if may_list && Objects(view).has_policies() => {
                block_in_place(update)
            }
            _ => update(),
        }
    }
}

/// Most changes of a pod are of its conditions, which no policy reads.
fn may_be_another_endpoint(change: &Change, view: &View) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else {
        return change.object().meta.node.is_some();
    };
    let [Ok(was), Ok(is)] = [before, after].map(|pod| view.summary::<PodSummary>(pod)) else {
        return true;
    };
    before.meta != after.meta
        || (&was.address, was.is_terminal(), was.assignment)
            != (&is.address, is.is_terminal(), is.assignment)
}

fn is_relabelled(change: &Change) -> bool {
    let both = change.before.as_ref().zip(change.after.as_ref());
    both.is_none_or(|(before, after)| before.meta.labels != after.meta.labels)
}

fn name_of(pod: &Key) -> Name {
    Name::Pod(pod.namespace.clone(), pod.name.clone())
}

fn names<'a>(pods: impl Iterator<Item = Stored<'a, Pod>>) -> Vec<Name> {
    pods.map(|pod| name_of(pod.key())).collect()
}

struct Objects<'a>(&'a View);

impl Objects<'_> {
    fn bound_pod(&self, name: &Name) -> Option<Stored<'_, Pod>> {
        let Name::Pod(namespace, name) = name else {
            return None;
        };
        self.0
            .of::<Pod>()
            .find(namespace, name)
            .filter(|pod| pod.meta().node.is_some())
    }
}

impl Cluster for Objects<'_> {
    fn has_policies(&self) -> bool {
        self.0.of::<NetworkPolicy>().list(None).next().is_some()
            || trial::is_trial(self.0)
            || scratch::any_exists(self.0)
    }

    fn egress_limit(&self) -> Option<Arc<[Ipv4Net]>> {
        trial::destinations(self.0)
    }

    fn policies(&self, namespace: &str) -> Vec<Policy> {
        if scratch::is_scratch(namespace) {
            // The evaluator forgets a namespace only when it has no policy.
            let has_pods = self.0.count(Pod::RESOURCE, Some(namespace)) > 0;
            return Vec::from_iter(has_pods.then(|| Policy::isolation(namespace)));
        }
        self.0
            .of::<NetworkPolicy>()
            .list(Some(namespace))
            .filter_map(|policy| Policy::read(&policy.object().json))
            .collect()
    }

    fn namespaces(&self) -> Vec<Arc<str>> {
        self.0
            .of::<Namespace>()
            .list(None)
            .map(|namespace| namespace.key().name.clone())
            .collect()
    }

    fn namespace_labels(&self, namespace: &str) -> Option<&Labels> {
        let namespace = self.0.of::<Namespace>().find("", namespace)?;
        Some(&namespace.meta().labels)
    }

    fn pods(&self, namespace: &str, selector: &LabelSelector) -> Vec<Name> {
        let pods = self.0.of::<Pod>();
        match selector.equality() {
            Some((label, value)) => names(pods.labelled(Some(namespace), label, value)),
            None => names(pods.list(Some(namespace))),
        }
    }

    fn pods_on(&self, node: &str) -> Vec<Name> {
        names(self.0.of::<Pod>().on_node(node))
    }

    fn gateways(&self) -> Vec<Name> {
        self.0
            .of::<Node>()
            .list(None)
            .map(|node| Name::Gateway(node.key().name.clone()))
            .collect()
    }

    fn glance(&self, pod: &Name) -> Option<(&Labels, &str)> {
        let meta = self.bound_pod(pod)?.meta();
        Some((&meta.labels, meta.node.as_deref()?))
    }

    fn endpoint(&self, name: &Name) -> Option<Endpoint> {
        match name {
            Name::Gateway(node) => {
                Endpoint::gateway_of(&self.0.of::<Node>().find("", node)?.object().json)
            }
            _ => Endpoint::of_pod(&self.bound_pod(name)?.object().json),
        }
    }
}
