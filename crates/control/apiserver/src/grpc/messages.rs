//! Watches the messages of a call as they arrive, before tonic collects and decodes them.
//!
//! A message begins with its length, and only its content says what it is about. So the length
//! decides: a large message needs an account that has some right, and room in its team's budget.

use crate::authenticate::Identity;
use crate::body_deadline;
use crate::error::{VerbError, status_error};
use crate::gates::Ticket;
use crate::limits::{
    BODY_TIMEOUT, MESSAGE_FIELDS, OPEN_MESSAGE_BYTES, OPEN_MESSAGE_TIMEOUT, SMALL_BODY_BYTES,
};
use crate::server::ApiServer;
use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use pontoon_wire::MAX_MESSAGE_BYTES;
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// A flag and a length of four bytes.
const PREFIX_BYTES: usize = 5;

/// How the messages of a call come. A message that has begun must always end in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Manner {
    /// One small message, soon: the call needs no credentials.
    Open,
    /// One message.
    Single,
    /// A first message, and others at any time.
    Streaming,
    /// Messages at any time.
    Idling,
}

/// The same body, which fails where it breaks a limit. `identity` is whose rights decide about large
/// messages.
pub(super) fn guarded(
    body: Body,
    manner: Manner,
    server: &Arc<ApiServer>,
    identity: Option<Identity>,
    ticket: &Ticket,
) -> Body {
    let patience = match manner {
        Manner::Open => Some(OPEN_MESSAGE_TIMEOUT),
        Manner::Single | Manner::Streaming => Some(BODY_TIMEOUT),
        Manner::Idling => None,
    };
    let guard = Guard {
        body,
        manner,
        server: server.clone(),
        identity,
        ticket: ticket.clone(),
        deadline: patience.map(|patience| Instant::now() + patience),
        unread: Bytes::new(),
        prefix: [0; PREFIX_BYTES],
        prefix_read: 0,
        left: 0,
        fields: None,
    };
    Body::from_stream(futures::stream::try_unfold(guard, |mut guard| async move {
        let piece = guard.next().await?;
        Ok::<_, axum::BoxError>(piece.map(|piece| (piece, guard)))
    }))
}

struct Guard {
    body: Body,
    manner: Manner,
    server: Arc<ApiServer>,
    identity: Option<Identity>,
    ticket: Ticket,
    deadline: Option<Instant>,
    unread: Bytes,
    prefix: [u8; PREFIX_BYTES],
    prefix_read: usize,
    /// Bytes that the present message still lacks.
    left: usize,
    /// Of a message that is long enough to have too many.
    fields: Option<Fields>,
}

impl Guard {
    /// A piece never reaches into the next message, so a whole message is passed on before the next
    /// one waits for its budget.
    async fn next(&mut self) -> Result<Option<Bytes>, axum::BoxError> {
        while self.unread.is_empty() {
            let frame = match self.deadline {
                None => self.body.frame().await,
                Some(deadline) => timeout_at(deadline, self.body.frame())
                    .await
                    .map_err(|_| Status::deadline_exceeded("the message did not arrive in time"))?,
            };
            let Some(frame) = frame else { return Ok(None) };
            self.unread = frame?.into_data().unwrap_or_default();
        }
        let mut start = 0;
        if self.left == 0 {
            self.deadline
                .get_or_insert_with(|| Instant::now() + BODY_TIMEOUT);
            start = self.unread.len().min(PREFIX_BYTES - self.prefix_read);
            self.prefix[self.prefix_read..][..start].copy_from_slice(&self.unread[..start]);
            self.prefix_read = (self.prefix_read + start) % PREFIX_BYTES;
            if self.prefix_read > 0 {
                return Ok(Some(self.unread.split_to(start)));
            }
            let [_, length @ ..] = self.prefix;
            self.left = u32::from_be_bytes(length) as usize;
            self.fields = (self.left > 2 * MESSAGE_FIELDS).then(Fields::default);
            drop(self.ticket.take_body());
            if self.left > OPEN_MESSAGE_BYTES {
                Box::pin(self.allow()).await.map_err(Status::from)?;
            }
        }
        let length = self.left.min(self.unread.len() - start);
        if let Some(fields) = &mut self.fields {
            fields
                .count(&self.unread[start..][..length])
                .map_err(Status::from)?;
        }
        self.left -= length;
        if self.manner != Manner::Open {
            self.deadline = self.deadline.map(|it| body_deadline::extend(it, length));
        }
        if self.left == 0 && matches!(self.manner, Manner::Streaming | Manner::Idling) {
            self.deadline = None;
        }
        Ok(Some(self.unread.split_to(start + length)))
    }

