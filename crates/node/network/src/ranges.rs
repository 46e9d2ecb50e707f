//! Questions about IPv4 networks that `ipnet` does not answer.

use ipnet::Ipv4Net;
use std::net::Ipv4Addr;

/// The first address that a host can have: the node's own end of its pods' links.
pub(crate) fn first_host(network: Ipv4Net) -> Ipv4Addr {
    network.hosts().next().unwrap_or(network.network())
}

/// Whether two networks have an address in common.
pub(crate) fn overlap(a: Ipv4Net, b: Ipv4Net) -> bool {
    a.contains(&b.network()) || b.contains(&a.network())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn networks_overlap_when_one_holds_the_other() {
        let net = |text: &str| text.parse::<Ipv4Net>().unwrap();
        assert!(overlap(net("10.0.0.0/8"), net("10.244.3.0/24")));
        assert!(overlap(net("10.244.3.0/24"), net("10.0.0.0/8")));
        assert!(!overlap(net("10.244.3.0/24"), net("10.244.4.0/24")));
    }

    #[test]
    fn the_first_host_follows_the_network_address() {
        let first = |text: &str| first_host(text.parse().unwrap()).to_string();
        assert_eq!(first("10.244.3.0/24"), "10.244.3.1");
        assert_eq!(first("10.244.3.9/32"), "10.244.3.9");
    }
}
