//! A stored CustomResourceDefinition: its names and versions, and its schemas once they are needed.

use crate::columns::PrinterColumn;
use crate::intern;
use crate::kind::CustomKind;
use crate::scale::ScalePaths;
use crate::schema::{Compiled, text};
use bytes::Bytes;
use pontoon_api::kind::Subresource;
use pontoon_api::{Column, Descriptor, KindRef, Revision, Scope, Verb};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};

/// One revision of a definition.
#[derive(Debug)]
pub struct Definition {
    /// Such as `widgets.example.com`. Its objects are stored under this name.
    pub name: String,
    /// The revision that was read.
    pub revision: Revision,
    /// Which spec it has.
    pub edition: Edition,
    /// Such as `example.com`.
    pub group: String,
    /// Where its objects live.
    pub scope: Scope,
    /// The names that it asks for.
    pub wanted: Names,
    /// The names that it holds.
    pub accepted: Names,
    /// `status.conditions`.
    pub conditions: Vec<Value>,
    pub(crate) conversion: Value,
    pub(crate) versions: Vec<Version>,
}

/// Equal for two revisions of a definition only if their specs are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Edition {
    uid: String,
    generation: i64,
}

/// `spec.names` or `status.acceptedNames`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[allow(missing_docs, reason = "each field is Kubernetes' own word")]
pub struct Names {
    pub plural: String,
    pub singular: String,
    pub short_names: Vec<String>,
    pub kind: String,
    pub list_kind: String,
    pub categories: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Version {
    pub descriptor: &'static Descriptor,
    pub served: bool,
    pub storage: bool,
    pub deprecation: Option<&'static str>,
    pub has_status: bool,
    pub scale: Option<ScalePaths>,
    pub columns: Vec<PrinterColumn>,
    pub fields: &'static [&'static str],
    /// The member `schema`: a slice of the stored bytes.
    source: Bytes,
    compiled: OnceLock<Compiled>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Stored<'a> {
    metadata: Edition,
    #[serde(borrow)]
    spec: Spec<'a>,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec<'a> {
    group: String,
    scope: String,
    names: Names,
    conversion: Value,
    #[serde(borrow)]
    versions: Vec<VersionSpec<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    accepted_names: Names,
    conditions: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VersionSpec<'a> {
    name: String,
    served: bool,
    storage: bool,
    deprecated: bool,
    deprecation_warning: Option<String>,
    #[serde(borrow)]
    schema: Option<&'a RawValue>,
    subresources: Subresources,
    additional_printer_columns: Vec<PrinterColumn>,
    selectable_fields: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Subresources {
    status: Option<IgnoredAny>,
    scale: Option<ScalePaths>,
}

impl Names {
    /// Each name with the reason that a conflict over it has. Kinds and resources have separate sets.
    pub fn claims(&self) -> impl Iterator<Item = (&'static str, (&'static str, &String))> {
        let kinds = [
            ("ListKindConflict", ("kind", &self.list_kind)),
            ("KindConflict", ("kind", &self.kind)),
        ];
        let short = self
            .short_names
            .iter()
            .map(|name| ("ShortNamesConflict", ("resource", name)));
        let long = [
            ("SingularConflict", ("resource", &self.singular)),
            ("PluralConflict", ("resource", &self.plural)),
        ];
        kinds.into_iter().chain(short).chain(long)
    }
}

impl Definition {
    /// Reads a stored definition. Its schemas are skipped, not parsed.
    ///
    /// # Errors
    /// The error of serde when the bytes are not a definition.
    pub fn read(json: &Bytes, revision: Revision) -> Result<Self, serde_json::Error> {
        let Stored {
            metadata,
            spec,
            status,
        } = serde_json::from_slice(json)?;
        let mut definition = Self {
            name: format!("{}.{}", spec.names.plural, spec.group),
            revision,
            edition: metadata,
            group: spec.group,
            scope: if spec.scope == "Cluster" {
                Scope::Cluster
            } else {
                Scope::Namespaced
            },
            wanted: spec.names,
            accepted: status.accepted_names,
            conditions: status.conditions,
            conversion: spec.conversion,
            versions: Vec::new(),
        };
        if definition.holds("Established") {
            let versions = spec.versions.iter();
            definition.versions = versions
                .map(|version| definition.version(version, &spec.versions, json))
                .collect();
            definition
                .versions
                .sort_by_key(|version| version_order(version.descriptor.version));
        }
        Ok(definition)
    }

    /// Whether the condition of this type is true.
    #[must_use]
    pub fn holds(&self, condition: &str) -> bool {
        holds(&self.conditions, condition)
    }

    /// The versions that are served, the preferred one first. None before it is established.
    pub fn served(self: &Arc<Self>) -> impl Iterator<Item = KindRef> {
        (0..self.versions.len())
            .filter(|index| self.versions[*index].served)
            .map(|index| CustomKind::make(self, index))
    }

    /// The kind of a version, served or not.
    #[must_use]
    pub fn kind(self: &Arc<Self>, version: &str) -> Option<KindRef> {
        Some(CustomKind::make(self, self.index_of(version)?))
    }

    fn index_of(&self, version: &str) -> Option<usize> {
        let mut versions = self.versions.iter();
        versions.position(|found| found.descriptor.version == version)
    }

