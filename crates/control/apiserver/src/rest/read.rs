//! GET: get, list and watch, in the shape asked for.

use super::Asked;
use super::answer::{Answer, JSON};
use super::negotiate::{self, Encoding, Form, Shape};
use super::options;
use super::table::{Maker, partial, partial_list};
use super::{exec, forward, protobuf, stream};
use crate::error::{VerbError, internal_error};
use crate::limits::{LIST_CHUNK_BYTES, RENDERED_LIST_BYTES};
use crate::request::Target;
use crate::server::ApiServer;
use crate::verbs::{Items, Listing};
use axum::body::Body;
use bytes::Bytes;
use pontoon_api::KindRef;
use pontoon_state::Object;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;

/// Unused bytes before a chunk. Large buffers begin at a page boundary, and TLS copies a chunk into
/// such a buffer, behind a short header. On AMD Zen 3, glibc's `memcpy` is several times slower when
/// the destination is 1 to 31 bytes further into its page than the source.
const CHUNK_OFFSET_BYTES: usize = 128;

/// Serves a GET of a resource.
///
/// # Errors
/// What the verb says.
pub(super) async fn answer(
    server: &Arc<ApiServer>,
    asked: Asked,
    target: Target,
) -> Result<Answer, VerbError> {
    let query = asked.query()?;
    match target.subresource.as_str() {
        "log" => return Box::pin(stream::logs(server, asked, &target, &query)).await,
        "exec" | "attach" => return Box::pin(exec::answer(server, asked, &target, &query)).await,
        "portforward" => return Box::pin(forward::answer(server, asked, &target, &query)).await,
        "" | "status" | "scale" | "approval" | "resize" | "ephemeralcontainers" => {}
        _ => return Err(VerbError::MethodNotAllowed),
    }
    let form = negotiate::form_for(&asked.parts.headers, &target)?;
    let include = query.get("includeObject");
    let verbs = &server.verbs;
    let maker = Maker::new(target.kind.clone(), form.shape, include, verbs.world.now())?;
    if query.flag("watch") && target.subresource.is_empty() {
        return Box::pin(stream::watch(server, asked, target, &query, form, maker)).await;
    }
    let _permit = server.gates.request(&asked.caller.identity)?;
    if target.name.is_empty() {
        let options = options::list(&query, &target)?;
        let _turn = server.gates.turn_to_list(&asked.caller.identity).await;
        let listed = verbs.listing(&asked.caller, &target, &options).await?;
        return list(target.kind.clone(), listed, form, &maker);
    }
    let freshness = options::get(&query)?;
    // A built-in object is stored as the JSON that is sent.
    let _turn = match form != Form::JSON || target.kind.behaviour().custom {
        true => verbs.turn_to_read(&target).await,
        false => None,
    };
    if target.subresource == "scale" {
        let json = verbs.get_scale(&asked.caller, &target, freshness).await?;
        if form.shape == Shape::Object {
            return Answer::encoded(json, form.encoding);
        }
        let scale: Value = serde_json::from_slice(&json).map_err(internal_error)?;
        let document = match form.shape {
            Shape::Partial(version) => partial(&scale, version),
            _ => maker.scale(&scale),
        };
        return Answer::value(&document, form.encoding);
    }
    let object = verbs.get(&asked.caller, &target, freshness).await?;
    if form.shape == Shape::Object {
        return Answer::encoded(object.json.clone(), form.encoding);
    }
    let shaped = maker.one(object.value()?, object.revision.to_string(), true);
    Answer::value(&shaped, form.encoding)
}

fn list_metadata(listed: &Listing) -> Value {
    let mut metadata = json!({"resourceVersion": listed.revision.to_string()});
    if let Some(token) = &listed.token {
        metadata["continue"] = json!(token);
    }
    if let Some(remaining) = listed.remaining.filter(|remaining| *remaining > 0) {
        metadata["remainingItemCount"] = json!(remaining);
    }
    metadata
}

