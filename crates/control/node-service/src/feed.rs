//! What goes down a session: first where the servers are and everything that concerns the node,
//! then each change of it.

use crate::calls::down;
use crate::dispatcher::{News, Round, Subscription};
use crate::pod_routes;
use crate::reports::reservations;
use crate::services::Published;
use crate::topics::Topics;
use crate::topics::encryption::Standing;
use bytes::Bytes;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::admission;
use pontoon_api::volume::{VOLUMES, local};
use pontoon_objects::internal::{scratch, trial};
use pontoon_objects::references;
use pontoon_services::Digests;
use pontoon_state::{Key, Object, View};
use pontoon_volume_control::internal::orders;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::down::Message;

/// What an agent said at the beginning of its session that it can do.
#[derive(Debug, Clone, Copy)]
pub(super) struct Capabilities {
    /// It wants to know where other nodes' pods are.
    pub(super) routes: Option<pod_routes::Encoding>,
    /// It fills the tokens of service accounts into volumes.
    pub(super) tokens: bool,
    /// It prepares the ResourceClaims of pods.
    pub(super) claims: bool,
    /// It isolates the pods of rehearsals, or refuses to start them.
    pub(super) rehearsals: bool,
    pub(super) encryption: Standing,
}

/// A pod that the agent has.
struct Assigned {
    uid: Arc<str>,
    references: Box<[Arc<Key>]>,
}

/// What a session has told its agent, as far as the next message depends on it.
pub(super) struct NodeFeed {
    node: String,
    capabilities: Capabilities,
    pub(super) subscription: Subscription,
    topics: Topics,
    round: Arc<Round>,
    takes_differences: bool,
    pods: BTreeMap<Key, Assigned>,
    /// The local volumes of the node that may have an order.
    ordered: BTreeSet<Key>,
}

impl NodeFeed {
    /// With everything that exists, and the mark that this was all. `digests` are those of the
    /// agent's services, if it takes differences.
    pub(super) fn begin(
        node: &str,
        (capabilities, mut topics, digests): (Capabilities, Topics, Option<Box<Digests>>),
        subscription: Subscription,
        News {
            view,
            round,
            policies,
            ..
        }: News,
    ) -> (Self, Vec<wire::Down>) {
        let mut messages = topics.present(&view, policies);
        let kept = view.labelled(VOLUMES, None, local::NODE, node);
        let mut feed = Self {
            node: node.to_owned(),
            capabilities,
            subscription,
            topics,
            round,
            takes_differences: digests.is_some(),
            pods: BTreeMap::new(),
            ordered: kept.map(|volume| volume.key.clone()).collect(),
        };
        messages.extend(feed.addresses(None));
        match digests {
            Some(digests) => messages.extend(feed.round.services.catching_up(&digests, node)),
            None => messages.extend(feed.round.services.updates(&Published::default())),
        }
        for pod in view.of::<Pod>().on_node(node) {
            messages.extend(feed.assign(&view, &pod.object(), ""));
        }
        let revision = feed.subscription.synced.0;
        messages.push(down(Message::Synced(wire::Synced { revision })));
        (feed, messages)
    }

    pub(super) fn has_orders(&self) -> bool {
        !self.ordered.is_empty()
    }

    /// Has the next news repeat the orders for volumes that are not done.
    pub(super) fn repeat_orders(&mut self, news: &mut News) {
        news.inbox.volumes.append(&mut self.ordered);
    }

    /// What news mean to the node.
    pub(super) fn changes(&mut self, news: News) -> Vec<wire::Down> {
        let (view, inbox) = (&news.view, news.inbox);
        let mut messages = self.topics.changes(view, news.topics, news.policies);
        let sent = std::mem::replace(&mut self.round, news.round);
        if !Arc::ptr_eq(&sent, &self.round) {
            messages.extend(self.addresses(Some(&sent)));
        }
        match (&sent.services, &self.round.services) {
            (sent, now) if Arc::ptr_eq(sent, now) => {}
            (sent, now) if self.takes_differences => {
                messages.extend(now.difference(sent, &self.node))
            }
            (sent, now) => messages.extend(now.updates(sent)),
        }
        for volume in inbox.volumes {
            if let Some((order, _)) = orders::order(view, &self.node, &volume) {
                let order = down(Message::Volume(order));
                messages.push(order);
                self.ordered.insert(volume);
            }
        }
        let mut pods = inbox.pods;
        if !inbox.references.is_empty() {
            for (pod, assigned) in &self.pods {
                let mut keys = assigned.references.iter();
                if let Some(trace) = keys.find_map(|key| inbox.references.get(key)) {
                    pods.entry(pod.clone()).or_insert_with(|| trace.clone());
                }
            }
        }
        let mut here = Vec::new();
        for (key, trace) in pods {
            let pod = view.stored(&key).map(|pod| pod.object());
            let pod = pod.filter(|pod| pod.meta.node.as_deref() == Some(self.node.as_str()));
            messages.extend(self.unassign(&key, pod.as_ref().map(|pod| &*pod.meta.uid)));
            here.extend(pod.map(|pod| (pod, trace)));
        }
        // The node admits pods in this order, into the room of those that have left.
        here.sort_by_key(|(pod, _)| pod.revision);
        for (pod, trace) in here {
            messages.extend(self.assign(view, &pod, &trace));
        }
        messages
    }

