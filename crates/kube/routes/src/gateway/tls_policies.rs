//! BackendTLSPolicies. A backend that has one gets verified TLS, or no traffic.

use super::conditions::{Fault, condition};
use super::spec::{GROUP, Reference, TlsPolicySpec, Validation};
use crate::compile::Compiler;
use crate::limits::{ANCESTORS, SECRET_BYTES};
use crate::object::{Kind, Name};
use crate::secrets::{Secret, has_authority, without_bom};
use crate::services::Service;
use crate::steps::PodTls;
use crate::store::{Object, Reader};
use crate::{CONTROLLER, Target};
use rustls::pki_types::DnsName;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const CA_KEY: &str = "ca.crt";

/// Why a BackendTLSPolicy keeps traffic from its Service.
#[derive(Debug, thiserror::Error)]
pub(super) enum PolicyError {
    #[error("{policy} is not supported with a TCPRoute, so {service} gets no traffic")]
    TcpRoute { policy: Name, service: Name },
    #[error("{policy} is not valid, so {service} gets no traffic")]
    Invalid { policy: Name, service: Name },
}

#[derive(Default)]
pub(super) struct TlsPolicies {
    /// The oldest comes first.
    all: Vec<Policy>,
    /// Positions in `all`, by service.
    winners: BTreeMap<Name, BTreeMap<Section, usize>>,
}

/// The ports of a service that a policy names.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Section {
    Port(String),
    All,
    /// The service has no such port. Any may have been meant.
    Missing,
}

struct Policy {
    name: Name,
    object: Arc<Object<TlsPolicySpec>>,
    /// `None` closes its backends.
    tls: Option<PodTls>,
    refused: Option<Fault>,
    unresolved: Option<Fault>,
}

#[derive(Deserialize)]
struct ConfigMap {
    #[serde(default)]
    data: BTreeMap<String, String>,
}

impl TlsPolicies {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let mut policies = Self::default();
        for object in reader.all::<TlsPolicySpec>(Kind::BackendTLSPolicy) {
            let (mut policy, position) = (Policy::new(reader, &object), policies.all.len());
            for (service, port) in targets(&object) {
                let found = reader.one::<Service>(Kind::Service, &service.namespace, &service.name);
                let section = match port {
                    None => Section::All,
                    Some(port) if found.is_none_or(|it| it.has_port(port)) => {
                        Section::Port(port.to_owned())
                    }
                    Some(port) => {
                        let message = format!("{service} has no port named {port}");
                        policy.refused = Some(Fault::new("TargetNotFound", message));
                        policy.tls = None;
                        Section::Missing
                    }
                };
                let sections = policies.winners.entry(service).or_default();
                if let Some(older) = policies
                    .all
                    .get(*sections.entry(section).or_insert(position))
                {
                    let message = format!("{} has the same target and goes first", older.name);
                    policy
                        .refused
                        .get_or_insert(Fault::new("Conflicted", message));
                }
            }
            policies.all.push(policy);
        }
        policies
    }

    /// The TLS that a route of this kind must speak to a backend. An error closes the backend.
    pub(super) fn of(&self, kind: Kind, target: &Target) -> Result<Option<&PodTls>, PolicyError> {
        let service = Name::new(Kind::Service, &target.namespace, &target.service);
        let sections = [
            Section::Port(target.port.clone()),
            Section::All,
            Section::Missing,
        ];
        let winner = sections
            .iter()
            .find_map(|it| self.winners.get(&service)?.get(it));
        let Some(policy) = winner.map(|position| &self.all[*position]) else {
            return Ok(None);
        };
        let name = || policy.name.clone();
        match (kind, &policy.tls) {
            // The client of a TLSRoute checks the pod itself, and a policy concerns only TCP.
            (Kind::TLSRoute | Kind::UDPRoute, _) => Ok(None),
            (Kind::TCPRoute, _) => Err(PolicyError::TcpRoute {
                policy: name(),
                service,
            }),
            (_, Some(tls)) => Ok(Some(tls)),
            (_, None) => Err(PolicyError::Invalid {
                policy: name(),
                service,
            }),
        }
    }

    /// `users` has the Gateways whose routes lead to each service.
    pub(super) fn report(
        &self,
        compiler: &mut Compiler<'_>,
        users: &BTreeMap<Name, BTreeSet<Name>>,
    ) {
        for policy in &self.all {
            let gateways = targets(&policy.object).filter_map(|(service, _)| users.get(&service));
            let gateways: BTreeSet<&Name> = gateways.flatten().collect();
            if gateways.is_empty() {
                continue;
            }
            for fault in policy.refused.iter().chain(&policy.unresolved) {
                compiler.complain(&policy.name, fault.message.clone());
            }
            let ancestors: Value = gateways
                .into_iter()
                .take(ANCESTORS)
                .map(|it| policy.status(it))
                .collect();
            compiler.report(&policy.name).status = json!({"ancestors": ancestors});
        }
    }
}

