//! The listeners of a Gateway or a ListenerSet.

use super::conditions::{Fault, condition};
use super::grants::Grants;
use super::parents::Parent;
use super::spec::{GROUP, ListenerSpec, Reference};
use super::{Gateways, OpenParent};
use crate::compile::Compiler;
use crate::object::{Kind, Name};
use crate::sites::SiteAddress;
use crate::tenancy::Author;
use crate::{Port, Tls};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Display;

pub(super) struct Listener {
    /// The kinds of routes that it takes.
    pub(super) kinds: Vec<Kind>,
    pub(super) refused: Option<Fault>,
    pub(super) unresolved: Option<Fault>,
    /// Where it is served, if it is.
    pub(super) place: Option<SiteAddress>,
    pub(super) routes: BTreeSet<Name>,
}

impl Listener {
    pub(super) fn open(
        compiler: &mut Compiler<'_>,
        gateways: &mut Gateways,
        open: &OpenParent,
        spec: &ListenerSpec,
    ) -> Self {
        let parent = &open.parent;
        let (kinds, unresolved) = kinds(spec);
        let refused = refusal(spec, parent);
        let mut listener = Self {
            kinds,
            refused,
            unresolved,
            place: None,
            routes: BTreeSet::new(),
        };
        if listener.refused.is_some() {
            return listener;
        }
        let mut certificates = Vec::new();
        if spec.protocol == "HTTPS" {
            for reference in &spec.tls.certificate_refs {
                match certificate(compiler, &gateways.grants, &parent.name, reference) {
                    Ok(key) => certificates.push(key),
                    Err(fault) => listener.unresolved = Some(fault),
                }
            }
            if certificates.is_empty() {
                listener.unresolved.get_or_insert_with(|| {
                    Fault::new(
                        "InvalidCertificateRef",
                        "tls.certificateRefs names no Secret",
                    )
                });
                return listener;
            }
        }
        let Ok(address) = open.address else {
            return listener;
        };
        let place = SiteAddress {
            address,
            port: spec.port,
            host: spec.hostname.clone(),
        };
        match gateways.open_listener(compiler, parent, spec, &place, certificates) {
            Ok(()) => listener.place = Some(place),
            Err(fault) => listener.refused = Some(fault),
        }
        listener
    }

    pub(super) fn status(&self, spec: &ListenerSpec, parent: &Parent) -> Value {
        let of = &parent.object.metadata;
        let idle = self.place.is_none().then(|| {
            match self.refused.as_ref().or(self.unresolved.as_ref()) {
                Some(fault) if fault.is_conflict() && parent.name.kind == Kind::ListenerSet => {
                    fault.clone()
                }
                Some(fault) => Fault::new("Invalid", &fault.message),
                None => Fault::new("Pending", "the Gateway is not served"),
            }
        });
        let mut conditions = vec![
            condition("Accepted", self.refused.as_ref(), of),
            condition("ResolvedRefs", self.unresolved.as_ref(), of),
            condition("Programmed", idle.as_ref(), of),
        ];
        let conflict = self.refused.iter().filter(|fault| fault.is_conflict());
        conditions.extend(conflict.map(|fault| fault.asserted("Conflicted", of)));
        let kinds: Value = self
            .kinds
            .iter()
            .map(|kind| json!({"group": GROUP, "kind": format!("{kind:?}")}))
            .collect();
        json!({"name": spec.name, "attachedRoutes": self.routes.len(), "supportedKinds": kinds, "conditions": conditions})
    }
}

impl Gateways {
    /// Of a Gateway and its ListenerSets, the first listener for a port and host keeps them.
    fn open_listener(
        &mut self,
        compiler: &mut Compiler<'_>,
        parent: &Parent,
        spec: &ListenerSpec,
        place: &SiteAddress,
        certificates: Vec<String>,
    ) -> Result<(), Fault> {
        let by = parent.author(&parent.name, spec);
        let claim = parent.port_claim(spec, place.address.is_none());
        if spec.is_relay() {
            compiler
                .tenancy
                .check_whole_port(&by, &claim)
                .map_err(protocol_conflict)?;
            let opened =
                compiler
                    .sites
                    .open_relay(place.address, spec.transport_port(), &parent.name);
            return opened.map_err(protocol_conflict);
        }
        compiler
            .tenancy
            .check_port(&by, &claim)
            .map_err(protocol_conflict)?;
        let key = (parent.gateway_name(), place.clone());
        if let Some(other) = self.hosts.get(&key) {
            return Err(Fault::new("HostnameConflict", place.taken_by(other)));
        }
        open_site(compiler, &by, place, &spec.protocol, certificates)?;
        self.hosts.insert(key, parent.name.clone());
        Ok(())
    }
}