    async fn allow(&mut self) -> Result<(), VerbError> {
        if self.manner == Manner::Open {
            return Err(VerbError::TooLarge(format!(
                "a message without credentials has at most {OPEN_MESSAGE_BYTES} bytes"
            )));
        }
        // tonic refuses what is larger than any message.
        if self.left <= SMALL_BODY_BYTES || self.left > MAX_MESSAGE_BYTES {
            return Ok(());
        }
        let verbs = &self.server.verbs;
        if let Some(identity) = &self.identity
            && !verbs.has_any_right(&verbs.replica.view(), identity)
            && !verbs.has_any_right(&*verbs.replica.read().await?, identity)
        {
            return Err(status_error(
                403,
                "Forbidden",
                format!(
                    "User {:?} has no right to any resource, and cannot send more than {SMALL_BODY_BYTES} bytes",
                    identity.user
                ),
            ));
        }
        self.ticket.expect_body(self.left).await?;
        self.deadline = Some(Instant::now() + BODY_TIMEOUT);
        Ok(())
    }
}

/// Counts the outermost fields of a message of protobuf, piece by piece.
#[derive(Debug, Default)]
struct Fields {
    counted: usize,
    next: Varint,
    value: u64,
    shift: u32,
    skip: u64,
}

#[derive(Debug, Default, Clone, Copy)]
enum Varint {
    #[default]
    Key,
    Length,
    Number,
}

impl Fields {
    /// What is malformed is left to the decoder, which stops there.
    fn count(&mut self, mut piece: &[u8]) -> Result<(), VerbError> {
        loop {
            let skipped = usize::try_from(self.skip).map_or(piece.len(), |it| it.min(piece.len()));
            self.skip -= skipped as u64;
            let Some((byte, rest)) = piece[skipped..].split_first() else {
                return Ok(());
            };
            piece = rest;
            self.value |= u64::from(byte & 0x7f).checked_shl(self.shift).unwrap_or(0);
            self.shift += 7;
            if byte & 0x80 != 0 {
                continue;
            }
            let value = std::mem::take(&mut self.value);
            self.shift = 0;
            self.counted += usize::from(matches!(self.next, Varint::Key));
            (self.next, self.skip) = match (self.next, value & 7) {
                (Varint::Key, 0) => (Varint::Number, 0),
                (Varint::Key, 1) => (Varint::Key, 8),
                (Varint::Key, 2) => (Varint::Length, 0),
                (Varint::Key, 5) => (Varint::Key, 4),
                (Varint::Key | Varint::Number, _) => (Varint::Key, 0),
                (Varint::Length, _) => (Varint::Key, value),
            };
            if self.counted > MESSAGE_FIELDS {
                return Err(VerbError::TooLarge(format!(
                    "a message has at most {MESSAGE_FIELDS} objects, calls or other fields"
                )));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_wire::internal::pontoon::v1::ApplyRequest;
    use prost::Message as _;

    proptest::proptest! {
        #[test]
        fn fields_are_counted_however_a_message_is_cut(lengths in proptest::collection::vec(0..300_usize, 0..40), piece in 1..50_usize) {
            let objects = lengths.iter().map(|length| vec![0x0a; *length].into()).collect();
            let message = ApplyRequest { objects, ..ApplyRequest::default() }.encode_to_vec();
            let mut fields = Fields::default();
            proptest::prop_assert!(message.chunks(piece).all(|piece| fields.count(piece).is_ok()));
            proptest::prop_assert_eq!(fields.counted, lengths.len());
        }
    }
}
