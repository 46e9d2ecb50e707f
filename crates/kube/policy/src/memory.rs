//! A [`Cluster`] in memory, for tests.

use crate::{
    Cluster, Connection, Direction, End, Endpoint, Labels, Name, Policy, Protocol, Touched,
    Verdict, judge,
};
use pontoon_types::selector::LabelSelector;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A cluster that is changed with lines of YAML. Its methods panic on bad ones.
#[derive(Debug, Default)]
pub struct MemoryCluster {
    /// What changed since somebody took this.
    pub touched: Touched,
    /// How many endpoints were read.
    pub reads: Cell<usize>,
    policies: Vec<Policy>,
    namespaces: BTreeMap<Arc<str>, Labels>,
    /// With their nodes.
    endpoints: BTreeMap<Name, (Endpoint, String)>,
}

fn value(yaml: &str) -> serde_json::Value {
    pontoon_types::decode::yaml(yaml.as_bytes())
        .expect("the test gives YAML")
        .value
}

impl MemoryCluster {
    /// Makes these the only policies. Each line has a namespace, a space and the fields of a spec.
    pub fn set_policies(&mut self, lines: &str) {
        let read = |line: &str| {
            let (namespace, spec) = line.split_once(' ')?;
            let object = value(&format!(
                "metadata: {{namespace: '{namespace}'}}\nspec: {{{spec}}}"
            ));
            Policy::read(object.to_string().as_bytes())
        };
        let policies = lines
            .lines()
            .map(|line| read(line).expect("the test gives policies"));
        let before = std::mem::replace(&mut self.policies, policies.collect());
        let all = before.iter().chain(&self.policies);
        self.touched
            .policies
            .extend(all.map(|policy| policy.namespace.as_str().into()));
    }

    /// Sets a namespace whose only label is `team`.
    pub fn set_namespace(&mut self, name: &str, team: &str) {
        self.namespaces
            .insert(name.into(), Labels::from([("team".into(), team.into())]));
        self.touched.namespaces.insert(name.into());
    }

    /// Sets or removes a pod or gateway.
    pub fn set(&mut self, name: &Name, node: &str, endpoint: Option<Endpoint>) {
        self.endpoints.remove(name);
        self.endpoints
            .extend(endpoint.map(|endpoint| (name.clone(), (endpoint, node.to_owned()))));
        self.touched.endpoints.insert(name.clone());
    }

    /// An endpoint as the end of a connection.
    #[must_use]
    pub fn end(&self, endpoint: Endpoint) -> End {
        let labels = self.namespaces[endpoint.namespace.as_str()].clone();
        End::Pod(endpoint, labels)
    }

    /// Whether both ends consent to a connection.
    #[must_use]
    pub fn allows(&self, from: &End, to: &End, protocol: Protocol, port: u16) -> bool {
        let connection = Connection {
            from,
            to,
            protocol,
            port,
        };
        let stops = |direction| {
            matches!(
                judge(&self.policies, connection, direction),
                Verdict::Stopped(_)
            )
        };
        !stops(Direction::Egress) && !stops(Direction::Ingress)
    }

    fn names(&self, wanted: impl Fn(&Name) -> bool) -> Vec<Name> {
        self.endpoints
            .keys()
            .filter(|name| wanted(name))
            .cloned()
            .collect()
    }
}

impl Cluster for MemoryCluster {
    fn has_policies(&self) -> bool {
        !self.policies.is_empty()
    }

    fn policies(&self, namespace: &str) -> Vec<Policy> {
        self.policies
            .iter()
            .filter(|policy| policy.namespace == namespace)
            .cloned()
            .collect()
    }

    fn namespaces(&self) -> Vec<Arc<str>> {
        self.namespaces.keys().cloned().collect()
    }

    fn namespace_labels(&self, namespace: &str) -> Option<&Labels> {
        self.namespaces.get(namespace)
    }

    fn pods(&self, namespace: &str, _: &LabelSelector) -> Vec<Name> {
        self.names(|name| matches!(name, Name::Pod(found, _) if **found == *namespace))
    }

    fn pods_on(&self, node: &str) -> Vec<Name> {
        self.names(|name| self.glance(name).is_some_and(|(_, found)| found == node))
    }

    fn gateways(&self) -> Vec<Name> {
        self.names(|name| matches!(name, Name::Gateway(_)))
    }

    fn glance(&self, pod: &Name) -> Option<(&Labels, &str)> {
        let (endpoint, node) = self.endpoints.get(pod)?;
        matches!(pod, Name::Pod(..)).then_some((&endpoint.labels, node.as_str()))
    }

    fn endpoint(&self, name: &Name) -> Option<Endpoint> {
        self.reads.set(self.reads.get() + 1);
        Some(self.endpoints.get(name)?.0.clone())
    }
}
