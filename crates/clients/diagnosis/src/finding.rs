//! What is said about one object, and its form as text.

use crate::fields;
use serde_json::Value;
use std::fmt::{self, Write as _};

/// The judgement of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The object.
    pub subject: Subject,
    /// The verdict.
    pub health: Health,
    /// The state and its cause, as a sentence that follows the subject.
    pub summary: String,
    /// What the summary rests on.
    pub evidence: Vec<String>,
    /// Commands or advice, the most useful first.
    pub next: Vec<String>,
    /// What could not be looked at.
    pub unchecked: Vec<Unchecked>,
    /// The other object whose fault this one suffers from.
    pub cause: Option<Subject>,
    /// The outermost workload that owns it.
    pub workload: Option<Subject>,
    /// It waits only as it was asked to: a canary against which nothing was found.
    pub is_on_trial: bool,
}

/// Names an object.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Subject {
    /// Such as `Pod`.
    pub kind: String,
    /// Empty for kinds that have none.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

/// A verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Health {
    /// It was seen to do what is asked of it.
    Well,
    /// No fault was seen, and the evidence is not enough to call it well.
    Unknown,
    /// It fails, or waits for something.
    Ill,
}

/// Something that could not be looked at.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Unchecked {
    /// Such as `the log of pod shop/web`.
    pub what: String,
    /// Such as `node one is not connected`.
    pub why: String,
}

impl Subject {
    pub(crate) fn of(object: &Value) -> Self {
        Self {
            kind: fields::text(object, "/kind").to_owned(),
            namespace: fields::namespace(object).to_owned(),
            name: fields::name(object).to_owned(),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace.as_str() {
            "" => write!(f, "{} {}", self.kind, self.name),
            namespace => write!(f, "{} {namespace}/{}", self.kind, self.name),
        }
    }
}

impl fmt::Display for Unchecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = Printable(self.why.trim_end_matches('.'));
        write!(f, "Not checked: {}: {why}.", Printable(&self.what))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} {}", self.subject, Printable(&self.summary))?;
        for evidence in &self.evidence {
            writeln!(f, "  - {}", Printable(evidence))?;
        }
        for unchecked in &self.unchecked {
            writeln!(f, "  - {unchecked}")?;
        }
        for (index, command) in self.next.iter().enumerate() {
            let label = if index == 0 { "Next:" } else { "     " };
            writeln!(f, "{label} {}", Printable(command))?;
        }
        Ok(())
    }
}

/// Text of which a container may have written a part. It cannot steer a terminal, or begin a line
/// that looks like ours.
pub(crate) struct Printable<'a>(pub(crate) &'a str);

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.trim().chars().try_for_each(|letter| match letter {
            '\n' => f.write_str("\n    | "),
            '\t' => f.write_char(' '),
            _ if letter.is_control() => write!(f, "{}", letter.escape_default()),
            _ => f.write_char(letter),
        })
    }
}
