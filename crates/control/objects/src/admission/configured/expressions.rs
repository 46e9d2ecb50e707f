//! The expressions of policies and webhooks: compiled for use, and checked when they are written.

use super::listed;
use super::policy::PolicySpec;
use crate::limits::{
    KINDS_TYPE_CHECKED, MATCH_CONDITIONS_COST, SCHEMA_LEVELS_TYPE_CHECKED,
    SCHEMA_NODES_TYPE_CHECKED,
};
use crate::{Catalogue, Review, Stop, outline};
use pontoon_api::schema::{Scalar, Schema};
use pontoon_api::validation::Path;
use pontoon_api::{FieldError, KindRef};
use pontoon_expression::{Bindings, Budget, CompileError, EvalError, Program, Type};
use pontoon_state::View;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

pub(super) const VARIABLES: [&str; 7] = [
    "object",
    "oldObject",
    "request",
    "authorizer",
    "namespaceObject",
    "variables",
    "params",
];

/// The fields of `request`.
const REQUEST: &str = "dryRun kind name namespace operation options requestKind requestResource \
    requestSubResource resource subResource uid userInfo";

pub(super) struct Expression {
    pub(super) source: String,
    /// A stored expression compiles, unless a later version of Pontoon wrote it.
    pub(super) program: Result<Program, CompileError>,
}

/// A policy or a webhook configuration. A webhook has match conditions as a policy's spec has.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default)]
struct Source {
    spec: PolicySpec,
    webhooks: Vec<PolicySpec>,
}

/// An expression in an object that is written.
struct Written<'a> {
    path: String,
    source: &'a str,
    result: Type<'static>,
}

impl Expression {
    pub(super) fn new(source: &str) -> Self {
        let source = source.trim().to_owned();
        Self {
            program: Program::compile(&source),
            source,
        }
    }

    /// The expressions that the items of a list have in one field.
    pub(super) fn each<T>(list: &Option<Vec<T>>, field: fn(&T) -> &str) -> Vec<Self> {
        listed(list).iter().map(field).map(Self::new).collect()
    }

    pub(super) fn uses(&self, variable: &str) -> bool {
        self.program
            .as_ref()
            .is_ok_and(|program| program.uses(variable))
    }

    pub(super) fn run<T>(
        &self,
        how: impl FnOnce(&Program) -> Result<T, EvalError>,
    ) -> Result<T, String> {
        let program = self
            .program
            .as_ref()
            .map_err(|error| format!("compilation failed: {error}"))?;
        how(program)
            .map_err(|error| format!("expression '{}' resulted in error: {error}", self.source))
    }
}

/// Whether all match conditions hold. One that is false wins over the errors of others.
pub(super) fn hold(conditions: &[Expression], bindings: &Bindings<'_>) -> Result<bool, String> {
    let (mut budget, mut result) = (Budget::new(MATCH_CONDITIONS_COST), Ok(true));
    for condition in conditions {
        match condition.run(|program| program.test(bindings, &mut budget)) {
            Ok(false) => return Ok(false),
            other => result = result.and(other),
        }
    }
    result
}

/// Refuses a policy or a webhook configuration with an expression that cannot work.
pub(super) fn validate(review: &Review<'_>, object: &Value) -> Result<(), Stop> {
    let (new, old) = (
        outline::read(object),
        review.old.map(outline::read::<Source>),
    );
    if old.as_ref() == Some(&new) {
        return Ok(());
    }
    let mut errors = mistakes(&new);
    if let Some(old) = old.filter(|_| !errors.is_empty()) {
        // The message quotes the expression. One that is stored may stay.
        let known: BTreeSet<_> = mistakes(&old).into_iter().map(|it| it.message).collect();
        errors.retain(|it| !known.contains(&it.message));
    }
    review.refuse_if_any(errors)
}

/// An expression sees the variables before it. Match conditions come before all of them.
fn mistakes(object: &Source) -> Vec<FieldError> {
    let mut names = listed(&object.spec.variables).iter().map(|it| &it.name);
    let (mut variables, mut errors) = (json!({"properties": {}}), Vec::new());
    let request = REQUEST.split(' ').map(|name| (name.to_owned(), json!({})));
    let request = json!({"properties": request.collect::<Map<_, _>>()});
    for found in written(object) {
        let declared = VARIABLES.into_iter().filter_map(|name| match name {
            "params" if object.spec.param_kind.is_none() => None,
            "authorizer" if found.path.ends_with("messageExpression") => None,
            "request" => Some((name, Type::Object(&request))),
            "variables" => Some((name, Type::Object(&variables))),
            _ => Some((name, Type::Any)),
        });
        if let Err(mistake) = found
            .check(&declared.collect::<Vec<_>>())
            .and_then(|()| found.check_bare_field())
        {
            errors.push(FieldError::invalid(
                &Path::new(&found.path),
                found.source,
                mistake,
            ));
        }
        if found.path.starts_with("spec.variables")
            && let Some(name) = names.next()
        {
            variables["properties"][name] = json!({});
        }
    }
    errors
}

