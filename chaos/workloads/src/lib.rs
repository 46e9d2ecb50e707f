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
pub mod controllers;
pub mod kubernetes;
pub mod limits;
pub mod lock;
pub mod objects;
pub mod once;
pub mod register;
pub mod set;
mod witness;

pub use objects::{Servers, Stop};

use pontoon_history::{Moment, Verdict};

/// One operation for the report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dot {
    /// When it began.
    pub from: Moment,
    /// When its outcome was known.
    pub to: Moment,
    /// What became of it.
    pub end: DotEnd,
}

/// What became of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DotEnd {
    /// Done, or refused for a reason.
    Done,
    /// Certainly not done.
    Failed,
    /// Nobody knows.
    Indeterminate,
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
pub fn dots<C, A>(history: &[pontoon_history::Operation<C, A>]) -> Vec<Dot> {
    let dot = |one: &pontoon_history::Operation<C, A>| Dot {
        from: one.invoked,
        to: one.ended,
        end: match one.outcome {
            pontoon_history::Outcome::Done(_) => DotEnd::Done,
            pontoon_history::Outcome::Failed(_) => DotEnd::Failed,
            pontoon_history::Outcome::Indeterminate(_) => DotEnd::Indeterminate,
        },
    };
    history.iter().map(dot).collect()
}
