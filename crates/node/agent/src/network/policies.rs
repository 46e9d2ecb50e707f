//! Network policies on this node: the topic goes to the data plane, and a pod starts only when its
//! rules are in force.
//!
//! A server sends a pod's entry before it assigns the pod.

use crate::cluster::topics::{Known, Topics};
use crate::limits::{ADDRESS_REST, POLICY_WAIT, RULES_RETRY_FIRST, RULES_RETRY_MAX};
use crate::network::Network;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_network::dataplane::{Dataplane, Enforced, PolicyDelta};
use pontoon_policy::{Fact, Subject, TOPIC};
use pontoon_types::name::PodUid;
use pontoon_wire::internal::node::v1::Facts;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

/// What a pod waits for until the network policies are in force for it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unprotected {
    #[error("no server has sent them")]
    NotSent,
    /// The words of the data plane.
    #[error("{0}")]
    Dataplane(String),
    #[error("other nodes still know {address} as the address of pod {holder}")]
    AddressHeld { address: IpAddr, holder: String },
}

type Entries = OrdMap<String, Arc<str>>;

pub(crate) struct Policies {
    known: watch::Receiver<Known>,
    in_force: watch::Sender<InForce>,
    /// The uids of the pods of rehearsals. They must never have a network without rules.
    pub(crate) confined: parking_lot::Mutex<BTreeSet<String>>,
}

#[derive(Default)]
struct InForce {
    /// `None` until this process knows what the kernel has.
    entries: Option<Entries>,
    /// Why the last change failed.
    error: Option<String>,
    /// The addresses by which other nodes know pods of this one, with the pods' uids. The value is
    /// the time at which they have forgotten a pod that is gone.
    holders: BTreeMap<(IpAddr, String), Option<Instant>>,
}

impl Policies {
    pub(crate) fn follow(topics: &Topics) -> Arc<Self> {
        Arc::new(Self {
            known: topics.follow(TOPIC),
            in_force: watch::Sender::default(),
            confined: parking_lot::Mutex::default(),
        })
    }

