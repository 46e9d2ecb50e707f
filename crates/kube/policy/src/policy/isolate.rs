//! The only policy of a rehearsal's scratch namespace.

use super::{Peer, Policy, Port, Protocol, Rule, Selection};
use crate::endpoint::{NAME_SERVER_LABEL, SYSTEM_NAMESPACE};
use pontoon_types::selector::LabelSelector;

impl Policy {
    /// Lets the pods of a namespace reach only each other and their node's DNS server.
    #[doc(hidden)]
    #[must_use]
    pub fn isolation(namespace: &str) -> Self {
        let rule = |namespace: &str, pods, ports| Rule {
            peers: Some(vec![Peer::Pods(Selection {
                namespace: Some(namespace.to_owned()),
                namespaces: LabelSelector::default(),
                pods,
            })]),
            ports,
        };
        // The pods of a CoreDNS have the same label, and ask upstream servers for anybody.
        let (key, value) = NAME_SERVER_LABEL;
        let built_in = format!("{key}={value},!pod-template-hash,!controller-revision-hash");
        let built_in = LabelSelector::parse(&built_in).expect("the selector is a constant");
        let ports = [Protocol::Udp, Protocol::Tcp].map(|it| (it, Port::Range(53, 53)));
        let own = rule(namespace, LabelSelector::default(), None);
        Self {
            namespace: namespace.to_owned(),
            name: String::new(),
            pods: LabelSelector::default(),
            ingress: Some(vec![own.clone()]),
            egress: Some(vec![
                own,
                rule(SYSTEM_NAMESPACE, built_in, Some(ports.to_vec())),
            ]),
        }
    }
}
