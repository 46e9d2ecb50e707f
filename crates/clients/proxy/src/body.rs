//! Bodies: whole, begun, or on their way.

use crate::limits::ANSWER_BYTES;
use bytes::{Bytes, BytesMut};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Body, Frame, Incoming};
use std::time::Duration;
use tokio::time::timeout;

/// Why a body broke off.
pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A body to send on.
pub(crate) type Outgoing = UnsyncBoxBody<Bytes, BoxError>;

/// A body of these bytes.
pub(crate) fn full(bytes: impl Into<Bytes>) -> Outgoing {
    Full::new(bytes.into())
        .map_err(|never| match never {})
        .boxed_unsync()
}

/// A body of nothing.
pub(crate) fn empty() -> Outgoing {
    full(Bytes::new())
}

/// A body as it comes.
pub(crate) fn passed(body: Incoming) -> Outgoing {
    body.map_err(|error| -> BoxError { error.into() })
        .boxed_unsync()
}

/// A body of pieces.
pub(crate) fn streamed(
    pieces: impl futures::Stream<Item = Result<Bytes, BoxError>> + Send + 'static,
) -> Outgoing {
    use futures::StreamExt as _;
    StreamBody::new(pieces.map(|piece| piece.map(Frame::data))).boxed_unsync()
}

/// Reads an answer until it is whole; of one that is larger than [`ANSWER_BYTES`] the rest is passed on. No piece may take longer than
/// `patience`.
///
/// # Errors
/// Why it broke off.
pub(crate) async fn held(mut body: Incoming, patience: Duration) -> Result<Outgoing, String> {
    let mut bytes = BytesMut::new();
    while !body.is_end_stream() {
        let frame = timeout(patience, body.frame()).await;
        let frame = frame.map_err(|_| "the answer stopped on its way".to_owned())?;
        match frame {
            None => break,
            Some(Err(error)) => return Err(chain(&error)),
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    bytes.extend_from_slice(&data);
                }
            }
        }
        if bytes.len() > ANSWER_BYTES {
            let begun = bytes.freeze();
            return Ok(streamed(async_stream::stream! {
                yield Ok(begun);
                while let Some(frame) = body.frame().await {
                    match frame {
                        Ok(frame) => if let Ok(data) = frame.into_data() { yield Ok(data) },
                        Err(error) => { yield Err(error.into()); return; }
                    }
                }
            }));
        }
    }
    Ok(full(bytes))
}

/// An error and its causes on one line.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