impl Policy {
    fn new(reader: &mut Reader<'_>, object: &Arc<Object<TlsPolicySpec>>) -> Self {
        let name = Name::of(Kind::BackendTLSPolicy, &object.metadata);
        let validation = &object.spec.validation;
        let (mut roots, mut unresolved) = (String::new(), None);
        for reference in &validation.ca_certificate_refs {
            match authorities(
                reader,
                &name.namespace,
                reference,
                SECRET_BYTES.saturating_sub(roots.len()),
            ) {
                Ok(pem) => roots.extend([pem.as_str(), "\n"]),
                Err(fault) => unresolved = unresolved.or(Some(fault)),
            }
        }
        let refused = refusal(validation, &roots);
        let alt_names = validation.subject_alt_names.iter();
        let tls = PodTls {
            name: Some(validation.hostname.clone()),
            sends_name: true,
            roots: Some(roots),
            alt_names: alt_names.map(|it| it.hostname.clone()).collect(),
            certificate: None,
        };
        Self {
            name,
            object: Arc::clone(object),
            tls: (refused.is_none() && unresolved.is_none()).then_some(tls),
            refused,
            unresolved,
        }
    }

    fn status(&self, gateway: &Name) -> Value {
        let conditions = [
            condition("Accepted", self.refused.as_ref(), &self.object.metadata),
            condition(
                "ResolvedRefs",
                self.unresolved.as_ref(),
                &self.object.metadata,
            ),
        ];
        let ancestor = json!({"group": GROUP, "kind": "Gateway", "namespace": gateway.namespace, "name": gateway.name});
        json!({"ancestorRef": ancestor, "controllerName": CONTROLLER, "conditions": conditions})
    }
}

/// The services of a policy, each with the name of a port.
fn targets(policy: &Object<TlsPolicySpec>) -> impl Iterator<Item = (Name, Option<&str>)> {
    let services = (policy.spec.target_refs.iter()).filter(|it| it.is("", Kind::Service));
    services.map(move |it| {
        let service = Name::new(Kind::Service, &policy.metadata.namespace, &it.name);
        (service, it.section_name.as_deref())
    })
}

fn refusal(validation: &Validation, roots: &str) -> Option<Fault> {
    let invalid = |message: &str| Some(Fault::new("Invalid", message));
    let alt_names = &validation.subject_alt_names;
    if validation.ca_certificate_refs.is_empty() {
        return invalid("wellKnownCACertificates is not supported: use caCertificateRefs");
    }
    if alt_names.iter().any(|it| it.r#type != "Hostname") {
        return invalid("only subjectAltNames of the type Hostname are supported");
    }
    let mut names = alt_names
        .iter()
        .map(|it| &it.hostname)
        .chain([&validation.hostname]);
    if let Some(name) = names.find(|name| DnsName::try_from(name.as_str()).is_err()) {
        return invalid(&format!("{name:?} is not an exact host name"));
    }
    roots
        .is_empty()
        .then(|| Fault::new("NoValidCACertificate", "none of caCertificateRefs is valid"))
}

/// PEM of at most `room` bytes.
fn authorities(
    reader: &mut Reader<'_>,
    namespace: &str,
    reference: &Reference,
    room: usize,
) -> Result<String, Fault> {
    let name = &reference.name;
    let (kind, found) = if reference.is("", Kind::ConfigMap) {
        let found = reader.one::<ConfigMap>(Kind::ConfigMap, namespace, name);
        (
            Kind::ConfigMap,
            found.map(|it| it.data.get(CA_KEY).map(|pem| without_bom(pem))),
        )
    } else if reference.is("", Kind::Secret) {
        let found = reader.one::<Secret>(Kind::Secret, namespace, name);
        (Kind::Secret, found.map(|it| it.text(CA_KEY)))
    } else {
        let kind = reference.kind.as_deref().unwrap_or_default();
        let message = format!("{kind} {name} is not a ConfigMap or a Secret");
        return Err(Fault::new("InvalidKind", message));
    };
    let why = match found {
        None => "does not exist".to_owned(),
        Some(Some(pem)) if pem.len() > room => {
            format!("brings the certificates to more than {SECRET_BYTES} bytes")
        }
        Some(Some(pem)) if has_authority(&pem) => return Ok(pem),
        Some(_) => format!("has no certificate in PEM under {CA_KEY}"),
    };
    let message = format!("{kind:?} {namespace}/{name} {why}");
    Err(Fault::new("InvalidCACertificateRef", message))
}
