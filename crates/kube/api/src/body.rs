//! An object on its way through a write: its JSON, and what its kind has decoded from it.
//!
//! Invariant: a kind gives the same answer with and without the decoded object. So each way to
//! change the JSON drops the decoded object, or marks the part that must be decoded again.

#[doc(hidden)]
pub(crate) mod typed;

use crate::kind::Admitted;
use serde_json::{Map, Value};
use std::any::Any;

/// An object of a built-in kind, in its type of k8s-openapi.
#[derive(Debug)]
#[non_exhaustive]
pub struct Decoded(Box<dyn Any + Send + Sync>);

/// The body of a write. Its kind decodes it again only after a change.
#[derive(Debug)]
#[non_exhaustive]
pub struct Body {
    pub(crate) json: Value,
    pub(crate) decoded: Option<Decoded>,
    pub(crate) is_metadata_stale: bool,
}

/// As [`Admitted`], with the objects that a built-in kind has validated.
#[derive(Debug)]
#[non_exhaustive]
pub struct Validated {
    /// The JSON and the warnings.
    pub admitted: Admitted,
    /// The object in the kind's own form. It can have zero values that the JSON leaves out.
    pub new: Option<Decoded>,
    /// The object that an update replaces, with defaults.
    pub old: Option<Decoded>,
}

impl Decoded {
    /// `None` for the type of another kind.
    #[must_use]
    pub fn get<K: Any>(&self) -> Option<&K> {
        self.0.downcast_ref()
    }

    pub(crate) fn new<K: Any + Send + Sync>(object: Box<K>) -> Self {
        Self(object)
    }

    pub(crate) fn into_inner<K: Any>(self) -> Option<Box<K>> {
        self.0.downcast().ok()
    }
}

impl Body {
    /// The JSON, for any change.
    pub fn to_mut(&mut self) -> &mut Value {
        self.decoded = None;
        &mut self.json
    }

    /// Changes the metadata, and keeps the rest decoded. `edit` gets an object that may have no
    /// other member than `metadata`.
    pub fn edit_metadata<T>(&mut self, edit: impl FnOnce(&mut Value) -> T) -> T {
        let (Some(_), Some(metadata)) = (&self.decoded, self.json.get_mut("metadata")) else {
            return edit(self.to_mut());
        };
        let mut part = Value::Object(Map::from_iter([("metadata".to_owned(), metadata.take())]));
        let result = edit(&mut part);
        *metadata = part
            .get_mut("metadata")
            .map(Value::take)
            .unwrap_or_default();
        self.is_metadata_stale = true;
        result
    }

    /// A copy for one attempt of a write. Most writes need only one, so the first takes the decoded
    /// object.
    #[must_use]
    pub fn for_attempt(&mut self) -> Self {
        Self {
            json: self.json.clone(),
            decoded: self.decoded.take(),
            is_metadata_stale: self.is_metadata_stale,
        }
    }

    /// The JSON.
    #[must_use]
    pub fn into_json(self) -> Value {
        self.json
    }
}

impl From<Value> for Body {
    fn from(json: Value) -> Self {
        Self {
            json,
            decoded: None,
            is_metadata_stale: false,
        }
    }
}

impl std::ops::Deref for Body {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.json
    }
}

impl From<Admitted> for Validated {
    fn from(admitted: Admitted) -> Self {
        Self {
            admitted,
            new: None,
            old: None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Kind, Part, decode, kinds};
    use serde_json::json;

    const SEEDS: &str = include_str!("../../../../tests/differences/seeds.yaml");

    fn kind_of(object: &Value) -> Option<&'static dyn Kind> {
        kinds::by_kind(object["apiVersion"].as_str()?, object["kind"].as_str()?)
    }

    fn defaulted(sent: &Value) -> Body {
        let (kind, mut body) = (kind_of(sent).unwrap(), Body::from(sent.clone()));
        kind.check_body(&mut body).unwrap();
        let mut body = kind.default_body(body.for_attempt()).unwrap();
        assert_eq!(*body, kind.defaulted(sent.clone()).unwrap());
        body.edit_metadata(|object| object["metadata"]["uid"] = json!("u"));
        body
    }

    fn service(metadata: &Value) -> Value {
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 80}]}})
    }

    #[test]
    fn each_kind_answers_the_same_with_and_without_the_decoded_object() {
        let mut seeds = decode::yaml(SEEDS.as_bytes()).unwrap().value;
        let mut kept = Vec::new();
        for seed in seeds.as_array_mut().unwrap() {
            let Some(kind) = kind_of(seed) else { continue };
            if kind.descriptor().scope == crate::Scope::Namespaced {
                seed["metadata"]["namespace"] = json!("seeds");
            }
            let body = defaulted(seed);
            kept.extend(body.decoded.as_ref().map(|_| kind.descriptor().kind));
            let json = body.json.clone();
            let created = kind.create_body(body, &|_| false).map(|it| it.admitted);
            assert_eq!(created, kind.create(json.clone()));
            let Ok(Admitted { object, .. }) = created else {
                continue;
            };
            for part in [Part::Main, Part::Status] {
                let updated = kind.update_body(defaulted(seed), &object, part);
                assert_eq!(
                    updated.map(|it| it.admitted),
                    kind.update(json.clone(), &object, part)
                );
            }
        }
        for kind in ["Deployment", "Service", "EndpointSlice"] {
            assert!(kept.contains(&kind), "{kind} is not in {kept:?}");
        }
    }

    #[test]
    fn a_change_of_the_json_is_validated() {
        let sent = service(&json!({"namespace": "n", "name": "s"}));
        let create = |body| kind_of(&sent).unwrap().create_body(body, &|_| false);
        let [same, mut port, mut name] = [&sent; 3].map(defaulted);
        port.to_mut()["spec"]["ports"][0]["port"] = json!(-1);
        name.edit_metadata(|object| object["metadata"]["name"] = json!("_"));
        assert!(create(same).is_ok() && create(port).is_err() && create(name).is_err());
    }

    #[test]
    fn a_time_that_encoding_changes_is_decoded_again() {
        for (time, is_kept) in [
            ("2026-01-01T00:00:00Z", true),
            ("2026-01-01T00:00:00.5Z", false),
        ] {
            let body = defaulted(&service(&json!({"creationTimestamp": time})));
            assert_eq!(body.decoded.is_some(), is_kept);
        }
    }

    #[test]
    fn a_zero_of_the_wrong_type_is_refused_and_not_dropped() {
        for (zero, fits) in [(json!(""), true), (json!(0), false), (json!([]), false)] {
            let sent = service(&json!({"generateName": zero}));
            assert_eq!(kind_of(&sent).unwrap().defaulted(sent).is_ok(), fits);
        }
    }
}
