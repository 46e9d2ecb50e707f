//! Validation by the keywords of a schema, with the errors that Kubernetes gives.

use super::shape::dotted;
use super::{
    Check, EMBEDDED, INT_OR_STRING, LIST_KEYS, correlated, field, formats, identity, list, text,
};
use pontoon_api::internal::checks::Checks as _;
use pontoon_api::kinds::untyped;
use pontoon_api::validation::{FieldError, FieldErrorKind, Path};
use serde::Serialize;
use serde_json::{Map, Number, Value};
use std::cmp::Ordering;
use std::collections::BTreeSet;

impl Check<'_> {
    /// Checks a value and everything in it, except for what is as in `old`.
    pub(crate) fn value(
        &mut self,
        node: &Value,
        value: &Value,
        old: Option<&Value>,
        path: &Path<'_>,
    ) {
        if !self.spend(4) || !node.is_object() || old == Some(value) {
            return;
        }
        self.type_of(node, value, path);
        match value {
            Value::Null => return,
            Value::Bool(_) => {}
            Value::Number(number) => self.number(node, number, path),
            Value::String(string) => self.string(node, string, path),
            Value::Array(items) => self.items(node, items, old, path),
            Value::Object(fields) => self.fields(node, fields, old, path),
        }
        if node[EMBEDDED] == true && value.is_object() {
            self.embedded(value, path);
        }
        let choices = list(&node["enum"]);
        if !choices.is_empty() && self.spend(choices.len() / 4) && !choices.contains(value) {
            let choices: Vec<String> = choices.iter().map(Value::to_string).collect();
            let message = format!(
                "Unsupported value: {value}: supported values: {}",
                choices.join(", ")
            );
            self.report(FieldError {
                field: path.to_string(),
                kind: FieldErrorKind::NotSupported,
                message,
            });
        }
        self.junctors(node, value, path);
    }

    fn violates(&mut self, path: &Path<'_>, value: impl Serialize, rule: &str) {
        self.invalid(path, value, format!("{} in body {rule}", dotted(path)));
    }

    /// An error that Kubernetes reports without a field.
    fn unplaced(&mut self, detail: &str) {
        self.invalid(&Path::new(""), "", detail);
    }

    fn mistyped(&mut self, path: &Path<'_>, found: &str, wanted: &str) {
        let detail = format!(
            "{} in body must be of type {wanted}: {found:?}",
            dotted(path)
        );
        self.report(FieldError {
            kind: FieldErrorKind::TypeInvalid,
            ..FieldError::invalid(path, found, detail)
        });
    }

    fn type_of(&mut self, node: &Value, value: &Value, path: &Path<'_>) {
        let wanted = if node[INT_OR_STRING] == true {
            "integer,string"
        } else {
            text(&node["type"])
        };
        let found = match value {
            Value::Null if node["nullable"] == true => return,
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_i64() && wanted != "number" => "integer",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        if !wanted.is_empty() && !wanted.contains(found) {
            self.mistyped(path, found, wanted);
        }
    }

    fn number(&mut self, node: &Value, number: &Number, path: &Path<'_>) {
        let format = if node["format"] == "int32" {
            "int32"
        } else {
            "int64"
        };
        let fits = |whole| format == "int64" || i32::try_from(whole).is_ok();
        if node["type"] == "integer" && !number.as_i64().is_some_and(fits) {
            self.unplaced(&format!(
                "Checked value must be of type integer with format {format} in {}",
                dotted(path)
            ));
        }
        for (keyword, exclusive, side, word) in [
            ("minimum", "exclusiveMinimum", Ordering::Greater, "greater"),
            ("maximum", "exclusiveMaximum", Ordering::Less, "less"),
        ] {
            let Some(bound) = node[keyword].as_number() else {
                continue;
            };
            let order = match (number.as_i64(), bound.as_i64()) {
                (Some(number), Some(bound)) => Some(number.cmp(&bound)),
                _ => number.as_f64().partial_cmp(&bound.as_f64()),
            };
            if node[exclusive] == true && order != Some(side) {
                self.violates(path, number, &format!("should be {word} than {bound}"));
            } else if order == Some(side.reverse()) {
                self.violates(
                    path,
                    number,
                    &format!("should be {word} than or equal to {bound}"),
                );
            }
        }
        if let Some(step) = node["multipleOf"].as_number()
            && !is_multiple(number, step)
        {
            self.violates(path, number, &format!("should be a multiple of {step}"));
        }
    }

    fn string(&mut self, node: &Value, string: &str, path: &Path<'_>) {
        self.spend(string.len() / 16);
        let length = string.chars().count();
        if let Some(most) = size(node, "maxLength").filter(|most| length > *most) {
            self.too_long(path, most);
        } else if let Some(least) = size(node, "minLength").filter(|least| length < *least) {
            self.violates(
                path,
                string,
                &format!("should be at least {least} chars long"),
            );
        } else if let Some(source) = node["pattern"].as_str() {
            // At worst, a search visits every state of the automaton for every byte.
            let pattern = self
                .programs
                .patterns
                .get(source)
                .and_then(|found| found.as_ref().ok());
            let weight = pattern.map_or(0, |(_, bytes)| bytes / 256);
            if self.spend((source.len() + string.len() * weight) / 16)
                && !pattern.is_some_and(|(pattern, _)| pattern.is_match(string))
            {
                self.violates(path, string, &format!("should match '{source}'"));
            }
        }
        if let Some(format) = node["format"].as_str()
            && !formats::holds(format, string)
        {
            self.mistyped(path, string, format);
        }
    }

    fn count(
        &mut self,
        node: &Value,
        count: usize,
        [least, most, noun]: [&str; 3],
        path: &Path<'_>,
    ) {
        if let Some(least) = size(node, least).filter(|least| count < *least) {
            self.violates(path, count, &format!("should have at least {least} {noun}"));
        }
        if let Some(most) = size(node, most).filter(|most| count > *most) {
            self.too_many(path, count, most);
        }
    }

    fn items(&mut self, node: &Value, items: &[Value], old: Option<&Value>, path: &Path<'_>) {
        self.count(node, items.len(), ["minItems", "maxItems", "items"], path);
        let earlier = old.map_or(&[][..], list);
        if !self.spend((items.len() + earlier.len()) * (1 + list(&node[LIST_KEYS]).len())) {
            return;
        }
        for (index, (item, old)) in correlated(node, items, old).enumerate() {
            self.value(&node["items"], item, old, &path.index(index));
        }
        if duplicates(node, earlier).next().is_none() {
            for (index, identity) in duplicates(node, items).take(crate::limits::ERRORS) {
                let message = format!("Duplicate value: {identity}");
                self.report(FieldError {
                    field: path.index(index).to_string(),
                    kind: FieldErrorKind::Duplicate,
                    message,
                });
            }
        }
    }

    fn fields(
        &mut self,
        node: &Value,
        fields: &Map<String, Value>,
        old: Option<&Value>,
        path: &Path<'_>,
    ) {
        self.count(
            node,
            fields.len(),
            ["minProperties", "maxProperties", "properties"],
            path,
        );
        for (name, value) in fields {
            match field(node, name) {
                _ if !self.spend(1) => return,
                Some(Value::Bool(false)) => {
                    self.violates(&path.child(name), name, "is a forbidden property")
                }
                Some(below) => self.value(
                    below,
                    value,
                    old.and_then(|old| old.get(name)),
                    &path.child(name),
                ),
                None => {}
            }
        }
        for name in list(&node["required"]).iter().map(text) {
            if self.spend(1) && !fields.contains_key(name) {
                self.required(&path.child(name), "");
            }
        }
    }

    fn embedded(&mut self, object: &Value, path: &Path<'_>) {
        for member in ["apiVersion", "kind"] {
            let path = path.child(member);
            match object.get(member) {
                None => self.required(&path, ""),
                Some(value) if text(value).is_empty() => {
                    self.invalid(&path, value, "must be a string that is not empty");
                }
                Some(_) => {}
            }
        }
        let field = dotted(&path.child("metadata"));
        self.extend(untyped::label_errors(&object["metadata"], &field));
    }

    fn junctors(&mut self, node: &Value, value: &Value, path: &Path<'_>) {
        for (keyword, rule) in [
            ("allOf", "validate all the schemas"),
            ("anyOf", "validate at least one schema"),
            ("oneOf", "validate one and only one schema"),
            ("not", "not validate the schema"),
        ] {
            let branches = match node.get(keyword) {
                Some(Value::Array(branches)) => branches.as_slice(),
                Some(branch) => std::slice::from_ref(branch),
                None => continue,
            };
            let (valid, nearest) = self.try_each(branches, value, path);
            let holds = match keyword {
                "allOf" => valid == branches.len(),
                "anyOf" => valid > 0,
                "oneOf" => valid == 1,
                _ => valid == 0,
            };
            if !holds {
                self.unplaced(&format!("{:?} must {rule} ({keyword})", dotted(path)));
                if valid == 0 || keyword == "allOf" {
                    self.errors.extend(nearest);
                }
            }
        }
    }

    /// How many branches hold, and the errors of the failing branch that has the fewest.
    fn try_each(
        &mut self,
        branches: &[Value],
        value: &Value,
        path: &Path<'_>,
    ) -> (usize, Vec<FieldError>) {
        let outer = std::mem::take(&mut self.errors);
        let (mut valid, mut nearest) = (0, Vec::new());
        for branch in branches {
            self.value(branch, value, None, path);
            let errors = std::mem::take(&mut self.errors);
            if errors.is_empty() {
                valid += 1;
            } else if nearest.is_empty() || errors.len() < nearest.len() {
                nearest = errors;
            }
        }
        self.errors = outer;
        (valid, nearest)
    }
}

fn duplicates(node: &Value, items: &[Value]) -> impl Iterator<Item = (usize, String)> {
    let mut seen = BTreeSet::new();
    let identities = items
        .iter()
        .map_while(move |item| identity(node, item))
        .enumerate();
    identities.filter_map(move |(index, identity)| Some((index, seen.replace(identity)?)))
}

fn size(node: &Value, keyword: &str) -> Option<usize> {
    node[keyword].as_u64()?.try_into().ok()
}

fn is_multiple(number: &Number, step: &Number) -> bool {
    if let (Some(number), Some(step)) = (number.as_i64(), step.as_i64()) {
        return number.checked_rem(step) == Some(0);
    }
    let times = number.as_f64().unwrap_or(0.0) / step.as_f64().unwrap_or(0.0);
    // In binary, 0.3 is not quite three times 0.1.
    (times - times.round()).abs() <= 1e-9 * times.abs()
}
