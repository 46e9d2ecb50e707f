//! Services as backends, and as holders of addresses.

use crate::compile::Compiler;
use crate::object::Kind;
use crate::store::Metadata;
use crate::{Backend, Protocol, Target};
use serde::Deserialize;
use serde_json::Value;
use std::net::IpAddr;

/// Why a Service cannot be a backend.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackendError {
    #[error("Service {namespace}/{name} does not exist")]
    Missing { namespace: String, name: String },
    #[error("Service {namespace}/{name} has the type ExternalName, which only an Ingress can use")]
    ExternalName { namespace: String, name: String },
    #[error("Service {namespace}/{name} has no {transport} port {port}")]
    NoPort {
        namespace: String,
        name: String,
        transport: &'static str,
        port: String,
    },
}

/// A port of a service, by name or else by number.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PortName {
    pub(crate) name: String,
    pub(crate) number: u16,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Service {
    pub(crate) metadata: Metadata,
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    r#type: String,
    #[serde(rename = "externalName")]
    external_name: String,
    ports: Vec<Port>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    name: String,
    port: u16,
    protocol: String,
    app_protocol: String,
}

impl Service {
    pub(crate) fn has_port(&self, name: &str) -> bool {
        self.spec.ports.iter().any(|port| port.name == name)
    }

    /// Traefik takes the number 443, and a name that begins with `https`, for TLS. `port` is that of
    /// a [`Target`].
    pub(crate) fn looks_encrypted(&self, port: &str) -> bool {
        let mut ports = self.spec.ports.iter();
        match ports.find(|it| it.name == port || it.port.to_string() == port) {
            Some(it) => {
                it.app_protocol.is_empty() && (it.port == 443 || it.name.starts_with("https"))
            }
            None => port == "443",
        }
    }
}

impl PortName {
    pub(crate) fn text(&self) -> String {
        if self.name.is_empty() {
            self.number.to_string()
        } else {
            self.name.clone()
        }
    }
}

/// A backend with the weight 1.
pub(crate) fn backend(namespace: &str, service: &str, port: String) -> Backend {
    let target = Target {
        namespace: namespace.to_owned(),
        service: service.to_owned(),
        port,
    };
    Backend {
        weight: 1,
        target: Some(target),
        ..Backend::default()
    }
}

impl Compiler<'_> {
    /// The backend for an object of the kind `user`.
    pub(crate) fn backend(
        &mut self,
        user: Kind,
        namespace: &str,
        name: &str,
        wanted: &PortName,
    ) -> Result<Backend, BackendError> {
        let service = self.reader.one::<Service>(Kind::Service, namespace, name);
        let service = service.ok_or_else(|| BackendError::Missing {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })?;
        if service.spec.r#type == "ExternalName" {
            // Such a name could lead into another namespace without a grant (CVE-2021-25740).
            return match user {
                Kind::Ingress => Ok(backend(namespace, name, wanted.text())),
                _ => Err(BackendError::ExternalName {
                    namespace: namespace.to_owned(),
                    name: name.to_owned(),
                }),
            };
        }
        let transport = if user == Kind::UDPRoute { "UDP" } else { "TCP" };
        let mut ports = service.spec.ports.iter().filter(|port| {
            port.protocol == transport || (port.protocol.is_empty() && transport == "TCP")
        });
        let port = ports.find(|port| {
            port.port == wanted.number || (wanted.number == 0 && port.name == wanted.name)
        });
        let port = port.ok_or_else(|| BackendError::NoPort {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            transport,
            port: wanted.text(),
        })?;
        let protocol = match (&*port.app_protocol, user) {
            ("https", Kind::GRPCRoute) | ("grpcs", _) => Protocol::Https2,
            ("https" | "kubernetes.io/wss", _) => Protocol::Https,
            ("kubernetes.io/h2c" | "h2c" | "grpc", _) | (_, Kind::GRPCRoute) => Protocol::Http2,
            _ => Protocol::Http1,
        };
        Ok(Backend {
            protocol,
            ..backend(namespace, name, port.name.clone())
        })
    }

    /// The name and the port that a target leads to, if it is an ExternalName service.
    pub(crate) fn external_name(&mut self, target: &Target) -> Option<(String, u16)> {
        let service =
            (self.reader).one::<Service>(Kind::Service, &target.namespace, &target.service);
        let spec = &service
            .as_ref()
            .filter(|it| it.spec.r#type == "ExternalName")?
            .spec;
        let named = spec.ports.iter().find(|port| port.name == target.port);
        let port = named.map_or(target.port.parse().ok(), |named| Some(named.port))?;
        Some((spec.external_name.clone(), port))
    }

    /// The address of a LoadBalancer service that holds one for gateways.
    pub(crate) fn address_of(&mut self, namespace: &str, name: &str) -> Option<IpAddr> {
        let service = self.reader.one::<Value>(Kind::Service, namespace, name)?;
        // Without the label it could have the address of a node, which all sites share.
        service["metadata"]["labels"].get(crate::GATEWAY_LABEL)?;
        let given = &service["status"]["loadBalancer"]["ingress"][0];
        // Only the address of a node comes with ports. A selector can have brought it one.
        given["ip"]
            .as_str()
            .filter(|_| given["ports"].is_null())?
            .parse()
            .ok()
    }
}
