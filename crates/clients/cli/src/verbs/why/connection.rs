//! `why --to` and `--from`: which network policies allow or stop a connection.

mod shared_network;

use super::report::ConnectionReport;
use crate::{arguments, error::CliError};
use k8s_openapi::api::core::v1::{Namespace, Pod, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_diagnosis::{fields, internal::Traffic};
use pontoon_operations::internal::{Found, OperationError, Session, pods};
use pontoon_policy::{
    Connection, Direction, End, Endpoint, GATEWAY_LABEL, Labels, Policy, Protocol,
    SYSTEM_NAMESPACE, Verdict, dns_advice, judge,
};
use pontoon_types::internal::traffic::NETWORK_OF;
use serde_json::Value;
use shared_network::SharedNetwork;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

/// The name server's address is this far behind that of the service `kubernetes`.
const DNS_AFTER_API: u32 = 9;

/// The other end of a connection.
#[derive(Debug, Default, clap::Args)]
pub struct ConnectionArgs {
    /// Name the network policies that allow or stop connections to this peer: POD, TYPE/NAME, NAMESPACE/TYPE/NAME or an IP address.
    #[arg(long, value_name = "PEER", group = "peer")]
    to: Option<String>,
    /// The same for connections from this peer. `gateway` is the built-in HTTP gateway.
    #[arg(long, value_name = "PEER", group = "peer")]
    from: Option<String>,
    /// The port of the connection, such as 80 or 53/udp. Without it, all ports that the destination declares.
    #[arg(long, requires = "peer", value_parser = port)]
    port: Option<(Protocol, u16)>,
}

/// A pod or another end, and how it is called.
struct Party {
    title: String,
    end: End,
    /// The address of the pod's node.
    node: Option<Ipv4Addr>,
    /// The pod itself, which declares the ports. `end` is the pod that owns its network.
    pod: Option<Endpoint>,
    /// The pods that have joined that network.
    joined: Vec<End>,
    /// Whether it is an IPv6 address, which `end` cannot hold.
    is_ipv6: bool,
}

#[derive(Default)]
struct Side {
    /// One for each set of labels.
    parties: Vec<Party>,
    policies: Vec<Policy>,
    service: Option<Box<Service>>,
}

fn port(text: &str) -> Result<(Protocol, u16), &'static str> {
    let (number, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let number = number.parse().ok().filter(|number| *number > 0);
    Protocol::parse(protocol)
        .zip(number)
        .ok_or("give a number from 1 to 65535, and optionally /tcp, /udp or /sctp")
}

/// Takes the TCP port off `ADDRESS:PORT`.
fn split_port(peer: &str) -> (String, Option<(Protocol, u16)>) {
    match peer.parse::<SocketAddr>() {
        Ok(it) if it.port() > 0 => (it.ip().to_string(), Some((Protocol::Tcp, it.port()))),
        _ => (peer.to_owned(), None),
    }
}

impl ConnectionArgs {
    pub(super) fn is_asked(&self) -> bool {
        self.to.is_some() || self.from.is_some()
    }

    /// The answer, if a connection is asked about.
    pub(super) async fn explain(
        &self,
        session: &Session,
        found: &Found,
    ) -> Result<Option<Vec<ConnectionReport>>, CliError> {
        let Some(peer) = self.to.as_ref().or(self.from.as_ref()) else {
            return Ok(None);
        };
        let (peer, peer_port) = split_port(peer);
        // Policies ignore the port of a source.
        let asked = self.port.or(peer_port.filter(|_| self.to.is_some()));
        let (own, peer) = (
            Side::of(session, found).await?,
            Side::named(session, &peer).await?,
        );
        let (source, destination) = if self.to.is_some() {
            (own, peer)
        } else {
            (peer, own)
        };
        let mut reports = Vec::new();
        for to in &destination.parties {
            for port in destination.ports(to, asked) {
                for from in &source.parties {
                    let (from, to) = ((from, &*source.policies), (to, &*destination.policies));
                    reports.push(report(from, to, port));
                }
            }
        }
        if reports.is_empty() {
            return Err(CliError::usage(match destination.service {
                Some(_) => "the service has no such port, or its pods lack the target port",
                None => "the destination declares no port: name one with --port",
            }));
        }
        Ok(Some(reports))
    }
}

impl Party {
    /// `labels` are those of the pod's namespace.
    fn of(
        pod: Pod,
        endpoint: Option<Endpoint>,
        network: Option<SharedNetwork>,
        labels: &Labels,
    ) -> Self {
        let namespace = pod.metadata.namespace.unwrap_or_default();
        let name = pod.metadata.name.unwrap_or_default();
        let node = pod
            .status
            .and_then(|it| it.host_ip?.parse::<Ipv4Addr>().ok());
        let end = |it: Endpoint| End::Pod(it, labels.clone());
        let host = End::Address(node.unwrap_or(Ipv4Addr::UNSPECIFIED));
        let mut party = Self {
            title: format!("pod {namespace}/{name}"),
            end: endpoint.clone().map_or(host, end),
            node,
            pod: endpoint,
            joined: Vec::new(),
            is_ipv6: false,
        };
        if let Some(network) = network {
            if network.owner_name != name {
                party.title += &format!(" (in the network of pod {})", network.owner_name);
            }
            party.end = end(network.owner);
            party.joined = network.joined.into_iter().map(end).collect();
        }
        party
    }
}

impl Side {
    async fn named(session: &Session, text: &str) -> Result<Self, CliError> {
        let alone = |title: &str, end| Self {
            parties: vec![Party {
                title: title.to_owned(),
                end,
                node: None,
                pod: None,
                joined: Vec::new(),
                is_ipv6: false,
            }],
            ..Self::default()
        };
        if text == "gateway" {
            let system = labels_of(session, SYSTEM_NAMESPACE).await?;
            return Ok(alone(
                "the gateway",
                End::Pod(Endpoint::gateway(None), system),
            ));
        }
        if text.parse::<Ipv6Addr>().is_ok() {
            let mut side = alone(text, End::Address(Ipv4Addr::UNSPECIFIED));
            side.parties[0].is_ipv6 = true;
            return Ok(side);
        }
        if let Ok(address) = text.parse() {
            let fields = format!("status.podIP={text}");
            let holders = unless_forbidden(session.select("pods", "", "", &fields).await)?;
            return match holders.iter().find(|pod| endpoint(&pod.value).is_some()) {
                Some(pod) => Self::of(session, pod).await,
                None => Ok(alone(text, End::Address(address))),
            };
        }
        let qualified = text.split_once('/').filter(|(_, rest)| rest.contains('/'));
        let (namespace, object) = qualified.unwrap_or((&session.namespace, text));
        let (resource, name) = arguments::object(session, object).await?;
        Self::of(session, &session.get_in(&resource, namespace, &name).await?).await
    }

    async fn of(session: &Session, found: &Found) -> Result<Self, CliError> {
        let (namespace, kind) = (
            fields::namespace(&found.value),
            fields::built_in_kind(&found.value),
        );
        let mut members: Vec<(Pod, Option<Endpoint>)> = Vec::new();
        if kind == "Pod" {
            members.push((found.typed()?, endpoint(&found.value)));
        } else if let Ok(selector) = pods::selector(&found.resource, &found.value) {
            let labels = selector.to_string();
            for pod in session.select("pods", namespace, &labels, "").await? {
                members.push((pod.typed()?, endpoint(&pod.value)));
            }
        }
        members.retain(|(pod, _)| {
            let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
            !matches!(phase, Some("Succeeded" | "Failed"))
        });
        members.dedup_by_key(|(pod, _)| pod.metadata.labels.clone());
        if members.is_empty() {
            return Err(CliError::usage(format!(
                "{} {} has no pod that runs",
                found.resource.kind,
                fields::name(&found.value)
            )));
        }
        let labels = labels_of(session, namespace).await?;
        let mut parties = Vec::new();
        for (pod, endpoint) in members {
            let network = Box::pin(SharedNetwork::of(session, &pod)).await?;
            parties.push(Party::of(pod, endpoint, network, &labels));
        }
        Ok(Self {
            parties,
            policies: policies(session, namespace).await?,
            service: (kind == "Service")
                .then(|| found.typed::<Service>())
                .transpose()?
                .map(Box::new),
        })
    }

    /// The ports of a party that are meant. A service's port stands for its target port.
    fn ports(&self, party: &Party, asked: Option<(Protocol, u16)>) -> Vec<(Protocol, u16)> {
        let pod = party.pod.as_ref();
        let Some(service) = &self.service else {
            return asked.map_or_else(
                || pod.into_iter().flat_map(Endpoint::ports).collect(),
                |asked| vec![asked],
            );
        };
        let target = |port: &ServicePort| {
            let protocol = Protocol::parse(port.protocol.as_deref()?)?;
            let number = match port.target_port.as_ref()? {
                IntOrString::String(name) => pod?.port(protocol, name)?,
                IntOrString::Int(number) => u16::try_from(*number).ok()?,
            };
            asked
                .is_none_or(|asked| asked.0 == protocol && port.port == i32::from(asked.1))
                .then_some((protocol, number))
        };
        let ports = service.spec.iter().flat_map(|it| it.ports.iter().flatten());
        ports.filter_map(target).collect()
    }
}

fn report(
    source: (&Party, &[Policy]),
    destination: (&Party, &[Policy]),
    (protocol, port): (Protocol, u16),
) -> ConnectionReport {
    let (from, to) = (source.0, destination.0);
    let connection = Connection {
        from: &from.end,
        to: &to.end,
        protocol,
        port,
    };
    let mut evidence = Vec::new();
    if (from.is_ipv6 && to.pod.is_some()) || (to.is_ipv6 && from.pod.is_some()) {
        evidence.push(Traffic::OnlyIpv4);
    } else if matches!(from.end, End::Address(address) if to.node == Some(address)) {
        evidence.push(Traffic::OwnNode);
    } else {
        for ((party, policies), direction) in [
            (source, Direction::Egress),
            (destination, Direction::Ingress),
        ] {
            let (way, party) = (format!("{direction:?}"), &party.title);
            let mut verdict = judge(policies, connection, direction);
            if matches!(verdict, Verdict::Stopped(_)) {
                let aliases: Vec<Connection<'_>> = match direction {
                    Direction::Egress => to
                        .joined
                        .iter()
                        .map(|to| Connection { to, ..connection })
                        .collect(),
                    Direction::Ingress => from
                        .joined
                        .iter()
                        .map(|from| Connection { from, ..connection })
                        .collect(),
                };
                let mut others = aliases.into_iter().map(|it| judge(policies, it, direction));
                verdict = others
                    .find(|it| matches!(it, Verdict::Allowed(_)))
                    .unwrap_or(verdict);
            }
            evidence.push(match verdict {
                Verdict::Open => Traffic::unrestricted(way, party),
                Verdict::Allowed(policy) => Traffic::allowed(way, party, &policy.name),
                Verdict::Stopped(policies) => Traffic::denied(way, party, names(&policies)),
            });
        }
    }
    let is_denied = evidence
        .iter()
        .any(|it| matches!(it, Traffic::Denied { .. } | Traffic::OnlyIpv4));
    ConnectionReport {
        state: Traffic::connection(&from.title, &to.title, port, protocol.name(), !is_denied),
        evidence,
        advice: (is_denied && from.end.pod() == Some(&Endpoint::gateway(None)))
            .then(|| Traffic::allow_gateway(GATEWAY_LABEL.0, GATEWAY_LABEL.1, SYSTEM_NAMESPACE)),
    }
}