    /// Where the servers and the other nodes are, as far as it differs from `sent`.
    fn addresses(&self, sent: Option<&Round>) -> Vec<wire::Down> {
        let (mut messages, urls) = (Vec::new(), &self.round.servers);
        if !urls.is_empty() && sent.is_none_or(|sent| sent.servers != *urls) {
            let urls = urls.clone();
            messages.push(down(Message::Servers(wire::Servers { urls })));
        }
        if let Some(encoding) = self.capabilities.routes {
            let sent = sent.map(|sent| &*sent.routes);
            let update = self.round.routes.message(sent, &self.node, encoding);
            messages.extend(update.map(down));
        }
        messages
    }

    fn assign(&mut self, view: &View, pod: &Object, trace: &str) -> Option<wire::Down> {
        let unreadable = |error: &_| tracing::error!(%error, "a pod is not sent to its node");
        let mut keys = references::of(pod).inspect_err(unreadable).ok()?;
        if trial::hold(view, pod)
            .inspect_err(unreadable)
            .ok()?
            .is_some()
        {
            return None;
        }
        if !self.capabilities.rehearsals && scratch::is_scratch(&pod.key.namespace) {
            return None;
        }
        let mut json = without_managed_fields(pod);
        if !self.capabilities.tokens || self.capabilities.encryption == Standing::TooOld {
            let mut value = pod.value().inspect_err(unreadable).ok()?;
            if self.capabilities.encryption.withholds(&value) {
                return None;
            }
            if !self.capabilities.tokens && admission::without_tokens(&mut value) {
                json = value.to_string().into();
            }
        }
        if !self.capabilities.claims {
            let held = reservations::for_old_agent(json);
            json = held
                .inspect_err(|error| tracing::error!(%error, "a pod is not sent to its node"))
                .ok()?;
        }
        let volumes: Vec<Key> = keys
            .iter()
            .filter_map(|key| references::volume_of(view, key))
            .collect();
        keys.extend(volumes);
        let objects: Vec<Bytes> = keys
            .iter()
            .filter_map(|key| view.get(key))
            .map(|object| object.json.clone())
            .collect();
        let assigned = Assigned {
            uid: pod.meta.uid.clone(),
            references: self.subscription.refer(keys, view),
        };
        if let Some(earlier) = self.pods.insert(pod.key.clone(), assigned) {
            self.subscription.release(&earlier.references);
        }
        Some(down(Message::Assign(wire::Assign {
            pod: json,
            references: objects,
            trace: trace.to_owned(),
        })))
    }

    /// Takes the pod of this name from the agent, unless it is the one with the uid that stays.
    fn unassign(&mut self, key: &Key, stays: Option<&str>) -> Option<wire::Down> {
        self.pods.get(key).filter(|it| Some(&*it.uid) != stays)?;
        let Assigned { uid, references } = self.pods.remove(key)?;
        self.subscription.release(&references);
        Some(down(Message::Unassign(wire::Unassign {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            uid: uid.to_string(),
        })))
    }
}

/// They are half of a pod's JSON, and no node reads them.
fn without_managed_fields(pod: &Object) -> Bytes {
    let whole = pod.raw();
    match whole.get("metadata").and_then(|it| it.get("managedFields")) {
        Some(managed) => whole.replaced(&[(managed, b"null")]).into(),
        None => pod.json.clone(),
    }
}

impl Drop for NodeFeed {
    fn drop(&mut self) {
        for assigned in self.pods.values() {
            self.subscription.release(&assigned.references);
        }
    }
}
