//! Gateway API: classes, Gateways and their addresses.
//!
//! A Gateway shares the addresses of the nodes with all others, unless it or its class asks for one
//! of its own. A LoadBalancer service then holds that address.

mod conditions;
mod grants;
mod listeners;
mod routes;
mod rules;
mod spec;
mod tls_policies;
pub(crate) mod wishes;

use crate::compile::Compiler;
use crate::object::{Kind, Name};
use crate::store::Object;
use crate::{CONTROLLER, GATEWAY_LABEL};
use conditions::{Fault, condition};
use grants::Grants;
use listeners::Listener;
use serde_json::{Value, json};
use spec::{ClassSpec, GROUP, GatewaySpec};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use tls_policies::TlsPolicies;

/// On a GatewayClass: each of its Gateways gets an address of its own.
const OWN_ADDRESSES: &str = "pontoon/own-addresses";

/// The Gateways that Pontoon serves.
pub(crate) struct Gateways {
    all: BTreeMap<Name, Gateway>,
    grants: Grants,
    policies: TlsPolicies,
    /// The Gateways whose routes lead to each service.
    users: BTreeMap<Name, BTreeSet<Name>>,
}

struct Gateway {
    name: Name,
    object: Arc<Object<GatewaySpec>>,
    refused: Option<Fault>,
    /// `None` stands for the shared addresses. With a fault it serves nothing.
    address: Result<Option<IpAddr>, Fault>,
    /// In the order of the spec.
    listeners: Vec<Listener>,
}

impl Gateways {
    pub(crate) fn open(compiler: &mut Compiler<'_>) -> Self {
        let mut classes = compiler.reader.all::<ClassSpec>(Kind::GatewayClass);
        classes.retain(|class| class.spec.controller_name == CONTROLLER);
        for class in &classes {
            let fault = class.spec.parameters_ref.map(|_| no_parameters());
            let accepted = condition("Accepted", fault.as_ref(), &class.metadata);
            compiler
                .report(&Name::of(Kind::GatewayClass, &class.metadata))
                .status = json!({"conditions": [accepted]});
        }
        let (mut all, grants) = (BTreeMap::new(), Grants::read(&mut compiler.reader));
        for object in compiler.reader.all::<GatewaySpec>(Kind::Gateway) {
            if let Some(class) = classes
                .iter()
                .find(|class| class.metadata.name == object.spec.gateway_class_name)
            {
                let mut gateway = Gateway::new(compiler, object, class);
                let listeners = gateway.object.spec.listeners.iter();
                gateway.listeners = listeners
                    .map(|spec| Listener::open(compiler, &grants, &gateway, spec))
                    .collect();
                all.insert(gateway.name.clone(), gateway);
            }
        }
        Self {
            all,
            grants,
            policies: TlsPolicies::read(&mut compiler.reader),
            users: BTreeMap::new(),
        }
    }

    pub(crate) fn report(self, compiler: &mut Compiler<'_>) {
        self.policies.report(compiler, &self.users);
        for gateway in self.all.values() {
            for (spec, listener) in gateway.object.spec.listeners.iter().zip(&gateway.listeners) {
                for fault in listener.refused.iter().chain(&listener.unresolved) {
                    compiler.complain(
                        &gateway.name,
                        format!("listener {}: {}", spec.name, fault.message),
                    );
                }
            }
            if let Err(fault) = &gateway.address {
                compiler.complain(&gateway.name, fault.message.clone());
            }
            if gateway.object.spec.tls.backend.is_some() {
                compiler.complain(
                    &gateway.name,
                    "spec.tls.backend is not supported and has no effect".to_owned(),
                );
            }
            compiler.report(&gateway.name).status = gateway.status();
        }
    }
}

impl Gateway {
    fn new(
        compiler: &mut Compiler<'_>,
        object: Arc<Object<GatewaySpec>>,
        class: &Object<ClassSpec>,
    ) -> Self {
        let name = Name::of(Kind::Gateway, &object.metadata);
        let refused = refusal(&object.spec, &class.spec);
        let own = wants_own_address(&object.spec, class);
        // A refused Gateway keeps its address, so that a mistake does not change it.
        let address = own
            .then(|| own_address(compiler, &name, &object))
            .transpose();
        let address = refused
            .as_ref()
            .map_or(address, |fault| Err(Fault::new("Invalid", &fault.message)));
        Self {
            name,
            object,
            refused,
            address,
            listeners: Vec::new(),
        }
    }

