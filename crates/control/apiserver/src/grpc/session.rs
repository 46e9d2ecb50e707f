//! The call `Nodes/Session`, with an answer that keeps no buffer between its messages.
//!
//! The generated server keeps one for each stream, as large as the largest message that it has sent.
//! With thousands of sessions, those take hundreds of megabytes.

use axum::body::Body;
use bytes::{BufMut as _, Bytes};
use futures::StreamExt;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Request, Response};
use http_body_util::StreamBody;
use hyper::body::Frame;
use pontoon_node_service::{NodeService, internal::open_session};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::codec::Codec;
use pontoon_wire::internal::node::v1::{Down, Up, down};
use prost::Message as _;
use std::time::Duration;
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, timeout_at};
use tonic::codec::Codec as _;
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic::{Status, Streaming};

pub(super) const PATH: &str = "/node.v1.Nodes/Session";

/// Waiting messages are sent together until they have this size, which is that of an HTTP/2 frame.
const BATCH_BYTES: usize = 16 << 10;

/// Before each message, gRPC has a byte for its compression and four for its length.
const PREFIX_BYTES: usize = 5;

pub(super) async fn answer(nodes: &NodeService, request: Request<Body>) -> Response<Body> {
    let decoder = Codec::<Down, Up>::default().decoder();
    let request =
        request.map(|body| Streaming::new_request(decoder, body, None, Some(MAX_MESSAGE_BYTES)));
    match open_session(
        nodes,
        tonic::Request::from_http(request).map(StreamExt::boxed),
    )
    .await
    {
        Ok(messages) => {
            let nodes = nodes.clone();
            let mut response = Response::new(body(messages, move || nodes.ack_delay()));
            response
                .headers_mut()
                .insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
            response
        }
        Err(status) => status.into_http(),
    }
}

fn body(
    mut messages: Receiver<Result<Box<Down>, Status>>,
    ack_delay: impl Fn() -> Duration + Send + 'static,
) -> Body {
    Body::new(StreamBody::new(async_stream::stream! {
        let mut end = None;
        while end.is_none() && let Some(first) = messages.recv().await {
            let bytes;
            (bytes, end) = batch(first, &mut messages, ack_delay()).await;
            if !bytes.is_empty() {
                yield Ok(Frame::data(bytes));
            }
        }
        let mut trailers = HeaderMap::new();
        let added = end.unwrap_or_else(|| Status::ok("")).add_header(&mut trailers);
        yield added.map(|()| Frame::trailers(trailers));
    }))
}

/// The messages that wait, and the status that ends the stream if it is among them. Acknowledgements
/// wait up to `ack_delay` for another message.
async fn batch(
    first: Result<Box<Down>, Status>,
    rest: &mut Receiver<Result<Box<Down>, Status>>,
    ack_delay: Duration,
) -> (Bytes, Option<Status>) {
    let (mut bytes, mut next) = (Vec::new(), Some(first));
    let mut deadline = (!ack_delay.is_zero()).then(|| Instant::now() + ack_delay);
    while let Some(message) = next {
        let is_ack = |it: &Down| matches!(it.message, Some(down::Message::StatusAck(_)));
        deadline = deadline.filter(|_| message.as_deref().is_ok_and(is_ack));
        if let Err(status) = message.and_then(|message| append(&message, &mut bytes)) {
            return (bytes.into(), Some(status));
        }
        next = match deadline {
            _ if bytes.len() >= BATCH_BYTES => None,
            Some(deadline) => timeout_at(deadline, rest.recv()).await.ok().flatten(),
            None => rest.try_recv().ok(),
        };
    }
    (bytes.into(), None)
}

fn append(message: &Down, bytes: &mut Vec<u8>) -> Result<(), Status> {
    let length = message.encoded_len();
    let prefix =
        u32::try_from(length).map_err(|_| Status::out_of_range("a message is too large"))?;
    bytes.reserve(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(prefix);
    message.encode_raw(bytes);
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use http_body_util::BodyExt as _;
    use pontoon_wire::internal::node::v1::{Assign, StatusAck};

    #[tokio::test(start_paused = true)]
    async fn an_acknowledgement_waits_for_another_message_but_not_for_ever() {
        let ack = down::Message::StatusAck(StatusAck { sequence: 1 });
        let (sender, receiver) = tokio::sync::mpsc::channel(8);
        let send = |it: &down::Message| {
            let message = Some(it.clone());
            sender.try_send(Ok(Down { message }.into())).unwrap();
        };
        let delay = Duration::from_secs(3);
        let (mut body, began) = (body(receiver, move || delay), Instant::now());
        send(&ack);
        let alone = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(began.elapsed(), delay);
        send(&ack);
        let (both, ()) = tokio::join!(body.frame(), async {
            tokio::time::sleep(delay / 3).await;
            send(&down::Message::Assign(Assign::default()));
        });
        assert_eq!(began.elapsed(), delay + delay / 3);
        let both = both.unwrap().unwrap().into_data().unwrap();
        assert!(both.starts_with(&alone) && both.len() > alone.len());
    }

    #[tokio::test]
    async fn a_client_reads_every_message_and_then_the_status() {
        let messages = [0, 10, 3 * BATCH_BYTES, 10].map(|size| Down {
            message: Some(down::Message::Assign(Assign {
                pod: vec![b'x'; size].into(),
                ..Assign::default()
            })),
        });
        for end in [None, Some("a newer session began")] {
            let (sender, receiver) = tokio::sync::mpsc::channel(8);
            let all = messages
                .iter()
                .cloned()
                .map(|it| Ok(it.into()))
                .chain(end.map(Status::aborted).map(Err));
            all.for_each(move |it| sender.try_send(it).unwrap());
            let decoder = Codec::<Up, Down>::default().decoder();
            let body = body(receiver, Duration::default);
            let mut client =
                Streaming::new_response(decoder, body, http::StatusCode::OK, None, None);
            for message in &messages {
                assert_eq!(client.message().await.unwrap().as_ref(), Some(message));
            }
            let last = client.message().await;
            assert_eq!(
                last.as_ref().map_err(Status::message),
                end.map_or(Ok(&None), Err)
            );
        }
    }
}
