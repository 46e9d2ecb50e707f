//! Gateway API: classes, Gateways with their ListenerSets, and their addresses.
//!
//! A Gateway shares the addresses of the nodes with all others, unless it or its class asks for one
//! of its own. A LoadBalancer service then holds that address.

mod conditions;
mod grants;
mod listeners;
mod parents;
mod routes;
mod rules;
mod spec;
mod status;
mod tls_policies;
pub(crate) mod wishes;

use crate::compile::Compiler;
use crate::limits::SERVICE_PORTS;
use crate::object::{Kind, Name};
use crate::sites::SiteAddress;
use crate::store::Object;
use crate::{CONTROLLER, GATEWAY_LABEL, Port};
use conditions::{Fault, condition};
use grants::Grants;
use listeners::Listener;
use parents::Parent;
use serde_json::{Value, json};
use spec::{ClassSpec, GROUP, GatewaySpec};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tls_policies::TlsPolicies;

/// On a GatewayClass: each of its Gateways gets an address of its own.
const OWN_ADDRESSES: &str = "pontoon/own-addresses";

/// The Gateways and ListenerSets that Pontoon serves.
pub(crate) struct Gateways {
    all: BTreeMap<Name, OpenParent>,
    /// Who has the listener for each port and host of each Gateway.
    hosts: BTreeMap<(Name, SiteAddress), Name>,
    grants: Grants,
    policies: TlsPolicies,
    /// The Gateways whose routes lead to each service.
    users: BTreeMap<Name, BTreeSet<Name>>,
}

/// A Gateway or ListenerSet, and what became of its listeners.
struct OpenParent {
    parent: Parent,
    /// The accepted ListenerSets of a Gateway.
    sets: usize,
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
        let mut gateways = Self {
            all: BTreeMap::new(),
            hosts: BTreeMap::new(),
            grants: Grants::read(&mut compiler.reader),
            policies: TlsPolicies::read(&mut compiler.reader),
            users: BTreeMap::new(),
        };
        let sets = Parent::all(&mut compiler.reader, Kind::ListenerSet);
        for parent in Parent::all(&mut compiler.reader, Kind::Gateway) {
            let wanted = &parent.object.spec.gateway_class_name;
            if let Some(class) = classes.iter().find(|class| class.metadata.name == *wanted) {
                gateways.open_gateway(compiler, parent, class, &sets);
            }
        }
        for set in sets {
            gateways.open_set(compiler, set);
        }
        gateways
    }

    pub(crate) fn report(self, compiler: &mut Compiler<'_>) {
        self.policies.report(compiler, &self.users);
        for parent in self.all.values() {
            parent.report(compiler);
        }
    }

    fn open_gateway(
        &mut self,
        compiler: &mut Compiler<'_>,
        parent: Parent,
        class: &Object<ClassSpec>,
        sets: &[Parent],
    ) {
        let refused = refusal(&parent.object.spec, &class.spec);
        let own = wants_own_address(&parent.object.spec, class);
        // A refused Gateway keeps its address, so that a mistake does not change it.
        let address = own
            .then(|| own_address(compiler, &parent, sets))
            .transpose();
        let address = refused
            .as_ref()
            .map_or(address, |fault| Err(Fault::new("Invalid", &fault.message)));
        self.add(compiler, parent, refused, address);
    }

    fn open_set(&mut self, compiler: &mut Compiler<'_>, set: Parent) {
        let name = set.gateway_name();
        let Some(gateway) = self.all.get(&name) else {
            return;
        };
        let fault = |reason, what: &str| Fault::new(reason, format!("{name} {what}"));
        let (refused, address) = if set.is_allowed {
            let refused =
                (gateway.refused.as_ref()).map(|_| fault("ParentNotAccepted", "is not accepted"));
            let address = gateway.address.clone();
            (
                refused,
                address.map_err(|_| fault("ParentNotProgrammed", "is not served")),
            )
        } else {
            let fault = fault("NotAllowed", "does not admit it in spec.allowedListeners");
            (Some(fault.clone()), Err(fault))
        };
        let is_accepted = self.add(compiler, set, refused, address).is_accepted();
        if let Some(gateway) = self.all.get_mut(&name) {
            gateway.sets += usize::from(is_accepted);
        }
    }

    fn add(
        &mut self,
        compiler: &mut Compiler<'_>,
        parent: Parent,
        refused: Option<Fault>,
        address: Result<Option<IpAddr>, Fault>,
    ) -> &OpenParent {
        let mut open = OpenParent {
            parent,
            sets: 0,
            refused,
            address,
            listeners: Vec::new(),
        };
        let specs = open.parent.listeners().iter();
        open.listeners = specs
            .map(|spec| Listener::open(compiler, self, &open, spec))
            .collect();
        self.all.entry(open.parent.name.clone()).or_insert(open)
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
    gateway: &Parent,
    sets: &[Parent],
) -> Result<IpAddr, Fault> {
    let Object { metadata, spec } = &*gateway.object;
    let name = format!(
        "gateway-{:.40}-{:.8}",
        metadata.name.replace('.', "-"),
        metadata.uid
    );
    let wanted: Option<IpAddr> = spec
        .addresses
        .first()
        .and_then(|address| address.value.parse().ok());
    let sets = sets.iter().filter(|set| set.gateway_name() == gateway.name);
    let listeners = sets.chain([gateway]).flat_map(Parent::listeners);
    let ports: BTreeSet<Port> = listeners.map(|it| it.transport_port()).collect();
    let ports = ports.into_iter().take(SERVICE_PORTS).map(service_port);
    let mut labels = spec.infrastructure.labels.clone();
    labels.insert(GATEWAY_LABEL.to_owned(), "true".to_owned());
    compiler.report(&gateway.name).service = Some(json!({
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

fn service_port(port: Port) -> Value {
    let name = match port {
        Port::Tcp(number) => format!("port-{number}"),
        Port::Udp(number) => format!("udp-{number}"),
    };
    json!({"name": name, "port": port.number(), "targetPort": port.number(), "protocol": port.protocol()})
}
