//! What a person calls a resource, and what the API calls it: `deploy/web`, `po a b`, `pods,services`, `all`.

use crate::{error::OperationError, limits::TYPO_DISTANCE};
use pontoon_api::{Kind, Scope};
use pontoon_client::{
    Client,
    messages::{KindInfo, Target},
};
use pontoon_custom::{columns::PrinterColumn, definitions::built_in};

/// A kind of object, as the server or this program knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// Empty for the core group.
    pub group: String,
    /// Such as `v1`.
    pub version: String,
    /// Such as `Deployment`.
    pub kind: String,
    /// Such as `deployments`.
    pub plural: String,
    /// Such as `deployment`.
    pub singular: String,
    /// Such as `deploy`.
    pub short_names: Vec<String>,
    /// Such as `all`.
    pub categories: Vec<String>,
    /// Whether its objects live in namespaces.
    pub namespaced: bool,
    /// The columns after the name, for a kind that this program does not know.
    pub columns: Vec<PrinterColumn>,
}

impl Resource {
    /// `v1` or `apps/v1`.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() {
            self.version.clone()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }

    /// `pods` or `deployments.apps`: as messages name the type.
    pub fn qualified_plural(&self) -> String {
        self.qualified(&self.plural)
    }

    /// `pod` or `deployment.apps`: as messages name an object's type.
    pub fn qualified_kind(&self) -> String {
        self.qualified(&self.kind.to_lowercase())
    }

    fn qualified(&self, name: &str) -> String {
        if self.group.is_empty() {
            name.to_owned()
        } else {
            format!("{name}.{}", self.group)
        }
    }

    /// One object, or the collection when `name` is empty. The namespace is left out for kinds that have none.
    pub fn target(&self, namespace: &str, name: &str) -> Target {
        Target {
            group: self.group.clone(),
            version: self.version.clone(),
            resource: self.plural.clone(),
            namespace: if self.namespaced {
                namespace.to_owned()
            } else {
                String::new()
            },
            name: name.to_owned(),
            subresource: String::new(),
        }
    }

    /// What this program knows of the kind: its table, above all.
    pub fn builtin(&self) -> Option<&'static dyn Kind> {
        built_in().find(|kind| {
            let found = kind.descriptor();
            found.plural == self.plural
                && found.group == self.group
                && found.version == self.version
        })
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        [self.plural.as_str(), self.singular.as_str()]
            .into_iter()
            .chain(self.short_names.iter().map(String::as_str))
            .filter(|name| !name.is_empty())
    }

    /// Whether `word` names it: by a name, or one with the group or the version and group behind it.
    fn is_called(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        let bare = word.as_str();
        let unqualified = |suffix: &str| word.strip_suffix(suffix);
        let versioned = format!(".{}.{}", self.version, self.group);
        let grouped = format!(".{}", self.group);
        let forms = [
            Some(bare),
            unqualified(versioned.trim_end_matches('.')),
            (!self.group.is_empty())
                .then(|| unqualified(&grouped))
                .flatten(),
        ];
        let kind = self.kind.to_lowercase();
        forms
            .into_iter()
            .flatten()
            .any(|form| form == kind || self.names().any(|name| name == form))
    }
}

impl From<&dyn Kind> for Resource {
    fn from(kind: &dyn Kind) -> Self {
        let found = kind.descriptor();
        let owned = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        Self {
            group: found.group.to_owned(),
            version: found.version.to_owned(),
            kind: found.kind.to_owned(),
            plural: found.plural.to_owned(),
            singular: found.singular.to_owned(),
            short_names: owned(found.short_names),
            categories: owned(found.categories),
            namespaced: found.scope == Scope::Namespaced,
            columns: Vec::new(),
        }
    }
}

impl From<KindInfo> for Resource {
    fn from(kind: KindInfo) -> Self {
        let defined = kind
            .columns
            .into_iter()
            .filter(|column| !column.json_path.is_empty());
        let mut columns: Vec<_> = defined
            .map(|column| PrinterColumn {
                name: column.name,
                kind: column.value_type,
                priority: column.priority,
                json_path: column.json_path,
                ..PrinterColumn::default()
            })
            .collect();
        if columns.is_empty() {
            columns.push(PrinterColumn::age());
        }
        Self {
            group: kind.group,
            version: kind.version,
            kind: kind.kind,
            plural: kind.resource,
            singular: kind.singular,
            short_names: kind.short_names,
            categories: kind.categories,
            namespaced: kind.namespaced,
            columns,
        }
    }
}