fn list(kind: KindRef, listed: Listing, form: Form, maker: &Maker) -> Result<Answer, VerbError> {
    let metadata = list_metadata(&listed);
    if form == Form::JSON {
        return Ok(Answer::new(JSON, streamed(&kind, &metadata, listed.items)));
    }
    let is_large = listed
        .items
        .bytes()
        .is_none_or(|it| it > RENDERED_LIST_BYTES);
    if form.encoding == Encoding::Json && is_large {
        let body = reshaped(maker.clone(), form.shape, metadata, listed.items);
        return Ok(Answer::new(JSON, body));
    }
    // Parsing and rendering thousands of objects takes long enough to hold up everybody else on
    // this thread.
    if form.encoding == Encoding::Protobuf {
        return crate::gates::aside(|| protobuf::list(&kind, form.shape, &metadata, listed.items));
    }
    let api_version = kind.descriptor().api_version();
    let render = move || -> Result<Answer, VerbError> {
        let values: Vec<Value> = listed
            .items
            .map(|object| object.value())
            .collect::<Result<_, _>>()?;
        let document = match form.shape {
            Shape::Object => json!({
                "kind": kind.list_kind(), "apiVersion": api_version, "metadata": metadata,
                "items": values.into_iter().map(|value| as_item(&kind, value)).collect::<Value>(),
            }),
            Shape::Table(_) => maker.table(values.iter(), metadata, true),
            Shape::Partial(version) => partial_list(values.iter(), metadata, version),
        };
        Answer::value(&document, form.encoding)
    };
    crate::gates::aside(render)
}

/// A list as JSON, put together in chunks as the client takes them: never whole in memory a second
/// time.
fn streamed(kind: &KindRef, metadata: &Value, items: Items) -> Body {
    let (head, own_type) = (head_of(kind, metadata), type_of(kind));
    let mut chunks = Chunks::new(head, items, move |chunk, object| {
        push_item(chunk, &object.json, &own_type);
        Ok::<_, Infallible>(())
    });
    if chunks.capacity < LIST_CHUNK_BYTES
        && let Some(Ok(whole)) = chunks.next()
    {
        return Body::from(whole);
    }
    Body::from_stream(futures::stream::iter(chunks))
}

/// As [`streamed`], for objects that are no longer in a view. Each is freed when it is sent.
pub(super) fn streamed_json(kind: &KindRef, metadata: &Value, items: Vec<Bytes>) -> Body {
    let (mut head, own_type) = (Some(head_of(kind, metadata)), type_of(kind));
    let mut items = Some(items.into_iter());
    let chunks = std::iter::from_fn(move || {
        let left = items.as_mut()?;
        let mut is_first = head.is_some();
        let mut chunk = head.take().unwrap_or_default().into_bytes();
        while chunk.len() < LIST_CHUNK_BYTES {
            let Some(json) = left.next() else {
                chunk.extend_from_slice(b"]}");
                items = None;
                break;
            };
            if !std::mem::take(&mut is_first) {
                chunk.push(b',');
            }
            push_item(&mut chunk, &json, &own_type);
        }
        Some(Ok::<_, Infallible>(Bytes::from(chunk)))
    });
    Body::from_stream(futures::stream::iter(chunks))
}

/// A list up to its first item.
fn head_of(kind: &KindRef, metadata: &Value) -> String {
    format!(
        "{{\"kind\":\"{}\",\"apiVersion\":\"{}\",\"metadata\":{metadata},\"items\":[",
        kind.list_kind(),
        kind.descriptor().api_version()
    )
}

/// As [`streamed`], for a Table or a list of metadata. An error aborts the body.
fn reshaped(maker: Maker, shape: Shape, metadata: Value, items: Items) -> Body {
    let (mut empty, member) = match shape {
        Shape::Partial(version) => (partial_list([].iter(), metadata, version), "items"),
        _ => (maker.table([].iter(), metadata, true), "rows"),
    };
    if let Some(members) = empty.as_object_mut() {
        members.remove(member);
    }
    let mut head = empty.to_string();
    head.pop();
    head += &format!(",\"{member}\":[");
    let chunks = Chunks::new(head, items, move |chunk, object| {
        let item = match shape {
            Shape::Partial(version) => partial(&object.value()?, version),
            _ => maker.row_of(&object.value()?),
        };
        chunk.extend_from_slice(item.to_string().as_bytes());
        Ok::<_, VerbError>(())
    });
    Body::from_stream(async_stream::stream! {
        for chunk in chunks {
            yield chunk;
            // A client that reads fast would keep the thread.
            tokio::task::yield_now().await;
        }
    })
}

