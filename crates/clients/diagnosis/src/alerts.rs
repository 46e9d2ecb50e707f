//! Which faults people are told of: each lasting one once, and again when it has ended.

pub(crate) mod cluster_name;
mod meter;
pub(crate) mod shares;
pub(crate) mod tracker;

#[allow(deprecated)]
pub use crate::compat::Alert;

use crate::{
    Subject,
    finding::Finding,
    lookup::Lookup,
    object::{ConfigMap, Kind as _},
    verdict::Verdict,
    wording::State,
};
use jiff::{SignedDuration, Timestamp};
use pontoon_types::internal::suggest;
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

/// Since when each object has been otherwise than people were told.
#[derive(Debug, Default)]
pub struct Timers(BTreeMap<(Key, bool), Timestamp>);

impl Key {
    /// Pods and Jobs come and go while one fault of their workload lasts.
    pub(crate) fn of(subject: &Subject, workload: &Option<Subject>) -> Self {
        let it = workload.as_ref().unwrap_or(subject).clone();
        Self {
            kind: it.kind,
            namespace: it.namespace,
            name: it.name,
        }
    }

    /// The same as findings name it.
    #[must_use]
    pub fn subject(&self) -> Subject {
        Subject::new(&self.kind, &self.namespace, &self.name)
    }
}

impl Timers {
    /// What has differed from `open`, the faults that were sent, for the time `after`: each with
    /// its cause, or with none if it has ended. It stays due until the caller has changed `open`.
    /// The caller sends in this order.
    /// `describe` gives the key of a finding, and whether it raises an alert.
    pub(crate) fn advance<'a, F>(
        &mut self,
        causes: &'a [(F, Vec<F>)],
        describe: fn(&F) -> (Key, bool),
        open: &BTreeSet<Key>,
        after: SignedDuration,
        now: Timestamp,
    ) -> Vec<(Key, Option<&'a F>)> {
        let findings = causes.iter().flat_map(|it| it.1.iter().chain([&it.0]));
        let unhealthy: BTreeSet<Key> = findings.map(|it| describe(it).0).collect();
        let ended = open.difference(&unhealthy).map(|key| (key.clone(), None));
        let begun = causes.iter().filter_map(|(cause, _)| {
            let (key, raises) = describe(cause);
            (raises && !open.contains(&key)).then_some((key, Some(cause)))
        });
        let before = std::mem::take(&mut self.0);
        let due = begun.chain(ended).filter(|(key, fault)| {
            let timer = (key.clone(), fault.is_some());
            let since = before.get(&timer).copied().unwrap_or(now);
            self.0.insert(timer, since).is_none() && now.duration_since(since) >= after
        });
        let mut shares = shares::Shares::of(open);
        let mut due = shares.sort(Vec::from_iter(due));
        due.retain(|(key, fault)| fault.is_none() || shares.admit(key));
        due
    }
}

fn describe(it: &Finding) -> (Key, bool) {
    (Key::of(&it.subject, &it.workload), it.is_fault())
}

/// That alerts are not delivered. Whoever may not read their record is not told.
pub(crate) fn finding(look: &Lookup<'_>, namespace: &str) -> Option<Finding> {
    if !["", NAMESPACE].contains(&namespace) {
        return None;
    }
    let named = format!("metadata.namespace={NAMESPACE},metadata.name={NAME}");
    let records = look.separate().list(ConfigMap::NAME, NAMESPACE, &named)?;
    let record: &ConfigMap = records.named(NAMESPACE, NAME)?;
    let failure = record.spec.data.as_ref()?.get(FAILURE)?;
    let edit = suggest!("pontoon -n {} edit secret/{}", NAMESPACE, NAME);
    let verdict = Verdict::unhealthy(State::alerts_not_delivered(failure)).next(edit);
    (!failure.is_empty()).then(|| verdict.about(Subject::new("Secret", NAMESPACE, NAME)))
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::survey::Survey;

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
                workload,
                ..Verdict::unhealthy(State::PodNotReady)
                    .about(Subject::new(&kind, &namespace, &name))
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
            for (key, fault) in timers.advance(
                &survey(faults).causes,
                describe,
                &open,
                SignedDuration::from_mins(1),
                now,
            ) {
                let sign = if fault.is_some() { '+' } else { '-' };
                told.push(format!("{minute} {sign}{}", key.name));
                if !open.remove(&key) {
                    open.insert(key);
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
            Timers::default().advance(&survey.causes, describe, &open, SignedDuration::ZERO, now),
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
