//! Messages to requests, and objects to messages.

use crate::authenticate::Identity;
use crate::error::{VerbError, bad_request};
use crate::request::{Caller, FieldValidation, REQUEST_ID, Target, WriteOptions, request_id};
use crate::verbs::{Purpose, Verbs};
use bytes::Bytes;
use pontoon_api::decode::{self, Document};
use pontoon_api::limits::BODY_BYTES;
use pontoon_api::{Descriptor, Kind, Scope};
use pontoon_custom::CustomKind;
use pontoon_state::{Object, RawJson};
use pontoon_wire::internal::pontoon::v1 as wire;
use serde::Deserialize;
use tonic::{Request, Status};

/// Who sends a request.
#[allow(clippy::result_large_err, reason = "tonic's own error type")]
pub(super) fn caller<T>(request: &Request<T>) -> Result<Caller, Status> {
    let identity = request.extensions().get::<Identity>().cloned();
    let identity = identity.ok_or(VerbError::Unauthorized)?;
    let id = request.metadata().get(REQUEST_ID);
    Ok(identified(
        identity,
        id.map_or(&b""[..], |id| id.as_bytes()),
    )?)
}

/// Somebody with the id of their request, which is empty where it has none.
pub(super) fn identified(identity: Identity, id: &[u8]) -> Result<Caller, VerbError> {
    Ok(Caller {
        identity,
        request: (!id.is_empty()).then(|| request_id(id)).transpose()?,
    })
}

/// The kind and place that a message names.
///
/// # Errors
/// 404 for a kind that is not there, 400 for a place it cannot have.
pub(super) async fn target(
    verbs: &Verbs,
    purpose: Purpose,
    sent: Option<wire::Target>,
) -> Result<Target, VerbError> {
    let sent = sent.ok_or_else(|| bad_request("the request needs a target"))?;
    let kind = verbs
        .resolve(purpose, |kinds| {
            kinds
                .by_plural(&sent.group, &sent.version, &sent.resource)
                .ok_or(VerbError::NoSuchResource)
        })
        .await?;
    for part in [&sent.namespace, &sent.name, &sent.subresource] {
        if part.contains(['/', '\0', '%']) {
            return Err(bad_request(format!("{part:?} is not a name")));
        }
    }
    let namespaced = kind.descriptor().scope == Scope::Namespaced;
    if !namespaced && !sent.namespace.is_empty() {
        return Err(bad_request(format!("{} have no namespace", sent.resource)));
    }
    if namespaced && sent.namespace.is_empty() && !sent.name.is_empty() {
        return Err(bad_request(format!(
            "an object of {} needs a namespace",
            sent.resource
        )));
    }
    let known = |part: &str| {
        kind.descriptor()
            .subresources
            .iter()
            .any(|found| found.name == part)
    };
    if !sent.subresource.is_empty() && !known(&sent.subresource) {
        return Err(VerbError::NoSuchResource);
    }
    let mut target = Target::new(kind, &sent.namespace, &sent.name);
    target.subresource = sent.subresource;
    Ok(target)
}

/// As [`target`], for one object.
pub(super) async fn named(
    verbs: &Verbs,
    purpose: Purpose,
    sent: Option<wire::Target>,
) -> Result<Target, VerbError> {
    let target = target(verbs, purpose, sent).await?;
    if target.name.is_empty() {
        return Err(bad_request("the request needs the name of an object"));
    }
    Ok(target)
}

/// Options of a write; fields are checked strictly unless it says otherwise.
/// Returns the field manager beside the options.
pub(super) fn options(
    sent: Option<wire::WriteOptions>,
) -> Result<(String, WriteOptions), VerbError> {
    let sent = sent.unwrap_or_default();
    let validation = match sent.field_validation.as_str() {
        "" | "Strict" => FieldValidation::Strict,
        "Warn" => FieldValidation::Warn,
        "Ignore" => FieldValidation::Ignore,
        other => {
            return Err(bad_request(format!(
                "field_validation {other:?} is none of \"Strict\", \"Warn\", \"Ignore\""
            )));
        }
    };
    let options = WriteOptions {
        dry_run: sent.dry_run,
        validation,
    };
    Ok((sent.field_manager, options))
}

/// An object that was sent.
///
/// # Errors
/// 413, 400.
pub(super) fn document(json: &[u8]) -> Result<Document, VerbError> {
    if json.len() > BODY_BYTES {
        return Err(VerbError::TooLarge(format!(
            "Request entity too large: limit is {BODY_BYTES}"
        )));
    }
    decode::json(json).map_err(|error| bad_request(format!("the object cannot be read: {error}")))
}

/// A kind as a message.
pub(super) fn kind_info(kind: &dyn Kind) -> wire::KindInfo {
    let descriptor = kind.descriptor();
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    let defined = CustomKind::of(kind).map_or(&[][..], CustomKind::columns);
    let mut paths = [String::new()]
        .into_iter()
        .chain(defined.iter().map(|column| column.json_path.clone()));
    let columns = descriptor.columns.iter().map(|column| wire::Column {
        name: column.name.to_owned(),
        priority: column.priority,
        value_type: column.kind.to_owned(),
        json_path: paths.next().unwrap_or_default(),
    });
    wire::KindInfo {
        group: descriptor.group.to_owned(),
        version: descriptor.version.to_owned(),
        kind: descriptor.kind.to_owned(),
        resource: descriptor.plural.to_owned(),
        singular: descriptor.singular.to_owned(),
        short_names: words(descriptor.short_names),
        categories: words(descriptor.categories),
        namespaced: descriptor.scope == Scope::Namespaced,
        columns: columns.collect(),
    }
}

/// A stored object as a message.
pub(super) fn object(descriptor: &Descriptor, object: &Object) -> wire::Object {
    wire::Object {
        api_version: descriptor.api_version(),
        kind: descriptor.kind.to_owned(),
        namespace: object.key.namespace.to_string(),
        name: object.key.name.to_string(),
        uid: object.meta.uid.to_string(),
        revision: object.revision.0,
        json: object.json.clone(),
    }
}

/// JSON that this server has encoded, as a message. What routing needs is read from it.
pub(super) fn from_json(json: Bytes) -> wire::Object {
    let head: Head = RawJson::new(&json).decode().unwrap_or_default();
    let metadata = head.metadata;
    wire::Object {
        api_version: head.api_version,
        kind: head.kind,
        namespace: metadata.namespace,
        name: metadata.name,
        uid: metadata.uid,
        revision: metadata.resource_version.parse().unwrap_or(0),
        json,
    }
}

/// What routing needs of an object: reading it skips all else without making anything of it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Head {
    api_version: String,
    kind: String,
    metadata: HeadMetadata,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct HeadMetadata {
    namespace: String,
    name: String,
    uid: String,
    resource_version: String,
}
