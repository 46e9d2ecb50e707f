//! The hosts and ports that listeners and routes ask for. A route asks only at listeners that admit it.

use super::listeners::{kinds, refusal};
use super::parents::{PARENTS, Parent};
use super::routes::{admits, common_hosts};
use super::spec::RouteSpec;
use crate::Port;
use crate::object::{Kind, Name};
use crate::store::{Object, Reader};
use crate::tenancy::Wishes;
use serde::Deserialize as _;
use serde_json::Value;
use std::sync::Arc;

const ROUTES: [Kind; 3] = [Kind::TLSRoute, Kind::HTTPRoute, Kind::GRPCRoute];

pub(crate) fn of_all(reader: &mut Reader<'_>, wishes: &mut Wishes) {
    for kind in PARENTS {
        for parent in Parent::all(reader, kind) {
            of_parent(&parent, wishes);
            of_ports(reader, &parent, wishes);
        }
    }
    for kind in ROUTES {
        for route in reader.all::<RouteSpec>(kind) {
            of_route(reader, kind, &route, wishes);
        }
    }
}

pub(crate) fn of_value(reader: &mut Reader<'_>, kind: Kind, object: &Value, wishes: &mut Wishes) {
    if PARENTS.contains(&kind)
        && let Ok(object) = Object::deserialize(object)
        && let Some(parent) = Parent::of(reader, kind, Arc::new(object))
    {
        of_parent(&parent, wishes);
        of_ports(reader, &parent, wishes);
    } else if ROUTES.contains(&kind)
        && let Ok(route) = Object::deserialize(object)
    {
        of_route(reader, kind, &route, wishes);
    }
}

/// A listener without a name asks for nothing, so that any number of them can share a port.
fn of_parent(parent: &Parent, wishes: &mut Wishes) {
    let mut asker = wishes.asker(&parent.name, &parent.object.metadata);
    for listener in (parent.listeners().iter()).filter(|it| !it.hostname.is_empty()) {
        let by = parent.author(&parent.name, listener);
        asker.serve(&by, &listener.hostname, listener.port);
        if !listener.tls.certificate_refs.is_empty() {
            asker.secure(&by, &listener.hostname);
        }
    }
}

fn of_ports(reader: &mut Reader<'_>, parent: &Parent, wishes: &mut Wishes) {
    let Some(is_on_nodes) = parent.is_on_nodes(reader) else {
        return;
    };
    for listener in (parent.listeners().iter()).filter(|it| refusal(it, parent).is_none()) {
        let claim = parent.port_claim(listener, is_on_nodes);
        let is_for_ingresses =
            is_on_nodes && matches!(listener.transport_port(), Port::Tcp(80 | 443));
        if !listener.is_relay() {
            wishes.share_port(&parent.name.namespace, claim);
        } else if !is_for_ingresses {
            let mut asker = wishes.asker(&parent.name, &parent.object.metadata);
            asker.take_port(&parent.author(&parent.name, listener), claim);
        }
    }
}

fn of_route(reader: &mut Reader<'_>, kind: Kind, route: &Object<RouteSpec>, wishes: &mut Wishes) {
    let name = Name::of(kind, &route.metadata);
    let mut asker = wishes.asker(&name, &route.metadata);
    for reference in &route.spec.parent_refs {
        let Some(parent) = reference
            .parent_of(&name)
            .and_then(|it| Parent::read(reader, &it))
        else {
            continue;
        };
        let is_on_nodes = parent.is_on_nodes(reader) == Some(true);
        for listener in (parent.listeners().iter()).filter(|it| reference.selects(it)) {
            let allowed = &listener.allowed_routes.namespaces;
            if !kinds(listener).0.contains(&kind)
                || !admits(reader, allowed, &parent.name, &name.namespace)
            {
                continue;
            }
            let by = parent.author(&name, listener);
            for host in common_hosts(&listener.hostname, &route.spec.hostnames) {
                if is_on_nodes || !host.is_empty() {
                    asker.serve(&by, host, listener.port);
                }
            }
        }
    }
}
