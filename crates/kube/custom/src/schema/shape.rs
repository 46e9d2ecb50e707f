//! Pruning and defaults: what makes a body the object that is validated and stored.

use super::{EMBEDDED, PRESERVE, field, members};
use crate::limits::{ERRORS, STEPS};
use pontoon_api::kinds::untyped;
use pontoon_api::limits::OBJECT_BYTES;
use pontoon_api::validation::Path;
use serde_json::Value;

/// Where a value stands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nesting {
    /// It is the object, with `apiVersion`, `kind` and `metadata`.
    Root,
    /// It is an item of a list that preserves unknown fields.
    Preserved,
    Inside,
}

/// Drops unknown fields and gives their paths. Fails if metadata cannot be read.
pub(crate) fn prune(
    node: &Value,
    value: &mut Value,
    place: Nesting,
) -> Result<Vec<String>, String> {
    if place == Nesting::Root && !value.is_object() {
        return Err("the body must be an object".into());
    }
    whole_numbers(value);
    let mut pruning = Pruning::default();
    pruning.value(node, value, place, &Path::new(""));
    pruning.malformed.map_or(Ok(pruning.unknown), Err)
}

/// Writes `2.0` as `2`, as Go does. Otherwise equal numbers would compare as different.
pub(crate) fn whole_numbers(value: &mut Value) {
    const EXACT: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
    match value {
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) = number
                .as_f64()
                .filter(|number| number.fract() == 0.0 && number.abs() <= EXACT)
            {
                *value = (whole as i64).into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(whole_numbers),
        Value::Object(fields) => fields.values_mut().for_each(whole_numbers),
        _ => {}
    }
}

#[derive(Default)]
struct Pruning {
    unknown: Vec<String>,
    malformed: Option<String>,
}

impl Pruning {
    fn value(&mut self, node: &Value, value: &mut Value, place: Nesting, path: &Path<'_>) {
        let preserves = place == Nesting::Preserved || node[PRESERVE] == true;
        match value {
            Value::Array(items) => {
                let place = if preserves {
                    Nesting::Preserved
                } else {
                    Nesting::Inside
                };
                for (index, item) in items.iter_mut().enumerate() {
                    self.value(&node["items"], item, place, &path.index(index));
                }
            }
            Value::Object(fields) => {
                let is_resource = place == Nesting::Root || node[EMBEDDED] == true;
                fields.retain(|name, value| {
                    let path = path.child(name);
                    match (name.as_str(), field(node, name)) {
                        ("apiVersion" | "kind", _) if is_resource => {}
                        ("metadata", _) if is_resource => self.metadata(value, &path),
                        (_, Some(below)) if is_unset(below, value) => {
                            return !below["default"].is_null();
                        }
                        (_, Some(below)) => self.value(below, value, Nesting::Inside, &path),
                        (_, None) if preserves => {}
                        (_, None) => {
                            self.note(&path);
                            return false;
                        }
                    }
                    true
                });
            }
            _ => {}
        }
    }

    fn metadata(&mut self, metadata: &mut Value, path: &Path<'_>) {
        match untyped::prune_metadata(metadata) {
            Ok(unknown) => unknown.iter().for_each(|name| self.note(&path.child(name))),
            Err(why) => {
                self.malformed
                    .get_or_insert_with(|| format!("{}: {why}", dotted(path)));
            }
        }
    }

    fn note(&mut self, path: &Path<'_>) {
        if self.unknown.len() < ERRORS {
            self.unknown.push(dotted(path));
        }
    }
}

/// A path without the dot that its nameless root leaves.
pub(super) fn dotted(path: &Path<'_>) -> String {
    path.to_string().trim_start_matches('.').to_owned()
}

/// A null counts as no value, unless the schema allows it.
fn is_unset(node: &Value, value: &Value) -> bool {
    value.is_null() && node.is_object() && node["nullable"] != true
}

/// Sets defaults, also inside of defaults. Fails where they would grow without measure.
pub(super) fn fill(node: &Value, value: &mut Value) -> Result<(), String> {
    let mut room = Room {
        bytes: OBJECT_BYTES,
        steps: STEPS,
    };
    room.fill(node, value).ok_or_else(|| {
        format!("its defaults take more than {OBJECT_BYTES} bytes or {STEPS} steps; send fewer items or shorten the defaults")
    })
}

struct Room {
    bytes: usize,
    steps: usize,
}

impl Room {
    fn fill(&mut self, node: &Value, value: &mut Value) -> Option<()> {
        if is_unset(node, value)
            && let Some(default) = node.get("default")
        {
            *value = self.copy("", default)?;
        }
        match value {
            Value::Array(items) => items
                .iter_mut()
                .try_for_each(|item| self.fill(&node["items"], item))?,
            Value::Object(fields) => {
                for (name, below) in members(&node["properties"]) {
                    self.steps = self.steps.checked_sub(1)?;
                    if let Some(default) = below.get("default")
                        && !fields.contains_key(name)
                    {
                        fields.insert(name.clone(), self.copy(name, default)?);
                    }
                }
                for (name, value) in fields {
                    if let Some(below) = field(node, name) {
                        self.fill(below, value)?;
                    }
                }
            }
            _ => {}
        }
        Some(())
    }

    fn copy(&mut self, name: &str, default: &Value) -> Option<Value> {
        self.bytes = self
            .bytes
            .checked_sub(name.len() + default.to_string().len() + 1)?;
        Some(default.clone())
    }
}
