//! Which service gets which address of the pools.
//!
//! The statuses of services are the record. An address is free when no status has it, so it passes
//! from one service to another in two plans and is never in two statuses.

use super::Balancer;
use crate::limits::POOL_ADDRESSES;
use pontoon_api::pool::{self, Pool};
use pontoon_objects::pools;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const FAMILIES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    IpAddr::V6(Ipv6Addr::UNSPECIFIED),
];

/// The pools, and who has their addresses.
pub(super) struct Stock<'a> {
    pools: &'a BTreeMap<String, Pool>,
    holders: BTreeMap<IpAddr, String>,
    /// Addresses that a service names. Others do not get them by chance.
    asked: BTreeSet<IpAddr>,
}

impl<'a> Stock<'a> {
    pub(super) fn new(pools: &'a BTreeMap<String, Pool>) -> Self {
        Self {
            pools,
            holders: BTreeMap::new(),
            asked: BTreeSet::new(),
        }
    }

    /// Notes who has an address, unless somebody has it already.
    pub(super) fn note(&mut self, address: &str, holder: &str) {
        if let Some(address) = address
            .parse()
            .ok()
            .filter(|address| self.pool_of(*address).is_some())
        {
            self.holders
                .entry(address)
                .or_insert_with(|| holder.to_owned());
        }
    }

    /// Notes what a service has and asks for.
    pub(super) fn note_service(&mut self, service: &Balancer, name: &str) {
        service
            .addresses()
            .for_each(|address| self.note(address, name));
        self.asked.extend(service.asked().ok().flatten());
    }

    fn pool_of(&self, address: IpAddr) -> Option<&'a str> {
        let found = self
            .pools
            .iter()
            .find(|(_, pool)| pool.ranges.contains(address));
        found.map(|(name, _)| name.as_str())
    }

    /// The addresses of a service, or why it gets none. `None` when it uses no pool.
    pub(super) fn give(
        &mut self,
        service: &Balancer,
        name: &str,
    ) -> Result<Option<Vec<String>>, String> {
        let asked = service.asked()?;
        let Some(chosen) = pools::chosen(self.pools, &service.json) else {
            return Ok(None);
        };
        let source = format!("ConfigMap {}/{}", pool::NAMESPACE, pool::NAME);
        let Some(Pool { ranges, .. }) = self.pools.get(chosen) else {
            return Err(format!("there is no pool {chosen:.63}: add it to {source}"));
        };
        if service.is_gateway() && service.restricts_clients() {
            return Err(
                "the gateway's address cannot restrict clients: remove loadBalancerSourceRanges"
                    .into(),
            );
        }
        if let Some(address) = asked {
            if !ranges.contains(address) {
                return Err(format!("loadBalancerIP {address} is not in pool {chosen}"));
            }
            if address.is_ipv6() && !service.is_gateway() {
                return Err(format!(
                    "loadBalancerIP {address} cannot lead to pods: they have IPv4 only"
                ));
            }
            if let Some(holder) = self.holders.get(&address).filter(|holder| *holder != name) {
                return Err(format!("loadBalancerIP {address} belongs to {holder}"));
            }
        }
        let is_own = |address: &IpAddr| {
            self.holders
                .get(address)
                .is_some_and(|holder| holder == name)
        };
        let is_free =
            |address: &IpAddr| !self.holders.contains_key(address) && !self.asked.contains(address);
        let families = FAMILIES
            .into_iter()
            .filter(|family| family.is_ipv4() || service.is_gateway());
        let mut given: Vec<IpAddr> = families
            .filter_map(|family| {
                let had = service
                    .addresses()
                    .filter_map(|address| address.parse().ok())
                    .filter(is_own);
                let fits = |address: &IpAddr| {
                    address.is_ipv4() == family.is_ipv4() && ranges.contains(*address)
                };
                asked
                    .into_iter()
                    .chain(had)
                    .find(fits)
                    .or_else(|| ranges.addresses(family).find(is_free))
            })
            .collect();
        if given.is_empty() {
            return Err(format!(
                "pool {chosen} has no free IPv4 address: add some to {source}, or delete a service"
            ));
        }
        given.retain(|address| is_own(address) || self.holders.len() < POOL_ADDRESSES);
        if given.is_empty() {
            return Err(format!(
                "the pools give at most {POOL_ADDRESSES} addresses: delete a service"
            ));
        }
        self.holders
            .extend(given.iter().map(|address| (*address, name.to_owned())));
        Ok(Some(given.iter().map(IpAddr::to_string).collect()))
    }
}
