//! The host names that listeners and routes ask for. A route asks only at listeners that admit it.

use super::listeners::kinds;
use super::routes::{admits, common_hosts};
use super::spec::{ClassSpec, GROUP, GatewaySpec, RouteSpec};
use super::wants_own_address;
use crate::CONTROLLER;
use crate::object::{Kind, Name};
use crate::store::{Object, Reader};
use crate::tenancy::{Author, Wishes};
use serde::Deserialize as _;
use serde_json::Value;

const ROUTES: [Kind; 3] = [Kind::TLSRoute, Kind::HTTPRoute, Kind::GRPCRoute];

pub(crate) fn of_all(reader: &mut Reader<'_>, wishes: &mut Wishes) {
    for gateway in reader.all::<GatewaySpec>(Kind::Gateway) {
        of_gateway(&gateway, wishes);
    }
    for kind in ROUTES {
        for route in reader.all::<RouteSpec>(kind) {
            of_route(reader, kind, &route, wishes);
        }
    }
}

pub(crate) fn of_value(reader: &mut Reader<'_>, kind: Kind, object: &Value, wishes: &mut Wishes) {
    if kind == Kind::Gateway
        && let Ok(gateway) = Object::deserialize(object)
    {
        of_gateway(&gateway, wishes);
    } else if ROUTES.contains(&kind)
        && let Ok(route) = Object::deserialize(object)
    {
        of_route(reader, kind, &route, wishes);
    }
}

/// A listener without a name asks for nothing, so that any number of them can share a port.
fn of_gateway(gateway: &Object<GatewaySpec>, wishes: &mut Wishes) {
    let name = Name::of(Kind::Gateway, &gateway.metadata);
    let mut asker = wishes.asker(&name, &gateway.metadata);
    for listener in (gateway.spec.listeners.iter()).filter(|it| !it.hostname.is_empty()) {
        let by = Author::at(&name, &name, &listener.name);
        asker.serve(&by, &listener.hostname, listener.port);
        if !listener.tls.certificate_refs.is_empty() {
            asker.secure(&by, &listener.hostname);
        }
    }
}

fn of_route(reader: &mut Reader<'_>, kind: Kind, route: &Object<RouteSpec>, wishes: &mut Wishes) {
    let name = Name::of(kind, &route.metadata);
    let mut asker = wishes.asker(&name, &route.metadata);
    for parent in (route.spec.parent_refs.iter()).filter(|it| it.is(GROUP, Kind::Gateway)) {
        let namespace = parent.namespace.as_ref().unwrap_or(&name.namespace);
        let found = reader.one::<Object<GatewaySpec>>(Kind::Gateway, namespace, &parent.name);
        let Some(object) = found else {
            continue;
        };
        let gateway = Name::of(Kind::Gateway, &object.metadata);
        let class = &object.spec.gateway_class_name;
        let class = reader.one::<Object<ClassSpec>>(Kind::GatewayClass, "", class);
        let is_on_nodes = class.is_some_and(|class| {
            class.spec.controller_name == CONTROLLER && !wants_own_address(&object.spec, &class)
        });
        for listener in (object.spec.listeners.iter()).filter(|it| parent.selects(it)) {
            let allowed = &listener.allowed_routes.namespaces;
            if !kinds(listener).0.contains(&kind)
                || !admits(reader, allowed, &gateway, &name.namespace)
            {
                continue;
            }
            let by = Author::at(&name, &gateway, &listener.name);
            for host in common_hosts(&listener.hostname, &route.spec.hostnames) {
                if is_on_nodes || !host.is_empty() {
                    asker.serve(&by, host, listener.port);
                }
            }
        }
    }
}
