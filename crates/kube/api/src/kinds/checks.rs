//! The checks of single fields that many kinds share.

use crate::validation::{Errors, FieldError, Path, format};

/// What is wrong with a text, as the functions of [`mod@format`] tell it.
type Rule = fn(&str) -> Vec<String>;

/// Each check adds what it finds. Those named `require_` report an empty text as missing.
pub(super) trait Checks: Extend<FieldError> {
    fn check_format(&mut self, field: &Path<'_>, text: &str, rule: Rule) {
        let problems = rule(text).into_iter();
        self.extend(problems.map(|it| FieldError::invalid(field, text, it)));
    }

    fn require_format(&mut self, field: &Path<'_>, text: &str, rule: Rule) {
        match text {
            "" => self.extend([FieldError::required(field, "")]),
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
            "" => self.extend([FieldError::required(field, "")]),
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
