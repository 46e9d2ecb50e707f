//! How services find each other, and who may reach whom.

use super::{Draft, PROJECT_LABEL, Renderer, external, keys::unenforced, push};
use crate::budget::NODE_BYTES;
use crate::node::{Node, Result};
use crate::units::label;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;

impl<'a> Renderer<'a> {
    /// A headless Service leads to the pod itself, and so to all its ports.
    pub(super) fn names(&mut self, drafts: &[Draft<'a>]) -> Result<()> {
        // A Service without pods counts as a fault.
        let tasks = BTreeSet::from_iter(
            drafts
                .iter()
                .filter(|it| self.must_end(it))
                .map(|it| it.key),
        );
        let mut names = Vec::from_iter(drafts.iter().map(|it| (it.key, it.key, it.service)));
        for Draft { key, service, .. } in drafts {
            let aliases = service
                .entries("networks")
                .flat_map(|it| it.1.items("aliases"));
            for alias in aliases
                .chain(service.get("container_name"))
                .chain(service.get("hostname"))
            {
                names.push((alias.text()?, key, alias));
            }
            for link in service.items("links") {
                names.extend(
                    link.text()?
                        .split_once(':')
                        .map(|(other, alias)| (alias, other, link)),
                );
            }
        }
        for (written, key, node) in names
            .into_iter()
            .filter(|it| !it.0.is_empty() && !tasks.contains(&it.1))
        {
            self.budget.pay(&node.at, NODE_BYTES)?;
            let name = label(written);
            // The name server reads `_` as `-`.
            if name != written.to_lowercase().replace('_', "-") {
                self.warn(
                    node,
                    format!("other services cannot resolve {written}; they can use {name}"),
                );
            }
            let spec = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": self.selector(&label(key))});
            match self.add_for(key, node, "Service", &name, json!({"spec": spec})) {
                Err(_) if written != key => self.warn(
                    node,
                    format!("the name {written} leads to another service, and not to {key}"),
                ),
                added => added?,
            }
        }
        Ok(())
    }

    pub(super) fn networks(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        let service = draft.service;
        self.resolver(draft)?;
        let mode = service.word("network_mode")?;
        if !mode.is_empty() && service.entries("networks").next().is_some() {
            return service
                .need("network_mode")?
                .refuse("network_mode and networks exclude each other");
        }
        let mut spec = match mode {
            "" | "bridge" | "default" => self.policy(draft)?,
            "none" => json!({"policyTypes": ["Ingress", "Egress"]}),
            "host" => {
                draft.pod["hostNetwork"] = json!(true);
                draft.pod["dnsPolicy"] = json!("ClusterFirstWithHostNet");
                draft.holds_node_ports = true;
                return Ok(());
            }
            _ => {
                return service.need("network_mode")?.refuse(format!(
                    "network_mode {mode} is not supported: each service has its own network"
                ));
            }
        };
        match service.word("hostname")? {
            "" => {}
            name if name == label(name) => draft.pod["hostname"] = json!(name),
            name => {
                self.budget.pay(&service.at, name.len() * NODE_BYTES)?;
                draft.pod["hostnameOverride"] =
                    json!(Vec::from_iter(name.split('.').map(label)).join("."))
            }
        }
        spec["podSelector"] = json!({"matchLabels": self.selector(&draft.name)});
        self.add_for(
            draft.key,
            service,
            "NetworkPolicy",
            &draft.name,
            json!({"spec": spec}),
        )
    }

    fn policy(&mut self, draft: &mut Draft<'a>) -> Result<Value> {
        let mut joined = Vec::from_iter(
            draft
                .service
                .entries("networks")
                .map(|(name, it)| (name.as_str(), it)),
        );
        if joined.is_empty() {
            joined.push(("default", draft.service));
        }
        let (mut peers, mut is_internal, plain) = (Vec::new(), true, draft.service.at.fields(&[]));
        for (name, node) in joined {
            let network = match self.used("networks", name, node) {
                Err(_) if name == "default" => &plain,
                found => found?,
            };
            is_internal &= network.flag("internal")?;
            peers.push(self.join(draft, name, network)?);
            if name == "default" && !network.flag("internal")? {
                let others = json!({"key": PROJECT_LABEL, "operator": "DoesNotExist"});
                peers.push(json!({"podSelector": {"matchExpressions": [others]}}));
            }
        }
        let system = |key: &str, name: &str| {
            json!([{
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}},
                "podSelector": {"matchLabels": {key: name}},
            }])
        };
        let mut spec = json!({"policyTypes": ["Ingress"], "ingress": [{"from": peers}]});
        if !is_internal || draft.service.get("x-pontoon.host").is_some() {
            push(
                &mut spec["ingress"],
                json!({"from": system("app.kubernetes.io/name", "pontoon-gateway")}),
            );
        }
        if is_internal {
            push(&mut spec["policyTypes"], json!("Egress"));
            spec["egress"] = json!([{"to": peers}, {"to": system("k8s-app", "kube-dns")}]);
            if let Some(ports) = draft.service.get("ports") {
                self.warn(ports, "ports stay closed to other machines, because all networks of the service are internal");
            }
        } else if !draft.open_ports.is_empty() {
            push(&mut spec["ingress"], json!({"ports": draft.open_ports}));
        }
        Ok(spec)
    }

    /// Marks the pod as a member of a network, and gives the peer that selects all members.
    fn join(&mut self, draft: &mut Draft<'_>, key: &str, network: &Node) -> Result<Value> {
        if !matches!(network.word("driver")?, "" | "bridge" | "overlay") {
            self.warn(
                network.need("driver")?,
                "the driver of a network is ignored",
            );
        }
        for (option, value) in network.entries("driver_opts") {
            match (option.rsplit('.').next(), value.scalar()) {
                (Some("encrypted" | "host_binding_ipv4"), _)
                | (Some("enable_icc" | "enable_ip_masquerade"), Some("false")) => {
                    return unenforced(value, option);
                }
                _ => self.warn(
                    value,
                    format!("{option} has no counterpart, and is ignored"),
                ),
            }
        }
        let outside = external(key, network)?;
        if outside.is_some() {
            self.warn(network, format!("in the external network {key}, services of other projects are named SERVICE.NAMESPACE"));
        }
        let shared = outside.or(network.get("name").and_then(Node::scalar).map(label));
        let (mut peer, name, scope) = match shared {
            Some(name) => (json!({"namespaceSelector": {}}), name, "all.projects"),
            None => (json!({}), label(key), &*self.model.name),
        };
        let mark = format!("network.compose.pontoon/{name}");
        draft.labels[&mark] = json!(scope);
        peer["podSelector"] = json!({"matchLabels": {mark: scope}});
        Ok(peer)
    }

    fn resolver(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        if let Some(dns) = service.get("dns") {
            self.warn(
                dns,
                "dns is ignored: the cluster's name server asks those of the node",
            );
        }
        for domain in service.words("dns_search")? {
            push(&mut draft.pod["dnsConfig"]["searches"], json!(domain));
        }
        for option in service.words("dns_opt")? {
            let option = option.split_once(':').map_or(
                json!({"name": option}),
                |(name, value)| json!({"name": name, "value": value}),
            );
            push(&mut draft.pod["dnsConfig"]["options"], option);
        }
        let mut hosts = std::collections::BTreeMap::<IpAddr, Vec<String>>::new();
        for entry in service.items("extra_hosts") {
            let (host, address) = entry.text()?.split_once(['=', ':']).unwrap_or_default();
            match address.trim_matches(['[', ']', ' ']).parse() {
                Ok(address) => hosts.entry(address).or_default().push(host.to_lowercase()),
                Err(_) if address == "host-gateway" => self.warn(
                    entry,
                    "extra_hosts ignores host-gateway; give the node's address",
                ),
                Err(_) => return entry.refuse("an entry of extra_hosts is HOST=ADDRESS"),
            }
        }
        for (address, names) in hosts {
            push(
                &mut draft.pod["hostAliases"],
                json!({"ip": address, "hostnames": names}),
            );
        }
        Ok(())
    }
}