fn open_site(
    compiler: &mut Compiler<'_>,
    by: &Author,
    place: &SiteAddress,
    protocol: &str,
    certificates: Vec<String>,
) -> Result<(), Fault> {
    let Compiler { tenancy, sites, .. } = compiler;
    if !place.host.is_empty() {
        let owned = tenancy.check(by, place, || protocol.to_owned());
        owned.map_err(|problem| Fault::new("HostnameConflict", problem))?;
    }
    let usual = tenancy.check_protocol(&by.name, place, protocol != "HTTP");
    usual.map_err(protocol_conflict)?;
    let opened = match protocol {
        "HTTP" => sites.open(place, Tls::None, by),
        "HTTPS" => sites.open(place, Tls::Terminate(certificates), by),
        // Each TLSRoute opens the sites of its hosts.
        _ => sites.claim_port(place, true, &by.name),
    };
    opened.map_err(protocol_conflict)
}

fn protocol_conflict(problem: impl Display) -> Fault {
    Fault::new("ProtocolConflict", problem)
}

fn possible_kinds(spec: &ListenerSpec) -> &'static [Kind] {
    match &*spec.protocol {
        "HTTP" | "HTTPS" => &[Kind::HTTPRoute, Kind::GRPCRoute],
        "TLS" if spec.tls.mode == "Passthrough" => &[Kind::TLSRoute],
        "TCP" => &[Kind::TCPRoute],
        "UDP" => &[Kind::UDPRoute],
        _ => &[],
    }
}

pub(super) fn kinds(spec: &ListenerSpec) -> (Vec<Kind>, Option<Fault>) {
    let named = &spec.allowed_routes.kinds;
    let mut kinds = possible_kinds(spec).to_vec();
    kinds.retain(|kind| named.is_empty() || named.iter().any(|named| named.is(GROUP, *kind)));
    let wrong = named
        .iter()
        .find(|named| !kinds.iter().any(|kind| named.is(GROUP, *kind)));
    let fault = wrong.map(|wrong| {
        let kind = wrong.kind.as_deref().unwrap_or_default();
        Fault::new(
            "InvalidRouteKinds",
            format!("the kind {kind} is not supported with {}", spec.protocol),
        )
    });
    (kinds, fault)
}

pub(super) fn refusal(spec: &ListenerSpec, parent: &Parent) -> Option<Fault> {
    if possible_kinds(spec).is_empty() {
        return Some(match &*spec.protocol {
            "TLS" => Fault::new(
                "UnsupportedValue",
                "the protocol TLS needs tls.mode Passthrough",
            ),
            other => Fault::new(
                "UnsupportedProtocol",
                format!(
                    "the protocol {other} is not HTTP, HTTPS, TLS, TCP or UDP: use a LoadBalancer service"
                ),
            ),
        });
    }
    if matches!(
        spec.port,
        22 | 53 | 6_443 | 6_444 | 10_250 | 10_256 | 30_000..=32_767
    ) {
        return Some(Fault::new(
            "PortUnavailable",
            format!(
                "port {} is kept for SSH, DNS, servers, metrics, health checks or node ports",
                spec.port
            ),
        ));
    }
    if spec.is_relay()
        && matches!(
            spec.transport_port(),
            Port::Udp(4_789 | 51_830 | 61_053) | Port::Tcp(61_053)
        )
    {
        let message = format!("port {} is kept for VXLAN, WireGuard or DNS", spec.port);
        return Some(Fault::new("PortUnavailable", message));
    }
    if spec.protocol == "HTTPS" && parent.gateway.spec.tls.frontend.is_some() {
        return Some(Fault::new(
            "UnsupportedValue",
            "certificates of clients cannot be checked: remove spec.tls.frontend",
        ));
    }
    conflict(spec, parent)
}

/// Of two listeners in one object that cannot be told apart, neither is served.
fn conflict(spec: &ListenerSpec, parent: &Parent) -> Option<Fault> {
    let rivals = parent
        .listeners()
        .iter()
        .filter(|other| other.transport_port() == spec.transport_port() && other.name != spec.name);
    rivals
        .filter(|other| !possible_kinds(other).is_empty())
        .find_map(|other| {
            if (other.protocol == "HTTP") != (spec.protocol == "HTTP")
                || other.is_relay() != spec.is_relay()
            {
                return Some(Fault::new(
                    "ProtocolConflict",
                    format!(
                        "listener {} has the same port and another protocol",
                        other.name
                    ),
                ));
            }
            (other.hostname == spec.hostname).then(|| {
                Fault::new(
                    "HostnameConflict",
                    format!("listener {} has the same port and hostname", other.name),
                )
            })
        })
}

fn certificate(
    compiler: &mut Compiler<'_>,
    grants: &Grants,
    user: &Name,
    reference: &Reference,
) -> Result<String, Fault> {
    let invalid = |message: String| Fault::new("InvalidCertificateRef", message);
    if !reference.is("", Kind::Secret) {
        return Err(invalid(format!(
            "the certificate {} is not a Secret",
            reference.name
        )));
    }
    let namespace = grants.follow(user, Kind::Secret, reference)?;
    compiler
        .certificate(namespace, &reference.name)
        .map_err(|error| invalid(error.to_string()))
}