/// What policies do to a pod, or to the first pod of an object. Nothing for a user who may not read them.
pub(super) async fn isolation(session: &Session, found: &Found) -> Option<Vec<Traffic>> {
    let object = &match fields::built_in_kind(&found.value) {
        "Pod" => found.value.clone(),
        "PersistentVolumeClaim" | "PodDisruptionBudget" | "" => return None,
        _ => {
            let behind = pods::one(session, &found.resource, fields::name(&found.value));
            behind.await.ok()?.value
        }
    };
    // The policies of the pod whose network it uses apply, and not its own.
    if object["metadata"]["annotations"][NETWORK_OF].is_string() {
        return None;
    }
    let (pod, name) = (endpoint(object)?, fields::name(object));
    let policies = policies(session, &pod.namespace).await.ok()?;
    let mut limits = Vec::new();
    for direction in [Direction::Ingress, Direction::Egress] {
        let isolating: Vec<&Policy> = policies
            .iter()
            .filter(|policy| policy.isolates(&pod, direction))
            .collect();
        if isolating.is_empty() {
            continue;
        }
        let way = format!("{direction:?}");
        limits.push(Traffic::isolated(way, name, names(&isolating)));
        if direction == Direction::Egress {
            let server = name_server(session).await.ok()?;
            if !isolating.iter().any(|policy| policy.allows_dns(&server)) {
                limits.push(Traffic::dns_denied(dns_advice()));
            }
        }
    }
    Some(limits)
}

