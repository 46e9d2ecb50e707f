//! Topics: maps of JSON that are computed from the view for a node. Its agent gets each change.

use super::{Inner, down};
use crate::limits::FACTS_BYTES;
use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_identity::authority::generations::TOPIC as AUTHORITIES;
use pontoon_state::{ChangeSet, View};
use pontoon_wire::node::v1::{self as wire, Fact, Facts};
use std::sync::Arc;
use tonic::Status;

/// JSON by key. Comparing a map with a changed clone of it costs only as much as the change.
pub(super) type Entries = OrdMap<String, Bytes>;

/// One topic in one session. What is equal for all nodes belongs in `View::derived`.
pub(super) trait Topic: Send {
    /// All entries at the beginning of the session.
    fn present(&mut self, view: &View) -> Entries;

    /// All entries after these changes, or `None` when the topic is not touched. Every session
    /// asks this for every write in the cluster. `view` is at least as new as the changes.
    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries>;
}

fn open(name: &str, node: &str) -> Option<Box<dyn Topic>> {
    match name {
        super::backups::TOPIC => Some(Box::new(super::backups::Jobs(node.to_owned()))),
        AUTHORITIES => Some(Box::new(super::authorities::Announcements)),
        pontoon_routes::TOPIC => Some(Box::new(super::sites::Sites::new(node))),
        pontoon_routes::tenancy::EXTERNAL_NAMES_TOPIC => Some(Box::new(
            super::sites::ExternalNames(super::sites::Sites::new(node)),
        )),
        pontoon_policy::TOPIC => Some(Box::new(super::policies::Policies::new(node))),
        pontoon_policy::encryption::TOPIC => Some(Box::<super::encryption::Members>::default()),
        pontoon_api::pool::NAME => Some(Box::<super::pools::Pools>::default()),
        pontoon_csi::local::TOPIC => Some(Box::new(super::volumes::topic::Volumes::new(node))),
        _ => None,
    }
}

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
    name: String,
    topic: Box<dyn Topic>,
    sent: Entries,
}

/// The topics of one session.
pub(super) struct Topics(Vec<Followed>);

impl Topics {
    pub(super) fn new(node: &str, mut names: Vec<String>) -> Self {
        names.sort();
        names.dedup();
        let followed = names.into_iter().filter_map(|name| {
            let topic = open(&name, node)?;
            Some(Followed {
                name,
                topic,
                sent: Entries::new(),
            })
        });
        Self(followed.collect())
    }

    pub(super) fn present(&mut self, view: &View) -> Vec<wire::Down> {
        let messages = self.0.iter_mut().flat_map(|followed| {
            let entries = followed.topic.present(view);
            followed.send(entries, true, view)
        });
        messages.collect()
    }

    pub(super) fn changes(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Vec<wire::Down> {
        let messages = self.0.iter_mut().filter_map(|followed| {
            let entries = followed.topic.changed(view, sets)?;
            Some(followed.send(entries, false, view))
        });
        messages.flatten().collect()
    }
}

impl Followed {
    fn send(&mut self, entries: Entries, all: bool, view: &View) -> Vec<wire::Down> {
        let blank = Facts {
            topic: self.name.clone(),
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
