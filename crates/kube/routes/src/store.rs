//! How the compiler reads objects. It records each query, so that callers know which changes
//! matter, and it parses each version of an object once.

use crate::ingress::middlewares::RESOURCES as MIDDLEWARES;
use crate::limits::REGEX_BYTES;
use crate::object::{Kind, Name};
use crate::tenancy::Alias;
use crate::{Query, compat};
use bytes::Bytes;
use serde::{Deserialize, de::DeserializeOwned};
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Plural and group of what the compiler reads beside the [`Kind`]s.
pub const CUSTOM_RESOURCES: &[&str] = &MIDDLEWARES;

/// A question to the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Selection {
    /// All objects of a resource.
    All(String),
    /// One object.
    One(Name),
    /// The objects in a namespace that have a label with the value `true`.
    Labelled(Kind, &'static str, &'static str),
}

/// The objects of a cluster at one moment.
pub trait Store {
    /// JSON in the order of namespace and name. An unchanged object should be the same allocation.
    fn answer(&self, query: &Query) -> Vec<Bytes>;

    /// The JSON of all [records](crate::tenancy::Record). Without any, no name has an owner.
    fn records(&self) -> Vec<Bytes> {
        Vec::new()
    }

    /// The JSON of all objects of a resource that no [`Query`] can name, in the same order.
    fn custom(&self, _resource: &str) -> Vec<Bytes> {
        Vec::new()
    }

    /// The JSON of one object that no [`Query`] can name.
    fn object(&self, _name: &Name) -> Option<Bytes> {
        None
    }

    /// The compiler reads all objects through this. It stands for the four methods above.
    #[doc(hidden)]
    fn select(&self, selection: &Selection) -> Vec<Bytes> {
        compat::kinds::select(self, selection)
    }

    /// The name of a NetworkPolicy that keeps the namespace of an alias from the service.
    fn isolation(&self, _alias: &Alias) -> Option<String> {
        None
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) generation: i64,
    pub(crate) resource_version: String,
    pub(crate) creation_timestamp: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(crate) struct Object<S> {
    pub(crate) metadata: Metadata,
    #[serde(default)]
    pub(crate) spec: S,
}

/// By the address of the JSON, which [`Reads`] keeps from being used again.
type Parsed = BTreeMap<(usize, TypeId), Arc<dyn Any + Send + Sync>>;

/// A regular expression of an object does not compile.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "the regular expression {pattern:?} cannot be used: {}",
    without_excerpt(error)
)]
pub(crate) struct PatternError {
    pattern: String,
    error: regex::Error,
}

/// What one compilation has read.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) answers: BTreeMap<Selection, Vec<Bytes>>,
    pub(crate) isolations: BTreeMap<Alias, Option<String>>,
    parsed: Parsed,
    patterns: BTreeMap<String, Result<(), PatternError>>,
}

pub(crate) struct Reader<'a> {
    store: &'a dyn Store,
    earlier: Option<&'a Reads>,
    pub(crate) reads: Reads,
}

impl Metadata {
    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.annotations.get(name).map(String::as_str)
    }
}

impl<'a> Reader<'a> {
    pub(crate) fn new(store: &'a dyn Store, earlier: Option<&'a Reads>) -> Self {
        Self {
            store,
            earlier,
            reads: Reads::default(),
        }
    }

    /// Leaves out objects of another shape. Only a changed definition admits such.
    pub(crate) fn ask<T: DeserializeOwned + Any + Send + Sync>(
        &mut self,
        selection: Selection,
    ) -> Vec<Arc<T>> {
        let Reads {
            answers, parsed, ..
        } = &mut self.reads;
        let all = answers
            .entry(selection)
            .or_insert_with_key(|it| self.store.select(it));
        let objects = all.iter().filter_map(|json| {
            let key = (json.as_ptr().addr(), TypeId::of::<T>());
            let object = match parsed.get(&key).or_else(|| self.earlier?.parsed.get(&key)) {
                Some(known) => known.clone().downcast().ok()?,
                None => Arc::new(serde_json::from_slice::<T>(json).ok()?),
            };
            parsed.insert(key, object.clone());
            Some(object)
        });
        objects.collect()
    }

    /// In the order of namespace and name.
    pub(crate) fn list<T: DeserializeOwned + Any + Send + Sync>(
        &mut self,
        resource: &str,
    ) -> Vec<Arc<T>> {
        self.ask(Selection::All(resource.to_owned()))
    }

    pub(crate) fn isolation(&mut self, alias: Alias) -> Option<String> {
        let entry = self.reads.isolations.entry(alias);
        (entry.or_insert_with_key(|alias| self.store.isolation(alias))).clone()
    }

    pub(crate) fn one<T: DeserializeOwned + Any + Send + Sync>(
        &mut self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Option<Arc<T>> {
        self.ask(Selection::One(Name::new(kind, namespace, name)))
            .pop()
    }

    /// The oldest comes first, and so wins every conflict.
    pub(crate) fn all<S: DeserializeOwned + Default + Any + Send + Sync>(
        &mut self,
        kind: Kind,
    ) -> Vec<Arc<Object<S>>> {
        let mut all = self.list::<Object<S>>(kind.resource());
        all.sort_by(|a, b| {
            a.metadata
                .creation_timestamp
                .cmp(&b.metadata.creation_timestamp)
        });
        all
    }

    /// Says what is wrong with a regular expression.
    pub(crate) fn check_pattern(&mut self, pattern: &str) -> Result<(), PatternError> {
        let check = || {
            let built = regex::RegexBuilder::new(pattern)
                .size_limit(REGEX_BYTES)
                .build();
            built.map(drop).map_err(|error| PatternError {
                pattern: pattern.to_owned(),
                error,
            })
        };
        let known = self
            .earlier
            .and_then(|earlier| earlier.patterns.get(pattern));
        let entry = self.reads.patterns.entry(pattern.to_owned());
        entry
            .or_insert_with(|| known.cloned().unwrap_or_else(check))
            .clone()
    }
}

/// The library prints the pattern with a marker first, which takes several lines.
fn without_excerpt(error: &regex::Error) -> String {
    let error = error.to_string();
    error
        .rsplit("error: ")
        .next()
        .unwrap_or_default()
        .to_owned()
}
