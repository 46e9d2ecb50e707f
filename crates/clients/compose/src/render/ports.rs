//! How a service is reached from outside: `ports`, and the host of `x-pontoon`.

use super::{Draft, Renderer, push};
use crate::budget::{MAP_BYTES, NODE_BYTES};
use crate::long_form::port_range;
use crate::node::{Node, Result};
use crate::object::annotate;
use k8s_openapi::api::core::v1::ContainerPort;
use pontoon_types::internal::suggest;
use pontoon_types::internal::traffic::{EVERY_NODE, PREFER_READY};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU16;

/// A mail server relays for private addresses, and a client through another node would have one.
const SMTP_PORTS: [u16; 3] = [25, 465, 587];

/// By protocol, number and address.
pub(super) type Published<'a> = BTreeMap<String, BTreeMap<(u16, Option<IpAddr>), Port<'a>>>;

#[derive(Clone)]
pub(super) struct Port<'a> {
    node: &'a Node,
    service: &'a str,
    /// `None` means all addresses.
    address: Option<IpAddr>,
    /// Zero means any free port.
    published: u16,
    target: NonZeroU16,
    protocol: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServicePort {
    name: String,
    port: u16,
    target_port: u16,
    protocol: String,
}

impl<'a> Renderer<'a> {
    pub(super) fn ports(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        self.ingress(draft)?;
        let (mut fixed, mut chosen) = (Vec::new(), Vec::new());
        for node in draft.service.items("ports") {
            if matches!(draft.service.word("network_mode")?, "host" | "none") {
                self.warn(node, "ports are ignored with this network_mode");
                break;
            }
            let Some(port) = self.reserve(draft.key, node)? else {
                continue;
            };
            if self.yields_to_gateway(draft, &port)? {
                continue;
            }
            let Port {
                address,
                published,
                target,
                protocol,
                ..
            } = port;
            let entry = |number: u16| ServicePort {
                name: format!("{}-{number}", protocol.to_lowercase()),
                port: number,
                target_port: target.get(),
                protocol: protocol.clone(),
            };
            if address.is_some_and(|it| it.is_ipv6() || published == 0) {
                self.warn(node, "the port is not published: one address needs IPv4 and a fixed port; use pontoon port-forward");
                continue;
            } else if published == 0 {
                chosen.push(entry(target.get()));
            } else if address.is_some() || node.word("mode")? == "host" {
                let entry = ContainerPort {
                    container_port: target.get().into(),
                    host_ip: address.map(|it| it.to_string()),
                    host_port: Some(published.into()),
                    name: None,
                    protocol: Some(protocol.clone()),
                };
                let mut place = format!("port {published}");
                if let Some(address) = address {
                    self.tie_to_address(draft, node, address)?;
                    place = format!("{address}:{published}");
                }
                push(&mut draft.container.ports, entry);
                draft.holds_node_ports = true;
                self.out
                    .addresses
                    .push(format!("{} answers at {place} of its node.", draft.key));
            } else {
                fixed.push(entry(published));
                self.out
                    .ports
                    .insert((protocol.clone(), published.into()), node.at.clone());
            }
            if !address.is_some_and(|it| it.is_loopback()) {
                draft
                    .open_ports
                    .push(json!({"port": target, "protocol": protocol}));
            }
        }
        let balancer = json!({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false});
        for (suffix, ports, mut spec) in [
            ("ports", fixed, balancer),
            ("any-port", chosen, json!({"type": "NodePort"})),
        ] {
            let Some(first) = ports.first().map(|it| it.port) else {
                continue;
            };
            let is_mail = ports
                .iter()
                .any(|it| SMTP_PORTS.contains(&it.port) || SMTP_PORTS.contains(&it.target_port));
            if is_mail && self.target.only_node.is_none() {
                self.out.addresses.push(format!("{} has an SMTP port, so it answers only on its own nodes, where it sees its clients' addresses.", draft.key));
            }
            spec["ports"] = json!(ports);
            spec["externalTrafficPolicy"] = json!(if is_mail { "Local" } else { "Cluster" });
            let name = self.entrance(draft, suffix, spec)?;
            let service = suggest!("-n {} service/{}", self.namespace, name);
            let get = suggest!("pontoon get").followed_by(&service);
            let forward = suggest!("pontoon port-forward").followed_by(&service);
            let forward = suggest!(forward => "{}", first);
            self.out.addresses.push(format!("{} is published. Its address: {get}\n  If this machine does not reach that: {forward}", draft.key));
        }
        Ok(())
    }

