//! The rules in CEL (`x-kubernetes-validations`) at work on an object.

use super::{Check, RULES, correlated, field, list, members, text, worded};
use crate::limits::ERRORS;
use pontoon_api::validation::{FieldError, FieldErrorKind, Path};
use pontoon_expression::{Bindings, EvalError};
use serde_json::Value;

/// The values of a rule's `reason`.
pub(crate) const REASONS: [FieldErrorKind; 4] = [
    FieldErrorKind::Invalid,
    FieldErrorKind::Forbidden,
    FieldErrorKind::Required,
    FieldErrorKind::Duplicate,
];

/// What is known of a value's past.
#[derive(Clone, Copy)]
pub(crate) struct Before<'a> {
    value: Option<&'a Value>,
    /// The value, or one that contains it, is as it was.
    unchanged: bool,
}

impl<'a> Before<'a> {
    pub(crate) const fn of(value: Option<&'a Value>) -> Self {
        Self {
            value,
            unchanged: false,
        }
    }
}

impl Check<'_> {
    /// Evaluates the rules of a node and of the nodes below it.
    pub(crate) fn rules(
        &mut self,
        node: &Value,
        value: &Value,
        before: Before<'_>,
        path: &Path<'_>,
    ) {
        if value.is_null() || !node.is_object() {
            return;
        }
        let old = before.value.filter(|old| !old.is_null());
        let unchanged = before.unchanged || old == Some(value);
        let past = |value| Before { value, unchanged };
        for rule in list(&node[RULES]) {
            if !self.spend(4 + text(&rule["rule"]).len() / 64)
                || (self.budget.is_spent() && !self.errors.is_empty())
            {
                return;
            }
            self.rule(rule, node, value, past(old), path);
        }
        for (index, (item, old)) in correlated(node, list(value), old).enumerate() {
            self.rules(&node["items"], item, past(old), &path.index(index));
        }
        for (name, value) in members(value) {
            let before = past(old.and_then(|old| old.get(name)));
            match node["properties"].get(name) {
                Some(below) => self.rules(below, value, before, &path.child(name)),
                None => self.rules(
                    &node["additionalProperties"],
                    value,
                    before,
                    &path.key(name),
                ),
            }
        }
    }

    fn rule(
        &mut self,
        rule: &Value,
        node: &Value,
        value: &Value,
        before: Before<'_>,
        path: &Path<'_>,
    ) {
        let broken = |detail: String| FieldError::invalid(path, text(&node["type"]), detail);
        let program = match self.programs.expression(&rule["rule"]) {
            Ok(program) => program,
            Err(why) => return self.report(broken(format!("rule compile error: {why}"))),
        };
        let is_transition = program.uses("oldSelf");
        let bindings = Bindings::new().typed("self", value, node);
        let bindings = match before.value {
            old if rule["optionalOldSelf"] == true => bindings.optional("oldSelf", old, node),
            Some(old) => bindings.typed("oldSelf", old, node),
            None if is_transition => return,
            None => bindings,
        };
        let name = text(rule.get("message").unwrap_or(&rule["rule"])).trim();
        let error = match program.test(&bindings, &mut self.budget) {
            Ok(true) => return,
            Ok(false) => {
                let computed = self.programs.expression(&rule["messageExpression"]).ok();
                let computed =
                    computed.and_then(|message| message.text(&bindings, &mut self.budget).ok());
                let message = match computed {
                    Some(message) if !message.trim().is_empty() && !message.contains('\n') => {
                        message
                    }
                    _ if rule["message"].is_string() => name.to_owned(),
                    _ => format!("failed rule: {name}"),
                };
                failure(rule, node, value, path, &message)
            }
            Err(EvalError::TooCostly) => {
                return self.report(broken(format!("call cost exceeds limit for rule: {name}")));
            }
            Err(why) => broken(format!("{why} evaluating rule: {name}")),
        };
        if is_transition || !before.unchanged {
            self.report(error);
        } else if self.spend(error.message.len() / 16) && self.warnings.len() < ERRORS {
            self.warnings.push(worded(error).to_string());
        }
    }
}

fn failure(
    rule: &Value,
    node: &Value,
    value: &Value,
    path: &Path<'_>,
    message: &str,
) -> FieldError {
    let kind = REASONS
        .into_iter()
        .find(|kind| rule["reason"] == kind.as_str())
        .unwrap_or(FieldErrorKind::Invalid);
    let below = resolve(node, text(&rule["fieldPath"]))
        .map(|(below, _)| below)
        .unwrap_or_default();
    let message = if kind == FieldErrorKind::Invalid && !value.is_object() && !value.is_array() {
        format!("{}: {value}: {message}", kind.title())
    } else {
        format!("{}: {message}", kind.title())
    };
    FieldError {
        field: format!("{path}{below}"),
        kind,
        message,
    }
}

/// Follows a path such as `.a['b.c']` through a schema. Gives it as errors write it, and its node.
pub(crate) fn resolve<'a>(mut node: &'a Value, mut rest: &str) -> Option<(String, &'a Value)> {
    let mut written = String::new();
    while !rest.is_empty() {
        let name;
        (name, rest) = match rest.strip_prefix("['") {
            Some(quoted) => quoted.split_once("']")?,
            None => {
                let plain = rest.strip_prefix('.')?;
                plain.split_at(plain.find(['.', '[']).unwrap_or(plain.len()))
            }
        };
        let name = name.replace("\\'", "'").replace("\\\\", "\\");
        written += &if node["properties"].is_object() {
            format!(".{name}")
        } else {
            format!("[{name}]")
        };
        node = field(node, &name)?;
    }
    Some((written, node))
}
