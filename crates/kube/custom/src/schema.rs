//! A structural schema at work on objects: pruning, defaults, validation and rules.
//!
//! Nodes stay the JSON that the author wrote, because `expression` reads types from them. Patterns
//! and rules are compiled once for each text: generated schemas repeat them hundreds of times.

mod formats;
pub(crate) mod rules;
pub(crate) mod shape;
pub(crate) mod values;

use crate::limits::{ERRORS, MESSAGE_BYTES, PATTERN_BYTES, PATTERNS_BYTES, STEPS};
use pontoon_api::internal::checks::Checks;
use pontoon_api::schema::Schema;
use pontoon_api::validation::{Errors, FieldError, FieldErrorKind, Path};
use pontoon_expression::{Budget, Pattern, Program};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::OnceLock;

pub(crate) const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";
pub(crate) const EMBEDDED: &str = "x-kubernetes-embedded-resource";
pub(crate) const INT_OR_STRING: &str = "x-kubernetes-int-or-string";
pub(crate) const LIST_TYPE: &str = "x-kubernetes-list-type";
pub(crate) const LIST_KEYS: &str = "x-kubernetes-list-map-keys";
pub(crate) const MAP_TYPE: &str = "x-kubernetes-map-type";
pub(crate) const RULES: &str = "x-kubernetes-validations";
pub(crate) const JUNCTORS: [&str; 3] = ["allOf", "anyOf", "oneOf"];

/// The schema of one version.
#[derive(Debug)]
pub(crate) struct Compiled {
    root: Value,
    /// How its objects merge.
    pub tree: Schema,
    /// Reads need none of them.
    programs: OnceLock<Programs>,
}

/// Patterns and expressions by their text, or why they do not compile.
#[derive(Debug, Default)]
pub(crate) struct Programs {
    /// Each with its size in bytes.
    pub patterns: BTreeMap<String, Result<(Pattern, usize), String>>,
    pub expressions: BTreeMap<String, Result<Program, String>>,
    pattern_bytes: usize,
}

/// One validation: what it has found, and how much work it may still do.
pub(crate) struct Check<'a> {
    pub programs: &'a Programs,
    pub errors: Errors,
    pub warnings: Vec<String>,
    pub steps: usize,
    budget: Budget,
}

impl Compiled {
    pub(crate) fn new(mut root: Value) -> Self {
        // Descriptions are most of a generated schema.
        each_node(&mut root, &mut |node| {
            if let Some(keywords) = node.as_object_mut() {
                keywords.remove("description");
            }
        });
        Self {
            tree: Schema::from_openapi(&root),
            root,
            programs: OnceLock::new(),
        }
    }

    /// Drops what the schema does not know, and gives the paths of it.
    pub(crate) fn prune(&self, object: &mut Value) -> Result<Vec<String>, String> {
        shape::prune(&self.root, object, shape::Nesting::Root)
    }

    /// Sets defaults.
    pub(crate) fn fill(&self, object: &mut Value) -> Result<(), String> {
        shape::fill(&self.root, object)
    }

    /// Adds what is wrong with an object, and gives warnings. What is as in `old` may stay wrong
    /// (KEP-4008, ratcheting).
    pub(crate) fn validate(
        &self,
        object: &Value,
        old: Option<&Value>,
        errors: &mut Errors,
    ) -> Vec<String> {
        let programs = self.programs.get_or_init(|| {
            let mut programs = Programs::default();
            programs.add(&self.root);
            programs
        });
        let mut check = Check::new(programs);
        let root = Path::new("");
        check.value(&self.root, object, old, &root);
        if !programs.expressions.is_empty() {
            if check.errors.iter().any(blocks_rules) {
                let detail = "some validation rules were not checked because the object was invalid; \
                              correct the existing errors to complete validation";
                check.invalid(&root, Value::Null, detail);
            } else {
                check.rules(&self.root, object, rules::Before::of(old), &root);
            }
        }
        if check.steps == 0 {
            let detail = format!(
                "validation takes more than {STEPS} steps; make the object smaller or the schema simpler"
            );
            check.errors.clear();
            check.forbidden(&root, detail);
        }
        errors.append(&mut check.errors);
        check.warnings
    }
}

/// Rules rely on types, sizes and required fields.
fn blocks_rules(error: &FieldError) -> bool {
    use FieldErrorKind::{NotSupported, Required, TooLong, TooMany, TypeInvalid};
    matches!(
        error.kind,
        NotSupported | Required | TooLong | TooMany | TypeInvalid
    )
}

