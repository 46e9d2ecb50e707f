//! One call at whichever server takes it: which failures are worth another try, and where.
//!
//! A call that only reads may be made as often as one likes. So may a write of objects: it carries an id under which the cluster
//! does it once, and answers a repetition as it answered, or would have answered, the first. Anything else that changes something
//! is made again only when it certainly did nothing: the server said so, or never got it.

use crate::{
    error::ClientError,
    limits::{
        ATTEMPT_PATIENCE, FAILOVER_PATIENCE, FAILOVER_PAUSE, FAILOVER_PAUSE_LONGEST,
        LONGEST_DEADLINE,
    },
    pulse::Patience,
    transport::{Line, Transport},
};
use futures::future::BoxFuture;
use pontoon_world::World;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Request, metadata::AsciiMetadataValue};

/// The metadata that gives a write an id of its own: 128 random bits in hexadecimal.
pub const REQUEST_ID: &str = "pontoon-request-id";

/// What a call does, and how far its deadline goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    /// Reads, and is answered within the deadline.
    Read,
    /// Reads, and its answer begins within the deadline.
    ReadStream,
    /// Writes objects once, however often it is made; answered within the deadline.
    Once,
    /// Changes something, and is answered within the deadline.
    Write,
    /// Does something in a pod; its answer begins within the deadline.
    WriteStream,
}

/// How long a call may take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline {
    /// From its start, or from the last sign that its server is only slow.
    pub(crate) usual: Duration,
    /// In all.
    pub(crate) slow: Duration,
}

/// What to do about a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    /// Tell the caller.
    Tell,
    /// Ask another server.
    Again,
    /// Ask another server, a little later.
    Later,
}

impl Call {
    const fn reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadStream)
    }

    const fn is_answered_whole(self) -> bool {
        matches!(self, Self::Read | Self::Once | Self::Write)
    }

    /// Whether another copy of it does no harm.
    pub(crate) const fn repeats(self) -> bool {
        self.reads() || matches!(self, Self::Once)
    }

    /// How long the `tries`th server is given, before another is asked, unless it is only slow.
    fn patience(self, tries: u32) -> Option<Duration> {
        let patience = ATTEMPT_PATIENCE.saturating_mul(2_u32.saturating_pow(tries));
        matches!(self, Self::Read | Self::Once).then_some(patience)
    }

    /// `unknown` says that an earlier copy of it may have been done.
    fn next(self, error: &ClientError, unknown: bool) -> Next {
        match error {
            ClientError::Unsent(_) => Next::Again,
            ClientError::Lost(_) | ClientError::Deadline(_) if self.repeats() => Next::Again,
            error if error.is_unavailable() && (self.repeats() || error.did_nothing()) => {
                Next::Later
            }
            error if self == Self::Once && error.is_unknown() => Next::Later,
            // Nobody is there at present, and what became of it is to be known.
            ClientError::Unreachable(_) if self == Self::Once && unknown => Next::Later,
            _ => Next::Tell,
        }
    }
}

/// A fresh id.
fn request_id() -> String {
    let world = World::real();
    let (high, low) = (world.entropy().u64(), world.entropy().u64());
    format!("{high:016x}{low:016x}")
}

/// One try of a call: where, and what goes beside its message.
pub(crate) struct Attempt {
    pub line: Line,
    /// Under which a write is done once; empty for any other call.
    pub request_id: String,
    time: Option<Duration>,
}

impl Attempt {
    /// The message as a call of its own.
    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if !self.request_id.is_empty() {
            let id = AsciiMetadataValue::try_from(self.request_id.as_str())
                .expect("hexadecimal digits are visible ASCII");
            request.metadata_mut().insert(REQUEST_ID, id);
        }
        if let Some(time) = self.time {
            request.set_timeout(time);
        }
        request
    }
}

/// The servers that refused a call for a reason that lasts.
#[derive(Default)]
struct Lasting(Vec<String>);

impl Lasting {
    /// Whether this server has refused so before. Servers are tried in turn, so all others have had
    /// their chance since.
    fn note(&mut self, line: &Line, error: &ClientError) -> bool {
        let Some(server) = line.server().filter(|_| error.outage().is_some()) else {
            return false;
        };
        let is_again = self.0.contains(&server);
        self.0.push(server);
        is_again
    }
}

