//! Where the objects of a version keep what their subresource `scale` shows.

use pontoon_api::internal::checks::Checks as _;
use pontoon_api::limits::DOCUMENT_DEPTH;
use pontoon_api::validation::{Errors, Path};
use serde::Deserialize;
use serde_json::{Value, json};

/// `subresources.scale` of a version. Paths are names with a dot before each.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ScalePaths {
    /// The wanted number, such as `.spec.replicas`.
    pub spec_replicas_path: String,
    /// The present number.
    pub status_replicas_path: String,
    /// The label selector as text; may be empty.
    pub label_selector_path: String,
}

/// The value at a dotted path; null if there is none.
#[must_use]
pub fn at<'a>(object: &'a Value, path: &str) -> &'a Value {
    path.trim_start_matches('.')
        .split('.')
        .fold(object, |value, name| &value[name])
}

impl ScalePaths {
    /// Sets the wanted number. `None` if something else than an object lies on the path.
    pub fn set(&self, object: &mut Value, replicas: i64) -> Option<()> {
        let mut place = object;
        for (depth, name) in self.spec_replicas_path.split('.').skip(1).enumerate() {
            if place.is_null() && depth < DOCUMENT_DEPTH / 2 {
                *place = json!({});
            }
            place = place.as_object_mut()?.entry(name).or_insert(Value::Null);
        }
        *place = replicas.into();
        Some(())
    }

    pub(crate) fn validate(&self, object: &Value, old: Option<&Value>, errors: &mut Errors) {
        let changed = |path: &str| {
            Some(at(object, path))
                .filter(|value| !value.is_null() && old.is_none_or(|old| at(old, path) != *value))
        };
        for path in [&self.spec_replicas_path, &self.status_replicas_path] {
            if let Some(value) = changed(path)
                && value
                    .as_u64()
                    .is_none_or(|count| i32::try_from(count).is_err())
            {
                let detail = "should be a non-negative integer of at most 2147483647";
                errors.invalid(&Path::new(path), value, detail);
            }
        }
        let path = &self.label_selector_path;
        if let Some(value) = changed(path).filter(|value| !path.is_empty() && !value.is_string()) {
            errors.invalid(&Path::new(path), value, "should be a string");
        }
    }
}
