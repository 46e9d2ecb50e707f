//! Pools of addresses for LoadBalancer services. One ConfigMap declares them all.

use crate::selector::LabelSelector;
use crate::validation::{FieldError, Path, format};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

/// The namespace of the ConfigMap.
pub const NAMESPACE: &str = "kube-system";
/// The name of the ConfigMap, and of the topic that tells nodes about it.
pub const NAME: &str = "address-pools";
/// The annotation by which a service chooses a pool.
pub const ANNOTATION: &str = "pontoon/address-pool";
/// The condition of a service that has addresses of a pool. Its message lists them, with commas.
pub const CONDITION: &str = "pontoon/AddressFromPool";
/// The pool of services that choose none.
pub const DEFAULT: &str = "default";
/// The choice of the nodes' own addresses. No pool has this name.
pub const NODES: &str = "nodes";
/// The label of services that stand for the built-in gateway, and of the nodes that run it.
pub const GATEWAY: &str = "pontoon/gateway";
/// The label of nodes that take no traffic of load balancers.
pub const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The annotation that is the older form of `loadBalancerSourceRanges`.
pub const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// The addresses of a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranges(Vec<RangeInclusive<IpAddr>>);

/// One pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pool {
    /// Its addresses.
    pub ranges: Ranges,
    /// The nodes that may announce them.
    pub nodes: LabelSelector,
}

/// What nodes are told about a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcers {
    /// Its addresses.
    pub ranges: Ranges,
    /// The nodes that may announce them.
    pub nodes: Vec<String>,
    /// Those of them that run the gateway; `None` when all do.
    pub gateways: Option<Vec<String>>,
}

impl Ranges {
    /// Whether the address is one of these.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|range| range.contains(&address))
    }

    /// The addresses of the same family as `like`, in the order of their declaration.
    pub fn addresses(&self, like: IpAddr) -> impl Iterator<Item = IpAddr> + '_ {
        let ranges = self
            .0
            .iter()
            .filter(move |range| range.start().is_ipv4() == like.is_ipv4());
        ranges.flat_map(|range| {
            std::iter::successors(Some(*range.start()), move |at| {
                (at < range.end()).then(|| next(*at))
            })
        })
    }
}

/// The pools in the `data` of the ConfigMap.
///
/// # Errors
/// The first entry that is wrong.
pub fn parse(data: &Value) -> Result<BTreeMap<String, Pool>, FieldError> {
    let wrong = |key: &str, value: &str, why: String| {
        FieldError::invalid(&Path::new("data").key(key), value, why)
    };
    let mut pools = BTreeMap::new();
    let mut declared: Vec<(RangeInclusive<IpAddr>, &str)> = Vec::new();
    for (name, text) in data.as_object().into_iter().flatten() {
        if name
            .strip_suffix(".nodes")
            .is_some_and(|pool| data[pool].is_string())
        {
            continue;
        }
        if name == NODES || !format::dns_label(name).is_empty() {
            let why = "a key is the name of a pool (a DNS label other than \"nodes\"), or that name and \".nodes\"";
            return Err(wrong(name, name, why.into()));
        }
        let mut ranges = Ranges::default();
        let items = text
            .as_str()
            .unwrap_or_default()
            .split([',', '\n'])
            .map(str::trim);
        for item in items.filter(|item| !item.is_empty()) {
            let range = range(item).map_err(|why| wrong(name, item, why.into()))?;
            if let Some((_, pool)) = declared.iter().find(|(other, _)| overlap(&range, other)) {
                return Err(wrong(
                    name,
                    item,
                    format!("pool {pool} has some of these addresses already"),
                ));
            }
            if declared.len() == crate::limits::POOL_RANGES {
                return Err(wrong(
                    name,
                    item,
                    format!("all pools together may have {} ranges", declared.len()),
                ));
            }
            declared.push((range.clone(), name));
            ranges.0.push(range);
        }
        let key = format!("{name}.nodes");
        let selector = data[&key].as_str().unwrap_or_default().trim();
        let nodes =
            LabelSelector::parse(selector).map_err(|why| wrong(&key, selector, why.to_string()))?;
        pools.insert(name.clone(), Pool { ranges, nodes });
    }
    Ok(pools)
}

/// Whether a machine on a link could have each of these addresses.
#[must_use]
pub fn is_unicast(range: &RangeInclusive<IpAddr>) -> bool {
    let special = [
        "0.0.0.0/8",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "224.0.0.0/3",
        "::/8",
        "fe80::/10",
        "ff00::/8",
    ];
    let mut special = special.iter().filter_map(|text| text.parse::<IpNet>().ok());
    !special.any(|network| overlap(range, &(network.network()..=network.broadcast())))
}

fn range(text: &str) -> Result<RangeInclusive<IpAddr>, &'static str> {
    let form = "must be an address, FIRST-LAST or a network, such as 192.168.1.240-192.168.1.250";
    let range = if let Ok(network) = text.parse::<IpNet>() {
        if network != network.trunc() {
            return Err(
                "a network is named by its first address; write one address without a slash",
            );
        }
        network.hosts().next().ok_or(form)?..=network.hosts().next_back().ok_or(form)?
    } else {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let address = |text: &str| text.trim().parse::<IpAddr>().map_err(|_| form);
        address(first)?..=address(last)?
    };
    if range.is_empty() || range.start().is_ipv4() != range.end().is_ipv4() {
        return Err("must lead from a lower address to a higher one of the same family");
    }
    if !is_unicast(&range) {
        return Err("may not have loopback, link-local, multicast or reserved addresses");
    }
    Ok(range)
}

fn overlap(one: &RangeInclusive<IpAddr>, other: &RangeInclusive<IpAddr>) -> bool {
    one.start() <= other.end() && other.start() <= one.end()
}

fn next(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits().wrapping_add(1)).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits().wrapping_add(1)).into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pool_has_addresses_ranges_and_the_hosts_of_networks() {
        let pools =
            parse(&json!({"a": "10.0.0.9, fd00::/64\n10.0.1.0/30,10.0.2.255 - 10.0.3.0\n"}))
                .unwrap();
        let all = pools["a"].ranges.addresses(Ipv4Addr::UNSPECIFIED.into());
        let all: Vec<_> = all.map(|address| address.to_string()).collect();
        assert_eq!(
            all,
            ["10.0.0.9", "10.0.1.1", "10.0.1.2", "10.0.2.255", "10.0.3.0"]
        );
    }

    #[test]
    fn a_wrong_entry_is_named() {
        for (key, text, why) in [
            ("b", "10.0.1.1-9", "FIRST-LAST"),
            ("b", "10.0.1.9-10.0.1.1", "lower"),
            ("b", "10.0.1.9-fd00::1", "family"),
            ("b", "10.0.1.9/24", "first address"),
            ("b", "126.0.0.1-128.0.0.1", "loopback"),
            ("b", "10.0.0.0/24", "pool a has"),
            ("b.nodes", "x=y", "name of a pool"),
            ("a.nodes", "x in y", "x in y"),
        ] {
            let error = format!(
                "{:?}",
                parse(&json!({"a": "10.0.0.1", key: text})).unwrap_err()
            );
            assert!(
                error.contains(why) && error.contains(&format!("data[{key}]")),
                "{error}"
            );
        }
    }
}