/// Makes a call, and makes it again where that is safe and may help: for [`FAILOVER_PATIENCE`] at most where nothing was done, to the
/// end of its deadline where that is not known, or a server is only slow.
pub(crate) async fn call<M, T, F, Fut>(
    transport: &Transport,
    call: Call,
    limit: Deadline,
    message: M,
    send: F,
) -> Result<T, ClientError>
where
    M: Clone,
    F: Fn(Attempt, M) -> Fut,
    Fut: Future<Output = Result<T, tonic::Status>>,
{
    transport.sign_in().await?;
    let mut may_sign_in_again = true;
    let deadline = limit.usual.min(LONGEST_DEADLINE);
    let longest = limit.slow.min(LONGEST_DEADLINE);
    let mut began = Instant::now();
    let mut last = began + deadline;
    let mut pause = FAILOVER_PAUSE;
    let request_id = if call == Call::Once {
        request_id()
    } else {
        String::new()
    };
    let (mut unknown, mut slow) = (false, false);
    let mut tries = 0;
    // One server may refuse what the others do not: its clock may be wrong.
    let mut refusals = 0;
    let mut lasting = Lasting::default();
    loop {
        let line = transport.line();
        let now = Instant::now();
        let end = call
            .patience(tries)
            .map_or(last, |patience| last.min(now + patience));
        let patience = call
            .patience(tries)
            .map(|_| end.saturating_duration_since(now));
        let latest = if patience.is_some() {
            began + longest
        } else {
            end
        };
        let whole = call.is_answered_whole();
        let attempt = Attempt {
            line: line.clone(),
            request_id: request_id.clone(),
            time: whole.then(|| whole_milliseconds(latest.saturating_duration_since(now))),
        };
        let checked = match transport.impersonation_check(&line, end) {
            Some(check) => check.await,
            None => Ok(()),
        };
        let mut healthy = None;
        let answer = match checked {
            Ok(()) => tokio::select! {
                biased;
                answer = timeout_at(latest, send(attempt, message.clone())) => answer.ok(),
                () = given_up(transport, &line, patience, tries, &mut healthy) => None,
            },
            Err(status) => Some(Err(status)),
        };
        if let Some(healthy) = healthy {
            last = latest.min(healthy + deadline);
            slow = true;
        }
        let error = match answer {
            Some(Ok(answer)) => return Ok(answer),
            Some(Err(status)) if timed_out(&status) => ClientError::Deadline(deadline),
            Some(Err(status)) => explained(status.into(), call, transport.refusal()),
            None => ClientError::Deadline(deadline),
        };
        // A call that was refused for its credentials did nothing.
        if error.reason() == Some("Unauthorized") && std::mem::take(&mut may_sign_in_again) {
            let asked = Instant::now();
            let has_others = transport.sign_in_again(&line).await;
            if has_others.map_err(|error| told(error, unknown))? {
                began += asked.elapsed();
                last = began + deadline;
                continue;
            }
        }
        let next = match &error {
            ClientError::Refused(_) if refusals + 1 < transport.servers().len() => {
                refusals += 1;
                Next::Again
            }
            error => call.next(error, unknown),
        };
        unknown |= call == Call::Once && error.is_unknown();
        slow |= matches!(error, ClientError::Deadline(_));
        let now = Instant::now();
        let resume = if next == Next::Later {
            now + pause
        } else {
            now
        };
        let is_hopeless = lasting.note(&line, &error);
        let until = if unknown || slow {
            last
        } else {
            last.min(began + FAILOVER_PATIENCE)
        };
        if next == Next::Tell || resume >= until || is_hopeless {
            return Err(told(error, unknown));
        }
        tracing::debug!(%error, "another server is asked");
        transport.leave(&line);
        tries += 1;
        if next == Next::Later {
            sleep(pause).await;
            pause = FAILOVER_PAUSE_LONGEST.min(pause * 2);
        }
    }
}

/// Ends when the `tries`th server has used up its `patience`. `healthy` is when it last showed that it is
/// only slow.
fn given_up<'a>(
    transport: &'a Transport,
    line: &'a Line,
    patience: Option<Duration>,
    tries: u32,
    healthy: &'a mut Option<Instant>,
) -> BoxFuture<'a, ()> {
    let Some(silence) = patience else {
        return Box::pin(std::future::pending());
    };
    let patience = Patience {
        silence,
        leaves_laggard: tries == 0 && transport.has_choice(),
    };
    let ask = move || {
        let (pulse, connection) = (line.pulse.clone(), line.signed.clone());
        async move { pulse.position(connection).await }
    };
    Box::pin(patience.runs_out(&line.pulse, healthy, ask))
}

