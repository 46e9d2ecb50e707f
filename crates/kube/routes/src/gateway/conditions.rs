//! Conditions in the statuses of Gateway API.

use crate::limits::PROBLEM_BYTES;
use crate::store::Metadata;
use serde_json::{Value, json};
use std::fmt::Display;

/// Why a condition is not as it should be.
#[derive(Clone)]
pub(super) struct Fault {
    /// A word that the specification defines.
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl Fault {
    pub(super) fn new(reason: &'static str, message: impl Display) -> Self {
        let mut message = message.to_string();
        message.truncate(message.floor_char_boundary(PROBLEM_BYTES));
        Self { reason, message }
    }

    pub(super) fn is_conflict(&self) -> bool {
        self.reason.ends_with("Conflict")
    }

    /// A condition that is true, and tells of this fault.
    pub(super) fn asserted(&self, kind: &str, of: &Metadata) -> Value {
        let mut condition = condition(kind, Some(self), of);
        condition["status"] = "True".into();
        condition
    }
}

/// A condition that is true unless there is a fault.
pub(super) fn condition(kind: &str, fault: Option<&Fault>, of: &Metadata) -> Value {
    let (status, reason, message) = fault.map_or(("True", kind, ""), |fault| {
        ("False", fault.reason, &fault.message)
    });
    json!({"type": kind, "status": status, "reason": reason, "message": message, "observedGeneration": of.generation})
}
