//! The facts of all nodes, kept up to date.
//!
//! A changed pod is read once, however many nodes learn of it. Pods are listed only for a policy that
//! changed, for a new group, and for a namespace whose labels changed.
//!
//! Invariant: groups and permits exist only while some pod needs them.

use crate::cluster::{Cluster, Touched, candidates};
use crate::compile::{Compiled, Group, compile};
use crate::endpoint::{Endpoint, Name};
use crate::fact::{Fact, Id, Member, OWN_NAME_SERVER, Subject};
use crate::index::{Index, Term};
use crate::policy::{Direction, Policy, selects};
use crate::snapshot::{Part, Snapshot, count};
use pontoon_types::selector::LabelSelector;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Follows a cluster for all its nodes. It holds nothing while the cluster has no policy.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Evaluator {
    snapshot: Snapshot,
    endpoints: BTreeMap<Name, Evaluated>,
    /// By namespace. None of them is empty.
    policies: BTreeMap<String, Arc<Policies>>,
    groups: BTreeMap<Id, Group>,
    group_index: Index<Id>,
    /// How many pods of the cluster need each part.
    needs: BTreeMap<Part, usize>,
    /// They stay until the end of an update, because another pod may need them again.
    released: BTreeSet<Part>,
}

/// What it takes to remove the facts of an endpoint.
#[derive(Debug, Default)]
struct Evaluated {
    terms: Box<[Term]>,
    placement: Option<Placement>,
}

/// A pod on its node.
#[derive(Debug, PartialEq)]
struct Placement {
    node: Arc<str>,
    /// That of its [`Subject`].
    key: Arc<str>,
    needs: Box<[Part]>,
}

/// The policies of one namespace.
#[derive(Debug, Default)]
struct Policies {
    list: Vec<Compiled>,
    index: Index<usize>,
    /// Under an egress limit, the last of the list. It is for pods whose egress no other isolates.
    fallback: Option<usize>,
}

