//! The topic `encryption`: the public keys of all nodes. And what becomes of an agent that is too
//! old for it.
//!
//! A key is kept in a record that only the node's own session writes. The record names the uid of
//! the Node, so a key ends with its Node, also when another machine takes the name.

use super::{Entries, Kind, Topic};
use crate::limits::{ANNOUNCEMENT_BYTES, ROTATION_BYTES, STALE_KEYS};
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Namespace, Node};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::{Resource as _, Revision};
use pontoon_objects::admission::encryption::is_on;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::readable;
use pontoon_objects::summaries::NodeSummary;
use pontoon_objects::{Draft, Stop, VerbError};
use pontoon_policy::encryption::{self, Announcement, ENDPOINT, MARKER, Member, ROTATION};
use pontoon_state::records::{MEMBERS, Record};
use pontoon_state::{Change, Key, Object, Precondition, Transaction, View, Write};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;

/// What a node has announced. It is named as the node.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct NodeKey {
    uid: String,
    announced: Announcement,
}

impl Record for NodeKey {
    const RESOURCE: &'static str = "nodekeys.pontoon";
    const KIND: &'static str = "NodeKey";
}

pub(crate) const KIND: Kind = Kind {
    name: encryption::TOPIC,
    open: |_| Box::new(Members),
    concerns: |change, view| match &*change.object().key.resource {
        Node::RESOURCE | NodeKey::RESOURCE => is_on(view),
        _ => may_switch(change),
    },
};

/// Whether a change can switch encryption on or off.
pub(crate) fn may_switch(change: &Change) -> bool {
    let key = &change.object().key;
    &*key.resource == MEMBERS
        || (&*key.resource, &*key.name) == (Namespace::RESOURCE, "kube-system")
}

pub(crate) struct Members;

/// The entries of all sessions.
#[derive(Default, Clone)]
struct Told {
    entries: Entries,
    /// The revisions of the Node and of the record from which each entry was made.
    sources: HashMap<String, (Revision, Option<Revision>)>,
}

impl Topic for Members {
    fn present(&mut self, view: &View) -> Entries {
        if !is_on(view) {
            return Entries::new();
        }
        let told = view.derived(&[Node::RESOURCE, NodeKey::RESOURCE], Told::of);
        told.entries.clone()
    }
}

impl Told {
    /// Reads only the nodes that differ from those of `other`.
    fn of(view: &View, other: Option<&Self>) -> Self {
        let Self {
            mut entries,
            sources: mut before,
        } = other.cloned().unwrap_or_default();
        let mut sources = HashMap::new();
        for node in view.list(Node::RESOURCE, None) {
            let name = node.key.name.to_string();
            let record = view.get(&NodeKey::key(&name));
            let source = (node.revision, record.map(|it| it.revision));
            if before.remove(&name) != Some(source) {
                match member(view, node).map(|it| Bytes::from(json!(it).to_string())) {
                    Some(entry) if entries.get(&name) == Some(&entry) => {}
                    Some(entry) => drop(entries.insert(name.clone(), entry)),
                    None => drop(entries.remove(&name)),
                }
            }
            sources.insert(name, source);
        }
        for gone in before.keys() {
            entries.remove(gone);
        }
        if !entries.contains_key(MARKER) {
            entries.insert(MARKER.to_owned(), Bytes::from_static(b"{}"));
        }
        Self { entries, sources }
    }
}

fn member(view: &View, node: &Arc<Object>) -> Option<Member> {
    #[derive(Deserialize)]
    struct Partial {
        metadata: ObjectMeta,
    }
    let summary = view.summary::<NodeSummary>(node).ok()?;
    let Partial { metadata } = readable(node.content())?;
    let annotation = |name: &str| Some(metadata.annotations.as_ref()?.get(name)?.as_str());
    let mut member = Member::new(summary.address?, summary.pod_cidr.as_ref()?.parse().ok()?);
    member.ipv6 = summary.ipv6;
    let record = NodeKey::find(view, &node.key.name).map(|(record, _)| record);
    let record = record.filter(|it| *it.uid == *node.meta.uid);
    member.announced = record.map(|it| it.announced);
    member.endpoint = annotation(ENDPOINT).and_then(encryption::endpoint);
    let rotation = annotation(ROTATION).unwrap_or_default();
    member.rotation = rotation[..rotation.floor_char_boundary(ROTATION_BYTES)].to_owned();
    Some(member)
}

