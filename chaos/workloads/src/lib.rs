//! The clients that work while faults are injected, and the verdict on what they saw.
//!
//! The clients of a workload continue until they are told to stop. Then a checker judges their
//! history. Most clients use one server and never repeat a request, because the history is about
//! the fate of single requests. The clients of [`once`] and [`kubernetes`] behave like those of
//! users: they know every server, and ask another one where this is safe.
//!
//! An unknown outcome is recorded as unknown. After a deadline, a cut connection or a server error,
//! a write may be done.

pub mod append;
pub mod churn;
pub mod collections;
pub mod controllers;
pub mod kubernetes;
pub mod limits;
pub mod lock;
pub mod objects;
pub mod once;
pub mod register;
pub mod set;
mod witness;

pub use objects::{Servers, Stop, Worker};

use pontoon_client::ClientError;
use pontoon_history::{Moment, Operation, Outcome, Recorder, Verdict};
use pontoon_report::End;
use std::collections::BTreeMap;
use std::time::Instant;

/// One operation for the report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dot {
    /// When it began.
    pub from: Moment,
    /// When its outcome was known.
    pub to: Moment,
    /// What became of it.
    pub end: End,
}

/// What a workload says at the end.
#[derive(Debug, Clone)]
pub struct Result {
    /// The workload's name.
    pub name: &'static str,
    /// The judgement.
    pub verdict: Verdict,
    /// Figures in words.
    pub figures: String,
    /// Its operations.
    pub dots: Vec<Dot>,
    /// The history as Jepsen writes it, where there is such a form.
    pub edn: Option<String>,
}

/// Operations for the report.
#[must_use]
pub fn dots<C, A>(history: &[Operation<C, A>]) -> Vec<Dot> {
    let dot = |one: &Operation<C, A>| Dot {
        from: one.invoked,
        to: one.ended,
        end: end_of(&one.outcome),
    };
    history.iter().map(dot).collect()
}

/// Records a call around its request. Returns whether it failed or its outcome is unknown.
async fn record<C, A>(
    recorder: &Recorder<C, A>,
    process: u32,
    key: u64,
    call: C,
    request: impl Future<Output = Outcome<A>>,
) -> anyhow::Result<bool> {
    let ticket = recorder.begin(process, key, call)?;
    let outcome = request.await;
    let failed = !matches!(outcome, Outcome::Done(_));
    recorder.end(ticket, outcome);
    Ok(failed)
}

/// The history of each key.
fn by_key<C, A>(history: Vec<Operation<C, A>>) -> Vec<Vec<Operation<C, A>>> {
    let mut keys: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for one in history {
        keys.entry(one.key).or_default().push(one);
    }
    keys.into_values().collect()
}

fn since_start(start: Instant) -> Moment {
    Moment(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

const fn end_of<A>(outcome: &Outcome<A>) -> End {
    match outcome {
        Outcome::Done(_) => End::Done,
        Outcome::Failed(_) => End::Failed,
        Outcome::Indeterminate(_) => End::Indeterminate,
    }
}

fn end_of_error(error: &ClientError) -> End {
    end_of(&objects::outcome::<()>(error))
}
