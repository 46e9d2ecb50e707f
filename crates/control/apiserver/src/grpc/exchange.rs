//! `Objects.Exchange`: many calls on one stream.
//!
//! A separate call costs a stream of HTTP/2, two or three blocks of headers and a task. Here, calls
//! that wait at the same time share one message, and so do their answers. Each call is checked,
//! counted and limited as if it had come alone.
//!
//! Invariant: when this side ends a stream with a status, it has answered every call that it
//! accepted. So a call without an answer was not done.

use super::Front;
use super::convert;
use super::door::Shown;
use crate::audit;
use crate::authenticate::Identity;
use crate::error::{VerbError, bad_request};
use crate::gates::Ticket;
use crate::limits::{EXCHANGE_BURST_WRITES, EXCHANGE_BYTES, EXCHANGE_CALLS};
use crate::respond::STATUS_TRAILER;
use crate::server::ApiServer;
use crate::tool::Tool;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, Stream, StreamExt as _};
use pontoon_telemetry::internal::spans::{self, GrpcCall};
use pontoon_wire::internal::pontoon::v1 as wire;
use prost::Message as _;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Code, Status, Streaming};
use tracing::Instrument as _;
use wire::{answer::Said, call::Verb};

/// The calls that start without a yield between them. Reads draft nothing and do not count.
#[derive(Default)]
struct Burst {
    writes: usize,
}

impl Burst {
    fn take(&mut self, calls: &mut impl Iterator<Item = wire::Call>) -> Option<wire::Call> {
        if self.writes == EXCHANGE_BURST_WRITES {
            return None;
        }
        let call = calls.next()?;
        self.writes += usize::from(!matches!(call.verb, Some(Verb::Get(_))));
        Some(call)
    }

    fn end_if_full(&mut self) -> bool {
        let is_full = self.writes == EXCHANGE_BURST_WRITES;
        if is_full {
            self.writes = 0;
        }
        is_full
    }
}

/// Answers the calls of one stream.
pub(super) fn serve(
    server: Arc<ApiServer>,
    identity: Identity,
    shown: Option<Shown>,
    ticket: Option<Ticket>,
    mut calls: Streaming<wire::Calls>,
) -> impl Stream<Item = Result<wire::Answers, Status>> + Send + 'static {
    let stopping = server.stopping.clone().cancelled_owned();
    let audited = audit::Stream::current();
    let tool = Tool::current();
    async_stream::stream! {
        tokio::pin!(stopping);
        let mut running = FuturesUnordered::new();
        let mut end: Option<Result<(), Status>> = None;
        // The rest of the last message, and its part of the team's budget for bodies.
        let (mut accepted, mut budget) = (Vec::<wire::Call>::new().into_iter(), None);
        let mut burst = Burst::default();
        while end.is_none() || !running.is_empty() || accepted.len() > 0 {
            while running.len() < EXCHANGE_CALLS && let Some(call) = burst.take(&mut accepted) {
                running.push(start(&server, (&identity, &tool), audited.clone(), call, budget.clone()));
            }
            if accepted.len() == 0 {
                (accepted, budget) = (Vec::new().into_iter(), None);
            }
            let must_yield = burst.end_if_full();
            let may_read = end.is_none() && !must_yield && running.len() < EXCHANGE_CALLS;
            tokio::select! {
                biased;
                Some(answer) = running.next(), if !running.is_empty() => {
                    yield Ok(with_others(answer, &mut running));
                }
                () = &mut stopping, if end.is_none() => {
                    end = Some(Err(VerbError::Unavailable("the server is stopping".into()).into()));
                }
                () = tokio::task::yield_now(), if must_yield => {}
                message = calls.message(), if may_read => match message {
                    Ok(Some(message)) => {
                        if let Some(shown) = &shown && let Err(error) = shown.sender(&server).await {
                            end = Some(Err(error.into()));
                        } else {
                            accepted = message.calls.into_iter();
                            budget = ticket.as_ref().and_then(Ticket::take_body).map(Arc::new);
                        }
                    }
                    Ok(None) => end = Some(Ok(())),
                    // Where the connection is gone, this stream goes with it.
                    Err(status) => end = Some(Err(status)),
                }
            }
        }
        if let Some(Err(status)) = end {
            yield Err(status);
        }
    }
}

/// An answer with all others that are there too, as far as one message goes.
fn with_others(
    first: wire::Answer,
    running: &mut FuturesUnordered<BoxFuture<'static, wire::Answer>>,
) -> wire::Answers {
    let mut bytes = first.encoded_len();
    let mut answers = vec![first];
    while bytes < EXCHANGE_BYTES
        && let Some(Some(answer)) = running.next().now_or_never()
    {
        bytes += answer.encoded_len();
        answers.push(answer);
    }
    wire::Answers { answers }
}

