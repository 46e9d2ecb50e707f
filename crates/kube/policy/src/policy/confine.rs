//! A limit on the egress of all pods. Policies only add to each other, so each is cut to the limit.

use super::{Peer, Policy, Rule, Selection, TypedSelector, selector};
use crate::endpoint::{NAME_SERVER_LABEL, SYSTEM_NAMESPACE};
use ipnet::Ipv4Net;
use pontoon_types::selector::LabelSelector;

impl Policy {
    /// Allows all egress to all pods of a namespace.
    pub(crate) fn open_egress(namespace: &str) -> Self {
        let (peers, ports) = (None, None);
        Self {
            namespace: namespace.to_owned(),
            name: String::new(),
            pods: LabelSelector::default(),
            ingress: None,
            egress: Some(vec![Rule { peers, ports }]),
        }
    }

    /// Takes from its egress all but pods, the DNS server and the networks of `limit`.
    pub(crate) fn confine(&mut self, limit: &[Ipv4Net]) {
        for rule in self.egress.iter_mut().flatten() {
            let peers = rule.peers.take().unwrap_or_else(|| {
                let (cidr, except) = (Ipv4Net::default(), Vec::new());
                vec![Peer::Block { cidr, except }]
            });
            rule.peers = Some(peers.into_iter().flat_map(|it| within(it, limit)).collect());
        }
    }
}

fn within(peer: Peer, limit: &[Ipv4Net]) -> Vec<Peer> {
    let Peer::Block { cidr, except } = &peer else {
        return vec![peer];
    };
    let common = limit.iter().filter_map(|it| match cidr.contains(it) {
        true => Some(*it),
        false => it.contains(cidr).then_some(*cidr),
    });
    let blocks = common
        .filter(|cidr| !except.iter().any(|it| it.contains(cidr)))
        .map(|cidr| Peer::Block {
            cidr,
            except: Vec::from_iter(except.iter().filter(|it| cidr.contains(*it)).copied()),
        });
    // Only its node knows the address of the DNS server.
    let dns = dns_server().filter(|_| cidr.prefix_len() == 0);
    blocks.chain(dns).collect()
}

fn dns_server() -> Option<Peer> {
    let (key, value) = NAME_SERVER_LABEL;
    Some(Peer::Pods(Selection {
        namespace: Some(SYSTEM_NAMESPACE.to_owned()),
        namespaces: LabelSelector::default(),
        pods: selector(Some(TypedSelector {
            match_labels: Some([(key.to_owned(), value.to_owned())].into()),
            match_expressions: None,
        }))?,
    }))
}
