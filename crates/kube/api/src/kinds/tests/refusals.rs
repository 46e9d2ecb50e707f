//! The mistakes for which a write was refused. One that was admitted has none.

use crate::kind::{Admitted, Refusal};
use crate::validation::FieldError;

pub(in crate::kinds) type Written = Result<Admitted, Refusal>;

/// As the user reads them.
pub(in crate::kinds) fn errors(written: Written) -> Vec<String> {
    described(written, FieldError::to_string)
}

/// Such as `FieldValueInvalid spec.os`.
pub(in crate::kinds) fn causes(written: Written) -> Vec<String> {
    described(written, |it| format!("{} {}", it.kind.as_str(), it.field))
}

pub(in crate::kinds) fn wrong_fields(written: Written) -> Vec<String> {
    described(written, |it| it.field.clone())
}

pub(in crate::kinds) fn warned_fields(warnings: &[String]) -> Vec<&str> {
    Vec::from_iter(warnings.iter().filter_map(|it| it.split(':').next()))
}

fn described(written: Written, describe: fn(&FieldError) -> String) -> Vec<String> {
    match written {
        Ok(_) => Vec::new(),
        Err(Refusal::Invalid(errors)) => errors.iter().map(describe).collect(),
        Err(Refusal::Malformed(text)) => vec![text],
    }
}
