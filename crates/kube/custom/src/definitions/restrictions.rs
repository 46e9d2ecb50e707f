//! What Kubernetes refuses in a schema, although Pontoon can serve it. A stored definition may have
//! such a mistake, and keeps the right to it.

use super::structure::below;
use super::versions::{distinct, schema};
use crate::limits::ERRORS;
use crate::schema::{
    EMBEDDED, INT_OR_STRING, JUNCTORS, LIST_KEYS, LIST_TYPE, MAP_TYPE, PRESERVE, RULES, list,
    members, text,
};
use pontoon_api::validation::{Errors, FieldError, Path};
use serde_json::Value;
use std::collections::BTreeSet;

type Report<'a> = dyn FnMut(FieldError) + 'a;

/// A status that is written by itself cannot be checked against these keywords of the root.
const NOT_BESIDE_STATUS: [&str; 15] = [
    "additionalProperties",
    "allOf",
    "anyOf",
    "default",
    "enum",
    "maxProperties",
    "minProperties",
    "not",
    "nullable",
    "oneOf",
    EMBEDDED,
    INT_OR_STRING,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
];

const ROOT: &str = "openAPIV3Schema";

/// Finds the mistakes of `versions` that none of the `stored` versions has.
pub(super) fn validate(versions: &[Value], stored: &[Value], errors: &mut Errors) {
    // What stands before the root changes when a version is added.
    let place = |it: &FieldError| it.field.split_once(ROOT).map(|(_, inner)| inner.to_owned());
    let mut known = BTreeSet::new();
    mistakes(stored, &mut |it| _ = known.insert(place(&it)));
    mistakes(versions, &mut |it| {
        if errors.len() < ERRORS && !known.contains(&place(&it)) {
            errors.push(it);
        }
    });
}

fn mistakes(versions: &[Value], report: &mut Report<'_>) {
    let has_status = |it: &Value| it["subresources"]["status"].is_object();
    let schemas = distinct(versions, "schema");
    let shares_status = schemas.len() == 1 && versions.iter().any(has_status);
    for (version, path) in schemas {
        let (root, path) = (schema(version), Path::new(&path));
        let path = path.child(ROOT);
        if (shares_status || has_status(version))
            && let Some(keyword) = NOT_BESIDE_STATUS
                .into_iter()
                .find(|it| root.get(it).is_some())
        {
            report(FieldError::invalid(
                &path,
                keyword,
                "is not allowed at the root of a version with the subresource status",
            ));
        }
        let properties = path.child("properties");
        let mut keywords = members(&root["properties"]["metadata"]);
        if keywords.any(|(it, _)| {
            !matches!(
                it.as_str(),
                "type" | "properties" | "default" | "example" | "externalDocs"
            )
        }) {
            report(FieldError::forbidden(
                &properties.key("metadata"),
                "must not specify anything other than name and generateName",
            ));
        }
        for name in ["apiVersion", "kind"] {
            if root["default"].is_object() && root["default"][name].is_null() {
                report(FieldError::required(&path.child("default").child(name), ""));
            }
            if root["properties"][name].get("default").is_some() {
                report(FieldError::forbidden(
                    &properties.key(name).child("default"),
                    "must not be set at the root",
                ));
            }
        }
        branches(root, &path, &mut |it, _| declared(it, root, &path, report));
        node(root, &path, &path, report);
    }
}

fn node(node: &Value, path: &Path<'_>, root: &Path<'_>, report: &mut Report<'_>) {
    if node.get("$schema").is_some() {
        report(FieldError::invalid(root, "$schema", "is not supported"));
    }
    for keyword in [PRESERVE, EMBEDDED] {
        if node[INT_OR_STRING] == true && node[keyword] == true {
            report(FieldError::invalid(
                &path.child(keyword),
                true,
                format!("must be false if {INT_OR_STRING} is true"),
            ));
        }
    }
    let rules = path.child(RULES);
    for (index, rule) in list(&node[RULES]).iter().enumerate() {
        let path = rules.index(index);
        let field = path.child("message");
        match rule["message"].as_str() {
            Some(message) if message.trim().is_empty() => {
                report(FieldError::invalid(&field, message, "must not be blank"))
            }
            None if text(&rule["rule"]).trim().contains(['\n', '\r']) => {
                report(FieldError::required(&field, "for a rule with line breaks"))
            }
            _ => {}
        }
    }
    branches(node, path, &mut |it, path| branch(it, path, report));
    below(node, path, &mut |it, path, _| {
        self::node(it, path, root, report)
    });
}

fn branch(node: &Value, path: &Path<'_>, report: &mut Report<'_>) {
    if node["properties"].get("metadata").is_some() {
        report(FieldError::forbidden(
            &path.child("properties[metadata]"),
            "must be outside of allOf, anyOf, oneOf and not",
        ));
    }
    branches(node, path, &mut |it, path| branch(it, path, report));
    below(node, path, &mut |it, path, _| branch(it, path, report));
}

/// What a branch restricts, the node at `path` must declare. Kubernetes asks that only of the
/// branches of the root.
fn declared(branch: &Value, node: &Value, path: &Path<'_>, report: &mut Report<'_>) {
    if node.is_null() {
        return report(FieldError::required(
            path,
            "because allOf, anyOf, oneOf or not restricts it",
        ));
    }
    branches(branch, path, &mut |it, _| declared(it, node, path, report));
    if let Some(items) = branch.get("items") {
        declared(items, &node["items"], &path.child("items"), report);
    }
    for (name, field) in members(&branch["properties"]) {
        declared(
            field,
            &node["properties"][name],
            &path.child("properties").key(name),
            report,
        );
    }
}

fn branches(node: &Value, path: &Path<'_>, visit: &mut dyn FnMut(&Value, &Path<'_>)) {
    for junctor in JUNCTORS {
        for (index, branch) in list(&node[junctor]).iter().enumerate() {
            visit(branch, &path.child(junctor).index(index));
        }
    }
    if let Some(branch) = node.get("not") {
        visit(branch, &path.child("not"));
    }
}
