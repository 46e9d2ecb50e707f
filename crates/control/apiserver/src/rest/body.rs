//! Request bodies: bounded in size, time and depth before anything looks at them.

use super::{Asked, header_text};
use crate::body_deadline;
use crate::error::{VerbError, bad_request};
use crate::gates::memory_of_json;
use crate::limits::{BODY_TIMEOUT, DECODED_PER_BYTE, DISCARD_TIMEOUT, SMALL_BODY_BYTES};
use axum::body::Body;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Version};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body as _, Frame, SizeHint};
use pontoon_api::decode::{self, Document};
use pontoon_api::limits::BODY_BYTES;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::time::{Instant, timeout, timeout_at};

/// Reads a body whole, within the budgets of the caller's team.
///
/// # Errors
/// 413 when it is too large, 400 when it breaks off, 429, 504 when it does not come.
pub(super) async fn read(asked: &mut Asked) -> Result<Bytes, VerbError> {
    read_up_to(asked, BODY_BYTES).await
}

async fn read_up_to(asked: &mut Asked, most: usize) -> Result<Bytes, VerbError> {
    let mut body = std::mem::take(&mut asked.body);
    let too_large = || VerbError::TooLarge(format!("Request entity too large: limit is {most}"));
    let announced = body
        .size_hint()
        .exact()
        .and_then(|it| usize::try_from(it).ok());
    if announced.is_some_and(|bytes| bytes > most) {
        return Err(too_large());
    }
    let (mut bytes, mut deadline) = (Vec::new(), Instant::now() + BODY_TIMEOUT);
    let late = |_| VerbError::Timeout("the body did not arrive in time".into());
    while let Some(frame) = timeout_at(deadline, body.frame()).await.map_err(late)? {
        let frame = frame.map_err(|error| bad_request(format!("the body broke off: {error}")))?;
        let data = frame.into_data().unwrap_or_default();
        let length = bytes.len() + data.len();
        if length > most {
            return Err(too_large());
        }
        if length > SMALL_BODY_BYTES && bytes.len() <= SMALL_BODY_BYTES {
            Box::pin(asked.ticket.expect_whole_body(announced.unwrap_or(most))).await?;
            deadline = Instant::now() + BODY_TIMEOUT;
            bytes.reserve_exact(announced.unwrap_or(0).saturating_sub(bytes.len()));
        }
        deadline = body_deadline::extend(deadline, data.len());
        bytes.extend_from_slice(&data);
    }
    let is_json = media_type(&asked.parts.headers).ends_with("json");
    let memory = if is_json {
        memory_of_json(&bytes)
    } else {
        bytes.len() * DECODED_PER_BYTE
    };
    asked.ticket.expect_decoded(memory).await?;
    Ok(bytes.into())
}

/// HTTP/1 cannot stop a body but by closing the connection, and that can destroy the answer on its
/// way. So the rest of a body that nobody reads is thrown away as it comes.
pub(super) fn discarded_if_unread(body: Body, version: Version) -> Body {
    if version >= Version::HTTP_2 || body.is_end_stream() {
        return body;
    }
    Body::new(Discarded(body))
}

struct Discarded(Body);

impl hyper::body::Body for Discarded {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Drop for Discarded {
    fn drop(&mut self) {
        if !self.0.is_end_stream()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let mut rest = Limited::new(std::mem::take(&mut self.0), 2 * BODY_BYTES);
            runtime.spawn(async move {
                let discard = async { while let Some(Ok(_)) = rest.frame().await {} };
                let _ = timeout(DISCARD_TIMEOUT, discard).await;
            });
        }
    }
}

/// Refuses text in another encoding than UTF-8, which would be misread.
///
/// # Errors
/// 400 that says where the text is not UTF-8.
pub(super) fn check_encoding(text: &[u8]) -> Result<(), VerbError> {
    std::str::from_utf8(text).map(drop).map_err(|error| {
        let place = error.valid_up_to();
        bad_request(format!(
            "the body of the request is not UTF-8: byte {place} is 0x{:02x}",
            text[place]
        ))
    })
}

/// The media type of a body without its parameters; JSON when it is not said.
pub(super) fn media_type(headers: &HeaderMap) -> String {
    let media = header_text(headers, CONTENT_TYPE).split(';').next();
    let media = media.unwrap_or("").trim().to_ascii_lowercase();
    if media.is_empty() {
        "application/json".to_owned()
    } else {
        media
    }
}

/// The media types of objects in bodies.
const READ: &str = "application/json, application/yaml, application/vnd.kubernetes.protobuf";

/// Reads the object in a body: JSON, YAML or Kubernetes' protobuf, by its media type.
///
/// # Errors
/// 400 when there is none or it cannot be read, 413, 415 for another media type.
pub(super) async fn document(asked: &mut Asked) -> Result<Document, VerbError> {
    document_up_to(asked, BODY_BYTES).await
}

/// As [`document`], with a limit of its own.
pub(super) async fn document_up_to(asked: &mut Asked, most: usize) -> Result<Document, VerbError> {
    let found = optional(asked, most).await?;
    found.ok_or_else(|| bad_request("the body of the request is empty"))
}

/// As [`document_up_to`], `None` when the body is empty.
///
/// # Errors
/// 400 when it cannot be read, 413, 415 for another media type.
pub(super) async fn optional(
    asked: &mut Asked,
    most: usize,
) -> Result<Option<Document>, VerbError> {
    let media = media_type(&asked.parts.headers);
    let bytes = read_up_to(asked, most).await?;
    if bytes.iter().all(u8::is_ascii_whitespace) {
        return Ok(None);
    }
    if media != decode::PROTOBUF {
        check_encoding(&bytes)?;
    }
    let parsed = match media.as_str() {
        "application/json" => decode::json(&bytes),
        "application/yaml" => decode::yaml(&bytes),
        decode::PROTOBUF => decode::protobuf(&bytes),
        other => {
            return Err(VerbError::UnsupportedMediaType(format!(
                "{READ} (not {other})"
            )));
        }
    };
    parsed
        .map(Some)
        .map_err(|error| bad_request(format!("the body of the request cannot be read: {error}")))
}