/// Every kind that can be named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Catalog(pub Vec<Resource>);

impl Catalog {
    /// The kinds that this program knows without asking.
    pub fn builtin() -> Self {
        Self(built_in().map(Resource::from).collect())
    }

    /// Every kind that the server knows.
    pub async fn served(client: &Client) -> Result<Self, OperationError> {
        let kinds = client.kinds().await?;
        Ok(Self(kinds.into_iter().map(Resource::from).collect()))
    }

    /// The kind called `word`.
    pub fn find(&self, word: &str) -> Option<&Resource> {
        self.0.iter().find(|resource| resource.is_called(word))
    }

    /// By what manifests say.
    pub fn of_kind(&self, api_version: &str, kind: &str) -> Option<&Resource> {
        self.0
            .iter()
            .find(|resource| resource.kind == kind && resource.api_version() == api_version)
    }

    /// The kinds that `word` names: one, or those of a category, in kubectl's order of `all`.
    pub fn named(&self, word: &str) -> Vec<&Resource> {
        if let Some(found) = self.find(word) {
            return vec![found];
        }
        let mut found: Vec<&Resource> = self
            .0
            .iter()
            .filter(|resource| resource.categories.iter().any(|category| category == word))
            .collect();
        // The versions of a kind follow each other, the preferred one first.
        found.dedup_by_key(|resource| resource.qualified_plural());
        const ORDER: [&str; 10] = [
            "pods",
            "replicationcontrollers",
            "services",
            "daemonsets",
            "deployments",
            "replicasets",
            "statefulsets",
            "horizontalpodautoscalers",
            "cronjobs",
            "jobs",
        ];
        found.sort_by_key(|resource| {
            ORDER
                .iter()
                .position(|plural| *plural == resource.plural)
                .unwrap_or(ORDER.len())
        });
        found
    }

    /// That there is no such type, and what may have been meant.
    pub fn unknown(&self, word: &str) -> OperationError {
        let lower = word.to_lowercase();
        let near = self
            .0
            .iter()
            .flat_map(Resource::names)
            .map(|name| (distance(&lower, name), name))
            .filter(|(distance, _)| *distance <= TYPO_DISTANCE.min(lower.len() / 3))
            .min();
        OperationError::UnknownType {
            word: word.to_owned(),
            nearest: near.map(|(_, name)| name.to_owned()),
        }
    }
}

/// Edits from one word to the other (Levenshtein). Words here are short; long ones are not near anything.
fn distance(from: &str, to: &str) -> usize {
    if from.len().abs_diff(to.len()) > TYPO_DISTANCE || from.len() > 64 {
        return usize::MAX;
    }
    let to: Vec<char> = to.chars().collect();
    let mut row: Vec<usize> = (0..=to.len()).collect();
    for (line, from) in from.chars().enumerate() {
        let mut corner = row[0];
        row[0] = line + 1;
        for (column, to) in to.iter().enumerate() {
            let replaced = corner + usize::from(from != *to);
            corner = row[column + 1];
            row[column + 1] = replaced.min(corner + 1).min(row[column] + 1);
        }
    }
    row[to.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plural(word: &str) -> Option<String> {
        Catalog::builtin()
            .find(word)
            .map(Resource::qualified_plural)
    }

    #[test]
    fn a_kind_goes_by_each_of_its_names() {
        for word in [
            "deploy",
            "deployment",
            "deployments",
            "Deployment",
            "deployments.apps",
            "deployment.apps",
            "deploy.v1.apps",
            "deployments.v1.apps",
        ] {
            assert_eq!(plural(word).as_deref(), Some("deployments.apps"), "{word}");
        }
        for word in ["po", "pod", "pods", "PODS", "pods.v1"] {
            assert_eq!(plural(word).as_deref(), Some("pods"), "{word}");
        }
        assert_eq!(plural("pods.apps"), None);
        assert_eq!(plural("."), None);
        assert_eq!(plural(""), None);
    }

    #[test]
    fn all_are_the_workloads_in_kubectls_order() {
        let catalog = Catalog::builtin();
        let plurals: Vec<_> = catalog
            .named("all")
            .iter()
            .map(|found| found.plural.as_str())
            .collect();
        assert_eq!(
            plurals,
            [
                "pods",
                "replicationcontrollers",
                "services",
                "daemonsets",
                "deployments",
                "replicasets",
                "statefulsets",
                "horizontalpodautoscalers",
                "cronjobs",
                "jobs"
            ]
        );
    }
}
