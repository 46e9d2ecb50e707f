//! Earlier forms of this crate's interface: the facts of a single node, kept up to date.
//!
//! A changed pod costs a look at its labels for each group of the node, and is read only if one of
//! them selects it. Pods are listed only for a new group, and for a namespace whose labels changed.

use crate::cluster::{Cluster, Touched, candidates};
use crate::compile::{Compiled, Group, compile};
use crate::endpoint::{Endpoint, Name};
use crate::fact::{Fact, Id, Member, OWN_NAME_SERVER, Subject};
use crate::policy::{Direction, selects};
use pontoon_types::selector::LabelSelector;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

type Changes = BTreeMap<String, Option<Fact>>;

/// Follows a cluster for one node. An [`Evaluator`](crate::Evaluator) does it for all at once.
#[derive(Debug, Default)]
pub struct Tracker {
    node: String,
    pods: BTreeMap<Name, Endpoint>,
    /// By the namespaces of `pods`.
    policies: BTreeMap<String, Vec<Compiled>>,
    /// All facts but members.
    told: BTreeMap<String, Fact>,
    groups: BTreeMap<Id, Roster>,
}

#[derive(Debug)]
struct Roster {
    id: Id,
    group: Group,
    members: BTreeMap<Name, Member>,
}

impl Tracker {
    /// One that has told nothing yet.
    #[must_use]
    pub fn new(node: &str) -> Self {
        Self {
            node: node.to_owned(),
            ..Self::default()
        }
    }

    /// Whether the cluster had a policy at the last update. If not, only a new policy needs one.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.told.is_empty()
    }

    /// The facts that changed, by key. `None` removes one.
    pub fn update(
        &mut self,
        cluster: &dyn Cluster,
        touched: &Touched,
    ) -> BTreeMap<String, Option<Fact>> {
        let mut changes = Changes::new();
        let was_active = self.is_active();
        if (!was_active || !touched.policies.is_empty()) && !cluster.has_policies() {
            self.pods.clear();
            self.policies.clear();
            self.tell(BTreeMap::new(), &mut changes);
            self.keep_groups(cluster, BTreeMap::new(), &mut changes);
            return changes;
        }
        let mut stale = !was_active;
        let first = if was_active {
            Vec::new()
        } else {
            cluster.pods_on(&self.node)
        };
        for name in first.iter().chain(&touched.endpoints) {
            stale |= self.follow_own(cluster, name);
        }
        for namespace in &touched.policies {
            stale |= self.policies.remove(&**namespace).is_some();
        }
        if stale {
            let (facts, groups) = self.subjects(cluster);
            self.tell(facts, &mut changes);
            self.keep_groups(cluster, groups, &mut changes);
        }
        if !self.groups.is_empty() {
            let inhabitants = touched
                .namespaces
                .iter()
                .flat_map(|namespace| candidates(cluster, namespace, &LabelSelector::default()));
            for name in inhabitants.chain(touched.endpoints.iter().cloned()) {
                place(cluster, &name, self.groups.values_mut(), &mut changes);
            }
        }
        changes
    }

    /// Returns whether a pod of this node changed.
    fn follow_own(&mut self, cluster: &dyn Cluster, name: &Name) -> bool {
        let here = cluster.glance(name).filter(|(_, node)| *node == self.node);
        match here.and_then(|_| cluster.endpoint(name)) {
            Some(pod) => self.pods.insert(name.clone(), pod.clone()) != Some(pod),
            None => self.pods.remove(name).is_some(),
        }
    }

    /// The node's pods with their permits, and the groups that those name.
    fn subjects(&mut self, cluster: &dyn Cluster) -> (BTreeMap<String, Fact>, BTreeMap<Id, Group>) {
        let namespaces: BTreeSet<&str> = self.pods.keys().map(Name::namespace).collect();
        self.policies
            .retain(|namespace, _| namespaces.contains(namespace.as_str()));
        let mut facts = BTreeMap::from([("active".to_owned(), Fact::Active)]);
        let mut groups = BTreeMap::new();
        for pod in self.pods.values() {
            let read = || {
                cluster
                    .policies(&pod.namespace)
                    .iter()
                    .flat_map(compile)
                    .collect()
            };
            let policies = self
                .policies
                .entry(pod.namespace.clone())
                .or_insert_with(read);
            let (mut ingress, mut egress) = (Vec::new(), Vec::new());
            for policy in policies
                .iter()
                .filter(|policy| selects(&policy.pods, &pod.labels))
            {
                let id = policy.permits.id;
                match policy.permits.direction {
                    Direction::Ingress => ingress.push(id),
                    Direction::Egress => egress.push(id),
                }
                facts.entry(format!("permits/{id}")).or_insert_with(|| {
                    groups.extend(policy.groups.clone());
                    Fact::Permits(policy.permits.clone())
                });
            }
            let subject = Subject {
                uid: pod.uid.clone(),
                address: pod.address,
                ingress,
                egress,
            };
            facts.insert(Subject::key(&pod.uid), Fact::Subject(subject));
        }
        (facts, groups)
    }

    fn tell(&mut self, facts: BTreeMap<String, Fact>, changes: &mut Changes) {
        let mut before = std::mem::replace(&mut self.told, facts);
        for (key, fact) in &self.told {
            if before.remove(key).as_ref() != Some(fact) {
                changes.insert(key.clone(), Some(fact.clone()));
            }
        }
        changes.extend(before.into_keys().map(|key| (key, None)));
    }

    fn keep_groups(
        &mut self,
        cluster: &dyn Cluster,
        wanted: BTreeMap<Id, Group>,
        changes: &mut Changes,
    ) {
        let mut before = std::mem::take(&mut self.groups);
        for (id, group) in wanted {
            let roster = before
                .remove(&id)
                .unwrap_or_else(|| Roster::fill(cluster, id, group, changes));
            self.groups.insert(id, roster);
        }
        for roster in before.values() {
            changes.extend(roster.members.keys().map(|name| (roster.key(name), None)));
        }
    }
}

