//! Answers that go on: watches and logs, as bodies or over WebSocket.

use super::Asked;
use super::answer::{Answer, JSON};
use super::negotiate::{Encoding, Form};
use super::options;
use super::protobuf;
use super::query::Query;
use super::table::Maker;
use super::websocket::{self, Handshake};
use crate::error::VerbError;
use crate::fanout::line_of_text;
use crate::limits::ABORT_DELAY;
use crate::request::{Freshness, Target};
use crate::respond;
use crate::server::ApiServer;
use crate::verbs::{Event, Protocol};
use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_node_service::LogOptions;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

/// The annotation of the bookmark that ends a streaming list (KEP-3157).
const INITIAL_END: &str = "k8s.io/initial-events-end";

/// Serves a watch for as long as it lives: one event a line of JSON, a frame of protobuf, or a
/// message of WebSocket.
pub(super) async fn watch(
    server: &Arc<ApiServer>,
    mut asked: Asked,
    mut target: Target,
    query: &Query,
    form: Form,
    mut maker: Maker,
) -> Result<Answer, VerbError> {
    if form.encoding == Encoding::Yaml {
        return Err(VerbError::NotAcceptable("application/json"));
    }
    let options = options::watch(query, &target)?;
    target.name.clear();
    let handshake = handshake(&mut asked)?;
    let permit = server.gates.watch(&asked.caller.identity)?;
    let ended = server.admit_watch().await?;
    let mut events = server
        .verbs
        .start_watch(&asked.caller, &target, options, Protocol::Rest)
        .await?;
    let world = server.verbs.world.clone();
    let mut first = true;
    // A watch ends only between transactions.
    let mut whole = true;
    let lines = async_stream::stream! {
        let _permit = permit;
        let mut cancelled = pin!(ended.cancelled());
        loop {
            let next = tokio::select! {
                biased;
                // Without an error event, so that clients and the proxy resume instead of listing.
                () = &mut cancelled, if whole => return,
                next = events.next() => next,
            };
            let Some(event) = next else { return };
            let event = event.map(|(_, event)| event);
            whole = !matches!(event, Ok(Event::Change { whole: false, .. }));
            maker.now = world.now();
            let (line, last) = match event.and_then(|event| render(&event, form, &maker, first)) {
                Ok(line) => (line, false),
                Err(error) => match encoded("ERROR", &respond::status(&error), form) {
                    Ok(line) => (line, true),
                    Err(_) => return,
                },
            };
            first = false;
            yield line;
            if last {
                return;
            }
        }
    };
    let is_binary = form.encoding == Encoding::Protobuf;
    let Some(handshake) = handshake else {
        if is_binary {
            let frames = lines.map(|event: Bytes| Ok::<_, Infallible>(protobuf::framed(&event)));
            return Ok(Answer::new(protobuf::WATCH, Body::from_stream(frames)));
        }
        return Ok(Answer::new(
            JSON,
            Body::from_stream(lines.map(Ok::<_, Infallible>)),
        ));
    };
    // JSON is text whatever subprotocol is offered, as in Kubernetes; browsers demand that one
    // of theirs is taken.
    let protocol = handshake.offered().first().cloned();
    let messages = lines.map(move |line| {
        if is_binary {
            return Ok(Message::Binary(line));
        }
        let text = Utf8Bytes::try_from(line).map_err(|error| error.to_string())?;
        Ok(Message::Text(text))
    });
    Ok(handshake.accept(protocol.as_deref(), |socket| {
        websocket::tell(socket, messages)
    }))
}

/// The request's wish to switch to WebSocket, if it has one.
fn handshake(asked: &mut Asked) -> Result<Option<Handshake>, VerbError> {
    let wished = websocket::is_asked(&asked.parts.headers);
    wished
        .then(|| Handshake::read(&mut asked.parts))
        .transpose()
}

fn render(event: &Event, form: Form, maker: &Maker, first: bool) -> Result<Bytes, VerbError> {
    Ok(match event {
        Event::Change { line, .. } if form == Form::JSON => line.clone(),
        Event::Change { kind, object, .. } => {
            let shaped = maker.one(object.value()?, object.revision.to_string(), first);
            encoded(kind.as_str(), &shaped, form)?
        }
        Event::Bookmark {
            revision,
            initial_end,
        } => {
            let shaped = bookmark(&revision.to_string(), *initial_end, first, maker);
            encoded("BOOKMARK", &shaped, form)?
        }
    })
}