impl Programs {
    /// Compiles what a node and the nodes below it use.
    pub(crate) fn add(&mut self, node: &Value) {
        if let Some(source) = node["pattern"].as_str()
            && !self.patterns.contains_key(source)
        {
            let compiled = self.pattern(source);
            self.patterns.insert(source.into(), compiled);
        }
        let sources = list(&node[RULES])
            .iter()
            .flat_map(|rule| [&rule["rule"], &rule["messageExpression"]]);
        for source in sources.filter_map(Value::as_str) {
            self.expressions
                .entry(source.into())
                .or_insert_with(|| Program::compile(source).map_err(|error| error.to_string()));
        }
        let single = ["items", "additionalProperties", "not"]
            .into_iter()
            .filter_map(|keyword| node.get(keyword));
        let branches = JUNCTORS
            .into_iter()
            .flat_map(|keyword| list(&node[keyword]));
        for below in members(&node["properties"])
            .map(|(_, below)| below)
            .chain(single)
            .chain(branches)
        {
            self.add(below);
        }
    }

    fn pattern(&mut self, source: &str) -> Result<(Pattern, usize), String> {
        let mut failure = String::new();
        for bytes in PATTERN_BYTES {
            self.pattern_bytes += bytes;
            if self.pattern_bytes > PATTERNS_BYTES {
                return Err(format!(
                    "the patterns together need more than {PATTERNS_BYTES} bytes"
                ));
            }
            match Pattern::within(source, bytes) {
                Ok(pattern) => return Ok((pattern, bytes)),
                Err(error) => failure = error.to_string(),
            }
        }
        Err(failure)
    }

    pub(crate) fn expression(&self, source: &Value) -> Result<&Program, &str> {
        let found = self
            .expressions
            .get(text(source))
            .ok_or("the expression is empty")?;
        found.as_ref().map_err(String::as_str)
    }
}

impl<'a> Check<'a> {
    pub(crate) fn new(programs: &'a Programs) -> Self {
        Self {
            programs,
            errors: Vec::new(),
            warnings: Vec::new(),
            steps: STEPS,
            budget: Budget::default(),
        }
    }

    /// Counts work; whether to go on.
    pub(crate) fn spend(&mut self, steps: usize) -> bool {
        self.steps = self.steps.saturating_sub(steps);
        self.steps > 0 && self.errors.len() < ERRORS
    }

    pub(crate) fn report(&mut self, error: FieldError) {
        self.spend(10 + (error.field.len() + error.message.len()) / 16);
        if self.errors.len() < ERRORS {
            self.errors.push(worded(error));
        }
    }
}

impl Extend<FieldError> for Check<'_> {
    fn extend<I: IntoIterator<Item = FieldError>>(&mut self, errors: I) {
        errors.into_iter().for_each(|error| self.report(error));
    }
}

impl Checks for Check<'_> {}

/// Paths in objects start at a root without a name, which Kubernetes calls `<nil>`.
fn worded(error: FieldError) -> FieldError {
    let field = if error.field.is_empty() {
        "<nil>"
    } else {
        error.field.trim_start_matches('.')
    };
    let cut = |text: &str| text[..text.floor_char_boundary(MESSAGE_BYTES)].to_owned();
    FieldError {
        field: cut(field),
        kind: error.kind,
        message: cut(&error.message),
    }
}

/// Visits a node and then the nodes of its fields and items.
pub(crate) fn each_node(node: &mut Value, visit: &mut dyn FnMut(&mut Value)) {
    if node.is_object() {
        visit(node);
    }
    for (keyword, below) in node.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), below) {
            ("properties", Value::Object(fields)) => fields
                .values_mut()
                .for_each(|field| each_node(field, visit)),
            ("items" | "additionalProperties", below) => each_node(below, visit),
            _ => {}
        }
    }
}

/// The node for a field of an object. It is a boolean for `additionalProperties: true`.
pub(crate) fn field<'a>(node: &'a Value, name: &str) -> Option<&'a Value> {
    node["properties"]
        .get(name)
        .or_else(|| node.get("additionalProperties"))
}

/// What tells an item from the others in a set or a keyed list.
fn identity(node: &Value, item: &Value) -> Option<String> {
    match text(&node[LIST_TYPE]) {
        "set" => Some(item.to_string()),
        "map" => {
            let keys = list(&node[LIST_KEYS]).iter().map(text);
            let present = keys.filter_map(|key| Some((key, item.get(key)?.clone())));
            Some(present.collect::<Value>().to_string())
        }
        _ => None,
    }
}

/// Each item of a list with its earlier form. Only the items of keyed lists have one.
fn correlated<'a>(
    node: &'a Value,
    items: &'a [Value],
    old: Option<&'a Value>,
) -> impl Iterator<Item = (&'a Value, Option<&'a Value>)> {
    let old = old
        .filter(|_| node[LIST_TYPE] == "map")
        .into_iter()
        .flat_map(list);
    let old: BTreeMap<_, _> = old.map(|item| (identity(node, item), item)).collect();
    items.iter().map(move |item| {
        let earlier = if old.is_empty() {
            None
        } else {
            old.get(&identity(node, item)).copied()
        };
        (item, earlier)
    })
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("")
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
