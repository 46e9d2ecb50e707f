//! Topics: maps of JSON that are computed from the view for a node. Its agent gets each change.

use super::{Inner, down};
use crate::limits::FACTS_BYTES;
use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_identity::authority::generations::TOPIC as AUTHORITIES;
use pontoon_state::{Change, ChangeSet, View};
use pontoon_wire::node::v1::{self as wire, Fact, Facts};
use std::sync::Arc;
use tonic::Status;

/// JSON by key. Comparing a map with a changed clone of it costs only as much as the change.
pub(super) type Entries = OrdMap<String, Bytes>;

/// One topic in one session. What is equal for all nodes belongs in `View::derived`.
pub(super) trait Topic: Send {
    /// All entries at the beginning of the session.
    fn present(&mut self, view: &View) -> Entries;

    /// All entries after these changes, or `None` when the topic is not touched. It gets only the
    /// changes that [`Kind::concerns`] lets through, up to `view`.
    fn changed(&mut self, view: &View, _sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        Some(self.present(view))
    }
}

/// A topic that agents can name.
pub(super) struct Kind {
    pub(super) name: &'static str,
    /// For the node of this name.
    pub(super) open: fn(&str) -> Box<dyn Topic>,
    /// Whether a change can touch it on any node. It is asked once for every change in the cluster.
    /// The view is at least as new as the change.
    pub(super) concerns: fn(&Change, &View) -> bool,
}

pub(super) static KINDS: [Kind; 8] = [
    super::authorities::KIND,
    super::backups::KIND,
    super::encryption::KIND,
    super::policies::KIND,
    super::pools::KIND,
    super::ingress::EXTERNAL_NAMES,
    super::ingress::KIND,
    super::volumes::topic::KIND,
];

impl Inner {
    /// Answers a note. A node may speak only of itself and its own pods.
    pub(super) async fn take_note(&self, node: &str, note: &wire::Note) -> Result<Bytes, Status> {
        match note.topic.as_str() {
            "devices" => Ok(self.count_devices(node, &note.body).await?),
            AUTHORITIES => self.take_trust_note(node, &note.body).await,
            "paths" => self.take_paths(node, &note.body).await,
            pontoon_policy::encryption::TOPIC => Ok(self.take_key(node, &note.body).await?),
            "clock" => self.compare_clocks(node, &note.body).await,
            pontoon_csi::notes::TOPIC => Box::pin(self.take_csi_note(node, &note.body)).await,
            pontoon_csi::local::TOPIC => Box::pin(self.take_volume_note(node, &note.body)).await,
            other => Err(Status::unimplemented(format!(
                "this server has no topic {other:?}"
            ))),
        }
    }
}

struct Followed {
    kind: &'static Kind,
    topic: Box<dyn Topic>,
    sent: Entries,
}

/// The topics of one session.
pub(super) struct Topics {
    node: String,
    followed: Vec<Followed>,
}

impl Topics {
    pub(super) fn new(node: &str, names: &[String]) -> Self {
        let kinds = KINDS.iter();
        let kinds = kinds.filter(|kind| names.iter().any(|name| name == kind.name));
        let followed = kinds.map(|kind| Followed {
            kind,
            topic: (kind.open)(node),
            sent: Entries::new(),
        });
        let mut followed: Vec<_> = followed.collect();
        followed.sort_by_key(|followed| followed.kind.name);
        Self {
            node: node.to_owned(),
            followed,
        }
    }

    pub(super) fn names(&self) -> Vec<&'static str> {
        self.followed.iter().map(|it| it.kind.name).collect()
    }

    pub(super) fn present(&mut self, view: &View) -> Vec<wire::Down> {
        let messages = self.followed.iter_mut().flat_map(|followed| {
            let entries = followed.topic.present(view);
            followed.send(entries, true, view)
        });
        messages.collect()
    }

    /// A topic whose changes are `None` is computed anew.
    pub(super) fn changes(
        &mut self,
        view: &View,
        changes: Vec<(&'static str, Option<Vec<Arc<ChangeSet>>>)>,
    ) -> Vec<wire::Down> {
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
        messages.flatten().collect()
    }
}

impl Followed {
    fn send(&mut self, entries: Entries, all: bool, view: &View) -> Vec<wire::Down> {
        let blank = Facts {
            topic: self.kind.name.to_owned(),
            all,
            revision: view.revision().0,
            ..Facts::default()
        };
        let (mut parts, mut last, mut bytes) = (Vec::new(), blank.clone(), 0);
        for difference in self.sent.diff(&entries) {
            if bytes > FACTS_BYTES {
                last.more = true;
                parts.push(std::mem::replace(&mut last, blank.clone()));
                bytes = 0;
            }
            match difference {
                DiffItem::Add(key, value)
                | DiffItem::Update {
                    new: (key, value), ..
                } => {
                    bytes += key.len() + value.len();
                    last.entries.push(Fact {
                        key: key.clone(),
                        value: value.clone(),
                    });
                }
                DiffItem::Remove(key, _) => {
                    bytes += key.len();
                    last.gone.push(key.clone());
                }
            }
        }
        if all || last != blank {
            parts.push(last);
        }
        self.sent = entries;
        parts
            .into_iter()
            .map(|facts| down(wire::down::Message::Facts(facts)))
            .collect()
    }
}
