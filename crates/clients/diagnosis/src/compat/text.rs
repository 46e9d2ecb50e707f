//! Findings and surveys whose fields are sentences.
#![allow(deprecated)]

use crate::{
    Health, Subject, finding, survey,
    wording::text::{not_checked, title, write_finding, write_survey},
};
use std::{collections::BTreeSet, fmt};

/// The judgement of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use `pontoon why -o json`")]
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
#[deprecated(note = "use `pontoon why -o json`")]
pub struct Unchecked {
    /// Such as `the log of pod shop/web`.
    pub what: String,
    /// Such as `node one is not connected`.
    pub why: String,
}

/// What is ill among nodes, claims, pods, workloads, services and routes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use `pontoon why -o json`")]
pub struct Survey {
    /// Each cause, with the findings that follow from it.
    pub causes: Vec<(Finding, Vec<Finding>)>,
    /// What could not be looked at.
    pub unchecked: BTreeSet<Unchecked>,
    /// How many objects were looked at.
    pub objects: usize,
}

impl From<&finding::Finding> for Finding {
    fn from(it: &finding::Finding) -> Self {
        let evidence = it.shown_evidence().into_iter();
        let unchecked: BTreeSet<_> = it.unchecked.iter().map(Unchecked::from).collect();
        Self {
            subject: it.subject.clone(),
            health: it.health,
            summary: it.headline(),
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

impl fmt::Display for Unchecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&not_checked(&self.what, &self.why))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = title(&self.subject, &self.summary);
        write_finding(f, &title, &self.evidence, self.unchecked.iter(), &self.next)
    }
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = |it: &Finding| title(&it.subject, &it.summary);
        let unchecked = self.unchecked.iter().cloned().map(|it| (it.what, it.why));
        write_survey(f, &self.causes, title, self.objects, unchecked)
    }
}
