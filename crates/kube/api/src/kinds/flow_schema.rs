//! FlowSchema: which requests belong to which priority level.

use super::typed::{Definition, spec_and_status};
use crate::flow_control::{self, BuiltIn, CATCH_ALL, EXEMPT};
use crate::kind::{Behaviour, Column, Descriptor, Subresource};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::flowcontrol::v1::{
    FlowSchema, FlowSchemaSpec, NonResourcePolicyRule, PolicyRulesWithSubjects, ResourcePolicyRule,
    Subject,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) struct FlowSchemas;

static DESCRIPTOR: Descriptor = Descriptor {
    subresources: &[Subresource::status("FlowSchema")],
    columns: &[
        Column::NAME,
        Column::text("PriorityLevel", "The level of its requests."),
        Column::text("MatchingPrecedence", "The lowest that matches counts."),
        Column::text(
            "DistinguisherMethod",
            "What divides its requests into flows.",
        ),
        Column::AGE,
        Column::text("MissingPL", "Whether its level does not exist."),
    ],
    ..Descriptor::of::<FlowSchema>("flowschema")
};

/// Of both kinds of flow control. The level is `state::level::TENANTS`.
pub(super) const BEHAVIOUR: Behaviour = Behaviour {
    level: 6,
    ..Behaviour::USUAL
};

const VERBS: [&str; 9] = [
    "create",
    "delete",
    "deletecollection",
    "get",
    "list",
    "patch",
    "proxy",
    "update",
    "watch",
];

impl Definition for FlowSchemas {
    type Object = FlowSchema;
    const STATUS_KEEPS_METADATA: bool = true;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = BEHAVIOUR;
    const GENERATION: bool = true;

    spec_and_status!();

    fn default(object: &mut FlowSchema) {
        let spec = object.spec.get_or_insert_default();
        instead_of_zero(&mut spec.matching_precedence, 1_000);
        object.status.get_or_insert_default();
    }

    fn validate(object: &FlowSchema, errors: &mut Errors) {
        let name = object.metadata.name.as_deref().unwrap_or_default();
        if let Some(spec) = &object.spec {
            validate_spec(name, spec, errors);
            if matches!(name, EXEMPT | CATCH_ALL) {
                fixed(flow_control::schemas(), name, &json!(spec), errors);
            }
        }
    }

    fn validate_status(object: &FlowSchema, errors: &mut Errors) {
        let all = object
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        conditions(all.map(|it| it.type_.as_deref()), errors);
    }

    fn cells(object: &FlowSchema) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let mut all = object
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        let dangling = all.find(|it| it.type_.as_deref() == Some("Dangling"));
        vec![
            spec.priority_level_configuration.name.into(),
            spec.matching_precedence.into(),
            spec.distinguisher_method
                .map_or("<none>".into(), |method| method.type_.into()),
            dangling
                .and_then(|it| it.status.as_deref())
                .unwrap_or("?")
                .into(),
        ]
    }
}

/// The default of a number that is no pointer in Go.
pub(super) fn instead_of_zero(number: &mut Option<i32>, default: i32) {
    *number = number.filter(|number| *number != 0).or(Some(default));
}

/// The spec of a mandatory object is the built-in one.
pub(super) fn fixed(built_in: &BuiltIn, name: &str, spec: &Value, errors: &mut Errors) {
    if *spec != built_in[name]["spec"] {
        let detail = format!("spec of '{name}' must equal the fixed value");
        errors.invalid(&Path::new("spec"), spec, detail);
    }
}

/// Each condition has a type of its own.
pub(super) fn conditions<'a>(types: impl Iterator<Item = Option<&'a str>>, errors: &mut Errors) {
    let (list, mut seen) = (Path::new("status.conditions"), BTreeSet::new());
    for (index, name) in types.map(Option::unwrap_or_default).enumerate() {
        let item = list.index(index);
        errors.check_unique(&item.child("type"), name, &mut seen);
        if name.is_empty() {
            errors.required(&item.child("type"), "must not be empty");
        }
    }
}

fn validate_spec(name: &str, spec: &FlowSchemaSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    let precedence = spec.matching_precedence.unwrap_or_default();
    let problem = match precedence {
        ..=0 => Some("must be a positive value"),
        1 if name != EXEMPT => Some("only the schema named 'exempt' may have matchingPrecedence 1"),
        10_001.. => Some("must not be greater than 10000"),
        _ => None,
    };
    errors.extend(
        problem.map(|why| FieldError::invalid(&path.child("matchingPrecedence"), precedence, why)),
    );
    let known = ["ByNamespace", "ByUser"];
    if let Some(method) = &spec.distinguisher_method
        && !known.contains(&method.type_.as_str())
    {
        errors.not_supported(&path.child("distinguisherMethod.type"), method, &known);
    }
    let field = path.child("priorityLevelConfiguration.name");
    match spec.priority_level_configuration.name.as_str() {
        "" => errors.required(&field, "must reference a priority level"),
        level => errors.check_format(&field, level, format::dns_subdomain),
    }
    errors.check_items(&path.child("rules"), listed(&spec.rules), rule);
}