    /// Changes that arrive while one is under way go out together as the next.
    pub(crate) async fn run(self: Arc<Self>, dataplane: Arc<dyn Dataplane>) {
        let (mut known, mut given) = (self.known.clone(), Entries::new());
        let mut retry = RULES_RETRY_FIRST;
        loop {
            let next = known.borrow_and_update().clone();
            let delta = delta(&given, &next);
            given = next.entries;
            if given.is_empty() {
                self.detach_confined(&*dataplane).await;
            }
            self.in_force
                .send_modify(|state| state.follow_addresses(&delta));
            let outcome = dataplane.enforce(delta).await;
            self.in_force.send_modify(|state| {
                state.error = outcome.as_ref().err().map(ToString::to_string);
                if matches!(outcome, Ok(Enforced::These)) {
                    state.entries = Some(given.clone());
                }
            });
            if let Err(error) = outcome {
                tracing::error!(%error, "network policies could not be put in force; trying again");
                tokio::time::sleep(retry).await;
                retry = (retry * 2).min(RULES_RETRY_MAX);
                continue;
            }
            retry = RULES_RETRY_FIRST;
            if known.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until programs may run in an attached pod. The error says what the pod waits for.
    pub(crate) async fn protect(&self, uid: &str, addresses: &[IpAddr]) -> Result<(), Unprotected> {
        let mut changes = self.in_force.subscribe();
        let deadline = Instant::now() + POLICY_WAIT;
        loop {
            let wanted = self.known.borrow().entries.clone();
            let start = changes
                .borrow_and_update()
                .start_of(&wanted, uid, addresses);
            match start {
                Ok(None) => return Ok(()),
                Ok(Some(rested)) => tokio::time::sleep_until(rested).await,
                Err(why) => {
                    if tokio::time::timeout_at(deadline, changes.changed())
                        .await
                        .is_err()
                    {
                        return Err(why);
                    }
                }
            }
        }
    }

    /// A pod that was deleted by force can outlive the cluster's last policy.
    async fn detach_confined(&self, dataplane: &dyn Dataplane) {
        let uids = self.confined.lock().clone();
        for uid in &uids {
            if let Err(error) = dataplane.detach(&PodUid::new(uid)).await {
                tracing::error!(uid, %error, "a pod of a rehearsal keeps its network without rules");
            }
        }
    }

    pub(crate) fn are_none(&self) -> bool {
        self.known.borrow().entries.is_empty()
    }
}

impl InForce {
    fn follow_addresses(&mut self, delta: &PolicyDelta) {
        let now = Instant::now();
        self.holders
            .retain(|_, until| until.is_none_or(|until| until > now));
        for (facts, until) in [(&delta.gone, Some(now + ADDRESS_REST)), (&delta.new, None)] {
            for fact in facts {
                if let Fact::Subject(Subject {
                    uid,
                    address: Some(address),
                    ..
                }) = fact
                {
                    self.holders.insert(((*address).into(), uid.clone()), until);
                }
            }
        }
    }

    /// When a pod may start; `None` is now.
    fn start_of(
        &self,
        wanted: &Entries,
        uid: &str,
        addresses: &[IpAddr],
    ) -> Result<Option<Instant>, Unprotected> {
        let key = Subject::key(uid);
        let is_current = self
            .entries
            .as_ref()
            .is_some_and(|entries| entries.get(&key) == wanted.get(&key));
        if !is_current || !(wanted.is_empty() || wanted.contains_key(&key)) {
            return Err(self
                .error
                .clone()
                .map_or(Unprotected::NotSent, Unprotected::Dataplane));
        }
        let mut rested = None;
        for ((address, holder), until) in &self.holders {
            if holder != uid && addresses.contains(address) {
                let held = || Unprotected::AddressHeld {
                    address: *address,
                    holder: holder.clone(),
                };
                rested = rested.max(Some(until.ok_or_else(held)?));
            }
        }
        Ok(rested.filter(|rested| *rested > Instant::now()))
    }
}

impl Network {
    /// Takes a message of a topic. The cluster's first policy is on the disk before the session goes
    /// on. Otherwise the next agent could find a pod there, and no sign that it must wait for rules.
    pub(crate) async fn take_facts(&self, facts: Facts) {
        let without = self
            .policies
            .as_ref()
            .filter(|policies| policies.are_none());
        self.cluster.topics.take(facts);
        if without.is_some_and(|policies| !policies.are_none()) {
            self.cluster.topics.save();
            self.cluster.ledger.flush().await;
        }
    }
}

fn delta(given: &Entries, next: &Known) -> PolicyDelta {
    let read = |json: &str| {
        let fact = serde_json::from_str::<Fact>(json);
        fact.inspect_err(|error| tracing::error!(%error, "a part of the network policies cannot be read; it allows nothing")).ok()
    };
    let mut delta = PolicyDelta {
        restored: next.revision.is_none(),
        ..PolicyDelta::default()
    };
    for difference in given.diff(&next.entries) {
        match difference {
            DiffItem::Add(_, new) => delta.new.extend(read(new)),
            DiffItem::Remove(_, old) => delta.gone.extend(read(old)),
            DiffItem::Update { old, new } => {
                delta.gone.extend(read(old.1));
                delta.new.extend(read(new.1));
            }
        }
    }
    delta
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const ADDRESS: [u8; 4] = [10, 244, 0, 2];

    /// Of these pods, only `old` has reported the address.
    fn topic(uids: &[&str]) -> Entries {
        let entry = |uid: &&str| {
            let address = (*uid == "old").then(|| ADDRESS.into());
            let pod = Subject {
                uid: (*uid).to_owned(),
                address,
                ingress: Vec::new(),
                egress: Vec::new(),
            };
            (
                Subject::key(uid),
                Arc::<str>::from(serde_json::to_string(&Fact::Subject(pod)).unwrap()),
            )
        };
        uids.iter().map(entry).collect()
    }

    fn enforce(state: &mut InForce, uids: &[&str]) {
        let before = state.entries.replace(topic(uids)).unwrap_or_default();
        state.follow_addresses(&delta(
            &before,
            &Known {
                entries: topic(uids),
                revision: Some(1),
            },
        ));
    }

    fn start(state: &InForce, wanted: &[&str]) -> Result<Option<Instant>, Unprotected> {
        state.start_of(&topic(wanted), "new", &[ADDRESS.into()])
    }

    #[test]
    fn a_pod_waits_for_its_rules_unless_there_is_no_policy() {
        let mut state = InForce::default();
        assert!(start(&state, &[]).is_err());
        enforce(&mut state, &[]);
        assert_eq!(start(&state, &[]), Ok(None));
        assert!(start(&state, &["new"]).is_err());
        enforce(&mut state, &["other"]);
        assert!(start(&state, &["other"]).is_err());
        enforce(&mut state, &["new"]);
        assert_eq!(start(&state, &["new", "later"]), Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pod_waits_until_the_last_holder_of_its_address_is_forgotten() {
        let mut state = InForce::default();
        enforce(&mut state, &["old", "new"]);
        assert!(
            start(&state, &["new"])
                .unwrap_err()
                .to_string()
                .contains("pod old")
        );
        enforce(&mut state, &["new"]);
        assert_eq!(
            start(&state, &["new"]),
            Ok(Some(Instant::now() + ADDRESS_REST))
        );
        tokio::time::advance(ADDRESS_REST).await;
        assert_eq!(start(&state, &["new"]), Ok(None));
    }
}