impl Evaluator {
    /// Whether the cluster had a policy at the last update. If not, only a new policy needs one.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.snapshot.has(&Part::Active)
    }

    /// All facts, if any may have changed. It calls `all_pods` when the cluster gets its first policy.
    pub fn update(
        &mut self,
        cluster: &dyn Cluster,
        touched: &Touched,
        all_pods: impl FnOnce() -> Vec<Name>,
    ) -> Option<Snapshot> {
        self.update_for(None, cluster, touched, all_pods)
    }

    /// With a `node`, only the facts of that node are kept. A pod of another node is then read only
    /// if a group selects it.
    pub(crate) fn update_for(
        &mut self,
        node: Option<&str>,
        cluster: &dyn Cluster,
        touched: &Touched,
        all_pods: impl FnOnce() -> Vec<Name>,
    ) -> Option<Snapshot> {
        if !cluster.has_policies() {
            return std::mem::take(self).is_active().then(Snapshot::default);
        }
        let before = self.snapshot.clone();
        let mut stale = touched.endpoints.clone();
        if !self.is_active() {
            self.snapshot
                .set(Part::Active, &"active".into(), Some(Fact::Active));
            stale.extend(all_pods().into_iter().chain(cluster.gateways()));
        }
        for namespace in &touched.policies {
            let earlier = self.policies.remove(&**namespace).unwrap_or_default();
            let policies = self.policies_of(cluster, namespace);
            for selector in policies.changed_since(&earlier).into_values() {
                stale.extend(selected(cluster, namespace, selector));
            }
        }
        for namespace in &touched.namespaces {
            stale.extend(candidates(cluster, namespace, &LabelSelector::default()));
        }
        if let Some(node) = node {
            stale.iter().for_each(|name| self.regroup(cluster, name));
            let is_here = |name: &Name| cluster.glance(name).is_some_and(|it| it.1 == node);
            stale.retain(|name| is_here(name) || self.endpoints.contains_key(name));
        }
        for name in stale {
            self.evaluate(cluster, name);
        }
        self.remove_unneeded();
        (!self.snapshot.is_clone_of(&before)).then(|| self.snapshot.clone())
    }

    fn policies_of(&mut self, cluster: &dyn Cluster, namespace: &str) -> Arc<Policies> {
        if let Some(policies) = self.policies.get(namespace) {
            return policies.clone();
        }
        let policies = Arc::new(Policies::read(cluster, namespace));
        if !policies.list.is_empty() {
            self.policies.insert(namespace.to_owned(), policies.clone());
        }
        policies
    }

    fn evaluate(&mut self, cluster: &dyn Cluster, name: Name) {
        let before = self.endpoints.remove(&name).unwrap_or_default();
        let endpoint = read(cluster, &name);
        let terms = endpoint.as_ref().map(Term::all_of).unwrap_or_default();
        for id in self.group_index.find(before.terms.iter().chain(&terms)) {
            self.set_member(cluster, id, &name, endpoint.as_ref());
        }
        let pod = endpoint.as_ref().zip(cluster.glance(&name));
        let placement = pod.map(|(pod, (_, node))| self.place(cluster, pod, &terms, node.into()));
        if before.placement != placement {
            self.replace(before.placement, placement.as_ref());
        }
        if endpoint.is_some() {
            self.endpoints.insert(name, Evaluated { terms, placement });
        }
    }

    /// Sets the subject of a pod, and adds the permits and groups that it needs.
    fn place(
        &mut self,
        cluster: &dyn Cluster,
        pod: &Endpoint,
        terms: &[Term],
        node: Arc<str>,
    ) -> Placement {
        let mut subject = Subject {
            uid: pod.uid.clone(),
            address: pod.address,
            ingress: Vec::new(),
            egress: Vec::new(),
        };
        let subjects = Part::Subjects(node.clone());
        let mut needs = vec![subjects.clone()];
        let policies = self.policies_of(cluster, &pod.namespace);
        for at in policies.index.find(terms) {
            let policy = &policies.list[at];
            let is_spare = policies.fallback == Some(at) && !subject.egress.is_empty();
            if is_spare || !selects(&policy.pods, &pod.labels) {
                continue;
            }
            let id = policy.permits.id;
            match policy.permits.direction {
                Direction::Ingress => subject.ingress.push(id),
                Direction::Egress => subject.egress.push(id),
            }
            if !self.snapshot.has(&Part::Permits(id)) {
                self.add_permits(cluster, policy);
            }
            needs.push(Part::Permits(id));
            needs.extend(policy.groups.keys().copied().map(Part::Members));
        }
        let key: Arc<str> = Subject::key(&pod.uid).into();
        self.snapshot
            .set(subjects, &key, Some(Fact::Subject(subject)));
        let needs = needs.into();
        Placement { node, key, needs }
    }

    fn replace(&mut self, before: Option<Placement>, after: Option<&Placement>) {
        if let Some(after) = after {
            self.snapshot.need(&after.node, &after.needs, 1);
            count(&mut self.needs, &after.needs, 1);
        }
        if let Some(Placement { node, key, needs }) = before {
            self.snapshot.need(&node, &needs, -1);
            count(&mut self.needs, &needs, -1);
            self.released.extend(needs);
            if after.is_none_or(|after| after.node != node || after.key != key) {
                self.snapshot.set(Part::Subjects(node), &key, None);
            }
        }
    }

    fn add_permits(&mut self, cluster: &dyn Cluster, policy: &Compiled) {
        let (id, fact) = (policy.permits.id, Fact::Permits(policy.permits.clone()));
        let key = format!("permits/{id}");
        self.snapshot
            .set(Part::Permits(id), &key.into(), Some(fact));
        for (id, group) in &policy.groups {
            if self.groups.insert(*id, group.clone()).is_none() {
                self.group_index.insert(group.term(), *id);
                self.fill(cluster, *id, group);
            }
        }
    }

    fn fill(&mut self, cluster: &dyn Cluster, id: Id, group: &Group) {
        let only = group.selection.namespace.as_deref();
        let namespaces = only.map_or_else(|| cluster.namespaces(), |only| vec![only.into()]);
        for namespace in namespaces.iter().filter(|it| group.covers(cluster, it)) {
            for name in selected(cluster, namespace, &group.selection.pods) {
                self.set_member(cluster, id, &name, read(cluster, &name).as_ref());
            }
        }
    }

    /// Updates all groups for an endpoint whose earlier labels are not known.
    fn regroup(&mut self, cluster: &dyn Cluster, name: &Name) {
        let labels = cluster.glance(name).map(|(labels, _)| labels);
        let may_select = |group: &Group| {
            group.covers(cluster, name.namespace())
                && labels.is_none_or(|it| selects(&group.selection.pods, it))
        };
        let is_needed = self.groups.values().any(may_select);
        let endpoint = is_needed.then(|| read(cluster, name)).flatten();
        for id in Vec::from_iter(self.groups.keys().copied()) {
            self.set_member(cluster, id, name, endpoint.as_ref());
        }
    }

    /// Puts an endpoint into a group, or takes it out.
    fn set_member(
        &mut self,
        cluster: &dyn Cluster,
        id: Id,
        name: &Name,
        endpoint: Option<&Endpoint>,
    ) {
        let group = &self.groups[&id];
        let endpoint = endpoint.filter(|_| group.covers(cluster, name.namespace()));
        let member = endpoint.and_then(|endpoint| group.member(id, endpoint));
        let key = format!("member/{id}/{name}");
        self.snapshot
            .set(Part::Members(id), &key.into(), member.map(Fact::Member));
    }

    fn remove_unneeded(&mut self) {
        let released = std::mem::take(&mut self.released);
        for part in released.iter().filter(|it| !self.needs.contains_key(*it)) {
            self.snapshot.remove(part);
            if let Part::Members(id) = part
                && let Some(group) = self.groups.remove(id)
            {
                self.group_index.remove(group.term(), *id);
            }
        }
    }
}