async fn name_server(session: &Session) -> Result<End, CliError> {
    let api = unless_forbidden(
        session
            .find_in(&session.builtin("services"), "default", "kubernetes")
            .await,
    )?;
    let api = api.and_then(|api| {
        let spec = api.typed::<Service>().ok()?.spec?;
        spec.cluster_ip?.parse::<Ipv4Addr>().ok()
    });
    let address = api.map(|api| Ipv4Addr::from_bits(api.to_bits().saturating_add(DNS_AFTER_API)));
    Ok(End::Pod(
        Endpoint::name_server(address),
        labels_of(session, SYSTEM_NAMESPACE).await?,
    ))
}

fn names(policies: &[&Policy]) -> Vec<String> {
    policies.iter().map(|it| it.name.clone()).collect()
}

fn endpoint(pod: &Value) -> Option<Endpoint> {
    Endpoint::of_pod(pod.to_string().as_bytes())
}

async fn policies(session: &Session, namespace: &str) -> Result<Vec<Policy>, CliError> {
    let found = session.all("networkpolicies", namespace).await?;
    Ok(found
        .iter()
        .filter_map(|policy| Policy::read(policy.value.to_string().as_bytes()))
        .collect())
}

/// For a user who may not read the namespace, only the label that every namespace has.
async fn labels_of(session: &Session, namespace: &str) -> Result<Labels, CliError> {
    let found = unless_forbidden(
        session
            .find_in(&session.builtin("namespaces"), "", namespace)
            .await,
    )?;
    let found = found.map(|it| it.typed::<Namespace>()).transpose()?;
    let labels = found.and_then(|it| {
        let labels = it.metadata.labels?.into_iter();
        Some(
            labels
                .map(|(key, value)| (key.into(), value.into()))
                .collect::<Labels>(),
        )
    });
    Ok(labels.unwrap_or_else(|| {
        Labels::from([("kubernetes.io/metadata.name".into(), namespace.into())])
    }))
}

fn unless_forbidden<T: Default>(answer: Result<T, OperationError>) -> Result<T, OperationError> {
    match answer {
        Err(error) if error.is_forbidden() => Ok(T::default()),
        answer => answer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_port_of_a_service_stands_for_its_target_port() {
        let service = json!({"spec": {"ports": [
            {"protocol": "TCP", "port": 80, "targetPort": 8080},
            {"protocol": "TCP", "port": 443, "targetPort": 8443},
        ]}});
        let side = Side {
            service: pontoon_api::decode::typed(&service).ok().map(Box::new),
            ..Side::default()
        };
        let party = Party {
            title: String::new(),
            end: End::Address(Ipv4Addr::LOCALHOST),
            node: None,
            pod: None,
            joined: Vec::new(),
            is_ipv6: false,
        };
        let ports = side.ports(&party, Some((Protocol::Tcp, 80)));
        assert_eq!(ports, [(Protocol::Tcp, 8080)]);
    }

    #[test]
    fn an_address_may_come_with_its_port() {
        let port = Some((Protocol::Tcp, 99));
        assert_eq!(split_port("[fd77::254]:99"), ("fd77::254".to_owned(), port));
        assert_eq!(split_port("fd77::99"), ("fd77::99".to_owned(), None));
    }
}
