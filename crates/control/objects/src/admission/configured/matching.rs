//! Which requests a webhook, a policy or a binding is about: its rules and selectors.

use super::listed;
use crate::json::namespace_key;
use crate::{Catalogue, Review, Target};
use k8s_openapi::api::admissionregistration::v1::{
    MatchResources, MutatingWebhook, NamedRuleWithOperations as Rule,
};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use pontoon_api::KindRef;
use pontoon_api::selector::LabelSelector;
use serde_json::Value;

pub(super) struct Matching {
    /// `None` matches every resource.
    rules: Option<Vec<Rule>>,
    excluded: Vec<Rule>,
    /// Whether a rule for one version of a resource covers its other versions.
    equivalent: bool,
    namespaces: Option<LabelSelector>,
    objects: Option<LabelSelector>,
}

/// A selector, unless it selects everything.
pub(super) fn selector(selector: Option<&meta::LabelSelector>) -> Option<LabelSelector> {
    LabelSelector::from_typed(selector?)
        .ok()
        .filter(|selector| !selector.is_empty())
}

impl Matching {
    /// From a policy's `matchConstraints` or a binding's `matchResources`.
    pub(super) fn of_resources(spec: MatchResources) -> Self {
        Self {
            rules: spec.resource_rules.filter(|rules| !rules.is_empty()),
            excluded: spec.exclude_resource_rules.unwrap_or_default(),
            equivalent: spec.match_policy.as_deref() != Some("Exact"),
            namespaces: selector(spec.namespace_selector.as_ref()),
            objects: selector(spec.object_selector.as_ref()),
        }
    }

    /// A webhook without rules matches nothing.
    pub(super) fn of_webhook(spec: &MutatingWebhook) -> Self {
        let rules = listed(&spec.rules).iter().cloned().map(|rule| Rule {
            api_groups: rule.api_groups,
            api_versions: rule.api_versions,
            operations: rule.operations,
            resource_names: None,
            resources: rule.resources,
            scope: rule.scope,
        });
        Self {
            rules: Some(rules.collect()),
            excluded: Vec::new(),
            equivalent: spec.match_policy.as_deref() != Some("Exact"),
            namespaces: selector(spec.namespace_selector.as_ref()),
            objects: selector(spec.object_selector.as_ref()),
        }
    }

    /// If the request matches, the version of its kind that a rule names.
    pub(super) fn kind(&self, review: &Review<'_>, object: Option<&Value>) -> Option<KindRef> {
        let kind = match &self.rules {
            Some(rules) => self.named_by(rules, review)?,
            None => review.target.kind.clone(),
        };
        let matches = self.named_by(&self.excluded, review).is_none()
            && self
                .namespaces
                .as_ref()
                .is_none_or(|selector| selects_namespace(selector, review, object))
            && self.objects.as_ref().is_none_or(|selector| {
                object
                    .into_iter()
                    .chain(review.old)
                    .any(|object| selects(selector, object))
            });
        matches.then_some(kind)
    }

    /// Whether it may match some request for the target's resource.
    pub(super) fn names_resource(&self, target: &Target) -> bool {
        let plural = target.descriptor().plural;
        self.rules.as_ref().is_none_or(|rules| {
            let mut patterns = rules.iter().flat_map(|rule| listed(&rule.resources));
            patterns.any(|it| it.starts_with('*') || it.split('/').next() == Some(plural))
        })
    }

    fn named_by(&self, rules: &[Rule], review: &Review<'_>) -> Option<KindRef> {
        let asked = review.target.descriptor();
        let rules = rules.iter().filter(|rule| covers(rule, review));
        let mut versions = rules
            .flat_map(|rule| listed(&rule.api_versions))
            .map(String::as_str);
        if versions
            .clone()
            .any(|version| version == "*" || version == asked.version)
        {
            return Some(review.target.kind.clone());
        }
        let served =
            |version| Catalogue::of(review.view).by_plural(asked.group, version, asked.plural);
        self.equivalent.then(|| versions.find_map(served))?
    }
}

/// Whether a rule covers a request, apart from the version.
fn covers(rule: &Rule, review: &Review<'_>) -> bool {
    let (target, kind) = (review.target, review.target.descriptor());
    let fits = |pattern: &str, name: &str| pattern == "*" || pattern == name;
    let any = |list: &[String], name: &str| list.iter().any(|pattern| fits(pattern, name));
    let names = listed(&rule.resource_names);
    let other_scope = if target.is_namespaced() {
        "Cluster"
    } else {
        "Namespaced"
    };
    listed(&rule.resources).iter().any(|pattern| {
        let (resource, subresource) = pattern.split_once('/').unwrap_or((pattern, ""));
        fits(resource, kind.plural) && fits(subresource, &target.subresource)
    }) && any(listed(&rule.api_groups), kind.group)
        && any(listed(&rule.operations), review.operation.as_str())
        && rule.scope.as_deref() != Some(other_scope)
        && (names.is_empty() || names.contains(&target.name))
}

/// A namespace is judged by its own labels. Other objects outside namespaces always match.
fn selects_namespace(
    selector: &LabelSelector,
    review: &Review<'_>,
    object: Option<&Value>,
) -> bool {
    let target = review.target;
    if !target.is_namespaced() {
        let namespace = object
            .or(review.old)
            .filter(|_| target.is_kind::<Namespace>());
        return namespace.is_none_or(|namespace| selects(selector, namespace));
    }
    let key = namespace_key(&target.namespace);
    if let Some(stored) = review.view.get(&key) {
        return selector.matches(|label| stored.meta.labels.get(label).map(|value| &**value));
    }
    selects(selector, &super::subject::namespace_of(review))
}

fn selects(selector: &LabelSelector, object: &Value) -> bool {
    object
        .get("metadata")
        .is_some_and(|metadata| selector.matches(|label| metadata["labels"][label].as_str()))
}
