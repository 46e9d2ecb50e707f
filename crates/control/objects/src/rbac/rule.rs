//! One rule of a role, and what it matches.

use super::Request;
use serde::{Deserialize, Serialize};

/// Kubernetes' `PolicyRule`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Rule {
    /// What may be done.
    pub verbs: Vec<String>,
    /// In which API groups.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub api_groups: Vec<String>,
    /// To what: `pods`, `pods/log`, `*/scale` or `*`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<String>,
    /// To which objects. Empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resource_names: Vec<String>,
    /// To which URLs. One that ends in `*` is a prefix.
    #[serde(rename = "nonResourceURLs", skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
}

impl Rule {
    pub(super) fn allows(&self, request: &Request<'_>) -> bool {
        let has = |list: &[String], word| list.iter().any(|item| item == "*" || item == word);
        if !has(&self.verbs, request.verb) {
            return false;
        }
        if !request.path.is_empty() {
            return self.paths.iter().any(|path| match path.strip_suffix('*') {
                Some(prefix) => request.path.starts_with(prefix),
                None => path == request.path,
            });
        }
        let names = &self.resource_names;
        has(&self.api_groups, request.group)
            && self
                .resources
                .iter()
                .any(|resource| is_for(resource, request))
            && (names.is_empty()
                || names
                    .iter()
                    .any(|name| !name.is_empty() && name == request.name))
    }

    /// Each single right in the rule. A wildcard stays one, so only a wildcard matches it.
    pub(super) fn rights(&self) -> impl Iterator<Item = Request<'_>> {
        let names = move || {
            let all = self.resource_names.is_empty().then_some("");
            self.resource_names.iter().map(String::as_str).chain(all)
        };
        let objects = self.api_groups.iter().flat_map(move |group| {
            self.resources.iter().flat_map(move |whole| {
                let (resource, subresource) = whole.split_once('/').unwrap_or((whole, ""));
                names().map(move |name| Request {
                    group,
                    resource,
                    subresource,
                    name,
                    ..Request::default()
                })
            })
        });
        let paths = self.paths.iter().map(|path| Request {
            path,
            ..Request::default()
        });
        objects
            .chain(paths)
            .flat_map(move |what| self.verbs.iter().map(move |verb| Request { verb, ..what }))
    }

    /// The most comparisons that one match takes. A long word counts as several.
    pub(super) fn cost(&self) -> usize {
        let lists = [
            &self.verbs,
            &self.api_groups,
            &self.resources,
            &self.resource_names,
            &self.paths,
        ];
        lists
            .into_iter()
            .flatten()
            .map(|word| 1 + word.len() / 64)
            .sum()
    }
}

fn is_for(pattern: &str, request: &Request<'_>) -> bool {
    if request.subresource.is_empty() || pattern == "*" {
        return pattern == "*" || pattern == request.resource;
    }
    pattern
        .split_once('/')
        .is_some_and(|(resource, subresource)| {
            subresource == request.subresource && (resource == "*" || resource == request.resource)
        })
}
