//! Calls that share one stream of a connection (`Objects.Exchange`): those that are made at the
//! same time go in one message.
//!
//! The stream is opened with the first call, and again after it ended. Nothing waits for company: a
//! call goes as soon as the connection takes it, with whatever else is there by then. A server that
//! does not know the exchange is asked for one thing at a time.
//!
//! Not here: which failures are worth another try (`failover`). A call whose stream breaks fails as
//! if it had been alone.

use crate::{error::STATUS_TRAILER, limits::EXCHANGE_BYTES, sign_in::Signed};
use futures::{Stream, stream};
use parking_lot::Mutex;
use pontoon_telemetry::trace;
use pontoon_wire::internal::pontoon::v1::{
    Answers, Call, Calls, Failure, answer::Said, call::Verb, objects_client::ObjectsClient,
};
use prost::Message as _;
use std::{
    collections::{HashMap, VecDeque},
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};
use tokio::sync::oneshot;
use tonic::{Code, Status, metadata::MetadataValue};

type Told = Result<Said, Status>;

/// The calls of one connection.
pub(crate) struct Exchange {
    connection: Signed,
    /// The stream that calls go to; `None` before the first.
    talk: Mutex<Option<Arc<Talk>>>,
    /// The server does not know the exchange.
    unknown: Arc<AtomicBool>,
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").finish_non_exhaustive()
    }
}

/// One stream.
#[derive(Default)]
struct Talk(Mutex<State>);

#[derive(Default)]
struct State {
    /// Of the last call.
    number: u64,
    /// What is to be sent.
    queue: VecDeque<Call>,
    waiting: HashMap<u64, oneshot::Sender<Told>>,
    /// Who sends, while there is nothing to be sent.
    sender: Option<Waker>,
    /// No more calls will come; those under way are answered.
    closing: bool,
    /// Why it ended.
    end: Option<Status>,
}

impl Exchange {
    pub(crate) fn new(connection: Signed) -> Self {
        Self {
            connection,
            talk: Mutex::new(None),
            unknown: Arc::default(),
        }
    }

    /// Whether calls can be made: as far as is known, the server knows the exchange.
    pub(crate) fn is_usable(&self) -> bool {
        !self.unknown.load(Ordering::Relaxed)
    }

    /// Whether a call is so small that it does not hold up others.
    pub(crate) fn fits(verb: &Verb) -> bool {
        verb.encoded_len() <= EXCHANGE_BYTES
    }

    /// Makes a call; `request_id` is empty for one without. Dropped, it is given up.
    pub(crate) async fn call(&self, verb: Verb, request_id: String) -> Told {
        let (told, answer) = oneshot::channel();
        let talk = self.talk();
        let call = Call {
            number: 0,
            request_id,
            trace: trace::current().unwrap_or_default(),
            verb: Some(verb),
        };
        let _pending = PendingCall {
            number: talk.put(call, told),
            talk: &talk,
        };
        answer.await.unwrap_or_else(|_| {
            Err(Status::unavailable(
                "the server does not answer on this connection",
            ))
        })
    }

    /// The open stream, or another when it has ended.
    fn talk(&self) -> Arc<Talk> {
        let mut current = self.talk.lock();
        if let Some(talk) = &*current
            && talk.0.lock().end.is_none()
        {
            return talk.clone();
        }
        let talk = Arc::new(Talk::default());
        *current = Some(talk.clone());
        let client = crate::api::objects(self.connection.clone());
        tokio::spawn(run(talk.clone(), client, self.unknown.clone()));
        talk
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        if let Some(talk) = self.talk.get_mut() {
            let mut state = talk.0.lock();
            state.closing = true;
            state.wake();
        }
    }
}

/// A call that waits for its answer; dropping it gives the call up.
struct PendingCall<'a> {
    talk: &'a Talk,
    number: u64,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        let mut state = self.talk.0.lock();
        if state.waiting.remove(&self.number).is_some() {
            state.queue.retain(|call| call.number != self.number);
        }
    }
}

/// Speaks on a stream until it ends, and says why to whoever still waits.
async fn run(talk: Arc<Talk>, mut client: ObjectsClient<Signed>, unknown: Arc<AtomicBool>) {
    let end = match client.exchange(talk.clone().calls()).await {
        Err(status) => {
            unknown.fetch_or(status.code() == Code::Unimplemented, Ordering::Relaxed);
            status
        }
        Ok(answers) => {
            let mut answers = answers.into_inner();
            loop {
                match answers.message().await {
                    Ok(Some(answers)) => talk.tell(answers),
                    Ok(None) => break Status::unavailable("the server ended the exchange"),
                    Err(status) => break status,
                }
            }
        }
    };
    talk.end(end);
}

impl State {
    fn wake(&mut self) {
        if let Some(sender) = self.sender.take() {
            sender.wake();
        }
    }
}

impl Talk {
    /// Has a call sent, and its answer told; gives its number.
    fn put(&self, mut call: Call, told: oneshot::Sender<Told>) -> u64 {
        let mut state = self.0.lock();
        state.number += 1;
        if let Some(end) = &state.end {
            // The receiver is the caller's, who is here.
            let _ = told.send(Err(end.clone()));
            return state.number;
        }
        call.number = state.number;
        state.waiting.insert(call.number, told);
        state.queue.push_back(call);
        state.wake();
        state.number
    }

    /// What is to be sent, as the connection takes it.
    fn calls(self: Arc<Self>) -> impl Stream<Item = Calls> + Send + 'static {
        stream::poll_fn(move |cx| self.poll_calls(cx))
    }

    fn poll_calls(&self, cx: &Context<'_>) -> Poll<Option<Calls>> {
        let mut state = self.0.lock();
        let (mut calls, mut bytes) = (Vec::with_capacity(state.queue.len()), 0);
        while bytes < EXCHANGE_BYTES
            && let Some(call) = state.queue.pop_front()
        {
            bytes += call.encoded_len();
            calls.push(call);
        }
        if !calls.is_empty() {
            return Poll::Ready(Some(Calls { calls }));
        }
        if state.closing || state.end.is_some() {
            return Poll::Ready(None);
        }
        state.sender = Some(cx.waker().clone());
        Poll::Pending
    }

    fn tell(&self, answers: Answers) {
        let mut state = self.0.lock();
        for answer in answers.answers {
            let said = match answer.said {
                Some(Said::Failure(failure)) => Err(status(failure)),
                Some(said) => Ok(said),
                None => Err(Status::internal("the answer is of an unknown kind")),
            };
            if let Some(told) = state.waiting.remove(&answer.number) {
                // Whoever asked may have given up this moment.
                let _ = told.send(said);
            }
        }
    }

    fn end(&self, why: Status) {
        let mut state = self.0.lock();
        state.queue.clear();
        for (_, told) in state.waiting.drain() {
            let _ = told.send(Err(why.clone()));
        }
        state.end = Some(why);
        state.wake();
    }
}

/// The status that the call would have had alone.
fn status(failure: Failure) -> Status {
    let mut status = Status::new(Code::from(failure.code), failure.message);
    if !failure.status.is_empty() {
        let sent = MetadataValue::from_bytes(&failure.status);
        status.metadata_mut().insert_bin(STATUS_TRAILER, sent);
    }
    status
}