/// How the stored JSON of a kind's objects begins, as far as items of lists leave it out.
fn type_of(kind: &KindRef) -> String {
    if kind.behaviour().custom {
        return "{".into();
    }
    let descriptor = kind.descriptor();
    let (version, kind) = (descriptor.api_version(), descriptor.kind);
    format!("{{\"apiVersion\":\"{version}\",\"kind\":\"{kind}\",")
}

/// Writes an object as an item of a list: without `apiVersion` and `kind`, which the list has for
/// all of them.
fn push_item(list: &mut Vec<u8>, json: &[u8], own_type: &str) {
    if let Some(rest) = json.strip_prefix(own_type.as_bytes()) {
        list.push(b'{');
        list.extend_from_slice(rest);
        return;
    }
    // Only objects that are shown in another form than the stored one come here.
    match serde_json::from_slice(json).map(without_type) {
        Ok(item) => list.extend_from_slice(item.to_string().as_bytes()),
        Err(_) => list.extend_from_slice(json),
    }
}

/// An object as an item of a list. Custom objects keep their `apiVersion` and `kind`.
pub(super) fn as_item(kind: &KindRef, object: Value) -> Value {
    if kind.behaviour().custom {
        object
    } else {
        without_type(object)
    }
}

fn without_type(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.remove("apiVersion");
        fields.remove("kind");
    }
    object
}

/// Each chunk is made from about [`LIST_CHUNK_BYTES`] of objects.
struct Chunks<W> {
    /// `None` after the first chunk.
    head: Option<String>,
    /// `None` after the last chunk.
    items: Option<Items>,
    /// Less than [`LIST_CHUNK_BYTES`] only if there is one chunk.
    capacity: usize,
    write: W,
}

impl<E, W: Fn(&mut Vec<u8>, &Object) -> Result<(), E>> Chunks<W> {
    fn new(head: String, items: Items, write: W) -> Self {
        let most = LIST_CHUNK_BYTES + 4_096;
        Self {
            capacity: items
                .bytes()
                .map_or(most, |bytes| most.min(head.len() + bytes + 2)),
            head: Some(head),
            items: Some(items),
            write,
        }
    }
}

impl<E, W: Fn(&mut Vec<u8>, &Object) -> Result<(), E>> Iterator for Chunks<W> {
    type Item = Result<Bytes, E>;

    fn next(&mut self) -> Option<Self::Item> {
        let items = self.items.as_mut()?;
        let (mut is_first, mut read) = (self.head.is_some(), 0);
        let mut chunk = Vec::with_capacity(CHUNK_OFFSET_BYTES + self.capacity);
        chunk.extend_from_slice(&[0_u8; CHUNK_OFFSET_BYTES]);
        chunk.extend_from_slice(self.head.take().unwrap_or_default().as_bytes());
        while read < LIST_CHUNK_BYTES {
            let Some(object) = items.next() else {
                chunk.extend_from_slice(b"]}");
                self.items = None;
                break;
            };
            if !std::mem::take(&mut is_first) {
                chunk.push(b',');
            }
            if let Err(error) = (self.write)(&mut chunk, &object) {
                self.items = None;
                return Some(Err(error));
            }
            read += object.json.len();
        }
        Some(Ok(Bytes::from(chunk).slice(CHUNK_OFFSET_BYTES..)))
    }
}

/// What an object looks like in an answer to a write.
pub(super) fn written(json: Bytes, form: Form, maker: &Maker) -> Result<Answer, VerbError> {
    if form.shape == Shape::Object {
        return Answer::encoded(json, form.encoding);
    }
    let value: Value = serde_json::from_slice(&json).map_err(internal_error)?;
    let revision = value["metadata"]["resourceVersion"].clone();
    Answer::value(&maker.one(value, revision, true), form.encoding)
}
