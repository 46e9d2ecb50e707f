//! Topics: maps of JSON that are computed from the view for a node. Its agent gets each change.

mod authorities;
mod backups;
mod compat;
pub(crate) mod encryption;
mod external_ips;
mod ingress;
mod pod_addresses;
mod pools;
mod replicas;
mod sleep;
mod volumes;
mod zone;

use crate::calls::down;
use crate::limits::FACTS_BYTES;
use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_policy::{Snapshot, TOPIC as POLICY};
use pontoon_state::{Change, ChangeSet, View};
use pontoon_wire::internal::node::v1::{self as wire, Fact, Facts};
use std::sync::Arc;

/// JSON by key. Comparing a map with a changed clone of it costs only as much as the change.
pub(crate) type Entries = OrdMap<String, Bytes>;

/// One topic in one session. What is equal for all nodes belongs in `View::derived`.
pub(crate) trait Topic: Send {
    /// All entries at the beginning of the session.
    fn present(&mut self, view: &View) -> Entries;

    /// All entries after these changes, or `None` when the topic is not touched. It gets only the
    /// changes that [`Kind::concerns`] lets through, up to `view`.
    fn changed(&mut self, view: &View, _sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        Some(self.present(view))
    }
}

/// A topic that agents can name.
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// For the node of this name.
    pub(crate) open: fn(&str) -> Box<dyn Topic>,
    /// Whether a change can touch it on any node. It is asked once for every change in the cluster.
    /// The view is at least as new as the change.
    pub(crate) concerns: fn(&Change, &View) -> bool,
}

/// All but network policies, which come to a session as a [`Snapshot`].
pub(crate) static KINDS: [Kind; 12] = [
    authorities::KIND,
    backups::KIND,
    encryption::KIND,
    external_ips::KIND,
    pod_addresses::KIND,
    pools::KIND,
    ingress::EXTERNAL_NAMES,
    ingress::KIND,
    replicas::KIND,
    sleep::KIND,
    volumes::KIND,
    zone::KIND,
];

struct Followed {
    kind: &'static Kind,
    topic: Box<dyn Topic>,
    sent: Entries,
}

/// The topics of one session.
pub(crate) struct Topics {
    node: String,
    followed: Vec<Followed>,
    /// What was sent last, if the agent follows network policies.
    policies: Option<Snapshot>,
}

impl Topics {
    pub(crate) fn new(node: &str, names: &[String], agent: wire::Capabilities) -> Self {
        let kinds = KINDS.iter().map(|it| compat::downgrade_topic(it, agent));
        let kinds = kinds.filter(|kind| names.iter().any(|name| name == kind.name));
        let followed = kinds.map(|kind| Followed {
            kind,
            topic: (kind.open)(node),
            sent: Entries::new(),
        });
        Self {
            node: node.to_owned(),
            followed: followed.collect(),
            policies: names.iter().any(|it| it == POLICY).then(Snapshot::default),
        }
    }

    /// Those that read changes.
    pub(crate) fn names(&self) -> Vec<&'static str> {
        self.followed.iter().map(|it| it.kind.name).collect()
    }

    pub(crate) fn present(&mut self, view: &View, policies: Snapshot) -> Vec<wire::Down> {
        let policies = self.send_policies(policies, true, view);
        let messages = self.followed.iter_mut().flat_map(|followed| {
            let entries = followed.topic.present(view);
            followed.send(entries, true, view)
        });
        by_topic(messages.chain(policies).collect())
    }

    /// A topic whose changes are `None` is computed anew.
    pub(crate) fn changes(
        &mut self,
        view: &View,
        changes: Vec<(&'static str, Option<Vec<Arc<ChangeSet>>>)>,
        policies: Snapshot,
    ) -> Vec<wire::Down> {
        let policies = self.send_policies(policies, false, view);
        let messages = changes.into_iter().filter_map(|(name, sets)| {
            let followed = self.followed.iter_mut().find(|it| it.kind.name == name)?;
            let entries = match sets {
                Some(sets) => followed.topic.changed(view, &sets)?,
                None => {
                    followed.topic = (followed.kind.open)(&self.node);
                    followed.topic.present(view)
                }
            };
            Some(followed.send(entries, false, view))
        });
        by_topic(messages.flatten().chain(policies).collect())
    }

    fn send_policies(&mut self, policies: Snapshot, all: bool, view: &View) -> Vec<Facts> {
        let Some(sent) = &mut self.policies else {
            return Vec::new();
        };
        let changes = policies.changes_since(sent, &self.node);
        *sent = policies;
        in_parts(POLICY, changes, all, view)
    }
}

impl Followed {
    fn send(&mut self, entries: Entries, all: bool, view: &View) -> Vec<Facts> {
        let changes = self.sent.diff(&entries).map(|difference| match difference {
            DiffItem::Add(key, value)
            | DiffItem::Update {
                new: (key, value), ..
            } => (key.clone(), Some(value.clone())),
            DiffItem::Remove(key, _) => (key.clone(), None),
        });
        let parts = in_parts(self.kind.name, changes.collect(), all, view);
        self.sent = entries;
        parts
    }
}

/// The messages for changed entries. `None` removes one.
fn in_parts(
    topic: &str,
    changes: Vec<(String, Option<Bytes>)>,
    all: bool,
    view: &View,
) -> Vec<Facts> {
    if changes.is_empty() && !all {
        return Vec::new();
    }
    let blank = Facts {
        topic: topic.to_owned(),
        all,
        revision: view.revision().0,
        ..Facts::default()
    };
    let (mut parts, mut last, mut bytes) = (Vec::new(), blank.clone(), 0);
    for (key, value) in changes {
        if bytes > FACTS_BYTES {
            last.more = true;
            parts.push(std::mem::replace(&mut last, blank.clone()));
            bytes = 0;
        }
        bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        match value {
            Some(value) => last.entries.push(Fact { key, value }),
            None => last.gone.push(key),
        }
    }
    parts.push(last);
    parts
}

/// The sort is stable, so the parts of one topic keep their order.
fn by_topic(mut parts: Vec<Facts>) -> Vec<wire::Down> {
    parts.sort_by(|one, other| one.topic.cmp(&other.topic));
    let messages = parts.into_iter().map(wire::down::Message::Facts);
    messages.map(down).collect()
}
