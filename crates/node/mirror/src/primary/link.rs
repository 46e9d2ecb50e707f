//! One admission by a secondary. Requests go out in the order of the calls. The first failure ends
//! the link, so a success means that no earlier write on it was lost.

use crate::control::Timing;
use crate::limits::{REQUESTS_COUNT, SOCKET_BUFFER_BYTES};
use crate::wire::{Answer, Request, read_answer, read_bytes};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter};
use tokio::sync::{Notify, oneshot};

#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error("it has failed a request")]
    Failed,
    #[error("it does not answer")]
    Closed,
    #[error("the connection has failed: {0}")]
    Connection(#[from] io::Error),
}

pub(super) struct Link {
    queue: RefCell<Queue>,
    queued: Notify,
    closed: Notify,
}

struct Queue {
    next_cookie: u64,
    /// The first cookie that the present connection has not sent.
    next_unsent: u64,
    unanswered: BTreeMap<u64, Call>,
    last_ping: u64,
    last_bitmap: Bytes,
    /// When the last answer came.
    answered: Instant,
    /// When the newest answered request was made. The secondary has heard it no earlier.
    lease_start: Instant,
    is_closed: bool,
}

struct Call {
    began: Instant,
    request: Request,
    reply: oneshot::Sender<Bytes>,
}

impl Link {
    /// `greeted` is when the greeting was sent.
    pub(super) fn new(greeted: Instant) -> Self {
        let queue = Queue {
            next_cookie: 1,
            next_unsent: 1,
            unanswered: BTreeMap::new(),
            last_ping: 0,
            last_bitmap: Bytes::new(),
            answered: Instant::now(),
            lease_start: greeted,
            is_closed: false,
        };
        Self {
            queue: RefCell::new(queue),
            queued: Notify::new(),
            closed: Notify::new(),
        }
    }

    /// Queues the request at once. No caller has enough requests to fill the queue.
    pub(super) fn call(&self, request: Request) -> impl Future<Output = Answer> + use<> {
        if self.queue.borrow().unanswered.len() >= REQUESTS_COUNT {
            self.close();
        }
        let ((reply, answer), mut queue) = (oneshot::channel(), self.queue.borrow_mut());
        if !queue.is_closed {
            let cookie = queue.next_cookie;
            queue.next_cookie += 1;
            if let Request::Bitmap(json) = &request {
                queue.last_bitmap = json.clone();
            }
            let call = Call {
                began: Instant::now(),
                request,
                reply,
            };
            queue.unanswered.insert(cookie, call);
            self.queued.notify_one();
        }
        async { answer.await.ok() }
    }

    /// Sends a ping, unless one is on its way.
    pub(super) fn ping(&self) {
        let mut queue = self.queue.borrow_mut();
        if !queue.unanswered.contains_key(&queue.last_ping) {
            queue.last_ping = queue.next_cookie;
            drop(queue);
            drop(self.call(Request::Ping));
        }
    }

    /// Fails all requests, also later ones.
    pub(super) fn close(&self) {
        let mut queue = self.queue.borrow_mut();
        queue.is_closed = true;
        queue.unanswered.clear();
        self.closed.notify_one();
    }

    pub(super) async fn closed(&self) {
        self.closed.notified().await;
    }

    /// Has the next connection repeat all unanswered requests. Its greeting was sent after `greeted`.
    pub(super) fn resume(&self, greeted: Instant) {
        let queue = &mut *self.queue.borrow_mut();
        for call in queue.unanswered.values_mut() {
            // The answer to a later one may have come first.
            if let Request::Bitmap(json) = &mut call.request {
                json.clone_from(&queue.last_bitmap);
            }
        }
        (queue.next_unsent, queue.answered) = (0, Instant::now());
        queue.lease_start = queue.lease_start.max(greeted);
    }

    pub(super) fn is_silent(&self, timing: &Timing, now: Instant) -> bool {
        now - self.queue.borrow().answered > timing.silence
    }

    pub(super) fn is_responsive(&self, timing: &Timing, now: Instant) -> bool {
        let queue = self.queue.borrow();
        let oldest = queue.unanswered.values().next();
        !queue.is_closed
            && !self.is_silent(timing, now)
            && oldest.is_none_or(|it| now - it.began <= timing.stall)
    }

    pub(super) fn lease_start(&self) -> Instant {
        self.queue.borrow().lease_start
    }

    /// Carries requests and answers until the link fails. The caller must close it then.
    pub(super) async fn drive(&self, stream: impl AsyncRead + AsyncWrite) -> Result<(), LinkError> {
        let (reader, writer) = tokio::io::split(stream);
        tokio::select! {
            biased;
            () = self.closed() => Err(LinkError::Closed),
            ended = self.receive(BufReader::new(reader)) => ended,
            ended = self.send(BufWriter::with_capacity(SOCKET_BUFFER_BYTES, writer)) => ended,
        }
    }

    fn next_unsent(&self) -> Option<(u64, Request)> {
        let queue = &mut *self.queue.borrow_mut();
        let (cookie, call) = queue.unanswered.range(queue.next_unsent..).next()?;
        queue.next_unsent = cookie + 1;
        Some((*cookie, call.request.clone()))
    }

    async fn send(&self, mut writer: impl AsyncWrite + Unpin) -> Result<(), LinkError> {
        loop {
            if let Some((cookie, request)) = self.next_unsent() {
                request.write(cookie, &mut writer).await?;
            } else {
                writer.flush().await?;
                self.queued.notified().await;
            }
        }
    }

    async fn receive(&self, mut reader: impl AsyncRead + Unpin) -> Result<(), LinkError> {
        loop {
            let cookie = read_answer(&mut reader).await?.ok_or(LinkError::Failed)?;
            let expected = |call: &Call| call.request.answer_bytes();
            let length = self.queue.borrow().unanswered.get(&cookie).map(expected);
            let data = read_bytes(&mut reader, length.ok_or(LinkError::Failed)?).await?;
            let mut queue = self.queue.borrow_mut();
            let call = queue.unanswered.remove(&cookie).ok_or(LinkError::Closed)?;
            drop(call.reply.send(data));
            queue.answered = Instant::now();
            queue.lease_start = queue.lease_start.max(call.began);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::wire::write_answer;

    #[tokio::test]
    async fn a_new_connection_repeats_what_is_unanswered_in_order_with_the_newest_bitmap() {
        let link = Link::new(Instant::now());
        let bitmap = |json: &'static str| Request::Bitmap(json.into());
        let [_, flush, answered] =
            [bitmap("old"), Request::Flush, bitmap("new")].map(|it| link.call(it));
        let (ours, mut theirs) = tokio::io::duplex(4096);
        let replica = async {
            for _ in 0..3 {
                Request::read(&mut theirs).await.unwrap();
            }
            write_answer(3, Some(Bytes::new()), &mut theirs)
                .await
                .unwrap();
            answered.await.unwrap();
        };
        tokio::select! { ended = link.drive(ours) => panic!("{ended:?}"), () = replica => {} }

        link.resume(Instant::now());
        drop(link.call(Request::Ping));
        let (ours, mut theirs) = tokio::io::duplex(4096);
        let replica = async {
            for expected in [(1, bitmap("new")), (2, Request::Flush), (4, Request::Ping)] {
                assert_eq!(Request::read(&mut theirs).await.unwrap(), expected);
            }
            write_answer(2, Some(Bytes::new()), &mut theirs)
                .await
                .unwrap();
            flush.await.unwrap();
        };
        tokio::select! { ended = link.drive(ours) => panic!("{ended:?}"), () = replica => {} }
    }
}
