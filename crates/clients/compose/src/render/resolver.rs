//! `dns`, `dns_search`, `dns_opt` and `extra_hosts`.

use super::{Draft, Renderer, names::annotation, push};
use crate::node::{Node, Result};
use k8s_openapi::api::core::v1::{HostAlias, PodDNSConfigOption};
use pontoon_types::internal::container_dns::{NODE_ALIASES, SERVERS, SERVERS_COUNT, is_server};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

const EMBEDDED_SERVER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));

impl Renderer<'_> {
    pub(super) fn resolver(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        let servers = self.dns_servers(service)?;
        match (servers.is_empty(), service.word("network_mode")?) {
            (true, "host") => draft.pod.dns_policy = Some("ClusterFirstWithHostNet".into()),
            (true, _) => {}
            (false, "host") => {
                draft.pod.dns_policy = Some("None".into());
                draft.pod.dns_config.get_or_insert_default().nameservers = Some(servers);
            }
            (false, _) => draft.annotations[SERVERS] = annotation(SERVERS, service, servers)?,
        }
        for domain in service.words("dns_search")? {
            if !matches!(domain, "" | ".") {
                let config = draft.pod.dns_config.get_or_insert_default();
                push(&mut config.searches, domain.to_lowercase());
            }
        }
        for option in service.words("dns_opt")? {
            let pair = option.split_once(':');
            let name = Some(pair.map_or(option, |it| it.0).to_owned());
            let value = pair.map(|it| it.1.to_owned());
            let config = draft.pod.dns_config.get_or_insert_default();
            push(&mut config.options, PodDNSConfigOption { name, value });
        }
        self.extra_hosts(draft)
    }

    fn dns_servers(&mut self, service: &Node) -> Result<Vec<String>> {
        let mut servers = Vec::new();
        for node in service.items("dns") {
            let text = node.text()?;
            let why = match text.parse::<IpAddr>() {
                Err(_) if text.is_empty() => continue,
                Err(_) => return node.refuse(format!("{text:?} is not an IP address")),
                Ok(it) if it == EMBEDDED_SERVER => continue,
                Ok(it) if !is_server(it) => "it is link-local or not unicast",
                Ok(IpAddr::V6(_)) if service.word("network_mode")? != "host" => "pods have no IPv6",
                Ok(_) if self.index.fixed_addresses.contains(text) => {
                    "services have no fixed addresses; publish its port 53, and give the node's address"
                }
                Ok(_) if servers.len() == SERVERS_COUNT => "only the first three are asked",
                Ok(it) => {
                    servers.push(it.to_string());
                    continue;
                }
            };
            self.warn(node, format!("the DNS server {text} is ignored: {why}"));
        }
        Ok(servers)
    }

    fn extra_hosts(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let (mut hosts, mut of_node) = (BTreeMap::<IpAddr, Vec<String>>::new(), BTreeSet::new());
        for entry in draft.service.items("extra_hosts") {
            let (host, address) = entry.text()?.split_once(['=', ':']).unwrap_or_default();
            match address.trim_matches(['[', ']', ' ']).parse() {
                Ok(address) => hosts.entry(address).or_default().push(host.to_lowercase()),
                Err(_) if address.trim() == "host-gateway" => {
                    of_node.extend(self.dns_name(host, entry))
                }
                Err(_) => return entry.refuse("an entry of extra_hosts is HOST=ADDRESS"),
            }
        }
        for (address, names) in hosts {
            let (ip, hostnames) = (address.to_string(), Some(names));
            push(&mut draft.pod.host_aliases, HostAlias { ip, hostnames });
        }
        if !of_node.is_empty() {
            draft.annotations[NODE_ALIASES] = annotation(NODE_ALIASES, draft.service, of_node)?;
        }
        Ok(())
    }
}
