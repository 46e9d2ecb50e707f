//! Ingress: which HTTP requests from outside go to which service.

use super::typed::{Definition, spec_and_status};
use crate::kind::{Column, Descriptor, Subresource};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::networking::v1::{HTTPIngressPath, Ingress, IngressBackend, IngressRule};
use serde_json::Value;
use std::net::IpAddr;

pub(super) struct Ingresses;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["ing"],
    subresources: &[Subresource::status("Ingress")],
    columns: &[
        Column::NAME,
        Column::text("Class", "The class that serves it."),
        Column::text("Hosts", "The hosts of its rules."),
        Column::text("Address", "Where it is served."),
        Column::text("Ports", "The ports that it is served on."),
        Column::AGE,
    ],
    ..Descriptor::of::<Ingress>("ingress")
};

const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

impl Definition for Ingresses {
    type Object = Ingress;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;

    spec_and_status!();

    fn complete(object: &mut Ingress, _old: Option<&Ingress>) -> Errors {
        object.spec.get_or_insert_default();
        object
            .status
            .get_or_insert_default()
            .load_balancer
            .get_or_insert_default();
        Errors::new()
    }

    fn validate(object: &Ingress, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        match &spec.default_backend {
            Some(default) => backend(default, &path.child("defaultBackend"), errors),
            None if spec.rules.is_none() => errors.invalid(
                &path,
                &spec.rules,
                "either `defaultBackend` or `rules` must be specified",
            ),
            None => {}
        }
        errors.check_items(&path.child("rules"), listed(&spec.rules), rule);
        let list = path.child("tls");
        for (index, tls) in spec.tls.iter().flatten().enumerate() {
            let path = list.index(index);
            for (index, name) in tls.hosts.iter().flatten().enumerate() {
                host(name, &path.child("hosts").index(index), errors);
            }
            errors.check_member(&path, "secretName", &tls.secret_name, format::dns_subdomain);
        }
        if let Some(name) = &spec.ingress_class_name {
            errors.check_format(&path.child("ingressClassName"), name, format::dns_subdomain);
        }
    }

    fn validate_status(object: &Ingress, errors: &mut Errors) {
        let balancer = object
            .status
            .iter()
            .filter_map(|it| it.load_balancer.as_ref());
        let field = Path::new("status.loadBalancer.ingress");
        for (index, point) in balancer
            .flat_map(|it| it.ingress.iter().flatten())
            .enumerate()
        {
            let path = field.index(index);
            errors.check_member(&path, "ip", &point.ip, format::ip_address);
            if let Some(name) = &point.hostname {
                let mut problems = format::dns_subdomain(name);
                if name.parse::<IpAddr>().is_ok() {
                    problems.push("must be a DNS name, not an IP address".to_owned());
                }
                validation::each(errors, &path.child("hostname"), name, problems);
            }
        }
    }

    fn validate_create(object: &Ingress, errors: &mut Errors) {
        let annotated = object
            .metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(CLASS_ANNOTATION));
        let named = object
            .spec
            .as_ref()
            .and_then(|spec| spec.ingress_class_name.as_ref());
        if annotated
            .zip(named)
            .is_some_and(|(annotated, named)| annotated != named)
        {
            errors.invalid(
                &Path::new("annotations").child(CLASS_ANNOTATION),
                annotated,
                "must match `ingressClassName` when both are specified",
            );
        }
    }

    fn cells(object: &Ingress) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let hosts: Vec<String> = spec
            .rules
            .into_iter()
            .flatten()
            .filter_map(|rule| rule.host)
            .collect();
        let hosts = match hosts.len() {
            0 => "*".into(),
            _ => super::endpoints::abridged(&hosts),
        };
        let served = object
            .status
            .clone()
            .and_then(|status| status.load_balancer?.ingress);
        let addresses: Vec<String> = served
            .into_iter()
            .flatten()
            .filter_map(|at| at.ip.or(at.hostname))
            .collect();
        vec![
            spec.ingress_class_name
                .as_deref()
                .unwrap_or("<none>")
                .into(),
            hosts.into(),
            addresses.join(",").into(),
            spec.tls.map_or("80", |_| "80, 443").into(),
        ]
    }
}

fn host(name: &str, field: &Path<'_>, errors: &mut Errors) {
    let plain = name.strip_prefix("*.").unwrap_or(name);
    validation::each(errors, field, name, format::dns_subdomain(plain));
}

fn rule(rule: &IngressRule, path: &Path<'_>, errors: &mut Errors) {
    if let Some(name) = &rule.host {
        if name.parse::<IpAddr>().is_ok() {
            errors.invalid(
                &path.child("host"),
                name,
                "must be a DNS name, not an IP address",
            );
        }
        host(name, &path.child("host"), errors);
    }
    let Some(http) = &rule.http else { return };
    let list = path.child("http.paths");
    if http.paths.is_empty() {
        errors.required(&list, "");
    }
    errors.check_items(&list, &http.paths, route);
}

fn route(route: &HTTPIngressPath, path: &Path<'_>, errors: &mut Errors) {
    let text = route.path.as_deref().unwrap_or_default();
    let mut problems = Vec::new();
    let is_strict = matches!(route.path_type.as_str(), "Exact" | "Prefix");
    if !text.starts_with('/') && (is_strict || !text.is_empty()) {
        problems.push("must be an absolute path".to_owned());
    }
    match route.path_type.as_str() {
        "" => {
            return errors.required(&path.child("pathType"), "pathType must be specified");
        }
        "Exact" | "Prefix" => {
            let inside = ["//", "/./", "/../", "%2f", "%2F"]
                .into_iter()
                .filter(|part| text.contains(part));
            problems.extend(inside.map(|part| format!("must not contain '{part}'")));
            let ends = ["/..", "/."].into_iter().filter(|end| text.ends_with(end));
            problems.extend(ends.map(|end| format!("cannot end with '{end}'")));
        }
        "ImplementationSpecific" => {}
        other => errors.not_supported(
            &path.child("pathType"),
            other,
            &["Exact", "ImplementationSpecific", "Prefix"],
        ),
    }
    validation::each(errors, &path.child("path"), text, problems);
    backend(&route.backend, &path.child("backend"), errors);
}

fn backend(backend: &IngressBackend, path: &Path<'_>, errors: &mut Errors) {
    let service = match (&backend.service, &backend.resource) {
        (Some(service), None) => service,
        (None, Some(resource)) => {
            return reference(
                resource.api_group.as_deref(),
                &resource.kind,
                &resource.name,
                &path.child("resource"),
                errors,
            );
        }
        _ => {
            return errors.invalid(path, "", "set exactly one of `service` and `resource`");
        }
    };
    let field = path.child("service.name");
    errors.require_format(&field, &service.name, format::dns_label);
    let port = service.port.clone().unwrap_or_default();
    match (port.name, port.number) {
        (Some(name), None) => {
            errors.check_format(&path.child("service.port.name"), &name, format::port_name)
        }
        (None, Some(number)) => errors.check_port(&path.child("service.port.number"), number),
        (Some(_), Some(_)) => errors.invalid(path, "", "cannot set both port name & port number"),
        (None, None) => errors.required(path, "port name or number is required"),
    }
}

/// Finds what is wrong with a reference to an object of any kind.
pub(super) fn reference(
    group: Option<&str>,
    kind: &str,
    name: &str,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    if let Some(group) = group {
        errors.check_format(&path.child("apiGroup"), group, format::dns_subdomain);
    }
    for (field, text) in [("kind", kind), ("name", name)] {
        errors.require_text(&path.child(field), text);
        errors.check_format(&path.child(field), text, format::path_segment);
    }
}
