//! Whether a schema is structural (KEP-2335), and whether its list types and defaults make sense.

use crate::schema::rules::Before;
use crate::schema::shape::{self, Nesting};
use crate::schema::{
    Check, EMBEDDED, INT_OR_STRING, JUNCTORS, LIST_KEYS, LIST_TYPE, MAP_TYPE, PRESERVE, RULES,
    list, members, text,
};
use pontoon_api::internal::checks::Checks as _;
use pontoon_api::validation::Path;
use serde_json::Value;
use std::collections::BTreeSet;

const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];

/// Keywords that say what a value is. A branch of `anyOf` and its kin may only restrict it.
const STRUCTURAL: [&str; 13] = [
    "type",
    "additionalProperties",
    "default",
    "title",
    "description",
    "nullable",
    PRESERVE,
    EMBEDDED,
    INT_OR_STRING,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
    RULES,
];

/// Visits the nodes of a node's fields and items, each with its path and the keyword that holds it.
pub(super) fn below(node: &Value, path: &Path<'_>, visit: &mut dyn FnMut(&Value, &Path<'_>, &str)) {
    for (name, field) in members(&node["properties"]) {
        visit(field, &path.child("properties").key(name), "properties");
    }
    for keyword in ["items", "additionalProperties"] {
        if node[keyword].is_object() {
            visit(&node[keyword], &path.child(keyword), keyword);
        }
    }
}

