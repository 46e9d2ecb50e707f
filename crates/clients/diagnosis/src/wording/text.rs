//! Findings and surveys in words, and their layout on a terminal.

use super::{
    Evidence, State,
    phrases::{count, first_of},
};
use crate::{
    Health, Subject,
    finding::{Finding, Next, Unchecked},
    limits::NAMED_COUNT,
    survey::Survey,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Write as _},
};

impl Finding {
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

    /// The summary as a terminal shows it: a rollout has a progress bar.
    pub(crate) fn headline(&self) -> String {
        let text = self.summary();
        match &self.state {
            State::RollingOut { rollout } => {
                text.replace(&rollout.to_string(), &rollout.with_bar())
            }
            _ => text,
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

impl fmt::Display for Next {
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
        f.write_str(&not_checked(&self.what.to_string(), &self.why.to_string()))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (title, evidence) = (
            title(&self.subject, &self.headline()),
            self.shown_evidence(),
        );
        let unchecked = in_words(&self.unchecked).map(|(what, why)| not_checked(&what, &why));
        write_finding(f, &title, &evidence, unchecked, &self.next)
    }
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = |it: &Finding| title(&it.subject, &it.headline());
        let unchecked = in_words(&self.unchecked);
        write_survey(f, &self.causes, title, self.objects, unchecked)
    }
}

/// What was not checked and why, in alphabetical order.
fn in_words(all: &BTreeSet<Unchecked>) -> impl Iterator<Item = (String, String)> {
    let words = |it: &Unchecked| (it.what.to_string(), it.why.to_string());
    BTreeSet::from_iter(all.iter().map(words)).into_iter()
}

pub(crate) fn title(subject: &Subject, summary: &str) -> String {
    format!("{subject} {}", Printable(summary))
}

pub(crate) fn not_checked(what: &str, why: &str) -> String {
    let why = Printable(why.trim_end_matches('.'));
    format!("Not checked: {}: {why}.", Printable(what))
}

pub(crate) fn write_finding(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    evidence: &[impl fmt::Display],
    unchecked: impl Iterator<Item: fmt::Display>,
    next: &[impl fmt::Display],
) -> fmt::Result {
    writeln!(f, "{title}")?;
    for it in evidence {
        writeln!(f, "  - {}", Printable(&it.to_string()))?;
    }
    for it in unchecked {
        writeln!(f, "  - {it}")?;
    }
    for (index, step) in next.iter().enumerate() {
        let label = if index == 0 { "Next:" } else { "     " };
        writeln!(f, "{label} {}", Printable(&step.to_string()))?;
    }
    Ok(())
}

pub(crate) fn write_survey<F: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    causes: &[(F, Vec<F>)],
    title: fn(&F) -> String,
    objects: usize,
    unchecked: impl Iterator<Item = (String, String)>,
) -> fmt::Result {
    for (cause, effects) in causes {
        write!(f, "{cause}")?;
        for effect in effects {
            writeln!(f, "Effect: {}", title(effect))?;
        }
        writeln!(f)?;
    }
    let objects = count(objects, "object");
    match causes.len() {
        0 => writeln!(f, "No fault was found in {objects}.")?,
        1 => writeln!(f, "1 fault was found in {objects}.")?,
        faults => writeln!(f, "{faults} faults were found in {objects}.")?,
    }
    let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (what, why) in unchecked {
        by_reason.entry(why).or_default().push(what);
    }
    for (why, all) in by_reason {
        writeln!(f, "{}", not_checked(&first_of(&all, NAMED_COUNT), &why))?;
    }
    Ok(())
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
