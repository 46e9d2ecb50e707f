//! IPAddress: an address that is in use, and the object that has it.

use super::typed::Definition;
use crate::kind::{Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::networking::v1::{IPAddress, ParentReference};
use serde_json::Value;
use std::net::IpAddr;

pub(super) struct IpAddresses;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["ip"],
    columns: &[
        Column::NAME,
        Column::text("ParentRef", "The object that has the address."),
    ],
    ..Descriptor::of::<IPAddress>("ipaddress")
};

impl Definition for IpAddresses {
    type Object = IPAddress;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;

    /// An address has one spelling, so that it has one object.
    fn name(name: &str) -> Vec<String> {
        match name.parse::<IpAddr>().map(|address| address.to_string()) {
            Ok(canonical) if canonical != name => {
                vec![format!("must be in canonical form ({canonical:?})")]
            }
            _ => format::ip_address(name),
        }
    }

    fn validate(object: &IPAddress, errors: &mut Errors) {
        let path = Path::new("spec.parentRef");
        let Some(parent) = parent(object) else {
            return errors.required(&path, "");
        };
        if let Some(group) = parent.group.as_deref().filter(|group| !group.is_empty()) {
            errors.check_format(&path.child("group"), group, format::dns_subdomain);
        }
        let namespace = parent.namespace.as_deref().unwrap_or_default();
        for (field, text) in [
            ("resource", &*parent.resource),
            ("name", &*parent.name),
            ("namespace", namespace),
        ] {
            if text.is_empty() && field != "namespace" {
                errors.required(&path.child(field), "");
            }
            errors.check_format(&path.child(field), text, format::path_segment);
        }
    }

    fn validate_update(new: &IPAddress, old: &IPAddress, _: Part, errors: &mut Errors) {
        validation::immutable(
            errors,
            &Path::new("spec.parentRef"),
            &parent(new),
            &parent(old),
        );
    }

    fn cells(object: &IPAddress) -> Vec<Value> {
        let parent = parent(object).cloned().unwrap_or_default();
        let part = |separator: char, text: Option<String>| {
            let text = text.filter(|text| !text.is_empty());
            text.map(|text| format!("{separator}{text}"))
                .unwrap_or_default()
        };
        let (group, namespace) = (part('.', parent.group), part('/', parent.namespace));
        let shown = format!("{}{group}{namespace}/{}", parent.resource, parent.name);
        vec![shown.into()]
    }
}

fn parent(object: &IPAddress) -> Option<&ParentReference> {
    Some(&object.spec.parent_ref).filter(|parent| **parent != ParentReference::default())
}
