//! Whether the rules of a schema compile, and what they can cost at most (KEP-2876).

use super::structure::below;
use crate::limits::SCHEMA_COST;
use crate::schema::rules::{REASONS, resolve};
use crate::schema::{Check, EMBEDDED, LIST_TYPE, RULES, list, members, text};
use pontoon_api::internal::checks::Checks as _;
use pontoon_api::limits::BODY_BYTES;
use pontoon_api::validation::{FieldErrorKind, Path};
use pontoon_expression::Type;
use pontoon_expression::limits::MAX_ESTIMATED_COST;
use serde_json::Value;
use std::collections::BTreeSet;

const ADVICE: &str = "simplify the rule, or add maxItems, maxProperties and maxLength to the lists, maps and strings";

/// Where a node stands in its schema.
#[derive(Clone, Copy)]
struct Position {
    is_root: bool,
    /// How many values of one object it describes at most, if the schema limits that.
    values: Option<u64>,
    /// Whether a value can be matched with its earlier form.
    has_past: bool,
}

impl Check<'_> {
    pub(super) fn expressions(&mut self, root: &Value, path: &Path<'_>) {
        let cost = self.cost(
            root,
            Position {
                is_root: true,
                values: Some(1),
                has_past: true,
            },
            path,
        );
        if cost > SCHEMA_COST {
            let detail = format!(
                "the estimated cost of all rules exceeds budget: {cost} of {SCHEMA_COST}; {ADVICE}"
            );
            self.forbidden(path, detail);
        }
    }

    /// Checks the rules of a node and of those below it, and gives their cost.
    fn cost(&mut self, node: &Value, position: Position, path: &Path<'_>) -> u64 {
        let mut cost = 0u64;
        if let Some(rules) = node.get(RULES) {
            let values = position
                .values
                .unwrap_or_else(|| (BODY_BYTES / (least_bytes(node) + 1)) as u64);
            let own = if position.is_root || node[EMBEDDED] == true {
                Type::resource(node)
            } else {
                Type::of(node)
            };
            let all = path.child(RULES);
            for (index, rule) in list(rules).iter().enumerate() {
                if !self.spend(1) {
                    break;
                }
                let path = all.index(index);
                self.rule_members(rule, node, position, &path);
                cost = cost.saturating_add(self.estimate(rule, node, &own, values, &path));
            }
        }
        below(node, path, &mut |inner, path, keyword| {
            let (count, has_past) = match keyword {
                "items" => (node["maxItems"].as_u64(), node[LIST_TYPE] == "map"),
                "additionalProperties" => (node["maxProperties"].as_u64(), true),
                _ => (Some(1), true),
            };
            let values = position
                .values
                .zip(count)
                .map(|(outer, count)| outer.saturating_mul(count));
            let position = Position {
                is_root: false,
                values,
                has_past: has_past && position.has_past,
            };
            cost = cost.saturating_add(self.cost(inner, position, path));
        });
        cost
    }

    fn rule_members(&mut self, rule: &Value, node: &Value, position: Position, path: &Path<'_>) {
        if rule["rule"].is_null() {
            self.required(&path.child("rule"), "");
        }
        let reasons = REASONS.map(FieldErrorKind::as_str);
        self.check_optional_choice(&path.child("reason"), rule["reason"].as_str(), &reasons);
        let is_transition = self
            .programs
            .expression(&rule["rule"])
            .map(|program| program.uses("oldSelf"));
        for (member, value) in members(rule) {
            let detail = match member.as_str() {
                "message" if text(value).trim().contains('\n') => "must not contain line breaks",
                "fieldPath" if resolve(node, text(value)).is_none() => {
                    "must name a field of the schema, such as .size"
                }
                "rule" if is_transition == Ok(true) && !position.has_past => {
                    "oldSelf cannot be used on the uncorrelatable portion of the schema: the list above has no keys"
                }
                "optionalOldSelf" if is_transition == Ok(false) => {
                    "may not be set if oldSelf is not used in rule"
                }
                _ => continue,
            };
            self.invalid(&path.child(member), value, detail);
        }
    }

    fn estimate(
        &mut self,
        rule: &Value,
        node: &Value,
        own: &Type<'_>,
        values: u64,
        path: &Path<'_>,
    ) -> u64 {
        let old = if rule["optionalOldSelf"] == true {
            own.clone().optional()
        } else {
            own.clone()
        };
        let variables = [("self", own.clone()), ("oldSelf", old)];
        let mut sum = 0u64;
        for (member, result, word, times) in [
            ("rule", Type::Bool, "bool", values),
            ("messageExpression", Type::String, "string", 1),
        ] {
            let Some(source) = rule.get(member) else {
                continue;
            };
            let path = path.child(member);
            let program = self.programs.expression(source).map_err(str::to_owned);
            match program
                .and_then(|program| program.check(&variables).map_err(|why| why.to_string()))
            {
                Err(why) => self.invalid(&path, source, format!("compilation failed: {why}")),
                Ok(checked) if !checked.result.may_be(&result) => {
                    self.invalid(&path, source, format!("must evaluate to a {word}"));
                }
                Ok(checked) => {
                    let cost = checked
                        .cost
                        .saturating_add(comparison(text(source), node))
                        .saturating_mul(times);
                    sum = sum.saturating_add(cost);
                    if cost > MAX_ESTIMATED_COST {
                        let detail = format!(
                            "estimated {member} cost exceeds budget: {cost} of {MAX_ESTIMATED_COST}; {ADVICE}"
                        );
                        self.forbidden(&path, detail);
                    }
                }
            }
        }
        sum
    }
}

/// What `self == oldSelf` costs on a string: a unit for ten bytes. The estimate of `expression`
/// knows no lengths of strings, so other rules meet that cost only when they run.
fn comparison(source: &str, node: &Value) -> u64 {
    let is_plain = node["type"] == "string" && node["format"].is_null() && node["enum"].is_null();
    if is_plain && source.replace(' ', "") == "self==oldSelf" {
        node["maxLength"].as_u64().unwrap_or(BODY_BYTES as u64) / 10
    } else {
        0
    }
}

/// The size of the shortest JSON for a node. It tells how many of its values fit into a request.
fn least_bytes(node: &Value) -> usize {
    match (text(&node["type"]), text(&node["format"])) {
        ("boolean", _) => 4,
        ("string", "duration") => 3,
        ("string", "date") => 12,
        ("string", "date-time") => 21,
        ("string" | "array", _) => 2,
        ("object", _) => {
            let required: BTreeSet<&str> = list(&node["required"]).iter().map(text).collect();
            let sent = members(&node["properties"]).filter(|(name, field)| {
                required.contains(name.as_str()) && field["default"].is_null()
            });
            2 + sent
                .map(|(name, field)| name.len() + least_bytes(field) + 4)
                .sum::<usize>()
        }
        _ => 1,
    }
}
