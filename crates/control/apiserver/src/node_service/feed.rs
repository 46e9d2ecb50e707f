//! What goes down a session: first where the servers are and everything that concerns the node,
//! then each change of it.

use super::{down, pod_conditions, references, routes, volumes};
use bytes::Bytes;
use pontoon_api::volume::{VOLUMES, local};
use pontoon_api::{Revision, admission};
use pontoon_state::records::{MEMBERS, Wish, members};
use pontoon_state::{Change, ChangeSet, Key, Object, View};
use pontoon_wire::node::v1 as wire;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::down::Message;

const SLICES: &str = "endpointslices.discovery.k8s.io";
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// What an agent said in Hello that it can do.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wishes {
    /// It wants to know where other nodes' pods are.
    pub(super) routes: bool,
    /// It fills the tokens of service accounts into volumes.
    pub(super) tokens: bool,
    pub(super) encryption: super::encryption::Standing,
}

/// What a session has told its agent, as far as the next message depends on it.
pub(super) struct NodeFeed {
    node: String,
    wishes: Wishes,
    /// Which pods of the node refer to an object.
    referrers: BTreeMap<Key, BTreeSet<Key>>,
    /// What each assigned pod refers to.
    referred: BTreeMap<Key, BTreeSet<Key>>,
    /// The local volumes of the node that may have an order.
    ordered: BTreeSet<Key>,
}

impl NodeFeed {
    pub(super) fn new(node: &str, wishes: Wishes) -> Self {
        Self {
            node: node.to_owned(),
            wishes,
            referrers: BTreeMap::new(),
            referred: BTreeMap::new(),
            ordered: BTreeSet::new(),
        }
    }

    /// Everything that exists: pods of the node, every service, and the mark that this was all.
    pub(super) fn present(&mut self, view: &View) -> Vec<wire::Down> {
        let mut messages = Vec::from_iter(servers(view));
        if self.wishes.routes {
            messages.push(down(Message::Nodes(routes::all(view, &self.node))));
        }
        for service in view.list("services", None) {
            let (namespace, name) = (&service.key.namespace, &service.key.name);
            messages.push(service_update(view, view.revision(), namespace, name));
        }
        let pods: Vec<Arc<Object>> = view.on_node(&self.node).cloned().collect();
        for pod in &pods {
            messages.extend(self.assign(view, pod, ""));
        }
        let kept = view.labelled(VOLUMES, None, local::NODE, &self.node);
        self.ordered.extend(kept.map(|volume| volume.key.clone()));
        messages.push(down(Message::Synced(wire::Synced {
            revision: view.revision().0,
        })));
        messages
    }

    pub(super) fn has_orders(&self) -> bool {
        !self.ordered.is_empty()
    }

    /// The orders for volumes that are not done.
    pub(super) fn orders(&mut self, view: &View) -> Vec<wire::Down> {
        let mut messages = Vec::new();
        for key in std::mem::take(&mut self.ordered) {
            messages.extend(self.order(view, key));
        }
        messages
    }

    fn order(&mut self, view: &View, volume: Key) -> Option<wire::Down> {
        let message = volumes::message(view, &self.node, &volume)?;
        self.ordered.insert(volume);
        Some(message)
    }

    /// What a set of changes means to the node. `view` is at least as new as the set.
    pub(super) fn changes(&mut self, view: &View, set: &ChangeSet) -> Vec<wire::Down> {
        let mut messages = Vec::new();
        let mut again = BTreeSet::new();
        let mut services = BTreeSet::new();
        for change in &set.changes {
            let key = &change.object().key;
            if &*key.resource == VOLUMES && volumes::is_on(change.object(), &self.node) {
                messages.extend(self.order(view, key.clone()));
            }
            match &*key.resource {
                "pods" => match self.pod_change(change) {
                    PodChange::Assign => {
                        again.insert(key.clone());
                    }
                    PodChange::Unassign => messages.extend(self.unassign(change)),
                    PodChange::Nothing => {}
                },
                MEMBERS => messages.extend(servers(view)),
                routes::NODES => {
                    let update = self
                        .wishes
                        .routes
                        .then(|| routes::changed(change, &self.node));
                    messages.extend(update.flatten().map(|update| down(Message::Nodes(update))));
                }
                "services" => {
                    services.insert((key.namespace.clone(), key.name.clone()));
                }
                SLICES => {
                    let names = [&change.before, &change.after].into_iter().flatten();
                    let names = names.filter_map(|slice| slice.meta.labels.get(SERVICE_LABEL));
                    services.extend(names.map(|name| (key.namespace.clone(), name.clone())));
                }
                // Binding thousands of pods is thousands of changes to look at on every session:
                // only what pods can refer to is looked up.
                _ => again.extend(self.referrers.get(key).into_iter().flatten().cloned()),
            }
        }
        for (namespace, name) in services {
            messages.push(service_update(view, set.revision, &namespace, &name));
        }
        for key in again {
            // One that is gone already comes as its own change.
            if let Some(pod) = view
                .get(&key)
                .filter(|pod| pod.meta.node.as_deref() == Some(self.node.as_str()))
            {
                messages.extend(self.assign(view, &pod.clone(), &set.trace));
            }
        }
        messages
    }

