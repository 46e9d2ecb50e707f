//! ConfigMap: named texts and bytes for pods.

use super::typed::Definition;
use crate::kind::Part;
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;

/// Most bytes of all values together: Kubernetes' `MaxSecretSize`, which leaves room below etcd's limit.
pub(super) const DATA_BYTES: usize = 1 << 20;

/// The rule of an object that was declared immutable.
pub(super) const SEALED: &str = "field is immutable when `immutable` is set";

pub(super) struct ConfigMaps;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["cm"],
    columns: &[
        Column::NAME,
        Column::text("Data", "How many entries it holds."),
        Column::AGE,
    ],
    ..Descriptor::of::<ConfigMap>("configmap")
};

impl Definition for ConfigMaps {
    type Object = ConfigMap;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour::ORIGINAL;

    fn validate(object: &ConfigMap, errors: &mut Errors) {
        let path = Path::new("data");
        let empty = Default::default();
        let binary = object.binary_data.as_ref().unwrap_or(&empty);
        let mut bytes = 0;
        for (key, value) in object.data.iter().flatten() {
            errors.check_format(&path.key(key), key, format::data_key);
            if binary.contains_key(key) {
                errors.invalid(
                    &path.key(key),
                    key,
                    "duplicate of key present in binaryData",
                );
            }
            bytes += value.len();
        }
        let path = Path::new("binaryData");
        for (key, value) in binary {
            errors.check_format(&path.key(key), key, format::data_key);
            bytes += value.0.len();
        }
        if bytes > DATA_BYTES {
            errors.too_long(&Path::new(""), DATA_BYTES);
        }
    }

    fn validate_update(new: &ConfigMap, old: &ConfigMap, _: Part, errors: &mut Errors) {
        if old.immutable != Some(true) {
            return;
        }
        for (field, changed) in [
            ("immutable", new.immutable != Some(true)),
            ("data", new.data != old.data),
            ("binaryData", new.binary_data != old.binary_data),
        ] {
            if changed {
                errors.forbidden(&Path::new(field), SEALED);
            }
        }
    }

    fn cells(object: &ConfigMap) -> Vec<Value> {
        let entries = object.data.as_ref().map_or(0, |data| data.len())
            + object.binary_data.as_ref().map_or(0, |data| data.len());
        vec![entries.into()]
    }
}