fn rule(rule: &PolicyRulesWithSubjects, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("subjects");
    if rule.subjects.is_empty() {
        errors.required(&field, "subjects must contain at least one value");
    }
    errors.check_items(&field, &rule.subjects, subject);
    let resources = rule.resource_rules.as_deref().unwrap_or_default();
    let others = rule.non_resource_rules.as_deref().unwrap_or_default();
    if resources.is_empty() && others.is_empty() {
        let detail = "at least one of resourceRules and nonResourceRules has to be non-empty";
        errors.required(path, detail);
    }
    errors.check_items(&path.child("resourceRules"), resources, resource_rule);
    errors.check_items(&path.child("nonResourceRules"), others, path_rule);
}

fn subject(subject: &Subject, path: &Path<'_>, errors: &mut Errors) {
    let account = subject.service_account.as_ref();
    let members = [
        (
            "ServiceAccount",
            "serviceAccount",
            account.map(|it| &it.name),
        ),
        ("User", "user", subject.user.as_ref().map(|it| &it.name)),
        ("Group", "group", subject.group.as_ref().map(|it| &it.name)),
    ];
    let kinds = members.map(|(kind, ..)| kind);
    if !kinds.contains(&subject.kind.as_str()) {
        errors.not_supported(&path.child("kind"), &subject.kind, &kinds);
        return;
    }
    for (kind, member, name) in members {
        let field = path.child(member);
        errors.extend(match (subject.kind == kind, name) {
            (true, None) => Some(FieldError::required(
                &field,
                &format!("{member} is required when subject kind is '{kind}'"),
            )),
            (true, Some(name)) if name.is_empty() => {
                Some(FieldError::required(&field.child("name"), ""))
            }
            (false, Some(_)) => Some(FieldError::forbidden(
                &field,
                format!("{member} is forbidden when subject kind is not '{kind}'"),
            )),
            _ => None,
        });
    }
    let Some(account) = account.filter(|_| subject.kind == "ServiceAccount") else {
        return;
    };
    if !matches!(account.name.as_str(), "" | "*") {
        let field = path.child("serviceAccount.name");
        errors.check_format(&field, &account.name, format::dns_subdomain);
    }
    let field = path.child("serviceAccount.namespace");
    match account.namespace.as_str() {
        "" => errors.required(&field, "must specify namespace for service account"),
        name => errors.check_format(&field, name, format::dns_label),
    }
}

/// Checks that `*` stands alone, and says whether it is there. `what` is the plural of an item.
fn has_wildcard(list: &[String], what: &str, field: &Path<'_>, errors: &mut Errors) -> bool {
    let found = list.iter().any(|item| item == "*");
    if found && list.len() > 1 {
        let detail = format!("if '*' is present, must not specify other {what}");
        errors.invalid(field, list, detail);
    }
    found
}

fn verbs(verbs: &[String], path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("verbs");
    if verbs.is_empty() {
        errors.required(&field, "verbs must contain at least one value");
    } else if !has_wildcard(verbs, "verbs", &field, errors)
        && !verbs.iter().all(|verb| VERBS.contains(&verb.as_str()))
    {
        errors.not_supported(&field, verbs, &VERBS);
    }
}

fn resource_rule(rule: &ResourcePolicyRule, path: &Path<'_>, errors: &mut Errors) {
    verbs(&rule.verbs, path, errors);
    for (member, what, list) in [
        ("apiGroups", "api group", &rule.api_groups),
        ("resources", "resource", &rule.resources),
    ] {
        let field = path.child(member);
        if list.is_empty() {
            let detail = format!("resource rules must supply at least one {what}");
            errors.required(&field, &detail);
        }
        has_wildcard(list, &format!("{what}s"), &field, errors);
    }
    let field = path.child("namespaces");
    let namespaces = rule.namespaces.as_deref().unwrap_or_default();
    if namespaces.is_empty() && rule.cluster_scope != Some(true) {
        let detail =
            "resource rules that are not cluster scoped must supply at least one namespace";
        errors.required(&field, detail);
    }
    if has_wildcard(namespaces, "namespaces", &field, errors) {
        return;
    }
    for (index, name) in namespaces.iter().enumerate() {
        for problem in format::dns_label(name) {
            let detail =
                format!("each member of this list must be '*' or a DNS-1123 label; {problem}");
            errors.invalid(&field.index(index), name, detail);
        }
    }
}

fn path_rule(rule: &NonResourcePolicyRule, path: &Path<'_>, errors: &mut Errors) {
    verbs(&rule.verbs, path, errors);
    let (field, urls) = (path.child("nonResourceURLs"), &rule.non_resource_urls);
    if urls.is_empty() {
        errors.required(&field, "nonResourceURLs must contain at least one value");
    }
    if has_wildcard(urls, "non-resource URLs", &field, errors) {
        return;
    }
    for (index, url) in urls.iter().enumerate() {
        let problems = [
            (url.is_empty(), "must not be empty"),
            (!url.starts_with('/'), "must start with slash"),
            (url.contains(' '), "must not contain white-space"),
            (url.contains("//"), "must not contain double slash"),
            (
                url.strip_suffix("/*").unwrap_or(url).contains('*'),
                "wildcard can only do suffix matching",
            ),
        ];
        if let Some((_, why)) = problems.into_iter().find(|(is_so, _)| *is_so) {
            errors.invalid(&field.index(index), url, why);
        }
    }
}

#[cfg(test)]
mod tests;
