//! Findings and surveys in words, and their layout on a terminal.

use super::{
    Evidence, State,
    phrases::{count, first_of},
};
use crate::{Health, Subject, finding, limits::NAMED_COUNT, survey};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Write as _},
};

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

/// Something that could not be looked at.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Unchecked {
    /// Such as `the log of pod shop/web`.
    pub what: String,
    /// Such as `node one is not connected`.
    pub why: String,
}

/// What is ill among nodes, claims, pods, workloads, services and routes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Survey {
    /// Each cause, with the findings that follow from it.
    pub causes: Vec<(Finding, Vec<Finding>)>,
    /// What could not be looked at.
    pub unchecked: BTreeSet<Unchecked>,
    /// How many objects were looked at.
    pub objects: usize,
}

impl finding::Finding {
    /// The sentence that follows the subject.
    #[must_use]
    pub fn summary(&self) -> String {
        let lead = match self.health {
            _ if !self.state.needs_lead() => "",
            Health::Well => "is well: ",
            _ => "shows no fault: ",
        };
        let own = format!("{lead}{}", self.state);
        match self.similar_pods {
            0 => own,
            pods => format!(
                "{own} The same holds for {} of its owner.",
                count(pods, "more pod")
            ),
        }
    }

    /// The evidence, then the warnings that do not only repeat it.
    #[must_use]
    pub fn shown_evidence(&self) -> Vec<&Evidence> {
        let mut shown = Vec::from_iter(&self.evidence);
        for warning in &self.warnings {
            // Behind its first words an event often repeats what a status says.
            if let Evidence::Event { message, .. } = warning
                && let gist = message.split_once(": ").map_or(&**message, |it| it.1)
                && !shown.iter().any(|it| it.to_string().contains(gist))
            {
                shown.push(warning);
            }
        }
        shown
    }
}

impl From<&finding::Finding> for Finding {
    fn from(it: &finding::Finding) -> Self {
        let mut summary = it.summary();
        if let State::RollingOut { rollout } = &it.state {
            summary = summary.replace(&rollout.to_string(), &rollout.with_bar());
        }
        let evidence = it.shown_evidence().into_iter();
        let unchecked: BTreeSet<_> = it.unchecked.iter().map(Unchecked::from).collect();
        Self {
            subject: it.subject.clone(),
            health: it.health,
            summary,
            evidence: evidence.map(|it| it.to_string().trim().into()).collect(),
            next: it.next.iter().map(ToString::to_string).collect(),
            unchecked: Vec::from_iter(unchecked),
            cause: it.cause.clone(),
            workload: it.workload.clone(),
            is_on_trial: it.is_on_trial,
        }
    }
}

impl From<&finding::Unchecked> for Unchecked {
    fn from(it: &finding::Unchecked) -> Self {
        let (what, why) = (it.what.to_string(), it.why.to_string());
        Self { what, why }
    }
}

impl From<&survey::Survey> for Survey {
    fn from(it: &survey::Survey) -> Self {
        let causes = it
            .causes
            .iter()
            .map(|(cause, effects)| (cause.into(), effects.iter().map(Finding::from).collect()));
        Self {
            causes: causes.collect(),
            unchecked: it.unchecked.iter().map(Unchecked::from).collect(),
            objects: it.objects,
        }
    }
}

macro_rules! display_in_words {
    ($($module:ident::$name:ident),*) => {$(
        impl fmt::Display for $module::$name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                $name::from(self).fmt(f)
            }
        }
    )*};
}

display_in_words!(finding::Finding, finding::Unchecked, survey::Survey);

impl fmt::Display for finding::Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(command) => command.fmt(f),
            Self::Advice(advice) => advice.fmt(f),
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

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (cause, effects) in &self.causes {
            write!(f, "{cause}")?;
            for effect in effects {
                writeln!(
                    f,
                    "Effect: {} {}",
                    effect.subject,
                    Printable(&effect.summary)
                )?;
            }
            writeln!(f)?;
        }
        let objects = count(self.objects, "object");
        match self.causes.len() {
            0 => writeln!(f, "No fault was found in {objects}.")?,
            1 => writeln!(f, "1 fault was found in {objects}.")?,
            faults => writeln!(f, "{faults} faults were found in {objects}.")?,
        }
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for Unchecked { what, why } in &self.unchecked {
            by_reason.entry(why).or_default().push(what);
        }
        for (why, all) in by_reason {
            let (what, why) = (first_of(&all, NAMED_COUNT), why.to_owned());
            writeln!(f, "{}", Unchecked { what, why })?;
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
