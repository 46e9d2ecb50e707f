//! Routes and `ip rule`s of other programs that take the packets of pods off our routes. They are
//! told and not removed, because their owner wants them.
//!
//! The kernel is asked which way a packet would take, so no rule has to be understood here.

use crate::dataplane::DataplaneError;
use crate::linux::LinuxDataplane;
use crate::linux::netlink::{Netlink, Survey, Way};
use crate::linux::plumbing::failed;
use crate::ranges::first_host;
use ipnet::Ipv4Net;
use pontoon_types::internal::suggest;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// An address, and the way that its packets must take.
struct Target {
    address: Ipv4Addr,
    /// The interface and the gateway.
    way: (u32, Option<Ipv4Addr>),
    /// The route of another program because of which it is looked at.
    within: Option<Ipv4Net>,
}

impl Target {
    fn is_reached_by(&self, way: std::io::Result<Way>) -> bool {
        way.is_ok_and(|way| (way.index, way.gateway) == self.way)
    }
}

impl LinuxDataplane {
    /// The first detour in words, with what to do next.
    pub(super) fn detour(&self, survey: &Survey) -> Result<Option<String>, DataplaneError> {
        let unread = |error| failed("list routes", error);
        let mut netlink = Netlink::open().map_err(unread)?;
        let pods = self.linked_pods(survey);
        let mut targets: Vec<Target> = (pods.iter())
            .map(|&(address, index)| Target {
                address,
                way: (index, Some(address)),
                within: None,
            })
            .collect();
        targets.extend(of_other_nodes(&mut netlink, survey).map_err(unread)?);
        let dns = self.config.dns_address;
        if !netlink.way_to(dns).is_ok_and(|way| way.local) {
            return Ok(Some(words("", dns, None)));
        }
        let mut strays = targets.iter();
        if let Some(stray) = strays.find(|it| !it.is_reached_by(netlink.way_to(it.address))) {
            return Ok(Some(words("", stray.address, stray.within)));
        }
        // A rule can choose packets by where they come from. One pod stands for all.
        let Some(&pod) = pods.first() else {
            return Ok(None);
        };
        let mut others = targets.iter().skip(1);
        let stray = others.find(|it| !it.is_reached_by(netlink.way_from(pod, it.address)));
        Ok(stray.map(|it| words(" from pods", it.address, it.within)))
    }

    /// The address of each pod, and the index of its link.
    fn linked_pods(&self, survey: &Survey) -> Vec<(Ipv4Addr, u32)> {
        let (ledger, built) = (self.ledger.lock(), self.built.lock());
        let pods = ledger.iter().filter(|(uid, _)| built.contains(*uid));
        let linked = pods.filter_map(|(uid, lease)| {
            Some((lease.ip, survey.links.get(&self.names.link(uid))?.index))
        });
        linked.collect()
    }
}

/// One address of each other node, and one of each route that is more specific than ours to it.
fn of_other_nodes(netlink: &mut Netlink, survey: &Survey) -> std::io::Result<Vec<Target>> {
    let routes = netlink.node_routes()?.into_iter();
    let ways = routes.map(|route| (route.to, (route.way.index, route.way.gateway)));
    // Routes to single addresses are for trials, and carry no packet of a pod.
    let (trials, ours): (BTreeMap<Ipv4Net, _>, BTreeMap<Ipv4Net, _>) =
        ways.partition(|(to, _)| to.prefix_len() == 32);
    let all = survey.routes.iter().map(|(_, to)| to);
    let specific = all.chain(&survey.elsewhere).filter_map(|to| {
        let (wider, way) = ours.range(..*to).next_back()?;
        (wider.contains(to) && !ours.contains_key(to) && !trials.contains_key(to)).then(|| Target {
            address: to.hosts().next().unwrap_or(to.network()),
            way: *way,
            within: Some(*to),
        })
    });
    let nodes = ours.iter().map(|(to, way)| Target {
        address: first_host(*to),
        way: *way,
        within: None,
    });
    Ok(specific.chain(nodes).collect())
}

fn words(from: &str, address: Ipv4Addr, within: Option<Ipv4Net>) -> String {
    let cause = match within {
        Some(route) => format!("another program has a more specific route of {route}"),
        None => "a route or an `ip rule` of another program takes them elsewhere".to_owned(),
    };
    format!(
        "Packets{from} for {address} do not take Pontoon's route: {cause}. \
         Next: run `ip rule; {command}` on the node",
        command = suggest!("ip route show table all match {}", address)
    )
}