    fn pod_change(&self, change: &Change) -> PodChange {
        let here = |object: &Option<Arc<Object>>| {
            object
                .as_ref()
                .is_some_and(|object| object.meta.node.as_deref() == Some(self.node.as_str()))
        };
        match (here(&change.before), here(&change.after)) {
            (true, false) => PodChange::Unassign,
            (false, true) => PodChange::Assign,
            (true, true) if only_status(change) => PodChange::Nothing,
            (true, true) => PodChange::Assign,
            (false, false) => PodChange::Nothing,
        }
    }

    fn assign(&mut self, view: &View, pod: &Object, trace: &str) -> Option<wire::Down> {
        let mut value = pod.value().ok()?;
        if self.wishes.encryption.withholds(&value) {
            return None;
        }
        let mut keys = references::of(&value);
        let volumes: Vec<Key> = keys
            .iter()
            .filter_map(|key| references::volume_of(view, key))
            .collect();
        keys.extend(volumes);
        self.forget(&pod.key);
        for key in &keys {
            self.referrers
                .entry(key.clone())
                .or_default()
                .insert(pod.key.clone());
        }
        let objects: Vec<Bytes> = keys
            .iter()
            .filter_map(|key| view.get(key))
            .map(|object| object.json.clone())
            .collect();
        self.referred.insert(pod.key.clone(), keys);
        let json = if !self.wishes.tokens && admission::without_tokens(&mut value) {
            value.to_string().into()
        } else {
            pod.json.clone()
        };
        Some(down(Message::Assign(wire::Assign {
            pod: json,
            references: objects,
            trace: trace.to_owned(),
        })))
    }

    fn unassign(&mut self, change: &Change) -> Option<wire::Down> {
        let pod = change.before.as_ref()?;
        self.forget(&pod.key);
        Some(down(Message::Unassign(wire::Unassign {
            namespace: pod.key.namespace.to_string(),
            name: pod.key.name.to_string(),
            uid: pod.meta.uid.to_string(),
        })))
    }

    fn forget(&mut self, pod: &Key) {
        for key in self.referred.remove(pod).unwrap_or_default() {
            if let Some(pods) = self.referrers.get_mut(&key) {
                pods.remove(pod);
                if pods.is_empty() {
                    self.referrers.remove(&key);
                }
            }
        }
    }
}

/// Where every server is reached; nothing in a cluster that keeps no members.
fn servers(view: &View) -> Option<wire::Down> {
    let present = members(view).into_iter().map(|(_, member)| member);
    let present = present.filter(|member| member.wish != Wish::Removed);
    let urls: Vec<String> = present
        .filter(|member| !member.api_address.is_empty())
        .map(|member| format!("https://{}", member.api_address))
        .collect();
    (!urls.is_empty()).then(|| down(Message::Servers(wire::Servers { urls })))
}

enum PodChange {
    Assign,
    Unassign,
    Nothing,
}

/// Whether nothing but status changed, and no readiness gate in it. A replaced pod (another uid) is
/// never that.
fn only_status(change: &Change) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else {
        return false;
    };
    if before.meta != after.meta {
        return false;
    }
    let plain = |object: &Object| {
        let mut value = object.value().ok()?;
        let gates = pod_conditions::gates(&value);
        let members = value.as_object_mut()?;
        members.remove("status");
        members
            .get_mut("metadata")
            .and_then(Value::as_object_mut)?
            .retain(|name, _| name != "resourceVersion" && name != "managedFields");
        Some((value, gates))
    };
    match (plain(before), plain(after)) {
        (Some(before), Some(after)) => before == after,
        _ => false,
    }
}

fn service_update(view: &View, revision: Revision, namespace: &str, name: &str) -> wire::Down {
    let service = view.get(&Key::new("services", namespace, name));
    let slices = view
        .labelled(SLICES, Some(namespace), SERVICE_LABEL, name)
        .map(|slice| slice.json.clone());
    down(Message::Service(wire::ServiceUpdate {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        deleted: service.is_none(),
        service: service
            .map(|service| service.json.clone())
            .unwrap_or_default(),
        slices: if service.is_some() {
            slices.collect()
        } else {
            Vec::new()
        },
        revision: revision.0,
    }))
}