fn start(
    server: &Arc<ApiServer>,
    (identity, tool): (&Identity, &Tool),
    audited: Option<audit::Stream>,
    call: wire::Call,
    budget: Option<Arc<OwnedSemaphorePermit>>,
) -> BoxFuture<'static, wire::Answer> {
    let (span, traced) = GrpcCall::begin(method(call.verb.as_ref()), || call.trace.as_str());
    spans::set_text(&span, "user.name", &identity.user);
    let (front, number) = (Front::of(server), call.number);
    let caller = convert::identified(identity.clone(), call.request_id.as_bytes());
    // Each verb's work in a box of its own size.
    let said: BoxFuture<'static, Result<Said, Status>> = match (caller, call.verb) {
        (Err(error), _) => futures::future::ready(Err(error.into())).boxed(),
        (Ok(caller), Some(Verb::Get(request))) => async move {
            let found = front.in_turn(&caller, request, Front::read_one).await?;
            Ok(Said::Object(found))
        }
        .boxed(),
        (Ok(caller), Some(Verb::Create(request))) => async move {
            let made = front.in_turn(&caller, request, Front::write_new).await?;
            Ok(Said::Written(made))
        }
        .boxed(),
        (Ok(caller), Some(Verb::Update(request))) => async move {
            let changed = front.in_turn(&caller, request, Front::write_over).await?;
            Ok(Said::Written(changed))
        }
        .boxed(),
        (Ok(caller), Some(Verb::Patch(request))) => async move {
            let changed = front.in_turn(&caller, request, Front::write_patch).await?;
            Ok(Said::Written(changed))
        }
        .boxed(),
        (Ok(caller), Some(Verb::Delete(request))) => async move {
            let deleted = front.in_turn(&caller, request, Front::remove).await?;
            Ok(Said::Deleted(deleted))
        }
        .boxed(),
        (Ok(_), None) => {
            let unknown = bad_request("the call has no verb that this server knows");
            futures::future::ready(Err(unknown.into())).boxed()
        }
    };
    let said = match audited {
        Some(stream) => stream
            .call()
            .around(said, |said| audit::grpc_status(said.as_ref().err()))
            .boxed(),
        None => said,
    };
    let server = server.clone();
    tool.clone()
        .scope(said)
        .instrument(span)
        .map(move |said| {
            drop(budget);
            let said = said.map_err(|status| server.grpc_with_outage(&status).unwrap_or(status));
            if let Some(mut traced) = traced {
                traced.set_code(said.as_ref().err().map_or(Code::Ok, Status::code));
            }
            wire::Answer {
                number,
                said: Some(said.unwrap_or_else(|status| Said::Failure(failure(&status)))),
            }
        })
        .boxed()
}

/// The method that a call would have on its own.
const fn method(verb: Option<&Verb>) -> &'static str {
    match verb {
        Some(Verb::Get(_)) => "pontoon.v1.Objects/Get",
        Some(Verb::Create(_)) => "pontoon.v1.Objects/Create",
        Some(Verb::Update(_)) => "pontoon.v1.Objects/Update",
        Some(Verb::Patch(_)) => "pontoon.v1.Objects/Patch",
        Some(Verb::Delete(_)) => "pontoon.v1.Objects/Delete",
        None => "pontoon.v1.Objects/Exchange",
    }
}

/// A status as a message: what a call of its own has in its trailers.
fn failure(status: &Status) -> wire::Failure {
    let sent = status.metadata().get_bin(STATUS_TRAILER);
    wire::Failure {
        code: status.code().into(),
        message: status.message().to_owned(),
        status: sent
            .and_then(|sent| sent.to_bytes().ok())
            .unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_counts_only_writes_and_loses_no_call() {
        let verbs = [
            Verb::Get(wire::GetRequest::default()),
            Verb::Create(wire::CreateRequest::default()),
        ];
        let verbs = verbs
            .into_iter()
            .cycle()
            .take(2 * EXCHANGE_BURST_WRITES + 3);
        let mut calls = verbs.map(|verb| wire::Call {
            verb: Some(verb),
            ..wire::Call::default()
        });
        let mut burst = Burst::default();
        for expected in [(2 * EXCHANGE_BURST_WRITES, true), (3, false)] {
            let started = std::iter::from_fn(|| burst.take(&mut calls)).count();
            assert_eq!((started, burst.end_if_full()), expected);
        }
    }
}
