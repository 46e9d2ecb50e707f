//! The two writes that every pod gets: its binding, and its statuses.
//!
//! They store the same bytes as [`Draft::amend`], but decode only what they change. Anything unusual
//! goes through `amend`.

use super::{Current, Draft};
use crate::json::bind;
use crate::{Target, VerbError};
use pontoon_api::limits::OBJECT_BYTES;
use pontoon_state::encoding::{Encoded, Members, encode_members};
use pontoon_state::{DecodeError, Object, Write};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

/// A stored object of a built-in kind, of which only the status is decoded.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoredStatus<'a> {
    object: &'a Object,
    members: Members<'a>,
    /// An object with the one member `status`.
    decoded: Value,
}

impl<'a> StoredStatus<'a> {
    /// Reads it.
    ///
    /// # Errors
    /// [`DecodeError`] when it is no JSON object.
    pub fn of(object: &'a Object) -> Result<Self, DecodeError> {
        let read = || {
            let members: Members<'a> = serde_json::from_slice(&object.json)?;
            let status = members.get("status").map(|it| it.get().parse());
            let decoded = with_status(status.transpose()?.unwrap_or_default());
            Ok(Self {
                object,
                members,
                decoded,
            })
        };
        read().map_err(|source| DecodeError {
            key: object.key.clone(),
            shape: "an object with a status",
            source,
        })
    }

    /// Null when the object has none.
    #[must_use]
    pub fn status(&self) -> &Value {
        &self.decoded["status"]
    }

    fn member(&self, name: &str) -> Option<Members<'a>> {
        serde_json::from_str(self.members.get(name)?.get()).ok()
    }

    /// With these members replaced. `None` when it is too large.
    fn encoded(&self, replaced: &[(&str, &RawValue)], metadata: &Members<'_>) -> Option<Encoded> {
        let mut members: Members<'_> = self.members.clone();
        members.extend(replaced.iter().copied());
        let encoded = encode_members(&members, metadata).ok();
        encoded.filter(|it| it.json.len() <= OBJECT_BYTES)
    }
}

fn with_status(status: Value) -> Value {
    Map::from_iter([("status".to_owned(), status)]).into()
}

impl Draft<'_> {
    /// As [`Draft::amend`] with another status. `target` is the subresource `status`.
    ///
    /// # Errors
    /// 413.
    pub fn amend_status(
        &mut self,
        target: &Target,
        stored: &StoredStatus<'_>,
        status: Value,
    ) -> Result<(), VerbError> {
        let mut new = with_status(status);
        if new == stored.decoded {
            return Ok(());
        }
        let encode = || {
            let (entries, mut metadata): (_, Members<'_>);
            metadata = stored.member("metadata")?;
            if let Some(old) = metadata.get("managedFields") {
                let tracker = self.tracker(target, &|_, _| Ok(None));
                entries = tracker.update_status(old, &stored.decoded, &new)?;
                metadata.insert("managedFields", &entries);
            }
            stored.encoded(
                &[("status", &to_raw_value(&new["status"]).ok()?)],
                &metadata,
            )
        };
        let encoded = encode();
        self.put_or_amend(target, stored.object, encoded, |object| {
            object["status"] = new["status"].take();
        })
    }

    /// Binds a pod to a node. `target` is the subresource `binding`.
    ///
    /// # Errors
    /// 413.
    pub fn bind(&mut self, target: &Target, pod: &Object, node: &str) -> Result<(), VerbError> {
        let (stored, now) = (StoredStatus::of(pod)?, self.request.now);
        let mut new = stored.decoded.clone();
        bind(&mut new, node, now);
        let encode = || {
            let node = to_raw_value(node).ok()?;
            let mut spec: Members<'_> = stored.member("spec")?;
            spec.insert("nodeName", &node);
            let (spec, status) = (
                to_raw_value(&spec).ok()?,
                to_raw_value(&new["status"]).ok()?,
            );
            stored.encoded(
                &[("spec", &spec), ("status", &status)],
                &stored.member("metadata")?,
            )
        };
        self.put_or_amend(target, pod, encode(), |pod| bind(pod, node, now))
    }

    fn put_or_amend(
        &mut self,
        target: &Target,
        object: &Object,
        encoded: Option<Encoded>,
        change: impl FnOnce(&mut Value),
    ) -> Result<(), VerbError> {
        // The change may release an object that is being deleted, and people's changes have a history.
        let is_usual = !object.meta.deleting && self.request.attribution.is_none();
        if let Some(encoded) = encoded.filter(|_| is_usual) {
            self.require(object);
            (self.transaction.writes).push(Write::Put(object.key.clone(), encoded));
            return Ok(());
        }
        let current = Current::of(object)?;
        let mut changed = current.value.clone();
        change(&mut changed);
        self.amend(target, &current, changed).map(drop)
    }
}
