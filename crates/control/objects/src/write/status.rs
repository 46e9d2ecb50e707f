//! The two writes that every pod gets: its binding, and its statuses.
//!
//! They store the same bytes as [`Draft::amend`], but decode only what they change. Anything unusual
//! goes through `amend`.

use super::{Current, Draft};
use crate::json::bind;
use crate::{Target, VerbError};
use pontoon_api::limits::OBJECT_BYTES;
use pontoon_state::encoding::{Encoded, without_revision};
use pontoon_state::{DecodeError, Object, RawJson, Write};
use serde::Deserialize;
use serde_json::{Map, Value};

/// A stored object of a built-in kind, of which only the status is decoded.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoredStatus<'a> {
    pub(super) object: &'a Object,
    pub(super) parts: Parts<'a>,
    /// An object with the one member `status`.
    decoded: Value,
}

#[derive(Debug, Deserialize)]
pub(super) struct Parts<'a> {
    #[serde(borrow)]
    pub(super) metadata: RawJson<'a>,
    spec: Option<RawJson<'a>>,
    status: Option<RawJson<'a>>,
}

impl<'a> StoredStatus<'a> {
    /// Reads it.
    ///
    /// # Errors
    /// [`DecodeError`] when it is no JSON object.
    pub fn of(object: &'a Object) -> Result<Self, DecodeError> {
        let parts: Parts<'a> = object.select()?;
        let status = parts.status.map(RawJson::decode).transpose();
        let status = status.map_err(|source| DecodeError {
            key: object.key.clone(),
            shape: "an object with a status",
            source,
        })?;
        Ok(Self {
            object,
            parts,
            decoded: with_status(status.unwrap_or_default()),
        })
    }

    /// Null when the object has none.
    #[must_use]
    pub fn status(&self) -> &Value {
        &self.decoded["status"]
    }

    /// With another status, and with one more part replaced. `None` when it is too large.
    fn encoded(&self, other: Option<(RawJson<'_>, &[u8])>, status: &Value) -> Option<Encoded> {
        let mut text = Vec::with_capacity(2 << 10);
        serde_json::to_writer(&mut text, status).ok()?;
        let mut replaced = Vec::from_iter(other.into_iter().chain([(self.parts.status?, &*text)]));
        let whole = self.object.raw();
        replaced.sort_by_key(|(old, _)| whole.place_of(*old).start);
        let json = whole.replaced(&replaced).into();
        without_revision(&json, self.object.revision).filter(|it| it.json.len() <= OBJECT_BYTES)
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
            let Some(old) = stored.parts.metadata.get("managedFields") else {
                return stored.encoded(None, &new["status"]);
            };
            let tracker = self.tracker(target, &|_, _| Ok(None));
            let entries = tracker.update_status(old, &stored.decoded, &new)?;
            stored.encoded(Some((old, &entries)), &new["status"])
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
            let spec = stored.parts.spec?;
            let bound = spec.with("nodeName", &serde_json::to_vec(node).ok()?)?;
            stored.encoded(Some((spec, &bound)), &new["status"])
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