    /// Keeps a service on the machine at whose address it answers.
    fn tie_to_address(
        &mut self,
        draft: &mut Draft<'_>,
        line: &Node,
        address: IpAddr,
    ) -> Result<()> {
        let (service, target) = (draft.service, self.target);
        let is_single = |key: &str| matches!(service.word(key), Ok("" | "0" | "1"));
        if draft.node().is_some()
            || service.word("deploy.mode")? == "global"
            || !(is_single("deploy.replicas") && is_single("scale"))
            || !service.items("deploy.placement.constraints").is_empty()
        {
            return Ok(());
        }
        if address.is_loopback() && draft.claims.iter().any(|it| self.is_replicated(it)) {
            let key = draft.key;
            self.warn(
                line,
                format!("the port moves with {key} and its replicated volume between nodes"),
            );
            return Ok(());
        }
        // A volume that exists has chosen the node.
        let may_move = draft.claims.is_empty() || target.claims.is_empty();
        let choices = [
            target.only_node.as_ref(),
            target
                .port_nodes
                .by_address
                .get(&address)
                .filter(|_| may_move),
            target.port_nodes.by_service.get(&draft.name),
            target.local_node.as_ref().filter(|_| may_move),
        ];
        if let Some(node) = choices.into_iter().flatten().next() {
            draft.pin(node);
        } else if draft.claims.is_empty() && !target.port_nodes.by_address.is_empty() {
            self.warn(line, format!("the port moves with {} between nodes; apply on its node, or name that in deploy.placement.constraints", draft.key));
        }
        Ok(())
    }

