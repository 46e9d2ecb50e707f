//! EndpointSlice: some of the addresses behind a service.

use super::typed::{Definition, immutable_fields};
use crate::kind::Part;
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointHints, EndpointPort, EndpointSlice};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Most endpoints in one slice, and most addresses in one endpoint
/// (`pkg/apis/discovery/validation`).
const ENDPOINTS: usize = 1000;
const ADDRESSES: usize = 100;
const PORTS: usize = 20_000;
/// Most zones, and most nodes, that an endpoint is meant for.
const HINTS: usize = 8;

pub(super) struct EndpointSlices;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column::text("AddressType", "Family of its addresses."),
        Column::text("Ports", "Its ports."),
        Column::text("Endpoints", "The addresses, with their ports."),
        Column::AGE,
    ],
    ..Descriptor::of::<EndpointSlice>("endpointslice")
};

impl Definition for EndpointSlices {
    type Object = EndpointSlice;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour::ORIGINAL;
    const GENERATION: bool = true;

    fn default(object: &mut EndpointSlice) {
        object.endpoints.get_or_insert_default();
        for endpoint in object.endpoints.iter_mut().flatten() {
            endpoint.conditions.get_or_insert_default();
            // Only the version v1beta1 could write it.
            endpoint.deprecated_topology = None;
        }
        for port in object.ports.iter_mut().flatten() {
            port.name.get_or_insert_default();
            port.protocol.get_or_insert_with(|| "TCP".to_owned());
        }
    }

    fn spec_changed(new: &EndpointSlice, old: &EndpointSlice) -> bool {
        (&new.address_type, &new.endpoints, &new.ports)
            != (&old.address_type, &old.endpoints, &old.ports)
            || new.metadata.labels != old.metadata.labels
    }

    fn validate(object: &EndpointSlice, errors: &mut Errors) {
        let field = Path::new("addressType");
        let known = ["FQDN", "IPv4", "IPv6"];
        let family = object.address_type.as_str();
        errors.require_choice(&field, family, &known);
        ports(
            object.ports.as_deref().unwrap_or_default(),
            &Path::new("ports"),
            errors,
        );
    }

    fn validate_create(object: &EndpointSlice, errors: &mut Errors) {
        endpoints(object, errors);
    }

    fn validate_update(new: &EndpointSlice, old: &EndpointSlice, _: Part, errors: &mut Errors) {
        if new.endpoints != old.endpoints {
            endpoints(new, errors);
        }
        immutable_fields!(new, old, errors; "addressType" => address_type,);
    }

    fn cells(object: &EndpointSlice) -> Vec<Value> {
        let ports =
            object
                .ports
                .iter()
                .flatten()
                .map(|port| match (port.port, port.name.as_deref()) {
                    (Some(number), _) => number.to_string(),
                    (None, Some(name)) if !name.is_empty() => name.to_owned(),
                    (None, _) => "*".to_owned(),
                });
        let addresses = object
            .endpoints
            .iter()
            .flatten()
            .flat_map(|endpoint| endpoint.addresses.iter().cloned());
        vec![
            object.address_type.clone().into(),
            shown(ports.collect()).into(),
            shown(addresses.collect()).into(),
        ]
    }
}

fn shown(items: Vec<String>) -> String {
    if items.is_empty() {
        return "<unset>".to_owned();
    }
    super::endpoints::abridged(&items)
}

fn endpoints(slice: &EndpointSlice, errors: &mut Errors) {
    let path = Path::new("endpoints");
    let all = slice.endpoints.as_deref().unwrap_or_default();
    if all.len() > ENDPOINTS {
        errors.too_many(&path, all.len(), ENDPOINTS);
        return;
    }
    for (index, endpoint) in all.iter().enumerate() {
        self::endpoint(endpoint, &slice.address_type, &path.index(index), errors);
    }
}

fn endpoint(endpoint: &Endpoint, family: &str, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("addresses");
    if endpoint.addresses.is_empty() {
        errors.required(&field, "must contain at least 1 address");
    } else if endpoint.addresses.len() > ADDRESSES {
        errors.too_many(&field, endpoint.addresses.len(), ADDRESSES);
    }
    for (index, address) in endpoint.addresses.iter().enumerate() {
        self::address(address, family, &field, &field.index(index), errors);
    }
    errors.check_member(path, "nodeName", &endpoint.node_name, format::dns_subdomain);
    errors.check_member(path, "hostname", &endpoint.hostname, format::dns_label);
    if let Some(hints) = &endpoint.hints {
        self::hints(hints, &path.child("hints"), errors);
    }
}

fn hints(hints: &EndpointHints, path: &Path<'_>, errors: &mut Errors) {
    type Rule = fn(&str) -> Vec<String>;
    let zones = hints.for_zones.iter().flatten().map(|zone| &zone.name);
    let nodes = hints.for_nodes.iter().flatten().map(|node| &node.name);
    let lists: [(&str, Vec<&String>, Rule); 2] = [
        ("forZones", zones.collect(), format::label_value),
        ("forNodes", nodes.collect(), format::dns_subdomain),
    ];
    for (list, names, rule) in lists {
        let field = path.child(list);
        if names.len() > HINTS {
            errors.too_many(&field, names.len(), HINTS);
            return;
        }
        for (index, name) in names.iter().enumerate() {
            let path = field.index(index);
            let field = path.child("name");
            if names[..index].contains(name) {
                errors.duplicate(&field, name);
            }
            errors.check_format(&field, name, rule);
        }
    }
}

fn address(text: &str, family: &str, list: &Path<'_>, item: &Path<'_>, errors: &mut Errors) {
    if !matches!(family, "IPv4" | "IPv6") {
        if family == "FQDN" {
            let name = text.strip_suffix('.').unwrap_or(text);
            let mut problems = format::dns_subdomain(name);
            if problems.is_empty()
                && (!name.contains('.') || name.split('.').any(|it| it.len() > format::LABEL_BYTES))
            {
                problems
                    .push("must have two or more labels, of at most 63 characters each".to_owned());
            }
            validation::each(errors, item, text, problems);
        }
        return;
    }
    let problems = format::ip_address(text);
    if !problems.is_empty() {
        validation::each(errors, item, text, problems);
        return;
    }
    let is_v4 = text
        .parse::<IpAddr>()
        .is_ok_and(|address| address.is_ipv4());
    if is_v4 != (family == "IPv4") {
        let detail = format!("must be an {family} address");
        errors.invalid(list, text, detail);
    }
    errors.check_format(item, text, format::endpoint_address);
}

fn ports(ports: &[EndpointPort], path: &Path<'_>, errors: &mut Errors) {
    errors.check_count(path, ports.len(), PORTS);
    let mut names = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let path = path.index(index);
        let name = port.name.as_deref().unwrap_or("");
        if !name.is_empty() {
            errors.check_format(&path.child("name"), name, format::dns_label);
        }
        errors.check_unique(&path.child("name"), name, &mut names);
        let protocol = port.protocol.as_deref().unwrap_or("");
        let known = ["SCTP", "TCP", "UDP"];
        errors.check_choice(&path.child("protocol"), protocol, &known);
        if let Some(name) = &port.app_protocol {
            let field = path.child("appProtocol");
            errors.check_format(&field, name, format::qualified_name);
        }
    }
}
