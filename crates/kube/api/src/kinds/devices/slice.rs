//! ResourceSlice: devices that a driver offers, as one part of a pool.

use super::device::{self, Nodes};
use super::{capacity, rules};
use crate::kind::{Behaviour, Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::kinds::storage::driver_name;
use crate::kinds::typed::{Definition, immutable_fields, selectable};
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::resource::v1::{Device, ResourceSlice};
use serde_json::Value;

/// Kubernetes' limits.
const DEVICES: usize = 128;
const DEVICES_WITH_TAINTS_OR_COUNTERS: usize = 64;
const COUNTER_SETS: usize = 8;

pub(in crate::kinds) struct Slices;

impl Definition for Slices {
    type Object = ResourceSlice;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        columns: &[
            Column::NAME,
            Column::text("Node", "The node that has the devices."),
            Column::text("Driver", "The driver that offers them."),
            Column::text("Pool", "The pool that they belong to."),
            Column::AGE,
        ],
        ..Descriptor::of::<ResourceSlice>("resourceslice")
    };
    const BEHAVIOUR: Behaviour = super::BEHAVIOUR;
    const GENERATION: bool = true;

    selectable!("spec.nodeName" => "/spec/nodeName", "spec.driver" => "/spec/driver");

    fn default(slice: &mut ResourceSlice) {
        slice
            .spec
            .devices
            .iter_mut()
            .flatten()
            .for_each(device::default);
        let sets = slice.spec.shared_counters.iter_mut().flatten();
        for counter in sets.flat_map(|it| it.counters.values_mut()) {
            capacity::default(&mut counter.value);
        }
    }

    fn spec_changed(new: &ResourceSlice, old: &ResourceSlice) -> bool {
        new.spec != old.spec
    }

    fn validate(ResourceSlice { spec, .. }: &ResourceSlice, errors: &mut Errors) {
        let (path, pool) = (Path::new("spec"), &spec.pool);
        driver_name(&spec.driver, &path.child("driver"), errors);
        rules::pool_name(&pool.name, &path.child("pool.name"), errors);
        validation::non_negative(errors, &path.child("pool.generation"), pool.generation);
        let (count, field) = (
            pool.resource_slice_count,
            path.child("pool.resourceSliceCount"),
        );
        if count <= 0 {
            errors.invalid(&field, count, "must be greater than zero");
        }
        let per_device = spec.per_device_node_selection;
        let nodes = Nodes {
            name: spec.node_name.as_deref(),
            selector: spec.node_selector.as_ref(),
            flags: &[
                ("allNodes", spec.all_nodes),
                ("perDeviceNodeSelection", per_device),
            ],
        };
        nodes.validate(&path, errors);
        let terms = nodes.selector.map(|it| &it.node_selector_terms);
        if terms.is_some_and(|it| it.len() != 1) {
            let field = path.child("nodeSelector.nodeSelectorTerms");
            errors.invalid(&field, terms, "must have one term");
        }
        if spec.shared_counters.is_some() && spec.devices.is_some() {
            let detail = "put `sharedCounters` and `devices` into separate slices";
            errors.invalid(&path, "", detail);
        }
        let is_large = |it: &Device| it.taints.is_some() || it.consumes_counters.is_some();
        let most = if spec.devices.iter().flatten().any(is_large) {
            DEVICES_WITH_TAINTS_OR_COUNTERS
        } else {
            DEVICES
        };
        let (all, field) = (spec.devices.as_deref(), path.child("devices"));
        rules::set(all, most, &field, errors, |it, path, errors| {
            device::validate(it, per_device == Some(true), path, errors);
            it.name.clone()
        });
        let (all, field) = (
            spec.shared_counters.as_deref(),
            path.child("sharedCounters"),
        );
        rules::set(all, COUNTER_SETS, &field, errors, |it, path, errors| {
            rules::label(&it.name, &path.child("name"), errors);
            capacity::counters(&it.counters, path, errors);
            it.name.clone()
        });
    }

    fn validate_update(new: &ResourceSlice, old: &ResourceSlice, _: Part, errors: &mut Errors) {
        let (new, old) = (&new.spec, &old.spec);
        immutable_fields!(new, old, errors;
            "spec.pool.name" => pool.name,
            "spec.driver" => driver,
            "spec.nodeName" => node_name,
        );
    }

    fn warnings(ResourceSlice { spec, .. }: &ResourceSlice) -> Vec<String> {
        let mut all = Vec::new();
        if spec.driver.contains(char::is_uppercase) {
            all.push("spec.driver: the name of a driver should be in lower case".into());
        }
        if spec
            .devices
            .iter()
            .flatten()
            .any(|it| it.binding_conditions.is_some())
        {
            all.push(
                "spec.devices: the default scheduler allocates no device with bindingConditions"
                    .into(),
            );
        }
        all
    }

    fn cells(ResourceSlice { spec, .. }: &ResourceSlice) -> Vec<Value> {
        vec![
            spec.node_name.clone().unwrap_or_default().into(),
            spec.driver.clone().into(),
            spec.pool.name.clone().into(),
        ]
    }
}