pub(crate) fn read(note: &[u8]) -> Result<Announcement, VerbError> {
    let bad = |why: String| VerbError::BadRequest(format!("a node's key cannot be read: {why}"));
    if note.len() > ANNOUNCEMENT_BYTES {
        return Err(bad(format!("the note has over {ANNOUNCEMENT_BYTES} bytes")));
    }
    serde_json::from_slice(note).map_err(|error| bad(error.to_string()))
}

/// Drafts the record of a node's key.
pub(crate) fn put_key(
    draft: &mut Draft<'_>,
    name: &str,
    announced: &Announcement,
) -> Result<(), Stop> {
    let node = draft.current(&core_target(Node::RESOURCE, "", name))?;
    let record = NodeKey {
        uid: node.object.meta.uid.to_string(),
        announced: announced.clone(),
    };
    Ok(record.put(draft.view, name, &mut draft.transaction)?)
}

impl NodeKey {
    /// Writes the record if it is news, and removes some of nodes that are gone.
    fn put(&self, view: &View, name: &str, transaction: &mut Transaction) -> Result<(), VerbError> {
        if !is_on(view) {
            let why = "the cluster does not encrypt between nodes";
            return Err(VerbError::BadRequest(why.to_owned()));
        }
        if Self::find(view, name).is_some_and(|(stored, _)| stored == *self) {
            return Ok(());
        }
        let mut stale = Vec::new();
        for (other, record) in Self::all(view).filter(|(other, _)| other != name) {
            let node = Key::of::<Node>("", &other);
            if view.get(&node).is_none() {
                stale.push((node, Self::key(&other)));
            } else if record.announced.key == self.announced.key {
                // WireGuard would take both nodes for one.
                return Err(VerbError::BadRequest(format!("node {other} has this key")));
            }
        }
        for (node, record) in stale.into_iter().take(STALE_KEYS) {
            if let Some(stored) = view.get(&record) {
                let unchanged = Precondition::Revision(record.clone(), stored.revision);
                let conditions = [Precondition::Absent(node), unchanged];
                transaction.preconditions.extend(conditions);
                transaction.writes.push(Write::Delete(record));
            }
        }
        let put = Write::Put(Self::key(name), self.encoded(name));
        transaction.writes.push(put);
        Ok(())
    }
}

/// How the session of an agent stands to encryption. It ends when that changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The agent follows the topic.
    Follows,
    /// It does not, and encryption is off.
    Tolerated,
    /// It does not, and encryption is on. The node is not ready, and gets no new pod.
    TooOld,
}

impl Standing {
    /// Of an agent that has named these topics.
    pub(crate) fn of(view: &View, topics: &[String]) -> Self {
        match topics.iter().any(|topic| topic == encryption::TOPIC) {
            true => Self::Follows,
            false if is_on(view) => Self::TooOld,
            false => Self::Tolerated,
        }
    }

    pub(crate) fn is_outdated(self, view: &View) -> bool {
        self != Self::Follows && self != Self::of(view, &[])
    }

    /// Corrects the conditions that the agent reports.
    pub(crate) fn correct(self, conditions: Option<&mut Value>) {
        let all = conditions.and_then(Value::as_array_mut).into_iter();
        for ready in all.flatten().filter(|it| it["type"] == "Ready") {
            if self == Self::TooOld {
                ready["status"] = json!("False");
                ready["reason"] = json!("EncryptionUnavailable");
                ready["message"] = json!(
                    "The cluster encrypts the traffic between nodes with WireGuard, and the agent of this node is too old for that. \
                     It takes no pods. Those that it has still send in the clear, and other nodes drop their packets. \
                     Next: upgrade Pontoon on the node"
                );
            }
        }
    }

    /// The same for those of a heartbeat.
    pub(crate) fn corrected(self, conditions: Bytes) -> Bytes {
        if self == Self::TooOld
            && let Ok(mut read) = serde_json::from_slice::<Value>(&conditions)
        {
            self.correct(Some(&mut read));
            return read.to_string().into();
        }
        conditions
    }

    /// Whether a pod is kept from the agent, although it names the node.
    pub(crate) fn withholds(self, pod: &Value) -> bool {
        self == Self::TooOld
            && pod["status"]["startTime"].is_null()
            && pod["metadata"]["deletionTimestamp"].is_null()
            && pod["spec"]["hostNetwork"] != true
    }
}

#[cfg(test)]
mod tests;