fn encoded(event_type: &str, object: &Value, form: Form) -> Result<Bytes, VerbError> {
    match form.encoding {
        Encoding::Protobuf => protobuf::event(event_type, object),
        Encoding::Json | Encoding::Yaml => Ok(line_of_text(event_type, &object.to_string())),
    }
}

fn bookmark(revision: &str, initial_end: bool, first: bool, maker: &Maker) -> Value {
    let descriptor = maker.kind.descriptor();
    let mut object = json!({
        "kind": descriptor.kind, "apiVersion": descriptor.api_version(),
        "metadata": {"resourceVersion": revision, "creationTimestamp": null},
    });
    if initial_end {
        object["metadata"]["annotations"] = json!({INITIAL_END: "true"});
    }
    // A Table has no annotations: they are in its one row.
    maker.one(object, revision, first)
}

/// Subprotocols of logs, and whether each sends binary messages; the others are text in base64.
const LOG_PROTOCOLS: [(&str, bool); 2] = [("binary.k8s.io", true), ("base64.binary.k8s.io", false)];

/// Streams a container's log from its node.
pub(super) async fn logs(
    server: &Arc<ApiServer>,
    mut asked: Asked,
    target: &Target,
    query: &Query,
) -> Result<Answer, VerbError> {
    let permit = server.gates.watch(&asked.caller.identity)?;
    let pod = server
        .verbs
        .get(&asked.caller, target, Freshness::Newest)
        .await?;
    let handshake = handshake(&mut asked)?;
    let protocol = handshake
        .as_ref()
        .map(|handshake| handshake.choose(&LOG_PROTOCOLS));
    let protocol = protocol.transpose()?.flatten();
    let options = LogOptions {
        container: query.get("container").unwrap_or("").to_owned(),
        follow: query.flag("follow"),
        previous: query.flag("previous"),
        tail_lines: query.number("tailLines")?,
        limit_bytes: query.number("limitBytes")?,
        since_seconds: query.number("sinceSeconds")?,
        since_time: query.get("sinceTime").map(str::to_owned),
        timestamps: query.flag("timestamps"),
    };
    // As in Kubernetes, the log of a pod without a node is empty.
    if pod.meta.node.is_none() && handshake.is_none() {
        let empty = Answer::new("text/plain; charset=utf-8", Body::empty());
        return Ok(empty.code(http::StatusCode::NO_CONTENT));
    }
    let mut chunks = server
        .nodes
        .used_by(&asked.caller.identity)
        .logs(&pod, options)
        .await?;
    let stopping = server.stopping.clone();
    let pieces = async_stream::stream! {
        let _permit = permit;
        loop {
            let next = tokio::select! {
                () = stopping.cancelled() => {
                    Some(Err(VerbError::Unavailable("the server is stopping".into())))
                }
                next = chunks.next() => next,
            };
            let Some(next) = next else { return };
            let last = next.is_err();
            yield next;
            if last {
                return;
            }
        }
    };
    let Some(handshake) = handshake else {
        return Ok(Answer::new("text/plain; charset=utf-8", text(pieces)));
    };
    let (name, binary) = protocol.map_or((None, true), |(name, binary)| (Some(name), binary));
    let message = move |bytes: Bytes| {
        if binary {
            Message::Binary(bytes)
        } else {
            Message::text(STANDARD.encode(bytes))
        }
    };
    // An empty message says that the connection stands.
    let first = futures::stream::iter([Ok(message(Bytes::new()))]);
    let rest = pieces.map(move |piece| piece.map(message).map_err(|error| error.to_string()));
    Ok(handshake.accept(name.as_deref(), |socket| {
        websocket::tell(socket, first.chain(rest))
    }))
}

/// A log as a body. What was sent cannot be taken back: an error in the middle ends the text with a
/// line about it, as kubelets do. The body is aborted then, so that nobody takes it for the whole
/// log.
fn text(pieces: impl Stream<Item = Result<Bytes, VerbError>> + Send + 'static) -> Body {
    Body::from_stream(async_stream::stream! {
        for await piece in pieces {
            match piece {
                Ok(bytes) => yield Ok(bytes),
                Err(error) => {
                    yield Ok(Bytes::from(format!("{error}\n")));
                    tokio::time::sleep(ABORT_DELAY).await;
                    yield Err(io::Error::other(error.to_string()));
                }
            }
        }
    })
}
