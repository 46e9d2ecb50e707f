//! The port through which policies, namespaces and pods are read.

use crate::endpoint::{Endpoint, Labels, Name, SYSTEM_NAMESPACE};
use crate::policy::{Policy, selects};
use ipnet::Ipv4Net;
use pontoon_types::selector::LabelSelector;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The objects of a cluster at one moment.
pub trait Cluster {
    /// Whether any namespace has a policy.
    fn has_policies(&self) -> bool;
    /// The policies of a namespace.
    fn policies(&self, namespace: &str) -> Vec<Policy>;
    /// The names of all namespaces.
    fn namespaces(&self) -> Vec<Arc<str>>;
    /// The labels of a namespace.
    fn namespace_labels(&self, namespace: &str) -> Option<&Labels>;
    /// At least those pods of a namespace that the selector selects.
    fn pods(&self, namespace: &str, selector: &LabelSelector) -> Vec<Name>;
    /// The pods that are bound to a node.
    fn pods_on(&self, node: &str) -> Vec<Name>;
    /// The gateways of all nodes.
    fn gateways(&self) -> Vec<Name>;
    /// The labels and the node of a bound pod. It must be cheap.
    fn glance(&self, pod: &Name) -> Option<(&Labels, &str)>;
    /// Reads a bound pod or a gateway.
    fn endpoint(&self, name: &Name) -> Option<Endpoint>;
    /// The only networks that pods may connect to beside the DNS server, whatever policies allow.
    /// It counts as a policy, and a change of it needs a new `Evaluator`.
    #[doc(hidden)]
    fn egress_limit(&self) -> Option<Arc<[Ipv4Net]>> {
        None
    }
}

/// What may have come, changed or gone.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Touched {
    /// Namespaces, for their policies.
    pub policies: BTreeSet<Arc<str>>,
    /// Namespaces, for their labels.
    pub namespaces: BTreeSet<Arc<str>>,
    /// Pods and gateways.
    pub endpoints: BTreeSet<Name>,
}

/// At least those endpoints of a namespace that the selector selects.
pub(crate) fn candidates(
    cluster: &dyn Cluster,
    namespace: &str,
    selector: &LabelSelector,
) -> Vec<Name> {
    let mut names = cluster.pods(namespace, selector);
    if namespace == SYSTEM_NAMESPACE {
        names.push(Name::NameServer);
        if selects(selector, &Endpoint::gateway(None).labels) {
            names.extend(cluster.gateways());
        }
    }
    names
}
