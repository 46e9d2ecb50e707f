//! The two writes that every pod gets: its binding, and its statuses.
//!
//! They store the same bytes as [`Draft::amend`], but decode only what they change. Anything unusual
//! goes through `amend`.

use super::{Current, Draft};
use crate::json::{bind, has_reserved_key};
use crate::{Target, VerbError};
use jiff::Timestamp;
use pontoon_api::limits::OBJECT_BYTES;
use pontoon_state::encoding::{Encoded, without_revision};
use pontoon_state::{DecodeError, Object, RawJson, Write};
use serde::Deserialize;
use serde_json::{Map, Value};

/// A stored object of a built-in kind, divided but not decoded.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoredStatus<'a> {
    object: &'a Object,
    parts: Parts<'a>,
}

#[derive(Debug, Deserialize)]
struct Parts<'a> {
    #[serde(borrow)]
    metadata: RawJson<'a>,
    spec: Option<RawJson<'a>>,
    status: Option<RawJson<'a>>,
}

impl<'a> StoredStatus<'a> {
    /// Reads it.
    ///
    /// # Errors
    /// [`DecodeError`] when it is no JSON object.
    pub fn of(object: &'a Object) -> Result<Self, DecodeError> {
        let parts = object.select()?;
        Ok(Self { object, parts })
    }

    /// The text of its status.
    #[must_use]
    pub const fn status(&self) -> Option<RawJson<'a>> {
        self.parts.status
    }
}

/// A pod that is about to be created, bound to a node as [`Draft::bind`] would afterwards. `None` when
/// it is too large.
#[must_use]
pub fn bound(pod: &Encoded, node: &str, now: Timestamp) -> Option<Encoded> {
    let whole = RawJson::new(&pod.json);
    let Parts { spec, status, .. } = whole.decode().ok()?;
    let (spec, status) = (spec?, status?);
    let mut changed = Map::from_iter([("status".to_owned(), status.decode().ok()?)]).into();
    bind(&mut changed, node, now);
    let new_spec = spec.with("nodeName", &serde_json::to_vec(node).ok()?)?;
    let new_status = serde_json::to_vec(&changed["status"]).ok()?;
    let json = replaced(whole, vec![(spec, &new_spec), (status, &new_status)]);
    (json.len() <= OBJECT_BYTES).then(|| Encoded {
        json: json.into(),
        splice: pod.splice,
    })
}

fn replaced(whole: RawJson<'_>, mut parts: Vec<(RawJson<'_>, &[u8])>) -> Vec<u8> {
    parts.sort_by_key(|(old, _)| whole.place_of(*old).start);
    whole.replaced(&parts)
}

impl Draft<'_> {
    /// As [`Draft::amend`] with another status, which is JSON in the stored form. `target` is the
    /// subresource `status`.
    ///
    /// # Errors
    /// 413.
    pub fn amend_status(
        &mut self,
        target: &Target,
        StoredStatus { object, parts }: &StoredStatus<'_>,
        status: RawJson<'_>,
    ) -> Result<(), VerbError> {
        if parts.status == Some(status) {
            return Ok(());
        }
        let encode = || {
            let entries;
            let mut changes = vec![(parts.status?, status.as_bytes())];
            if let Some(old) = parts.metadata.get("managedFields") {
                let tracker = self.tracker(target, &|_, _| Ok(None));
                entries = tracker.update_status(old, parts.status?, status)?;
                changes.push((old, &entries));
            }
            let json = replaced(object.raw(), changes).into();
            without_revision(&json, object.revision).filter(|it| it.json.len() <= OBJECT_BYTES)
        };
        let encoded = encode().filter(|_| !has_reserved_key(status.as_bytes()));
        self.put_or_amend(target, object, encoded, |object| {
            status.decode().map(|status| object["status"] = status)
        })
    }

    /// Binds a pod to a node. `target` is the subresource `binding`.
    ///
    /// # Errors
    /// 413.
    pub fn bind(&mut self, target: &Target, pod: &Object, node: &str) -> Result<(), VerbError> {
        let now = self.request.now;
        let encoded =
            without_revision(&pod.json, pod.revision).and_then(|it| bound(&it, node, now));
        self.put_or_amend(target, pod, encoded, |pod| {
            bind(pod, node, now);
            Ok(())
        })
    }

    fn put_or_amend(
        &mut self,
        target: &Target,
        object: &Object,
        encoded: Option<Encoded>,
        change: impl FnOnce(&mut Value) -> serde_json::Result<()>,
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
        change(&mut changed).map_err(|error| VerbError::BadRequest(error.to_string()))?;
        self.amend(target, &current, changed).map(drop)
    }
}