impl Roster {
    fn fill(cluster: &dyn Cluster, id: Id, group: Group, changes: &mut Changes) -> Self {
        let selection = group.selection.clone();
        let mut roster = Self {
            id,
            group,
            members: BTreeMap::new(),
        };
        let only = selection.namespace.as_deref();
        for namespace in only.map_or_else(|| cluster.namespaces(), |only| vec![only.into()]) {
            if cluster
                .namespace_labels(&namespace)
                .is_some_and(|labels| selection.covers(&namespace, labels))
            {
                for name in candidates(cluster, &namespace, &selection.pods) {
                    place(cluster, &name, std::iter::once(&mut roster), changes);
                }
            }
        }
        roster
    }

    fn key(&self, name: &Name) -> String {
        format!("member/{}/{name}", self.id)
    }
}

/// Puts an endpoint into the groups that select it, and takes it out of the others.
fn place<'a>(
    cluster: &dyn Cluster,
    name: &Name,
    rosters: impl Iterator<Item = &'a mut Roster>,
    changes: &mut Changes,
) {
    let namespace = cluster.namespace_labels(name.namespace());
    let glance = cluster.glance(name);
    let endpoint = LazyCell::new(|| match name {
        Name::NameServer => Some(Endpoint::name_server(Some(OWN_NAME_SERVER))),
        _ => cluster.endpoint(name),
    });
    for roster in rosters {
        let selection = &roster.group.selection;
        let may_belong = namespace.is_some_and(|labels| selection.covers(name.namespace(), labels))
            && glance.is_none_or(|(labels, _)| selects(&selection.pods, labels));
        let member = may_belong
            .then(|| roster.group.member(roster.id, endpoint.as_ref()?))
            .flatten();
        let before = match member {
            Some(member) => roster.members.insert(name.clone(), member),
            None => roster.members.remove(name),
        };
        if before != member {
            changes.insert(roster.key(name), member.map(Fact::Member));
        }
    }
}
