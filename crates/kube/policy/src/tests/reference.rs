//! The facts of a node by their definition: from all pods and policies, with no index or memory.

use crate::cluster::{Cluster, candidates};
use crate::compile::{Group, compile};
use crate::endpoint::{Endpoint, Name};
use crate::fact::{Fact, Id, Member, OWN_NAME_SERVER, Subject};
use crate::policy::{Direction, selects};
use pontoon_types::selector::LabelSelector;
use std::collections::BTreeMap;

pub(super) fn facts(cluster: &dyn Cluster, node: &str) -> BTreeMap<String, Fact> {
    if !cluster.has_policies() {
        return BTreeMap::new();
    }
    let mut facts = BTreeMap::from([("active".to_owned(), Fact::Active)]);
    let names = cluster.pods_on(node);
    for pod in names.iter().filter_map(|it| cluster.endpoint(it)) {
        let (mut ingress, mut egress) = (Vec::new(), Vec::new());
        let policies = cluster.policies(&pod.namespace);
        let policies = policies.iter().flat_map(compile);
        for policy in policies.filter(|it| selects(&it.pods, &pod.labels)) {
            let id = policy.permits.id;
            match policy.permits.direction {
                Direction::Ingress => ingress.push(id),
                Direction::Egress => egress.push(id),
            }
            facts.insert(format!("permits/{id}"), Fact::Permits(policy.permits));
            for (id, group) in &policy.groups {
                facts.extend(members(cluster, *id, group));
            }
        }
        let subject = Subject {
            uid: pod.uid.clone(),
            address: pod.address,
            ingress,
            egress,
        };
        facts.insert(Subject::key(&pod.uid), Fact::Subject(subject));
    }
    facts
}

fn members(cluster: &dyn Cluster, id: Id, group: &Group) -> Vec<(String, Fact)> {
    let member = |name: Name| {
        let endpoint = match name {
            Name::NameServer => Endpoint::name_server(Some(OWN_NAME_SERVER)),
            _ => cluster.endpoint(&name)?,
        };
        let port = match &group.port {
            Some((protocol, port)) => Some(endpoint.port(*protocol, port)?),
            None => None,
        };
        let member = Member {
            group: id,
            address: endpoint.address?,
            port,
        };
        let labels = cluster.namespace_labels(name.namespace())?;
        let is_selected = group.selection.covers(name.namespace(), labels)
            && selects(&group.selection.pods, &endpoint.labels);
        is_selected.then(|| (format!("member/{id}/{name}"), Fact::Member(member)))
    };
    let namespaces = cluster.namespaces().into_iter();
    let all = namespaces.flat_map(|it| candidates(cluster, &it, &LabelSelector::default()));
    all.filter_map(member).collect()
}