    /// Reads a port, and takes the first free one of its range. `None` if the service has it already.
    fn reserve(&mut self, service: &'a str, node: &'a Node) -> Result<Option<Port<'a>>> {
        let address = match node.word("host_ip")? {
            "" | "0.0.0.0" | "::" => None,
            text => Some(
                text.parse()
                    .or_else(|_| node.refuse(format!("{text:?} is not an IP address")))?,
            ),
        };
        let range = match node.word("published")? {
            "" => 0..=0,
            text => {
                port_range(text).ok_or_else(|| node.at.says(format!("{text:?} is not a port")))?
            }
        };
        let (target, protocol) = (
            node.need("target")?.number()?,
            node.word("protocol")?.to_uppercase(),
        );
        if !matches!(&*protocol, "TCP" | "UDP" | "SCTP") {
            return node.refuse(format!("{protocol:?} is not TCP, UDP or SCTP"));
        }
        let taken = self.published.entry(protocol.clone()).or_default();
        for published in range.clone() {
            self.budget.pay(&node.at, NODE_BYTES)?;
            // A port for all addresses sorts first among those of its number.
            let first = taken.range((published, None)..).next().map(|it| it.1);
            let meets =
                |it: &&Port<'_>| it.published == published && it.address.and(address).is_none();
            let holder = first.filter(meets).or(taken.get(&(published, address)));
            match holder.filter(|_| published != 0) {
                Some(it) if (it.service, it.target, it.address) == (service, target, address) => {
                    break;
                }
                Some(_) if published < *range.end() => {}
                Some(it) => {
                    return node.refuse(format!(
                        "{service} publishes port {published}, which {} has at {}:{}",
                        it.service, it.node.at.file, it.node.at.line
                    ));
                }
                None => {
                    let port = Port {
                        node,
                        service,
                        address,
                        published,
                        target,
                        protocol,
                    };
                    taken.insert((published, address), port.clone());
                    return Ok(Some(port));
                }
            }
        }
        Ok(None)
    }

    fn yields_to_gateway(&mut self, draft: &Draft<'_>, port: &Port<'_>) -> Result<bool> {
        let Port {
            node, published, ..
        } = *port;
        if port.protocol != "TCP" || port.address.is_some_and(|it| it.is_loopback()) {
            return Ok(false);
        }
        if matches!(published, 22 | 10250) && port.address.is_none() && node.word("mode")? != "host"
        {
            return node.refuse(format!(
                "port {published} belongs to the nodes themselves; publish another"
            ));
        }
        if !matches!(published, 80 | 443) {
            return Ok(false);
        }
        if draft.service.get("x-pontoon.host").is_some() {
            return Ok(true);
        }
        if let Some(other) = self.index.first_with_host {
            return node.refuse(format!("the gateway needs port {published} for the host of {other}; give {} a host too, or another port", draft.key));
        }
        self.warn(node, format!("port {published} is taken from the gateway, which only an administrator may do; x-pontoon: {{host: NAME}} shares it, and gives HTTPS"));
        self.out.gateway_port = Some(node.at.clone());
        Ok(false)
    }

    /// Such a service binds its ports itself. If none is known, it may bind any.
    pub(super) fn warn_of_host_networks(&mut self, drafts: &[Draft<'_>]) -> Result<()> {
        for draft in drafts.iter().filter(|it| it.pod.host_network == Some(true)) {
            let mut ports = named_ports(draft.service);
            ports.extend(image_ports(draft));
            if ports.is_empty() || ports.contains(&80) || ports.contains(&443) {
                self.warn(draft.service.need("network_mode")?, format!("if {} listens on port 80 or 443, it conflicts with the gateway once the cluster has an Ingress or a Gateway; x-pontoon: {{host: NAME}} in place of network_mode shares those ports", draft.key));
            }
        }
        Ok(())
    }

    /// A Service for clients outside. It selects by a label of its own, so it leads nowhere once the
    /// file stops asking for it, also when it is not pruned.
    pub(super) fn entrance(
        &mut self,
        draft: &mut Draft<'_>,
        suffix: &str,
        mut spec: Value,
    ) -> Result<String> {
        let (name, mark) = (
            format!("{}-{suffix}", draft.name),
            format!("compose.pontoon/{suffix}"),
        );
        let mut selector = self.selector(&draft.name);
        selector[&mark] = json!("true");
        draft.labels[&mark] = json!("true");
        spec["selector"] = selector;
        let mut object = json!({"spec": spec});
        if spec.get("externalTrafficPolicy").is_some() {
            annotate(&mut object, EVERY_NODE, "true");
        }
        // The request that wakes a service must wait until it is ready.
        if draft.service.get("x-pontoon.sleep-after").is_none() {
            object["spec"]["publishNotReadyAddresses"] = json!(true);
            annotate(&mut object, PREFER_READY, "true");
        }
        self.add_for(draft.key, draft.service, "Service", &name, object)?;
        Ok(name)
    }

    fn ingress(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let Some(own) = draft.service.get("x-pontoon") else {
            return Ok(());
        };
        let (line, hosts) = (own.need("host")?, own.words("host")?);
        let is_label = |it: &str| {
            !it.is_empty()
                && it
                    .bytes()
                    .all(|c| matches!(c, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        for host in &hosts {
            if !host.trim_start_matches("*.").split('.').all(is_label) {
                return line.refuse(format!(
                    "{host:?} is not a host name in lower case, such as shop.example.com"
                ));
            }
            let mut services = self.index.hosts.get(*host).into_iter().flatten();
            if let Some(other) = services.find(|it| **it != draft.key) {
                return line.refuse(format!("{host} is also the host of {other}"));
            }
        }
        self.budget.pay(&line.at, hosts.len() * 6 * MAP_BYTES)?;
        let port = http_port(draft, own)?;
        let name = self.entrance(
            draft,
            "http",
            json!({"ports": [{"name": "http", "port": port}]}),
        )?;
        let backend = json!({"service": {"name": name, "port": {"number": port}}});
        let http = json!({"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]});
        let rules = Value::from_iter(hosts.iter().map(|host| json!({"host": host, "http": http})));
        let (mut ingress, mut scheme) = (json!({"spec": {"rules": rules}}), "http");
        let authority = own.get("authority").map_or(Ok("default"), Node::text)?;
        if authority != "none" {
            annotate(&mut ingress, "acme.pontoon/authority", authority);
            ingress["spec"]["tls"] =
                json!([{"hosts": hosts, "secretName": format!("{}-tls", draft.name)}]);
            scheme = "https";
        }
        self.out.addresses.extend(
            hosts
                .iter()
                .map(|host| format!("{} answers at {scheme}://{host}", draft.key)),
        );
        self.add_for(draft.key, line, "Ingress", &draft.name, ingress)
    }
}

/// The container's TCP ports in `ports` and `expose`.
fn named_ports(service: &Node) -> BTreeSet<u16> {
    let tcp = service
        .items("ports")
        .iter()
        .filter(|it| it.word("protocol") == Ok("tcp"));
    tcp.filter_map(|it| it.get("target"))
        .chain(service.items("expose"))
        .filter_map(|it| it.scalar()?.trim_end_matches("/tcp").parse().ok())
        .collect()
}

/// The TCP ports of the image's EXPOSE.
fn image_ports(draft: &Draft<'_>) -> BTreeSet<u16> {
    let exposed = draft.image.into_iter().flat_map(|it| &it.exposed_ports);
    exposed.filter(|it| it.1 == "TCP").map(|it| it.0).collect()
}

/// The file's ports count before those of the image's EXPOSE.
pub(super) fn http_port(draft: &Draft<'_>, own: &Node) -> Result<u16> {
    if let Some(port) = own.get("port") {
        return port.number().map(NonZeroU16::get);
    }
    let mut ports = named_ports(draft.service);
    if ports.is_empty() {
        ports = image_ports(draft);
    }
    match ports.first() {
        Some(only) if ports.len() == 1 => Ok(*only),
        Some(_) if !ports.contains(&80) => own
            .refuse("the service has several ports; name the one for HTTP with port: in x-pontoon"),
        _ => Ok(80),
    }
}
