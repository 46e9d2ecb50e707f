//! Topics: maps of JSON that a server computes for this node and keeps up to date.
//!
//! The ledger keeps each topic, so a restarted agent has it with every server down.

use super::compat;
use crate::ledger::Ledger;
use crate::limits::TOPIC_SAVE_PAUSE;
use parking_lot::Mutex;
use pontoon_volumes::internal::is_kept_volume;
use pontoon_wire::internal::node::v1::Facts;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

pub(crate) type Known = pontoon_volumes::internal::Topic;

struct Followed {
    known: watch::Sender<Known>,
    /// A change of several messages, as far as it has come.
    arriving: Option<Known>,
    saved: bool,
}

pub(crate) struct Topics {
    ledger: Arc<Ledger>,
    followed: Mutex<BTreeMap<&'static str, Followed>>,
    unsaved: Notify,
}

impl Topics {
    pub(crate) fn new(ledger: Arc<Ledger>) -> Self {
        Self {
            ledger,
            followed: Mutex::default(),
            unsaved: Notify::new(),
        }
    }

    /// Follows a topic, beginning with what the ledger has. The first call for a topic must come
    /// before the session starts, because Hello names the topics.
    pub(crate) fn follow(&self, topic: &'static str) -> watch::Receiver<Known> {
        let mut followed = self.followed.lock();
        let followed = followed.entry(topic).or_insert_with(|| Followed {
            known: watch::Sender::new(self.restore(topic)),
            arriving: None,
            saved: true,
        });
        followed.known.subscribe()
    }

    fn restore(&self, topic: &str) -> Known {
        let kept: Option<BTreeMap<String, Box<RawValue>>> =
            self.ledger.topic(topic).unwrap_or_else(|error| {
                tracing::warn!(topic, %error, "a topic cannot be read from the ledger");
                None
            });
        let entries = kept.into_iter().flatten();
        Known {
            entries: entries
                .map(|(key, json)| (key, Arc::<str>::from(json.get())))
                .collect(),
            revision: None,
        }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.followed
            .lock()
            .keys()
            .map(|name| (*name).to_owned())
            .collect()
    }

    /// Drops the changes that the last session left half sent.
    pub(crate) fn begin_session(&self) {
        for followed in self.followed.lock().values_mut() {
            followed.arriving = None;
        }
    }

    pub(crate) fn take(&self, facts: Facts) {
        let mut followed = self.followed.lock();
        let Some(followed) = followed.get_mut(facts.topic.as_str()) else {
            return;
        };
        let mut next = match followed.arriving.take() {
            Some(begun) => begun,
            None if facts.all => Known::default(),
            None => followed.known.borrow().clone(),
        };
        for key in &facts.gone {
            next.entries.remove(key);
        }
        for fact in facts.entries {
            next.entries
                .insert(fact.key, String::from_utf8_lossy(&fact.value).into());
        }
        if facts.more {
            followed.arriving = Some(next);
            return;
        }
        next.revision = Some(facts.revision);
        followed.saved &= facts.all && next.entries == followed.known.borrow().entries;
        followed.known.send_replace(next);
        self.unsaved.notify_one();
    }