impl Check<'_> {
    /// Checks the `openAPIV3Schema` of a version.
    pub(super) fn schema(&mut self, root: &Value, path: &Path<'_>) {
        if root["type"].is_string() {
            self.must_be(root, "type", "object", path, "at the root");
        }
        if root["nullable"] == true {
            self.forbid(path, "nullable", "cannot be true at the root");
        }
        self.resource(root, path);
        let metadata = &root["properties"]["metadata"];
        let is_name = |name: &str| matches!(name, "name" | "generateName");
        if members(&metadata["properties"])
            .any(|(name, node)| !is_name(name) || !node["default"].is_null())
            || !metadata["default"].is_null()
        {
            self.forbid(
                path,
                "properties[metadata]",
                "must not specify defaults, or anything other than name and generateName",
            );
        }
        self.node(root, path);
        if self.errors.is_empty() {
            self.expressions(root, path);
        }
        if self.errors.is_empty() {
            self.defaults(root, path);
        }
    }

    fn forbid(&mut self, path: &Path<'_>, keyword: &str, detail: &str) {
        if self.spend(1) {
            self.forbidden(&path.child(keyword), detail);
        }
    }

    fn must_be(&mut self, node: &Value, keyword: &str, wanted: &str, path: &Path<'_>, when: &str) {
        let (path, detail) = (path.child(keyword), format!("must be {wanted} {when}"));
        match node.get(keyword) {
            None => self.required(&path, &detail),
            Some(found) if found != wanted => self.invalid(&path, found, detail),
            Some(_) => {}
        }
    }

    fn node(&mut self, node: &Value, path: &Path<'_>) {
        if !self.spend(1) {
            return;
        }
        if node[EMBEDDED] == true {
            self.must_be(node, "type", "object", path, "for an embedded resource");
            self.resource(node, path);
            if node[PRESERVE] != true && node["properties"].is_null() {
                self.required(
                    &path.child("properties"),
                    &format!("an embedded resource needs them, or {PRESERVE}"),
                );
            }
        } else if node["type"].is_null() && node[INT_OR_STRING] != true && node[PRESERVE] != true {
            self.required(&path.child("type"), "must not be empty");
        }
        if node["type"] == "array" && node["items"].is_null() {
            self.required(&path.child("items"), "must be specified");
        }
        if node[PRESERVE] == false {
            self.invalid(&path.child(PRESERVE), false, "must be true or undefined");
        }
        if node["properties"].is_object()
            && node
                .get("additionalProperties")
                .is_some_and(|other| other != true)
        {
            self.forbid(
                path,
                "additionalProperties",
                "cannot be used together with properties",
            );
        }
        self.keywords(node, path);
        self.topology(node, path);
        below(node, path, &mut |node, path, _| self.node(node, path));
    }

    /// What holds for nodes and for their branches alike.
    fn keywords(&mut self, node: &Value, path: &Path<'_>) {
        for (keyword, value) in members(node) {
            let here = path.child(keyword);
            let choices: &[&str] = match keyword.as_str() {
                "type" => &TYPES,
                LIST_TYPE => &["atomic", "set", "map"],
                MAP_TYPE => &["atomic", "granular"],
                _ => &[],
            };
            if !choices.is_empty() && !choices.contains(&text(value)) {
                self.not_supported(&here, value, choices);
            }
            match keyword.as_str() {
                "id" | "$ref" | "additionalItems" | "patternProperties" | "definitions"
                | "dependencies" => {
                    self.forbid(path, keyword, &format!("{keyword} is not supported"));
                }
                "uniqueItems" => self.forbid(path, keyword, &format!("use {LIST_TYPE}: set")),
                "items" if value.is_array() => {
                    self.forbid(path, keyword, "must be a schema and not a list")
                }
                "pattern" => {
                    if let Some(Err(why)) = self.programs.patterns.get(text(value)) {
                        self.invalid(&here, value, why);
                    }
                }
                "not" => self.branch(value, &here),
                "anyOf"
                    if list(value)
                        .iter()
                        .map(|branch| text(&branch["type"]))
                        .eq(["integer", "string"]) => {}
                junctor if JUNCTORS.contains(&junctor) => {
                    for (index, branch) in list(value).iter().enumerate() {
                        self.branch(branch, &here.index(index));
                    }
                }
                _ => {}
            }
        }
    }

    fn branch(&mut self, node: &Value, path: &Path<'_>) {
        if !self.spend(1) {
            return;
        }
        for keyword in STRUCTURAL
            .into_iter()
            .filter(|keyword| node.get(keyword).is_some())
        {
            self.forbid(
                path,
                keyword,
                "must be outside of allOf, anyOf, oneOf and not",
            );
        }
        self.keywords(node, path);
        below(node, path, &mut |node, path, _| self.branch(node, path));
    }

    fn resource(&mut self, node: &Value, path: &Path<'_>) {
        if node.get("additionalProperties").is_some() {
            self.forbid(
                path,
                "additionalProperties",
                "must not be used at the root of a resource",
            );
        }
        for (name, wanted) in [
            ("apiVersion", "string"),
            ("kind", "string"),
            ("metadata", "object"),
        ] {
            if let Some(member) = node["properties"].get(name) {
                self.must_be(
                    member,
                    "type",
                    wanted,
                    &path.child("properties").key(name),
                    "in a resource",
                );
            }
        }
    }

    fn topology(&mut self, node: &Value, path: &Path<'_>) {
        for (given, keyword, wanted) in [
            (MAP_TYPE, "type", "object"),
            (LIST_TYPE, "type", "array"),
            (LIST_KEYS, LIST_TYPE, "map"),
        ] {
            if node.get(given).is_some() {
                self.must_be(
                    node,
                    keyword,
                    wanted,
                    path,
                    &format!("if {given} is specified"),
                );
            }
        }
        let (items, inside) = (&node["items"], path.child("items"));
        match text(&node[LIST_TYPE]) {
            "map" => self.keys(node, path),
            "set" => {
                let (keyword, default) = if items["type"] == "object" {
                    (MAP_TYPE, "granular")
                } else {
                    (LIST_TYPE, "atomic")
                };
                if items[keyword].as_str().unwrap_or(default) != "atomic" {
                    self.invalid(
                        &inside.child(keyword),
                        &items[keyword],
                        "must be atomic for the items of a set",
                    );
                }
            }
            _ => return,
        }
        if items["nullable"] == true {
            self.forbid(
                &inside,
                "nullable",
                "items of sets and keyed lists cannot be null",
            );
        }
    }

    fn keys(&mut self, node: &Value, path: &Path<'_>) {
        let (items, inside, keys) = (&node["items"], path.child("items"), path.child(LIST_KEYS));
        if node[LIST_KEYS].is_null() {
            self.required(&keys, &format!("must not be empty if {LIST_TYPE} is map"));
        }
        self.must_be(
            items,
            "type",
            "object",
            &inside,
            "for the items of a keyed list",
        );
        let required: BTreeSet<&str> = list(&items["required"]).iter().map(text).collect();
        let (mut seen, properties) = (BTreeSet::new(), inside.child("properties"));
        for name in list(&node[LIST_KEYS]).iter().map(text) {
            let (key, path) = (&items["properties"][name], properties.key(name));
            return if key.is_null() || !seen.insert(name) {
                self.invalid(&keys, name, "must name properties of the items, each once")
            } else if matches!(text(&key["type"]), "object" | "array") {
                let detail = "a key must have a scalar type";
                self.invalid(&path.child("type"), &key["type"], detail)
            } else if key["default"].is_null() && !required.contains(name) {
                let detail = "a key must have a default or be required";
                self.required(&path.child("default"), detail)
            } else if key["nullable"] == true {
                self.forbidden(&path.child("nullable"), "a key cannot be null")
            } else {
                continue;
            };
        }
    }

    /// Kubernetes does not look at defaults below `additionalProperties`, and definitions rely on
    /// it.
    fn defaults(&mut self, node: &Value, path: &Path<'_>) {
        if let Some(default) = node.get("default") {
            let is_metadata = path.to_string().ends_with("[metadata]");
            let path = path.child("default");
            let unknown = shape::prune(node, &mut default.clone(), Nesting::Inside);
            if !is_metadata && !unknown.is_ok_and(|unknown| unknown.is_empty()) {
                self.invalid(&path, default, "must not have unknown fields");
            }
            self.value(node, default, None, &path);
            if self.errors.is_empty() {
                self.rules(node, default, Before::of(None), &path);
            }
        }
        below(node, path, &mut |node, path, keyword| {
            if keyword != "additionalProperties" {
                self.defaults(node, path);
            }
        });
    }
}
