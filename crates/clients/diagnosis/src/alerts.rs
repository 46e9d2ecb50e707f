//! Which faults people are told of: each lasting one once, and again when it has ended.

use crate::{
    Finding, Health, Subject, Survey, fields,
    limits::OPEN_ALERTS_COUNT,
    lookup::{Look, Pass},
};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Where the settings and the record are.
pub const NAMESPACE: &str = "kube-system";
/// Of the Secret with the settings, and of the ConfigMap with the record.
pub const NAME: &str = "pontoon-alerts";
/// The key of the record that says why the last message was not delivered.
pub const FAILURE: &str = "failure";

/// The object that an alert is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are those of a subject")]
pub struct Key {
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

/// Something to tell.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Alert {
    /// What it is about.
    pub key: Key,
    /// The cause, or none if the fault has ended.
    pub fault: Option<Finding>,
}

/// Since when each object has been otherwise than people were told.
#[derive(Debug, Default)]
pub struct Timers(BTreeMap<(Key, bool), Timestamp>);

impl Key {
    /// Pods and Jobs come and go while one fault of their workload lasts.
    fn of(finding: &Finding) -> Self {
        let Subject {
            kind,
            namespace,
            name,
        } = finding
            .workload
            .as_ref()
            .unwrap_or(&finding.subject)
            .clone();
        Self {
            kind,
            namespace,
            name,
        }
    }

    /// The same as findings name it.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let Self {
            kind,
            namespace,
            name,
        } = self.clone();
        Subject {
            kind,
            namespace,
            name,
        }
    }
}

impl Timers {
    /// What has differed from `open`, the faults that were told, for the time `after`. An alert
    /// stays due until the caller has changed `open`.
    pub fn due(
        &mut self,
        survey: &Survey,
        open: &BTreeSet<Key>,
        after: SignedDuration,
        now: Timestamp,
    ) -> Vec<Alert> {
        let findings = survey
            .causes
            .iter()
            .flat_map(|(cause, effects)| effects.iter().chain([cause]));
        let ill: BTreeSet<Key> = findings.map(Key::of).collect();
        let ended = open.difference(&ill).map(|key| (key.clone(), None));
        let begun = (survey.causes.iter())
            .filter(|(cause, _)| !cause.is_on_trial)
            .map(|(cause, _)| (Key::of(cause), Some(cause)))
            .filter(|(key, _)| !open.contains(key))
            .take(OPEN_ALERTS_COUNT.saturating_sub(open.len()));
        let before = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for (key, fault) in begun.chain(ended) {
            let timer = (key.clone(), fault.is_some());
            let since = before.get(&timer).copied().unwrap_or(now);
            if self.0.insert(timer, since).is_none() && now.duration_since(since) >= after {
                let fault = fault.cloned();
                due.push(Alert { key, fault });
            }
        }
        due
    }
}

/// That alerts are not delivered. Whoever may not read their record is not told.
pub(crate) fn finding<'a>(pass: &'a Pass<'a>, namespace: &str) -> Option<Finding> {
    if !["", NAMESPACE].contains(&namespace) {
        return None;
    }
    let named = format!("metadata.namespace={NAMESPACE},metadata.name={NAME}");
    let records = Look::new(pass).all(("v1", "ConfigMap"), NAMESPACE, &named)?;
    let record = records.items.first()?;
    let failure = fields::text(record, &format!("/data/{FAILURE}"));
    (!failure.is_empty()).then(|| Finding {
        subject: Subject {
            kind: "Secret".to_owned(),
            ..Subject::of(record)
        },
        health: Health::Ill,
        summary: format!("asks for alerts, which are not delivered: {failure}."),
        evidence: Vec::new(),
        next: vec![format!("pontoon -n {NAMESPACE} edit secret/{NAME}")],
        unchecked: Vec::new(),
        cause: None,
        workload: None,
        is_on_trial: false,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Each fault is its cause and its effects: `Pod a/web-1, Deployment a/web`.
    pub(crate) fn survey(faults: &[&str]) -> Survey {
        let finding = |text: &str| {
            let mut words = text.split([' ', '/']).map(str::to_owned);
            let [kind, namespace, name] = [(); 3].map(|()| words.next().unwrap());
            let workload = name.split_once('-').map(|(name, _)| Subject {
                kind: "Deployment".to_owned(),
                namespace: namespace.clone(),
                name: name.to_owned(),
            });
            Finding {
                subject: Subject {
                    kind,
                    namespace,
                    name,
                },
                health: Health::Ill,
                summary: "fails.".to_owned(),
                evidence: Vec::new(),
                next: Vec::new(),
                unchecked: Vec::new(),
                cause: None,
                workload,
                is_on_trial: false,
            }
        };
        let causes = faults.iter().map(|fault| {
            let mut findings = fault.split(", ").map(finding);
            (findings.next().unwrap(), findings.collect())
        });
        Survey {
            causes: causes.collect(),
            ..Survey::default()
        }
    }

    /// What is told of one survey a minute, with a wait of a minute.
    fn told(minutes: &[&[&str]]) -> Vec<String> {
        let (mut timers, mut open, mut told) = (Timers::default(), BTreeSet::new(), Vec::new());
        for (minute, faults) in (0..).zip(minutes) {
            let now = Timestamp::from_second(minute * 60).unwrap();
            for alert in timers.due(&survey(faults), &open, SignedDuration::from_mins(1), now) {
                let sign = if alert.fault.is_some() { '+' } else { '-' };
                told.push(format!("{minute} {sign}{}", alert.key.name));
                if !open.remove(&alert.key) {
                    open.insert(alert.key);
                }
            }
        }
        told
    }

    const FIRST: &str = "Pod a/web-1, Deployment a/web, Service a/front";
    const SECOND: &str = "Pod a/web-2, Deployment a/web";

    #[test]
    fn several_failures_of_one_workload_are_one_alert() {
        let [one, two, three] = ["Job a/rep-1", "Job a/rep-2", "Job a/rep-3"];
        let minutes: &[&[&str]] = &[&[one], &[one, two], &[two, three], &[three], &[three]];
        assert_eq!(told(minutes), ["1 +rep"]);
    }

    #[test]
    fn a_canary_without_a_fault_is_not_told() {
        let mut survey = survey(&["Deployment a/web"]);
        survey.causes[0].0.is_on_trial = true;
        let (open, now) = (BTreeSet::new(), Timestamp::UNIX_EPOCH);
        assert_eq!(
            Timers::default().due(&survey, &open, SignedDuration::ZERO, now),
            []
        );
    }

    #[test]
    fn a_short_fault_is_not_told() {
        assert_eq!(told(&[&[FIRST], &[], &[FIRST], &[]]), [""; 0]);
    }

    #[test]
    fn a_fault_is_told_once_though_its_pods_change_and_it_pauses() {
        let minutes: &[&[&str]] = &[&[FIRST], &[SECOND], &[], &[FIRST], &[], &[], &[]];
        assert_eq!(told(minutes), ["1 +web", "5 -web"]);
    }

    #[test]
    fn a_new_cause_is_told_and_does_not_end_the_fault_that_it_hides() {
        let node = "Node /one, Pod a/web-1, Deployment a/web";
        let minutes: &[&[&str]] = &[&[FIRST], &[FIRST], &[node], &[node], &[node]];
        assert_eq!(told(minutes), ["1 +web", "3 +one"]);
    }
}