impl Policies {
    fn read(cluster: &dyn Cluster, namespace: &str) -> Self {
        let (mut policies, limit) = (cluster.policies(namespace), cluster.egress_limit());
        if let Some(limit) = &limit {
            policies.push(Policy::open_egress(namespace));
            policies.iter_mut().for_each(|it| it.confine(limit));
        }
        let list: Vec<_> = policies.iter().flat_map(compile).collect();
        let fallback = limit.map(|_| list.len() - 1);
        let mut index = Index::default();
        for (at, policy) in list.iter().enumerate() {
            index.insert(Term::demanded(None, &policy.pods), at);
        }
        Self {
            list,
            index,
            fallback,
        }
    }

    /// Selectors, by their text, that cover every pod whose list of permits differs in `earlier`.
    fn changed_since<'a>(&'a self, earlier: &'a Self) -> BTreeMap<String, &'a LabelSelector> {
        let identity = |policy: &Compiled| (policy.pods.to_string(), policy.permits.id);
        let [before, after] =
            [earlier, self].map(|it| Vec::from_iter(it.list.iter().map(identity)));
        let mut kept = &BTreeSet::from_iter(&before) & &BTreeSet::from_iter(&after);
        let [was, is] = [&before, &after].map(|all| all.iter().filter(|it| kept.contains(it)));
        // A subject lists its permits in the order of the policies.
        if was.ne(is) {
            kept.clear();
        }
        let all = before.iter().zip(&earlier.list);
        let all = all.chain(after.iter().zip(&self.list));
        let changed = all.filter(|(identity, _)| !kept.contains(identity));
        changed
            .map(|((text, _), policy)| (text.clone(), &policy.pods))
            .collect()
    }
}

impl Group {
    fn term(&self) -> Term {
        Term::demanded(self.selection.namespace.as_deref(), &self.selection.pods)
    }

    fn covers(&self, cluster: &dyn Cluster, namespace: &str) -> bool {
        let labels = cluster.namespace_labels(namespace);
        labels.is_some_and(|labels| self.selection.covers(namespace, labels))
    }

    /// What an endpoint of a covered namespace is in this group.
    fn member(&self, id: Id, endpoint: &Endpoint) -> Option<Member> {
        let port = match &self.port {
            Some((protocol, name)) => Some(endpoint.port(*protocol, name)?),
            None => None,
        };
        let member = Member {
            group: id,
            address: endpoint.address?,
            port,
        };
        selects(&self.selection.pods, &endpoint.labels).then_some(member)
    }
}

/// The candidates, without the pods whose labels do not fit. It reads none of them.
fn selected(cluster: &dyn Cluster, namespace: &str, selector: &LabelSelector) -> Vec<Name> {
    let mut names = candidates(cluster, namespace, selector);
    names.retain(|name| {
        cluster
            .glance(name)
            .is_none_or(|it| selects(selector, it.0))
    });
    names
}

fn read(cluster: &dyn Cluster, name: &Name) -> Option<Endpoint> {
    match name {
        Name::NameServer => Some(Endpoint::name_server(Some(OWN_NAME_SERVER))),
        _ => cluster.endpoint(name),
    }
}
