//! The checks of single fields that many kinds share.

use crate::validation::{Errors, FieldError, Path, format};
use serde::Serialize;
use std::collections::BTreeSet;

/// What is wrong with a text, as the functions of [`mod@format`] tell it.
type Rule = fn(&str) -> Vec<String>;

/// Each check adds what it finds. Those named `require_` report an empty text as missing.
/// A method named after a constructor of [`FieldError`] always adds that error.
pub trait Checks: Extend<FieldError> {
    fn invalid(&mut self, field: &Path<'_>, value: impl Serialize, detail: impl AsRef<str>) {
        self.extend([FieldError::invalid(field, value, detail)]);
    }

    fn required(&mut self, field: &Path<'_>, detail: &str) {
        self.extend([FieldError::required(field, detail)]);
    }

    fn forbidden(&mut self, field: &Path<'_>, detail: impl AsRef<str>) {
        self.extend([FieldError::forbidden(field, detail)]);
    }

    fn duplicate(&mut self, field: &Path<'_>, value: impl Serialize) {
        self.extend([FieldError::duplicate(field, value)]);
    }

    fn not_found(&mut self, field: &Path<'_>, value: impl Serialize) {
        self.extend([FieldError::not_found(field, value)]);
    }

    fn not_supported(&mut self, field: &Path<'_>, value: impl Serialize, choices: &[&str]) {
        self.extend([FieldError::not_supported(field, value, choices)]);
    }

    fn too_long(&mut self, field: &Path<'_>, bytes: usize) {
        self.extend([FieldError::too_long(field, bytes)]);
    }

    fn too_many(&mut self, field: &Path<'_>, count: usize, most: usize) {
        self.extend([FieldError::too_many(field, count, most)]);
    }

    fn require_text(&mut self, field: &Path<'_>, text: &str) {
        if text.is_empty() {
            self.required(field, "");
        }
    }

    fn check_unique<'a>(&mut self, field: &Path<'_>, text: &'a str, seen: &mut BTreeSet<&'a str>) {
        if !seen.insert(text) {
            self.duplicate(field, text);
        }
    }

    fn check_format(&mut self, field: &Path<'_>, text: &str, rule: Rule) {
        let problems = rule(text).into_iter();
        self.extend(problems.map(|it| FieldError::invalid(field, text, it)));
    }

    /// Checks the field `name` of `parent`, if it is set.
    fn check_member(&mut self, parent: &Path<'_>, name: &str, text: &Option<String>, rule: Rule) {
        if let Some(text) = text {
            self.check_format(&parent.child(name), text, rule);
        }
    }

    /// Checks each item of a list under its index.
    fn check_items<T>(
        &mut self,
        list: &Path<'_>,
        items: &[T],
        mut check: impl FnMut(&T, &Path<'_>, &mut Self),
    ) {
        for (index, item) in items.iter().enumerate() {
            check(item, &list.index(index), self);
        }
    }

    /// Checks the format of each text of a list under its index.
    fn check_formats(&mut self, list: &Path<'_>, texts: &[impl AsRef<str>], rule: Rule) {
        for (index, text) in texts.iter().enumerate() {
            self.check_format(&list.index(index), text.as_ref(), rule);
        }
    }

    /// Forbids each field of `parent` that is marked as set.
    fn forbid_set(&mut self, parent: &Path<'_>, fields: &[(&str, bool)], detail: &str) {
        for (name, _) in fields.iter().filter(|(_, is_set)| *is_set) {
            self.forbidden(&parent.child(name), detail);
        }
    }

    fn require_format(&mut self, field: &Path<'_>, text: &str, rule: Rule) {
        match text {
            "" => self.required(field, ""),
            _ => self.check_format(field, text, rule),
        }
    }

    fn check_choice(&mut self, field: &Path<'_>, text: &str, known: &[&str]) {
        self.check_optional_choice(field, Some(text), known);
    }

    fn check_optional_choice(&mut self, field: &Path<'_>, text: Option<&str>, known: &[&str]) {
        let unknown = text.filter(|it| !known.contains(it));
        self.extend(unknown.map(|it| FieldError::not_supported(field, it, known)));
    }

    fn require_choice(&mut self, field: &Path<'_>, text: &str, known: &[&str]) {
        match text {
            "" => self.required(field, ""),
            _ => self.check_choice(field, text, known),
        }
    }

    fn check_port(&mut self, field: &Path<'_>, number: i32) {
        let problems = format::port_number(number.into()).into_iter();
        self.extend(problems.map(|it| FieldError::invalid(field, number, it)));
    }

    fn check_count(&mut self, field: &Path<'_>, count: usize, most: usize) {
        self.extend((count > most).then(|| FieldError::too_many(field, count, most)));
    }

    fn check_length(&mut self, field: &Path<'_>, text: &str, bytes: usize) {
        self.extend((text.len() > bytes).then(|| FieldError::too_long(field, bytes)));
    }
}

impl Checks for Errors {}

/// A list that is absent is empty.
pub(super) fn listed<T>(list: &Option<Vec<T>>) -> &[T] {
    list.as_deref().unwrap_or_default()
}
