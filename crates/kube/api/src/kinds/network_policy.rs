//! NetworkPolicy: which connections pods may take and make.

use super::typed::Definition;
use super::{label_selector, workload};
use crate::kind::{Column, Descriptor};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{self, Errors, Path, format};
use ipnet::IpNet;
use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

pub(super) struct NetworkPolicies;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["netpol"],
    columns: &[
        Column::NAME,
        Column::text("Pod-Selector", "Labels of the pods that it applies to."),
        Column::AGE,
    ],
    ..Descriptor::of::<NetworkPolicy>("networkpolicy")
};

impl Definition for NetworkPolicies {
    type Object = NetworkPolicy;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;

    fn default(object: &mut NetworkPolicy) {
        let spec = object.spec.get_or_insert_default();
        spec.pod_selector.get_or_insert_default();
        let inward = spec
            .ingress
            .iter_mut()
            .flatten()
            .map(|rule| &mut rule.ports);
        let outward = spec.egress.iter_mut().flatten().map(|rule| &mut rule.ports);
        for port in inward.chain(outward).flatten().flatten() {
            port.protocol.get_or_insert_with(|| "TCP".into());
        }
        let types = spec.policy_types.get_or_insert_default();
        if types.is_empty() {
            types.push("Ingress".into());
            if spec.egress.as_ref().is_some_and(|rules| !rules.is_empty()) {
                types.push("Egress".into());
            }
        }
    }

    fn spec_changed(new: &NetworkPolicy, old: &NetworkPolicy) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &NetworkPolicy, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        if let Some(selector) = &spec.pod_selector {
            label_selector::validate(selector, &path.child("podSelector"), errors);
        }
        let inward = spec
            .ingress
            .iter()
            .flatten()
            .map(|rule| ("ingress", "from", &rule.ports, &rule.from));
        let outward = spec
            .egress
            .iter()
            .flatten()
            .map(|rule| ("egress", "to", &rule.ports, &rule.to));
        for (index, (list, side, ports, peers)) in inward.enumerate().chain(outward.enumerate()) {
            let list = path.child(list);
            let rule = list.index(index);
            errors.check_items(&rule.child("ports"), listed(ports), port);
            errors.check_items(&rule.child(side), listed(peers), peer);
        }
        if let Some(types) = spec.policy_types.as_ref().filter(|it| it.len() > 2) {
            let detail = "may not specify more than two policyTypes";
            return errors.invalid(&path.child("policyTypes"), types, detail);
        }
        for (index, name) in spec.policy_types.iter().flatten().enumerate() {
            workload::choice(
                Some(name),
                &path.child("policyTypes").index(index),
                &["Ingress", "Egress"],
                errors,
            );
        }
    }

    fn cells(object: &NetworkPolicy) -> Vec<Value> {
        let selector = object
            .spec
            .as_ref()
            .and_then(|spec| spec.pod_selector.as_ref());
        vec![selector.map(label_selector::shown).into()]
    }
}

fn port(port: &NetworkPolicyPort, path: &Path<'_>, errors: &mut Errors) {
    workload::choice(
        port.protocol.as_deref(),
        &path.child("protocol"),
        &["TCP", "UDP", "SCTP"],
        errors,
    );
    let (first, last) = (path.child("port"), path.child("endPort"));
    if let Some(port) = &port.port {
        super::pod::probes::port(port, &first, errors);
    }
    match (&port.port, port.end_port) {
        (_, None) => {}
        (Some(IntOrString::Int(start)), Some(end)) if *start <= end => {
            errors.check_port(&last, end)
        }
        (_, Some(end)) => {
            errors.invalid(&last, end, "needs a number in `port` that is not greater");
        }
    }
}

fn peer(peer: &NetworkPolicyPeer, path: &Path<'_>, errors: &mut Errors) {
    for (name, selector) in [
        ("podSelector", &peer.pod_selector),
        ("namespaceSelector", &peer.namespace_selector),
    ] {
        if let Some(selector) = selector {
            label_selector::validate(selector, &path.child(name), errors);
        }
    }
    if let Some(addresses) = &peer.ip_block {
        block(addresses, &path.child("ipBlock"), errors);
    }
    match (
        &peer.ip_block,
        peer.pod_selector.is_some() || peer.namespace_selector.is_some(),
    ) {
        (None, true) | (Some(_), false) => {}
        (None, false) => errors.required(path, "must specify a peer"),
        (Some(_), true) => errors.forbidden(path, "may not specify both ipBlock and another peer"),
    }
}

fn block(block: &IPBlock, path: &Path<'_>, errors: &mut Errors) {
    errors.check_format(&path.child("cidr"), &block.cidr, format::cidr);
    let Ok(whole) = block.cidr.parse::<IpNet>() else {
        return;
    };
    for (index, text) in block.except.iter().flatten().enumerate() {
        let mut problems = format::cidr(text);
        if text
            .parse::<IpNet>()
            .is_ok_and(|part| !whole.contains(&part) || part.contains(&whole))
        {
            problems.push("must be a strict subset of `cidr`".into());
        }
        validation::each(errors, &path.child("except").index(index), text, problems);
    }
}
