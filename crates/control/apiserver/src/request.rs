//! What a request asks for, as types: parsed once at the front, the same for both fronts.

use crate::authenticate::Identity;
use crate::error::VerbError;
use crate::selection::Selection;
use bytes::Bytes;
use pontoon_api::Revision;
use pontoon_api::deletion::Propagation;

pub use pontoon_administration::user_of;
pub use pontoon_api::Verb;
pub use pontoon_objects::{ResourceName, Target};
use pontoon_state::RequestId;
use serde_json::Value;
use std::time::Duration;

/// Who asks, with what was read of them at the door.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The certificate's names.
    pub identity: Identity,
    /// The request's id, if its sender gave it one: its write is done once, however often it is
    /// sent.
    pub request: Option<RequestId>,
}

/// The header (gRPC: metadata) with which a client gives a write an id of its own: 128 random bits
/// in hexadecimal.
pub const REQUEST_ID: &str = "pontoon-request-id";

/// Reads a request's id.
///
/// # Errors
/// 400 when it is none.
pub fn request_id(text: &[u8]) -> Result<RequestId, VerbError> {
    let digits = std::str::from_utf8(text)
        .ok()
        .filter(|text| text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit()));
    let number = digits.and_then(|digits| u128::from_str_radix(digits, 16).ok());
    number.map(u128::to_be_bytes).ok_or_else(|| {
        VerbError::BadRequest(format!(
            "{REQUEST_ID} must be 128 random bits as 32 hexadecimal digits"
        ))
    })
}

/// How new a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Everything acknowledged before the request.
    Newest,
    /// Whatever this replica has.
    Any,
    /// At least this revision.
    NotOlderThan(Revision),
    /// Exactly as of this revision.
    Exact(Revision),
}

/// Options of list.
#[derive(Debug, Clone)]
pub struct ListOptions {
    /// How new.
    pub freshness: Freshness,
    /// Which objects.
    pub selection: Selection,
    /// Most items in the answer.
    pub limit: Option<usize>,
    /// Where the page before ended.
    pub token: Option<String>,
    /// Most bytes of objects in the answer, whatever the limit says; at least one object comes.
    pub bytes: usize,
}

/// Where a watch starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchStart {
    /// Changes after this revision.
    After(Revision),
    /// The present objects, then changes.
    Present(Freshness),
    /// Changes from the present on.
    Newest(Freshness),
}

/// Options of watch.
#[derive(Debug, Clone)]
pub struct WatchOptions {
    /// From where.
    pub start: WatchStart,
    /// Which objects.
    pub selection: Selection,
    /// Whether to send bookmarks.
    pub bookmarks: bool,
    /// Whether the end of the present objects is marked by a bookmark (streaming list).
    pub mark_initial: bool,
    /// How long it may live.
    pub timeout: Option<Duration>,
}

/// What to do about fields a kind does not have, and fields given twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FieldValidation {
    /// Drop them in silence.
    Ignore,
    /// Drop them with a warning: the default, as in Kubernetes.
    #[default]
    Warn,
    /// Refuse the request.
    Strict,
}

/// Options of every write.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    /// Do everything but store.
    pub dry_run: bool,
    /// What to do about unknown fields.
    pub validation: FieldValidation,
}

/// Options of delete.
#[derive(Debug, Clone, Default)]
pub struct DeleteOptions {
    /// Seconds a pod has to end; `None` takes the object's own.
    pub grace: Option<i64>,
    /// What becomes of dependents; `None` keeps what the object's finalizers say.
    pub propagation: Option<Propagation>,
    /// Delete only this very object.
    pub uid: Option<String>,
    /// Delete only this version.
    pub revision: Option<String>,
    /// Do everything but store.
    pub dry_run: bool,
}

/// A patch, by its media type.
#[derive(Debug, Clone, PartialEq)]
pub enum PatchBody {
    /// RFC 6902.
    Json(Value),
    /// RFC 7386.
    Merge(Value),
    /// Kubernetes' own.
    Strategic(Value),
}

/// An object that was written, and what its author should be told.
#[derive(Debug, Clone)]
pub struct Written {
    /// The object as stored; as it would be stored for a dry run.
    pub json: Bytes,
    /// Texts for `Warning` headers.
    pub warnings: Vec<String>,
    /// Whether it is new.
    pub created: bool,
}

/// The namespace that a request means.
pub(crate) fn or_default(namespace: &str) -> &str {
    match namespace {
        "" => "default",
        named => named,
    }
}
