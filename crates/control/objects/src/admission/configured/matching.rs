//! Which requests a webhook, a policy or a binding is about: its rules and selectors.

use super::{lists, text};
use crate::json::{items, namespace_key};
use crate::{Catalogue, Review, Target};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::KindRef;
use pontoon_api::selector::LabelSelector;
use serde_json::Value;

pub(super) struct Matching {
    /// `None` matches every resource.
    rules: Option<Value>,
    excluded: Value,
    /// Whether a rule for one version of a resource covers its other versions.
    equivalent: bool,
    namespaces: Option<LabelSelector>,
    objects: Option<LabelSelector>,
}

/// A selector, unless it selects everything.
pub(super) fn selector(selector: &Value) -> Option<LabelSelector> {
    let typed = serde_json::from_value(selector.clone()).ok()?;
    LabelSelector::from_typed(&typed)
        .ok()
        .filter(|selector| !selector.is_empty())
}

impl Matching {
    /// From a policy's `matchConstraints` or a binding's `matchResources`.
    pub(super) fn of_resources(spec: &Value) -> Self {
        Self {
            rules: spec
                .get("resourceRules")
                .filter(|rules| items(rules).len() > 0)
                .cloned(),
            excluded: spec["excludeResourceRules"].clone(),
            equivalent: spec["matchPolicy"] != "Exact",
            namespaces: selector(&spec["namespaceSelector"]),
            objects: selector(&spec["objectSelector"]),
        }
    }

    /// A webhook without rules matches nothing.
    pub(super) fn of_webhook(spec: &Value) -> Self {
        Self {
            rules: Some(spec["rules"].clone()),
            ..Self::of_resources(spec)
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
            let mut patterns = items(rules).flat_map(|rule| items(&rule["resources"]));
            patterns
                .any(|it| text(it).starts_with('*') || text(it).split('/').next() == Some(plural))
        })
    }

    fn named_by(&self, rules: &Value, review: &Review<'_>) -> Option<KindRef> {
        let asked = review.target.descriptor();
        let rules = items(rules).filter(|rule| covers(rule, review));
        let mut versions = rules.flat_map(|rule| items(&rule["apiVersions"])).map(text);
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
fn covers(rule: &Value, review: &Review<'_>) -> bool {
    let (target, kind) = (review.target, review.target.descriptor());
    let fits = |pattern: &str, name: &str| pattern == "*" || pattern == name;
    let any = |list: &str, name: &str| items(&rule[list]).any(|pattern| fits(text(pattern), name));
    let names = &rule["resourceNames"];
    items(&rule["resources"]).map(text).any(|pattern| {
        let (resource, subresource) = pattern.split_once('/').unwrap_or((pattern, ""));
        fits(resource, kind.plural) && fits(subresource, &target.subresource)
    }) && any("apiGroups", kind.group)
        && any("operations", review.operation.as_str())
        && rule["scope"]
            != if target.is_namespaced() {
                "Cluster"
            } else {
                "Namespaced"
            }
        && (items(names).len() == 0 || lists(names, &target.name))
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
