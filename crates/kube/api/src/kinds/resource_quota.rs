//! ResourceQuota: how much a namespace may use.

use super::pod::resources;
use super::typed::{Definition, spec_and_status};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, FieldError, Path};
use k8s_openapi::api::core::v1::{
    ResourceQuota, ResourceQuotaSpec, ScopedResourceSelectorRequirement,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) struct ResourceQuotas;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["quota"],
    subresources: &[Subresource::status("ResourceQuota")],
    columns: &[
        Column::NAME,
        Column::text("Request", "Use and bound of requests and counts."),
        Column::text("Limit", "Use and bound of limits."),
        Column::AGE,
    ],
    ..Descriptor::of::<ResourceQuota>("resourcequota")
};

/// Scopes that a pod is in or not.
const PLAIN_SCOPES: [&str; 5] = [
    "BestEffort",
    "NotBestEffort",
    "Terminating",
    "NotTerminating",
    "CrossNamespacePodAffinity",
];

/// Scopes that select by the name of a class.
const CLASS_SCOPES: [&str; 2] = ["PriorityClass", "VolumeAttributesClass"];

impl Definition for ResourceQuotas {
    type Object = ResourceQuota;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        answers_deleted: true,
        ..Behaviour::USUAL
    };

    spec_and_status!();

    fn validate(object: &ResourceQuota, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        amounts(spec.hard.as_ref(), &Path::new("spec.hard"), errors);
        if spec
            .hard
            .as_ref()
            .is_some_and(|it| it.contains_key("storage"))
        {
            let detail = "is no resource of quotas; use requests.storage";
            errors.invalid(&Path::new("spec.hard[storage]"), "storage", detail);
        }
        let plain: Vec<&str> = spec.scopes.iter().flatten().map(String::as_str).collect();
        scopes(spec, &plain, &Path::new("spec.scopes"), errors);
        let path = Path::new("spec.scopeSelector.matchExpressions");
        let mut selected = Vec::new();
        for selector in spec
            .scope_selector
            .iter()
            .flat_map(|selector| selector.match_expressions.iter().flatten())
        {
            requirement(selector, &path, errors);
            let name = selector.scope_name.as_str();
            if PLAIN_SCOPES.contains(&name) || CLASS_SCOPES.contains(&name) {
                selected.push(name);
            } else {
                errors.invalid(&path.child("scopeName"), name, "unsupported scope");
            }
        }
        scopes(spec, &selected, &path, errors);
    }

    fn validate_status(object: &ResourceQuota, errors: &mut Errors) {
        if let Some(status) = &object.status {
            amounts(status.hard.as_ref(), &Path::new("status.hard"), errors);
            amounts(status.used.as_ref(), &Path::new("status.used"), errors);
        }
    }

    fn validate_update(new: &ResourceQuota, old: &ResourceQuota, _: Part, errors: &mut Errors) {
        let [new, old] = [new, old].map(|quota| {
            let mut scopes = quota
                .spec
                .as_ref()
                .and_then(|spec| spec.scopes.clone())
                .unwrap_or_default();
            scopes.sort();
            scopes.dedup();
            scopes
        });
        validation::immutable(errors, &Path::new("spec.scopes"), &new, &old);
    }

    fn cells(object: &ResourceQuota) -> Vec<Value> {
        let status = object.status.clone().unwrap_or_default();
        let used = status.used.unwrap_or_default();
        let lines = status.hard.iter().flatten().map(|(name, hard)| {
            let used = used.get(name).map_or("0", |used| &used.0);
            format!("{name}: {used}/{}", hard.0)
        });
        let (limits, requests): (Vec<String>, Vec<String>) =
            lines.partition(|line| line.starts_with("limits."));
        vec![requests.join(", ").into(), limits.join(", ").into()]
    }
}

fn amounts(list: Option<&BTreeMap<String, Quantity>>, path: &Path<'_>, errors: &mut Errors) {
    for (name, amount) in list.into_iter().flatten() {
        resources::name(name, &path.key(name), errors);
        resources::quantity(name, amount, &path.key(name), errors);
    }
}

fn scopes(spec: &ResourceQuotaSpec, scopes: &[&str], path: &Path<'_>, errors: &mut Errors) {
    let distinct: std::collections::BTreeSet<&str> = scopes.iter().copied().collect();
    for scope in &distinct {
        let mut standard = spec
            .hard
            .iter()
            .flatten()
            .filter(|(name, _)| resources::is_standard(name));
        let detail = if !PLAIN_SCOPES.contains(scope) && !CLASS_SCOPES.contains(scope) {
            "unsupported scope"
        } else if standard.any(|(name, _)| !can_limit(scope, name)) {
            "unsupported scope applied to resource"
        } else if scope
            .strip_prefix("Not")
            .is_some_and(|opposite| distinct.contains(opposite))
        {
            "conflicting scopes"
        } else {
            continue;
        };
        errors.invalid(path, scope, detail);
    }
}

fn can_limit(scope: &str, resource: &str) -> bool {
    match scope {
        "BestEffort" => resource == "pods",
        "VolumeAttributesClass" => {
            matches!(resource, "persistentvolumeclaims" | "requests.storage")
        }
        _ => matches!(resource.rsplit('.').next(), Some("pods" | "cpu" | "memory")),
    }
}

fn requirement(selector: &ScopedResourceSelectorRequirement, path: &Path<'_>, errors: &mut Errors) {
    let (operator, values) = (path.child("operator"), path.child("values"));
    if PLAIN_SCOPES.contains(&selector.scope_name.as_str()) && selector.operator != "Exists" {
        errors.invalid(
            &operator,
            &selector.operator,
            "must be 'Exists' for this scope",
        );
    }
    errors.push(
        match (
            selector.operator.as_str(),
            selector.values.as_deref().unwrap_or_default(),
        ) {
            ("In" | "NotIn", []) => {
                FieldError::required(&values, "'In' and 'NotIn' need at least one value")
            }
            ("In" | "NotIn", _) | ("Exists" | "DoesNotExist", []) => return,
            ("Exists" | "DoesNotExist", given) => {
                FieldError::invalid(&values, given, "'Exists' and 'DoesNotExist' take no values")
            }
            (other, _) => FieldError::invalid(&operator, other, "not a valid selector operator"),
        },
    );
}
