//! Endpoints: the addresses behind a service, in their older form.

use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor, Part};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{EndpointAddress, EndpointPort, EndpointSubset, Endpoints};
use serde_json::Value;

/// How many addresses a table shows before it counts the rest.
const SHOWN: usize = 3;

pub(super) struct EndpointsKind;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["ep"],
    columns: &[
        Column::NAME,
        Column::text("Endpoints", "The addresses, with their ports."),
        Column::AGE,
    ],
    ..Descriptor::of::<Endpoints>("endpoints")
};

impl Definition for EndpointsKind {
    type Object = Endpoints;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        created_by_update: true,
        ..Behaviour::ORIGINAL
    };
    const DEPRECATION: Option<&'static str> =
        Some("v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice");

    fn default(object: &mut Endpoints) {
        for port in object
            .subsets
            .iter_mut()
            .flatten()
            .flat_map(|subset| subset.ports.iter_mut().flatten())
        {
            super::pod::defaults::set(&mut port.protocol, "TCP");
        }
    }

    fn validate_create(object: &Endpoints, errors: &mut Errors) {
        subsets(object, errors);
    }

    fn validate_update(new: &Endpoints, old: &Endpoints, _: Part, errors: &mut Errors) {
        if new.subsets != old.subsets {
            subsets(new, errors);
        }
    }

    fn cells(object: &Endpoints) -> Vec<Value> {
        vec![shown(object.subsets.as_deref().unwrap_or_default()).into()]
    }
}

fn subsets(object: &Endpoints, errors: &mut Errors) {
    let path = Path::new("subsets");
    errors.check_items(&path, listed(&object.subsets), subset);
}

fn subset(subset: &EndpointSubset, path: &Path<'_>, errors: &mut Errors) {
    let ready = subset.addresses.as_deref().unwrap_or_default();
    let others = subset.not_ready_addresses.as_deref().unwrap_or_default();
    if ready.is_empty() && others.is_empty() {
        errors.required(path, "must specify `addresses` or `notReadyAddresses`");
    }
    for (name, list) in [("addresses", ready), ("notReadyAddresses", others)] {
        let path = path.child(name);
        errors.check_items(&path, list, address);
    }
    let ports = subset.ports.as_deref().unwrap_or_default();
    let path = path.child("ports");
    for (index, port) in ports.iter().enumerate() {
        self::port(port, ports.len() > 1, &path.index(index), errors);
    }
}

fn address(address: &EndpointAddress, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("ip");
    errors.check_format(&field, &address.ip, format::ip_address);
    errors.check_format(&field, &address.ip, format::endpoint_address);
    if let Some(name) = address.hostname.as_deref().filter(|name| !name.is_empty()) {
        errors.check_format(&path.child("hostname"), name, format::dns_label);
    }
    errors.check_member(path, "nodeName", &address.node_name, format::dns_subdomain);
}

fn port(port: &EndpointPort, named: bool, path: &Path<'_>, errors: &mut Errors) {
    let name = port.name.as_deref().unwrap_or("");
    if named && name.is_empty() {
        errors.required(&path.child("name"), "");
    } else if !name.is_empty() {
        errors.check_format(&path.child("name"), name, format::dns_label);
    }
    errors.check_port(&path.child("port"), port.port);
    let protocol = port.protocol.as_deref().unwrap_or("");
    let known = ["SCTP", "TCP", "UDP"];
    errors.check_choice(&path.child("protocol"), protocol, &known);
    if let Some(name) = &port.app_protocol {
        let field = path.child("appProtocol");
        errors.check_format(&field, name, format::qualified_name);
    }
}

/// `10.0.0.1:80,10.0.0.2:80 + 3 more...`
fn shown(subsets: &[EndpointSubset]) -> String {
    if subsets.is_empty() {
        return "<none>".to_owned();
    }
    let mut all = Vec::new();
    for subset in subsets {
        let addresses = subset.addresses.as_deref().unwrap_or_default();
        let ports = subset.ports.as_deref().unwrap_or_default();
        if ports.is_empty() {
            all.extend(addresses.iter().map(|address| address.ip.clone()));
        }
        for port in ports {
            all.extend(
                addresses
                    .iter()
                    .map(|address| match address.ip.contains(':') {
                        true => format!("[{}]:{}", address.ip, port.port),
                        false => format!("{}:{}", address.ip, port.port),
                    }),
            );
        }
    }
    abridged(&all)
}

/// The first items of a list, and how many follow.
pub(super) fn abridged(all: &[String]) -> String {
    let text = all[..all.len().min(SHOWN)].join(",");
    if all.len() > SHOWN {
        format!("{text} + {} more...", all.len() - SHOWN)
    } else {
        text
    }
}
