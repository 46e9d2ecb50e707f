//! The fields that choose requests: rules, selectors and match conditions.

use super::{Cursor, fill};
use crate::kinds::label_selector;
use crate::limits::MATCH_CONDITIONS;
use crate::validation::{Errors, format};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The names that lists of rules have in webhooks and in policies.
const RULE_LISTS: [&str; 3] = ["rules", "resourceRules", "excludeResourceRules"];

pub(super) fn default(matching: &mut Value) {
    fill(matching, "matchPolicy", json!("Equivalent"));
    fill(matching, "namespaceSelector", json!({}));
    fill(matching, "objectSelector", json!({}));
    for list in RULE_LISTS {
        for rule in matching
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            fill(rule, "scope", json!("*"));
        }
    }
}

pub(super) fn validate(matching: &Cursor<'_>, errors: &mut Errors) {
    matching
        .at("matchPolicy")
        .require_one_of(&["Equivalent", "Exact"], errors);
    selector(&matching.at("namespaceSelector"), errors);
    selector(&matching.at("objectSelector"), errors);
    for each in RULE_LISTS.iter().flat_map(|list| matching.at(list).items()) {
        rule(&each, errors);
    }
}

pub(super) fn selector(selector: &Cursor<'_>, errors: &mut Errors) {
    if let Ok(typed) = serde_json::from_value(selector.value.clone()) {
        label_selector::validate(&typed, &selector.path(), errors);
    }
}

pub(super) fn conditions(conditions: &Cursor<'_>, errors: &mut Errors) {
    conditions.at_most(MATCH_CONDITIONS, errors);
    conditions.distinct(Some("name"), errors);
    for condition in conditions.items() {
        condition.at("expression").require(errors);
        condition
            .at("name")
            .require_format(format::qualified_name, errors);
    }
}

fn rule(rule: &Cursor<'_>, errors: &mut Errors) {
    for (field, all) in [
        ("operations", "*"),
        ("apiGroups", "*"),
        ("apiVersions", "*"),
        ("resources", "*/*"),
    ] {
        let list = rule.at(field);
        if list.require(errors) && list.has(all) && list.items().len() > 1 {
            errors.push(list.invalid(&format!(
                "if '{all}' is present, must not specify other {field}"
            )));
        }
    }
    for operation in rule.at("operations").items() {
        operation.require_one_of(&["*", "CONNECT", "CREATE", "DELETE", "UPDATE"], errors);
    }
    for item in ["apiVersions", "resources"]
        .iter()
        .flat_map(|list| rule.at(list).items())
    {
        item.require(errors);
    }
    rule.at("scope")
        .require_one_of(&["*", "Cluster", "Namespaced"], errors);
    rule.at("resourceNames").distinct(None, errors);
    for name in rule.at("resourceNames").items() {
        errors.extend(
            format::path_segment(name.text())
                .iter()
                .map(|it| name.invalid(it)),
        );
    }
    covered_resources(&rule.at("resources"), errors);
}

/// Finds resources that a wildcard before them names already.
fn covered_resources(list: &Cursor<'_>, errors: &mut Errors) {
    let (mut seen, mut last_whole) = (BTreeSet::new(), "*");
    for item in list.items().iter().filter(|it| it.is_set()) {
        let Some((resource, part)) = item.text().split_once('/') else {
            last_whole = item.text();
            continue;
        };
        if seen.contains(&(resource, "*")) || seen.contains(&("*", part)) {
            errors.push(item.invalid("a wildcard before it names it already"));
        }
        seen.insert((resource, part));
    }
    if list.has("*") && last_whole != "*" {
        errors.push(
            list.invalid(
                "if '*' is present, must not specify other resources without subresources",
            ),
        );
    }
}
