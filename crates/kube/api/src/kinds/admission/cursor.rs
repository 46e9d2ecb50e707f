//! A value of an object together with its path, and the checks that many fields share.

use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, FieldError, Path};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) struct Cursor<'a> {
    pub(super) value: &'a Value,
    path: String,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(value: &'a Value, path: impl Into<String>) -> Self {
        Self {
            value,
            path: path.into(),
        }
    }

    pub(super) fn at(&self, field: &str) -> Self {
        Self::new(&self.value[field], format!("{}.{field}", self.path))
    }

    pub(super) fn items(&self) -> Vec<Self> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items
            .map(|(index, item)| Self::new(item, format!("{}[{index}]", self.path)))
            .collect()
    }

    pub(super) fn path(&self) -> Path<'_> {
        Path::new(&self.path)
    }

    pub(super) fn text(&self) -> &'a str {
        self.value.as_str().unwrap_or("")
    }

    pub(super) fn is_set(&self) -> bool {
        match self.value {
            Value::Null => false,
            Value::String(text) => !text.trim().is_empty(),
            Value::Array(items) => !items.is_empty(),
            _ => true,
        }
    }

    pub(super) fn has(&self, item: &str) -> bool {
        self.value
            .as_array()
            .into_iter()
            .flatten()
            .any(|found| found == item)
    }

    pub(super) fn invalid(&self, detail: &str) -> FieldError {
        FieldError::invalid(&self.path(), self.value, detail)
    }

    /// Whether it is set. If not, that is an error.
    pub(super) fn require(&self, errors: &mut Errors) -> bool {
        if !self.is_set() {
            errors.required(&self.path(), "");
        }
        self.is_set()
    }

    pub(super) fn require_format(&self, format: fn(&str) -> Vec<String>, errors: &mut Errors) {
        if self.require(errors) {
            errors.check_format(&self.path(), self.text(), format);
        }
    }

    pub(super) fn require_one_of(&self, choices: &[&str], errors: &mut Errors) {
        if !self.is_set() {
            let detail = format!("must specify one of {}", choices.join(", "));
            errors.required(&self.path(), &detail);
        } else if !choices.contains(&self.text()) {
            errors.not_supported(&self.path(), self.value, choices);
        }
    }

    pub(super) fn at_most(&self, most: usize, errors: &mut Errors) {
        let count = self.value.as_array().map_or(0, Vec::len);
        errors.check_count(&self.path(), count, most);
    }

    /// No two items of the list have the same `key`, or without one the same text.
    pub(super) fn distinct(&self, key: Option<&str>, errors: &mut Errors) {
        let mut seen = BTreeSet::new();
        for item in self.items() {
            let item = key.map(|key| item.at(key)).unwrap_or(item);
            if item.is_set() && !seen.insert(item.text()) {
                errors.duplicate(&item.path(), item.value);
            }
        }
    }
}