/// The `expressionWarnings` of a ValidatingAdmissionPolicy: what its expressions get wrong about
/// the kinds that its rules name without wildcards.
#[must_use]
pub fn type_warnings(view: &View, policy: &Value) -> Vec<Value> {
    let policy: &Source = &outline::read(policy);
    let schemas = named_kinds(view, &policy.spec).into_iter().map(|kind| {
        let name = format!(
            "{}, Kind={}",
            kind.descriptor().api_version(),
            kind.descriptor().kind
        );
        (
            name,
            openapi(&kind.schema(), SCHEMA_LEVELS_TYPE_CHECKED, &mut {
                SCHEMA_NODES_TYPE_CHECKED
            }),
        )
    });
    let schemas: Vec<_> = schemas.collect();
    let warning = |found: Written<'_>| {
        let mistakes = schemas.iter().filter_map(|(kind, schema)| {
            let declared = VARIABLES.map(|name| match name {
                "object" | "oldObject" => (name, Type::of(schema)),
                _ => (name, Type::Any),
            });
            Some(format!("{kind}: {}", found.check(&declared).err()?))
        });
        let warning = mistakes.collect::<Vec<_>>().join("\n");
        (!warning.is_empty()).then(|| json!({"fieldRef": found.path, "warning": warning}))
    };
    let validations = written(policy)
        .into_iter()
        .filter(|found| found.path.starts_with("spec.validations"));
    validations.filter_map(warning).collect()
}

impl Written<'_> {
    /// A field of an object has no known type, so it cannot be a result by itself.
    fn check_bare_field(&self) -> Result<(), String> {
        let mut steps = self.source.trim().split('.');
        let is_field = matches!(steps.next(), Some("object" | "oldObject" | "params"))
            && steps.all(|it| it.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'));
        match self.result {
            Type::Bool if is_field => Err("must evaluate to bool, not to dyn; add == true".into()),
            Type::String if is_field => {
                Err("must evaluate to string, not to dyn; use string()".into())
            }
            _ => Ok(()),
        }
    }

    fn check(&self, declared: &[(&str, Type<'_>)]) -> Result<(), String> {
        let checked = Program::compile(self.source).and_then(|program| program.check(declared));
        let found = checked
            .map_err(|error| format!("compilation failed: {error}"))?
            .result;
        match self.result {
            _ if found.may_be(&self.result) => Ok(()),
            Type::Map(..) => Err(format!("must evaluate to Object, not to {found}")),
            _ => Err(format!("must evaluate to {}, not to {found}", self.result)),
        }
    }
}

fn written<'a>(object: &'a Source) -> Vec<Written<'a>> {
    let any = || Box::new(Type::Any);
    let webhooks = object.webhooks.iter().enumerate();
    let webhooks = webhooks.map(|(index, webhook)| (format!("webhooks[{index}]"), webhook));
    let mut found = Vec::new();
    for (owner, spec) in webhooks.chain([("spec".to_owned(), &object.spec)]) {
        let mut add = |field: String, source: Option<&'a String>, result| {
            let path = format!("{owner}.{field}");
            found.extend(source.map(|source| Written {
                path,
                source,
                result,
            }));
        };
        for (at, it) in listed(&spec.match_conditions).iter().enumerate() {
            let field = format!("matchConditions[{at}].expression");
            add(field, Some(&it.expression), Type::Bool);
        }
        for (at, it) in listed(&spec.variables).iter().enumerate() {
            let field = format!("variables[{at}].expression");
            add(field, Some(&it.expression), Type::Any);
        }
        for (at, it) in listed(&spec.validations).iter().enumerate() {
            let field = format!("validations[{at}].expression");
            add(field, Some(&it.expression), Type::Bool);
            let field = format!("validations[{at}].messageExpression");
            add(field, it.message_expression.as_ref(), Type::String);
        }
        for (at, it) in listed(&spec.audit_annotations).iter().enumerate() {
            let field = format!("auditAnnotations[{at}].valueExpression");
            add(field, Some(&it.value_expression), Type::String);
        }
        for (at, it) in listed(&spec.mutations).iter().enumerate() {
            if let Some(it) = &it.apply_configuration {
                let field = format!("mutations[{at}].applyConfiguration.expression");
                add(field, it.expression.as_ref(), Type::Map(any(), 0));
            }
            if let Some(it) = &it.json_patch {
                let field = format!("mutations[{at}].jsonPatch.expression");
                add(field, it.expression.as_ref(), Type::List(any(), 0));
            }
        }
    }
    found
}

fn named_kinds(view: &View, policy: &PolicySpec) -> Vec<KindRef> {
    let (catalogue, mut kinds) = (Catalogue::of(view), Vec::new());
    let constraints = policy.match_constraints.iter();
    let rules = constraints.flat_map(|it| listed(&it.resource_rules));
    for rule in rules.take(KINDS_TYPE_CHECKED) {
        let names = |list| listed::<String>(list).iter().take(KINDS_TYPE_CHECKED);
        for group in names(&rule.api_groups) {
            for version in names(&rule.api_versions) {
                kinds.extend(
                    names(&rule.resources)
                        .filter_map(|plural| catalogue.by_plural(group, version, plural)),
                );
            }
        }
    }
    kinds.truncate(KINDS_TYPE_CHECKED);
    kinds
}

/// The types of a schema in the form that the checker reads. What is left open is not checked.
fn openapi(schema: &Schema, levels: usize, nodes: &mut usize) -> Value {
    if levels == 0 || *nodes == 0 {
        return json!({});
    }
    *nodes -= 1;
    let mut inner = |schema| openapi(schema, levels - 1, nodes);
    match schema {
        Schema::Scalar(Scalar::Text) => json!({"type": "string"}),
        Schema::Scalar(Scalar::Flag) => json!({"type": "boolean"}),
        Schema::Scalar(Scalar::Int32 | Scalar::Int64) => json!({"type": "integer"}),
        Schema::List(list) => json!({"type": "array", "items": inner(&list.items)}),
        Schema::Object(object) => match object.others() {
            Some(others) => json!({"type": "object", "additionalProperties": inner(others)}),
            None => {
                let fields = object
                    .fields()
                    .iter()
                    .map(|field| (field.name.to_string(), inner(&field.schema)));
                json!({"type": "object", "properties": fields.collect::<Map<_, _>>()})
            }
        },
        _ => json!({}),
    }
}