    /// The kind of the version that objects are written in.
    #[must_use]
    pub fn storage(self: &Arc<Self>) -> Option<KindRef> {
        let index = self.versions.iter().position(|version| version.storage)?;
        Some(CustomKind::make(self, index))
    }

    /// The schema of the version that an object says it has.
    pub(crate) fn schema_of(&self, object: &Value) -> Option<&Compiled> {
        let (_, name) = text(&object["apiVersion"]).split_once('/')?;
        Some(self.versions[self.index_of(name)?].compiled())
    }

    /// Prunes and defaults a stored object by the present schema of its own version.
    pub fn refresh(&self, object: &mut Value) {
        if let Some(schema) = self.schema_of(object) {
            // A stored object stays readable, also if a later schema does not fit it.
            let _ = schema.prune(object);
            let _ = schema.fill(object);
        }
    }

    fn version(&self, spec: &VersionSpec<'_>, all: &[VersionSpec<'_>], json: &Bytes) -> Version {
        let mut columns = spec.additional_printer_columns.clone();
        if columns.is_empty() {
            columns.push(PrinterColumn::age());
        }
        let fields = spec
            .selectable_fields
            .iter()
            .map(|field| text(&field["jsonPath"]).trim_start_matches('.'));
        Version {
            descriptor: self.descriptor(spec, &columns),
            served: spec.served,
            storage: spec.storage,
            deprecation: spec
                .deprecated
                .then(|| intern::text(&self.deprecation(spec, all))),
            has_status: spec.subresources.status.is_some(),
            scale: spec.subresources.scale.clone(),
            columns,
            fields: intern::texts(fields),
            source: spec
                .schema
                .map(|schema| json.slice_ref(schema.get().as_bytes()))
                .unwrap_or_default(),
            compiled: OnceLock::new(),
        }
    }

    fn descriptor(&self, spec: &VersionSpec<'_>, columns: &[PrinterColumn]) -> &'static Descriptor {
        // Plural and kind come from the spec, where they cannot change. So no write to the status
        // can make the kind reach the objects of another.
        let kind = intern::text(&self.wanted.kind);
        let status = spec.subresources.status.map(|_| Subresource::status(kind));
        let scale = spec.subresources.scale.as_ref().map(|_| Subresource::SCALE);
        let subresources: Vec<_> = status.into_iter().chain(scale).collect();
        let columns = columns.iter().map(|column| Column {
            name: intern::text(&column.name),
            kind: intern::text(&column.kind),
            format: intern::text(&column.format),
            description: intern::text(&column.description),
            priority: column.priority,
        });
        let columns: Vec<_> = [Column::NAME].into_iter().chain(columns).collect();
        intern::value(Descriptor {
            group: intern::text(&self.group),
            version: intern::text(&spec.name),
            kind,
            plural: intern::text(&self.wanted.plural),
            singular: intern::text(&self.accepted.singular),
            short_names: intern::texts(&self.accepted.short_names),
            categories: intern::texts(&self.accepted.categories),
            scope: self.scope,
            verbs: Verb::ALL,
            subresources: intern::value(subresources).as_slice(),
            columns: intern::value(columns).as_slice(),
        })
    }

    fn deprecation(&self, spec: &VersionSpec<'_>, all: &[VersionSpec<'_>]) -> String {
        if let Some(own) = &spec.deprecation_warning {
            return own.clone();
        }
        let named = |version: &VersionSpec<'_>| {
            format!("{}/{} {}", self.group, version.name, self.wanted.kind)
        };
        let best = all
            .iter()
            .filter(|other| other.served && !other.deprecated)
            .min_by_key(|other| version_order(&other.name));
        match best.filter(|best| version_order(&best.name) < version_order(&spec.name)) {
            Some(best) => format!("{} is deprecated; use {}", named(spec), named(best)),
            None => format!("{} is deprecated", named(spec)),
        }
    }
}

impl Version {
    /// `openAPIV3Schema`, parsed anew.
    pub(crate) fn source(&self) -> Value {
        let mut schema: Value = serde_json::from_slice(&self.source).unwrap_or_default();
        schema
            .get_mut("openAPIV3Schema")
            .map(Value::take)
            .unwrap_or_default()
    }

    pub(crate) fn compiled(&self) -> &Compiled {
        self.compiled.get_or_init(|| Compiled::new(self.source()))
    }
}

pub(crate) fn holds(conditions: &[Value], condition: &str) -> bool {
    conditions
        .iter()
        .any(|found| found["type"] == condition && found["status"] == "True")
}

/// A key that sorts versions as Kubernetes prefers them: stable before beta before alpha, higher
/// numbers first, and other names last.
#[must_use]
pub fn version_order(name: &str) -> impl Ord + use<> {
    let rank = || -> Option<(u8, u64, u64)> {
        let rest = name.strip_prefix('v')?;
        for (stability, word) in [(0, "alpha"), (1, "beta")] {
            if let Some((major, minor)) = rest.split_once(word) {
                return Some((stability, major.parse().ok()?, minor.parse().ok()?));
            }
        }
        Some((2, rest.parse().ok()?, 0))
    };
    (Reverse(rank()), name.to_owned())
}