    /// Hands the topics that have changed to the ledger.
    pub(crate) fn save(&self) {
        let mut changed = Vec::new();
        for (topic, followed) in self.followed.lock().iter_mut() {
            if !std::mem::replace(&mut followed.saved, true) {
                changed.push((*topic, followed.known.borrow().entries.clone()));
            }
        }
        for (topic, entries) in changed {
            let raw: BTreeMap<_, _> = entries
                .iter()
                .filter(|(_, json)| !is_kept_volume(topic, json))
                .filter_map(|(key, json)| Some((key, compat::stored_form(topic, json)?)))
                .collect();
            self.ledger.put_topic(topic, &raw);
        }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.unsaved.notified().await;
            self.save();
            tokio::time::sleep(TOPIC_SAVE_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_wire::internal::node::v1::Fact;

    fn facts(key: &str, all: bool, more: bool) -> Facts {
        let entries = vec![Fact {
            key: key.to_owned(),
            value: "{}".into(),
        }];
        Facts {
            topic: "t".to_owned(),
            all,
            more,
            entries,
            ..Facts::default()
        }
    }

    fn keys(known: &watch::Receiver<Known>) -> Vec<String> {
        known.borrow().entries.keys().cloned().collect()
    }

    #[test]
    fn a_change_of_several_messages_is_seen_whole_or_not_at_all() {
        let topics = Topics::new(Ledger::blank());
        let known = topics.follow("t");
        topics.take(facts("old", true, false));
        topics.take(facts("broken off", false, true));
        topics.begin_session();
        topics.take(facts("a", true, true));
        assert_eq!(keys(&known), ["old"]);
        topics.take(facts("b", true, false));
        assert_eq!(keys(&known), ["a", "b"]);
    }

    #[tokio::test]
    async fn the_next_agent_begins_with_what_this_one_knew() {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, _) = Ledger::open(directory.path()).unwrap();
        tokio::spawn(Arc::clone(&ledger).run());
        let topics = Topics::new(Arc::clone(&ledger));
        topics.follow("t");
        topics.take(facts("a", true, false));
        topics.save();
        ledger.flush().await;
        let known = Topics::new(ledger).follow("t");
        assert_eq!(keys(&known), ["a"]);
        assert_eq!(known.borrow().revision, None);
    }

    #[tokio::test]
    async fn the_ledger_does_not_grow_with_deleted_claims() {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, _) = Ledger::open(directory.path()).unwrap();
        tokio::spawn(Arc::clone(&ledger).run());
        let topics = Topics::new(Arc::clone(&ledger));
        let known = topics.follow("volumes");
        let entries = [("bound", "{}"), ("kept", r#"{"keptSince":1}"#)].map(|(key, json)| Fact {
            key: key.to_owned(),
            value: json.into(),
        });
        topics.take(Facts {
            topic: "volumes".to_owned(),
            entries: entries.into(),
            ..Facts::default()
        });
        topics.save();
        ledger.flush().await;
        assert_eq!(keys(&known), ["bound", "kept"]);
        assert_eq!(keys(&Topics::new(ledger).follow("volumes")), ["bound"]);
    }

    #[tokio::test]
    async fn a_downgraded_agent_finds_all_steps_and_relays_on_its_disk() {
        use pontoon_routes::steps::{Limit, Step};
        use pontoon_routes::{self as released, Port, TOPIC, internal as current};
        use serde_json::{from_str, json};

        let steps = vec![Step::Limit(Limit::default()), Step::BufferBody];
        let rule = current::Rule {
            steps: steps.clone(),
            ..current::Rule::default()
        };
        let site = current::Entry::Site(current::Site {
            hosts: [(String::new(), vec![rule])].into(),
            ..current::Site::default()
        });
        let relay = current::Entry::Relay(current::Relay {
            address: None,
            port: Port::Udp(53),
            backends: Vec::new(),
        });
        let later = json!({"Later": {"steps": 1}});
        let sent = [
            ("site", json!(site)),
            ("relay", json!(relay)),
            ("later", later.clone()),
        ];
        let entries = sent.map(|(key, json)| Fact {
            key: key.to_owned(),
            value: json.to_string().into(),
        });

        let directory = tempfile::tempdir().unwrap();
        let (ledger, _) = Ledger::open(directory.path()).unwrap();
        tokio::spawn(Arc::clone(&ledger).run());
        let topics = Topics::new(Arc::clone(&ledger));
        topics.follow(TOPIC);
        topics.take(Facts {
            topic: TOPIC.to_owned(),
            entries: entries.into(),
            ..Facts::default()
        });
        topics.save();
        ledger.flush().await;

        let kept = Topics::new(ledger).restore(TOPIC).entries;
        let downgraded = |key: &str| match from_str(&kept[key]).unwrap() {
            released::Entry::Site(site) => site,
            other => panic!("{other:?}"),
        };
        assert_eq!(downgraded("site").hosts[""][0].clone().take_steps(), steps);
        assert_eq!(downgraded("relay").relayed(), Some(Port::Udp(53)));
        assert_eq!(from_str::<current::Entry>(&kept["site"]).unwrap(), site);
        assert_eq!(from_str::<current::Entry>(&kept["relay"]).unwrap(), relay);
        assert_eq!(*kept["later"], later.to_string());
    }
}
