//! The networks of services: who may reach whom.

use super::{Draft, PROJECT_LABEL, Renderer, external, keys::unenforced, traefik};
use crate::node::{Node, Result};
use crate::units::{digest, label};
use pontoon_types::internal::container_dns::{
    ALL_PROJECTS, NETWORK_PREFIX, SPELLING_PREFIX, THIS_NAMESPACE,
};
use serde_json::{Value, json};

impl<'a> Renderer<'a> {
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
                draft.pod.host_network = Some(true);
                draft.holds_node_ports = true;
                return Ok(());
            }
            _ if mode.starts_with("service:") => self.join_network_of(draft)?,
            _ => {
                return service.need("network_mode")?.refuse(format!(
                    "network_mode {mode} is not supported: name a service of this project with service:NAME"
                ));
            }
        };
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
        let mut aliases = Vec::new();
        for (name, node) in joined {
            let network = match self.used("networks", name, node) {
                Err(_) if name == "default" => &plain,
                found => found?,
            };
            is_internal &= network.flag("internal")?;
            self.check_network(network)?;
            for known_as in self.join(draft, name, network, &mut peers)? {
                aliases.extend(
                    node.items("aliases")
                        .iter()
                        .map(|it| (it, known_as.clone())),
                );
            }
            if name == "default" && !network.flag("internal")? {
                let others = json!({"key": PROJECT_LABEL, "operator": "DoesNotExist"});
                peers.push(json!({"podSelector": {"matchExpressions": [others]}}));
            }
        }
        self.name_pod(draft, &aliases)?;
        let system = |key: &str, name: &str| {
            json!([{
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}},
                "podSelector": {"matchLabels": {key: name}},
            }])
        };
        let mut ingress = vec![json!({"from": peers})];
        if !is_internal
            || draft.service.get("x-pontoon.host").is_some()
            || (self.model.root.flag(traefik::OPTION)? && traefik::has_router(draft.service))
        {
            ingress.push(json!({"from": system("app.kubernetes.io/name", "pontoon-gateway")}));
        }
        if is_internal {
            if let Some(ports) = draft.service.get("ports") {
                self.warn(ports, "ports stay closed to other machines, because all networks of the service are internal");
            }
            let egress = json!([{"to": peers}, {"to": system("k8s-app", "kube-dns")}]);
            return Ok(
                json!({"policyTypes": ["Ingress", "Egress"], "ingress": ingress, "egress": egress}),
            );
        }
        if !draft.open_ports.is_empty() {
            ingress.push(json!({"ports": draft.open_ports}));
        }
        Ok(json!({"policyTypes": ["Ingress"], "ingress": ingress}))
    }

    fn check_network(&mut self, network: &Node) -> Result<()> {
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
        Ok(())
    }

    /// Marks the pod as a member of a network, and adds the peers that select all members. Returns
    /// the network's names in those labels.
    fn join(
        &self,
        draft: &mut Draft<'_>,
        key: &str,
        network: &Node,
        peers: &mut Vec<Value>,
    ) -> Result<Vec<String>> {
        let named = network.get("external.name").or(network.get("name"));
        let named = named.and_then(Node::scalar).filter(|it| !it.is_empty());
        if let Some(written) = named.or(external(key, network)?.and(Some(key))) {
            let name = join_shared(draft, written, network)?;
            // Admission gives the second scope to those who may not leave their namespace.
            for scope in [ALL_PROJECTS, THIS_NAMESPACE] {
                peers.push(shared_members(written, scope));
            }
            // Members of earlier releases have no spelling.
            let mut earlier = members(&name, ALL_PROJECTS);
            earlier["podSelector"]["matchExpressions"] =
                json!([{"key": format!("{SPELLING_PREFIX}{name}"), "operator": "DoesNotExist"}]);
            peers.push(earlier);
            return Ok(vec![name]);
        }
        let own = label(key);
        draft.labels[format!("{NETWORK_PREFIX}{own}")] = json!(self.model.name);
        peers.push(members(&own, &self.model.name));
        let mut names = vec![own];
        // Others join it as `PROJECT_KEY`. In another namespace, a project's name is not unique.
        if !self.is_guest {
            let written = format!("{}_{key}", self.model.docker_name);
            let name = join_shared(draft, &written, network)?;
            if self.stays_in_namespace(draft, &name) {
                draft.labels[format!("{NETWORK_PREFIX}{name}")] = json!(THIS_NAMESPACE);
            }
            names.push(name);
            peers.push(shared_members(&written, ALL_PROJECTS));
        }
        Ok(names)
    }

    /// Admission would confine the network of an account with rights in one namespace. A service keeps
    /// that, so that it does not restart when that account and an administrator take turns.
    fn stays_in_namespace(&self, draft: &Draft<'_>, network: &str) -> bool {
        let stored = self.target.stored.services.get(&draft.name);
        let scope = stored.and_then(|it| it.networks.get(network));
        !self.target.shares_networks
            && scope.map_or(self.target.omits_namespace, |it| it == THIS_NAMESPACE)
    }
}

/// Returns the network's name in the labels.
fn join_shared(draft: &mut Draft<'_>, written: &str, network: &Node) -> Result<String> {
    let (name, spelling) = (label(written), json!(digest(written)));
    let mark = format!("{SPELLING_PREFIX}{name}");
    if draft.labels.get(&mark).is_some_and(|it| *it != spelling) {
        return network.refuse(format!(
            "two networks of {} have the DNS label {name}; rename one",
            draft.key
        ));
    }
    draft.labels[mark] = spelling;
    draft.labels[format!("{NETWORK_PREFIX}{name}")] = json!(ALL_PROJECTS);
    Ok(name)
}

fn shared_members(written: &str, scope: &str) -> Value {
    let name = label(written);
    let mut peer = members(&name, scope);
    peer["podSelector"]["matchLabels"][format!("{SPELLING_PREFIX}{name}")] = json!(digest(written));
    peer
}

fn members(network: &str, scope: &str) -> Value {
    let mark = format!("{NETWORK_PREFIX}{network}");
    let mut peer = json!({"podSelector": {"matchLabels": {mark: scope}}});
    if scope == ALL_PROJECTS {
        peer["namespaceSelector"] = json!({});
    }
    peer
}
