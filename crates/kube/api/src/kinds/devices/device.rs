//! One device of a slice.

use super::capacity;
use super::rules::{self, EFFECTS, ENTRIES};
use crate::kinds::checks::Checks as _;
use crate::kinds::pod::placement::required_nodes;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::NodeSelector;
use k8s_openapi::api::resource::v1::{Device, DeviceAttribute, DeviceTaint};

/// Kubernetes' limits.
const TAINTS: usize = 16;
const COUNTER_SETS: usize = 2;
const VALUE_BYTES: usize = 64;

/// The ways in which a slice or a device says which nodes reach it.
pub(super) struct Nodes<'a> {
    pub(super) name: Option<&'a str>,
    pub(super) selector: Option<&'a NodeSelector>,
    pub(super) flags: &'a [(&'a str, Option<bool>)],
}

impl Nodes<'_> {
    pub(super) fn validate(&self, path: &Path<'_>, errors: &mut Errors) {
        if let Some(name) = self.name {
            errors.check_format(&path.child("nodeName"), name, format::dns_subdomain);
        }
        if let Some(selector) = self.selector {
            required_nodes(selector, &path.child("nodeSelector"), errors);
        }
        let mut ways = vec![
            ("nodeName", self.name.is_some_and(|it| !it.is_empty())),
            ("nodeSelector", self.selector.is_some()),
        ];
        for &(field, flag) in self.flags {
            if flag == Some(false) {
                errors.invalid(&path.child(field), false, "must be true or unset");
            }
            ways.push((field, flag == Some(true)));
        }
        rules::one_of(&ways, path, errors);
    }
}

/// Also drops the fields of features that are off in Kubernetes. Drivers tell by that what works.
pub(super) fn default(device: &mut Device) {
    device.node_allocatable_resource_mappings = None;
    for (_, it) in device.attributes.iter_mut().flatten() {
        (it.bools, it.ints, it.strings, it.versions) = (None, None, None, None);
    }
    for (_, it) in device.capacity.iter_mut().flatten() {
        capacity::default(&mut it.value);
    }
    let sets = device.consumes_counters.iter_mut().flatten();
    for counter in sets.flat_map(|it| it.counters.values_mut()) {
        capacity::default(&mut counter.value);
    }
}

pub(super) fn validate(device: &Device, selects_nodes: bool, path: &Path<'_>, errors: &mut Errors) {
    rules::label(&device.name, &path.child("name"), errors);
    let (attributes, capacities) = (
        device.attributes.iter().flatten(),
        device.capacity.iter().flatten(),
    );
    let count = attributes.clone().count() + capacities.clone().count();
    if count > ENTRIES {
        let detail = format!("may have {ENTRIES} attributes and capacities together");
        return errors.invalid(path, count, detail);
    }
    let field = path.child("attributes");
    for (name, it) in attributes {
        rules::attribute_name(name, &field, errors);
        attribute(it, &field.key(name), errors);
    }
    let field = path.child("capacity");
    let is_shared = device.allow_multiple_allocations == Some(true);
    for (name, it) in capacities {
        rules::attribute_name(name, &field, errors);
        capacity::validate(it, is_shared, &field.key(name), errors);
    }
    let (all, field) = (device.taints.as_deref(), path.child("taints"));
    rules::list(all, TAINTS, &field, errors, taint);
    let all = device.consumes_counters.as_deref();
    let field = path.child("consumesCounters");
    rules::set(all, COUNTER_SETS, &field, errors, |it, path, errors| {
        rules::label(&it.counter_set, &path.child("counterSet"), errors);
        capacity::counters(&it.counters, path, errors);
        it.counter_set.clone()
    });
    let nodes = Nodes {
        name: device.node_name.as_deref(),
        selector: device.node_selector.as_ref(),
        flags: &[("allNodes", device.all_nodes)],
    };
    if selects_nodes {
        nodes.validate(path, errors);
    } else if nodes.name.is_some() || nodes.selector.is_some() || device.all_nodes.is_some() {
        let detail = "a device selects nodes only with spec.perDeviceNodeSelection";
        errors.invalid(path, &device.name, detail);
    }
    let failed = device.binding_failure_conditions.as_deref();
    rules::binding_conditions(device.binding_conditions.as_deref(), failed, path, errors);
}

fn attribute(it: &DeviceAttribute, path: &Path<'_>, errors: &mut Errors) {
    let given = [
        it.bool.is_some(),
        it.int.is_some(),
        it.string.is_some(),
        it.version.is_some(),
    ];
    if given.into_iter().filter(|it| *it).count() != 1 {
        let detail = "set exactly one of `bool`, `int`, `string`, `version`";
        errors.invalid(path, it, detail);
    }
    rules::length(
        it.string.as_deref(),
        VALUE_BYTES,
        &path.child("string"),
        errors,
    );
    let (version, field) = (it.version.as_deref(), path.child("version"));
    rules::length(version, VALUE_BYTES, &field, errors);
    if version.is_some_and(|it| !is_semantic_version(it)) {
        errors.invalid(&field, version, "must be a semantic version, such as 1.2.3");
    }
}

/// The grammar of Semantic Versioning 2.0.0.
fn is_semantic_version(text: &str) -> bool {
    let (text, build) = text.split_once('+').unwrap_or((text, "0"));
    let (core, release) = text.split_once('-').unwrap_or((text, "0"));
    let is_word =
        |it: &str| !it.is_empty() && it.chars().all(|it| it.is_ascii_alphanumeric() || it == '-');
    let is_number = |it: &str| it.chars().all(|it| it.is_ascii_digit());
    let is_part = |it: &str| is_word(it) && !(is_number(it) && it.len() > 1 && it.starts_with('0'));
    core.split('.')
        .map(|it| is_number(it) && is_part(it))
        .eq([true; 3])
        && release.split('.').all(is_part)
        && build.split('.').all(is_word)
}

fn taint(it: &DeviceTaint, path: &Path<'_>, errors: &mut Errors) {
    errors.check_format(&path.child("key"), &it.key, format::qualified_name);
    errors.check_member(path, "value", &it.value, format::label_value);
    errors.require_choice(&path.child("effect"), &it.effect, EFFECTS);
}