/// What is told of a call that failed at last: that the last copy of it did nothing says nothing of an earlier one. What was refused for what
/// was asked was looked up under its id before, and is told as it is; who has too much to do (429) or refuses the
/// credentials (401) has not looked.
fn told(error: ClientError, unknown: bool) -> ClientError {
    let judged = matches!(&error, ClientError::Status(status) if matches!(status.code, Some(400 | 402..=428 | 430..=499)));
    if !unknown || judged || error.is_unknown() {
        return error;
    }
    ClientError::Lost(format!("it may have been done; then: {error}"))
}

/// Rounded up, so that the header of every first attempt is the same and HTTP/2 need not spell it out.
fn whole_milliseconds(time: Duration) -> Duration {
    let milliseconds = u64::try_from(time.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
    Duration::from_millis(milliseconds)
}

/// Adds why the server refused this client, where the error itself knows only that the connection is gone. Of a write that says no more
/// than before about whether it was done.
fn explained(error: ClientError, call: Call, refusal: Option<String>) -> ClientError {
    match (error, refusal) {
        (ClientError::Lost(_) | ClientError::Unsent(_), Some(words)) if call.reads() => {
            ClientError::Refused(words)
        }
        (ClientError::Unsent(_), Some(words)) => ClientError::Refused(words),
        (ClientError::Lost(why), Some(words)) => ClientError::Lost(format!("{why}: {words}")),
        (error, _) => error,
    }
}

/// Whether tonic itself gave up: it says "cancelled" of its own timer.
fn timed_out(status: &tonic::Status) -> bool {
    if status.code() != tonic::Code::Cancelled {
        return false;
    }
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if error.is::<tonic::TimeoutExpired>() {
            return true;
        }
        cause = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn answered(status: Value) -> ClientError {
        ClientError::Status(serde_json::from_value(status).expect("a status"))
    }

    fn unavailable(retry_after_seconds: Option<i32>) -> ClientError {
        let details = json!({"retryAfterSeconds": retry_after_seconds});
        answered(json!({"code": 503, "reason": "ServiceUnavailable", "details": details}))
    }

    #[test]
    fn a_copy_that_did_nothing_says_nothing_of_the_one_before() {
        let unsent = || ClientError::Unsent("refused".into());
        assert!(matches!(told(unsent(), false), ClientError::Unsent(_)));
        assert!(matches!(told(unsent(), true), ClientError::Lost(_)));
        assert!(matches!(
            told(unavailable(Some(1)), true),
            ClientError::Lost(_)
        ));
        let refused = |code: i32| answered(json!({"code": code}));
        assert!(matches!(told(refused(409), true), ClientError::Status(_)));
        assert!(matches!(told(refused(429), true), ClientError::Lost(_)));
    }

    #[test]
    fn a_deadline_is_the_same_header_whenever_the_call_is_made() {
        let whole = Duration::from_secs(30);
        assert_eq!(whole_milliseconds(whole), whole);
        assert_eq!(whole_milliseconds(whole - Duration::from_micros(7)), whole);
    }

    #[test]
    fn a_write_is_made_again_only_when_it_certainly_did_nothing() {
        for (error, read, write) in [
            (ClientError::Unsent(String::new()), Next::Again, Next::Again),
            (ClientError::Lost(String::new()), Next::Again, Next::Tell),
            (unavailable(Some(1)), Next::Later, Next::Later),
            (unavailable(None), Next::Later, Next::Tell),
            (
                ClientError::Unreachable(String::new()),
                Next::Tell,
                Next::Tell,
            ),
            (
                ClientError::Deadline(Duration::ZERO),
                Next::Again,
                Next::Tell,
            ),
        ] {
            assert_eq!(Call::Read.next(&error, false), read, "{error:?}");
            assert_eq!(Call::ReadStream.next(&error, false), read, "{error:?}");
            assert_eq!(Call::Once.next(&error, false), read, "{error:?}");
            assert_eq!(Call::Write.next(&error, false), write, "{error:?}");
            assert_eq!(Call::WriteStream.next(&error, false), write, "{error:?}");
        }
        let unknown = answered(json!({"code": 504, "reason": "Timeout"}));
        assert_eq!(Call::Once.next(&unknown, false), Next::Later);
        assert_eq!(Call::Write.next(&unknown, false), Next::Tell);
        let nobody = ClientError::Unreachable(String::new());
        assert_eq!(Call::Once.next(&nobody, true), Next::Later);
    }
}