    fn status(&self) -> Value {
        let Object { metadata, spec } = &*self.object;
        let listeners = || spec.listeners.iter().zip(&self.listeners);
        let refused = listeners().filter(|(_, listener)| listener.refused.is_some());
        let refused: Vec<&str> = refused.map(|(spec, _)| &*spec.name).collect();
        let partly = Fault::new(
            "ListenersNotValid",
            format!("these listeners are not valid: {}", refused.join(", ")),
        );
        let accepted = if self.refused.is_some() || refused.is_empty() {
            condition("Accepted", self.refused.as_ref(), metadata)
        } else if refused.len() == self.listeners.len() {
            condition("Accepted", Some(&partly), metadata)
        } else {
            partly.asserted("Accepted", metadata)
        };
        let idle = self
            .listeners
            .iter()
            .all(|listener| listener.place.is_none());
        let idle = idle.then(|| Fault::new("Invalid", "no listener is served"));
        let programmed = condition(
            "Programmed",
            self.address.as_ref().err().or(idle.as_ref()),
            metadata,
        );
        let listeners: Vec<Value> = listeners()
            .map(|(spec, listener)| listener.status(spec, metadata))
            .collect();
        let addresses = match self.address {
            Ok(None) => Value::Null,
            Ok(Some(address)) => json!([{"type": "IPAddress", "value": address}]),
            Err(_) => json!([]),
        };
        json!({"addresses": addresses, "conditions": [accepted, programmed], "listeners": listeners})
    }
}

fn wants_own_address(spec: &GatewaySpec, class: &Object<ClassSpec>) -> bool {
    !spec.addresses.is_empty() || class.metadata.annotation(OWN_ADDRESSES) == Some("true")
}

fn no_parameters() -> Fault {
    Fault::new(
        "InvalidParameters",
        "Pontoon takes no parameters: remove parametersRef from the Gateway and its class",
    )
}

fn refusal(spec: &GatewaySpec, class: &ClassSpec) -> Option<Fault> {
    if spec
        .infrastructure
        .parameters_ref
        .or(class.parameters_ref)
        .is_some()
    {
        return Some(no_parameters());
    }
    let unsupported = spec.addresses.len() > 1
        || spec
            .addresses
            .iter()
            .any(|address| !matches!(&*address.r#type, "" | "IPAddress"));
    unsupported.then(|| {
        Fault::new(
            "UnsupportedAddress",
            "spec.addresses may have one item, of the type IPAddress",
        )
    })
}

/// Asks for the service that holds the address of a Gateway, and reads the address from it.
fn own_address(
    compiler: &mut Compiler<'_>,
    gateway: &Name,
    object: &Object<GatewaySpec>,
) -> Result<IpAddr, Fault> {
    let Object { metadata, spec } = object;
    let name = format!(
        "gateway-{:.40}-{:.8}",
        metadata.name.replace('.', "-"),
        metadata.uid
    );
    let wanted: Option<IpAddr> = spec
        .addresses
        .first()
        .and_then(|address| address.value.parse().ok());
    let ports: BTreeSet<u16> = spec
        .listeners
        .iter()
        .map(|listener| listener.port)
        .collect();
    let ports = ports.iter().map(|port| json!({"name": format!("port-{port}"), "port": port, "targetPort": port, "protocol": "TCP"}));
    let mut labels = spec.infrastructure.labels.clone();
    labels.insert(GATEWAY_LABEL.to_owned(), "true".to_owned());
    compiler.report(gateway).service = Some(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "namespace": metadata.namespace, "name": name,
            "labels": labels, "annotations": spec.infrastructure.annotations,
            "ownerReferences": [{
                "apiVersion": format!("{GROUP}/v1"), "kind": "Gateway",
                "name": metadata.name, "uid": metadata.uid, "controller": true,
            }],
        },
        "spec": {
            "type": "LoadBalancer", "allocateLoadBalancerNodePorts": false,
            "loadBalancerIP": wanted, "ports": ports.collect::<Value>(),
        },
    }));
    let given = compiler.address_of(&metadata.namespace, &name);
    given
        .filter(|given| wanted.is_none_or(|wanted| wanted == *given))
        .ok_or_else(|| {
            let reason = wanted.map_or("AddressNotAssigned", |_| "AddressNotUsable");
            Fault::new(
                reason,
                format!("its Service {name} waits for an address from a pool"),
            )
        })
}
