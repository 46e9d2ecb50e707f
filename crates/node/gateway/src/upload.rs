//! The body of a request. It streams to the pod, and its start is kept for another try.

use crate::limits::{BUFFER_BYTES, REPLAY_FRAMES_COUNT};
use crate::refusal::Refusal;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::time::Instant;

pub(crate) struct Upload {
    /// `None` without a body.
    state: Option<Arc<Mutex<State>>>,
    pub(crate) length: Option<u64>,
}

struct State {
    rest: Incoming,
    /// All that was read. `None` when that is too much.
    kept: Option<Vec<Bytes>>,
    read: u64,
    limit: u64,
    /// Only the newest try may read.
    tries: usize,
    moved: Instant,
    /// The try that waits for the client.
    waiting: Option<Waker>,
    fault: Option<Refusal>,
}

/// The body as one try sends it.
pub(crate) struct Replay {
    state: Option<Arc<Mutex<State>>>,
    left: Option<u64>,
    number: usize,
    position: usize,
}

impl Upload {
    pub(crate) fn new(body: Incoming, limit: Option<u64>) -> Result<Self, Refusal> {
        if body.is_end_stream() {
            return Ok(Self {
                state: None,
                length: Some(0),
            });
        }
        let limit = limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX);
        let length = body.size_hint().exact();
        if length > Some(limit) {
            return Err(Refusal::LARGE_BODY);
        }
        let state = State {
            rest: body,
            kept: Some(Vec::new()),
            read: 0,
            limit,
            tries: 0,
            moved: Instant::now(),
            waiting: None,
            fault: None,
        };
        Ok(Self {
            state: Some(Arc::new(Mutex::new(state))),
            length,
        })
    }

    /// Whether all of it can be kept.
    pub(crate) fn is_small(&self) -> bool {
        self.length
            .is_some_and(|length| length <= BUFFER_BYTES as u64)
    }

    /// The body from its start, if that is still there.
    pub(crate) fn replay(&self) -> Option<Replay> {
        let mut number = 0;
        if let Some(state) = &self.state {
            let mut state = state.lock();
            state.kept.as_ref()?;
            state.tries += 1;
            number = state.tries;
            if let Some(earlier) = state.waiting.take() {
                earlier.wake();
            }
        }
        Some(Replay {
            state: self.state.clone(),
            left: self.length,
            number,
            position: 0,
        })
    }

    /// When the last part arrived.
    pub(crate) fn moved(&self) -> Option<Instant> {
        Some(self.state.as_ref()?.lock().moved)
    }

    /// What the client did wrong.
    pub(crate) fn fault(&self) -> Option<Refusal> {
        self.state.as_ref()?.lock().fault
    }

    pub(crate) fn waits_for_client(&self) -> bool {
        self.state
            .as_ref()
            .is_some_and(|state| state.lock().waiting.is_some())
    }
}

impl State {
    fn note(&mut self, frame: Frame<Bytes>) -> Result<Frame<Bytes>, Refusal> {
        self.moved = Instant::now();
        self.read += frame.data_ref().map_or(0, Bytes::len) as u64;
        match (frame.data_ref(), &mut self.kept) {
            _ if self.read > self.limit => return Err(Refusal::LARGE_BODY),
            (Some(data), Some(kept))
                if self.read <= BUFFER_BYTES as u64 && kept.len() < REPLAY_FRAMES_COUNT =>
            {
                kept.push(data.clone());
            }
            _ => self.kept = None,
        }
        Ok(frame)
    }
}

impl Body for Replay {
    type Data = Bytes;
    type Error = Refusal;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Refusal>>> {
        let this = self.get_mut();
        let Some(state) = &this.state else {
            return Poll::Ready(None);
        };
        let mut state = state.lock();
        if state.tries != this.number || state.fault.is_some() {
            return Poll::Ready(Some(Err(Refusal::BAD_BODY)));
        }
        state.waiting = None;
        let frame = match state.kept.as_ref().and_then(|kept| kept.get(this.position)) {
            Some(data) => Frame::data(data.clone()),
            None => match Pin::new(&mut state.rest).poll_frame(cx) {
                Poll::Pending => {
                    state.waiting = Some(cx.waker().clone());
                    return Poll::Pending;
                }
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(frame)) => frame
                    .map_err(|_| Refusal::BAD_BODY)
                    .and_then(|frame| state.note(frame))
                    .inspect_err(|fault| state.fault = Some(*fault))?,
            },
        };
        this.position += 1;
        let length = frame.data_ref().map_or(0, Bytes::len) as u64;
        this.left = this.left.map(|left| left.saturating_sub(length));
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.state.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.left.map(SizeHint::with_exact).unwrap_or_default()
    }
}
