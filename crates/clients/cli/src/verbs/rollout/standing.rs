//! How the rollout of each revision ended: for `rollout history`, `rollout undo` and the console.

use k8s_openapi::api::apps::v1::Deployment;
use pontoon_api::internal::rollout::{FAILED, GOOD};
use pontoon_api::rollout::{Policy, ROLLED_BACK, STANDING};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Found;
use serde_json::Value;
use std::collections::BTreeMap;

/// The numbers that a ReplicaSet had before it returned.
const EARLIER_NUMBERS: &str = "/metadata/annotations/deployment.kubernetes.io~1revision-history";

/// How the rollout of a revision ended. The best one to return to comes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The workload went from it back to an older template, or to the last good one.
    RolledBack,
    /// It never took over from an earlier revision.
    Unfinished,
    /// Nothing speaks against it.
    Unknown,
    /// It is the last one that passed a trial.
    Good,
}

impl Standing {
    /// Its mark in a list of revisions. It may be empty.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::RolledBack => "rolled back",
            Self::Unfinished => "failed or unfinished",
            Self::Unknown => "",
            Self::Good => "last good",
        }
    }
}

/// One for each of a workload's revisions, in their order.
pub(crate) fn of(workload: &Value, revisions: &[(i64, Found)]) -> Vec<Standing> {
    let sets = Vec::from_iter(revisions.iter().map(|(number, set)| (*number, &set.value)));
    standings(workload, &sets)
}

/// The policy of a Deployment that asks for trials. Other workloads behave as with kubectl.
pub(super) fn trial_policy(workload: &Value) -> Option<Policy> {
    let deployment = pontoon_api::decode::typed::<Deployment>(workload).ok()?;
    let policy = Policy::read(&deployment.metadata, &mut Vec::new());
    (policy.rolls_back || policy.canary.is_some()).then_some(policy)
}

/// Why the cluster rolled the last change back, if it did.
pub(super) fn automatic_rollback(workload: &Value) -> Option<&str> {
    workload["metadata"]["annotations"][ROLLED_BACK].as_str()
}

pub(super) fn is_good(set: &Value) -> bool {
    mark(set) == GOOD
}

pub(super) fn has_failed(set: &Value) -> bool {
    mark(set) == FAILED
}

fn mark(set: &Value) -> &Value {
    &set["metadata"]["annotations"][STANDING]
}

pub(crate) fn created(set: &Value) -> Option<jiff::Timestamp> {
    fields::time(set, "/metadata/creationTimestamp")
}

/// `sets` are in the order of their numbers. A set that returns gets the next number.
fn standings(workload: &Value, sets: &[(i64, &Value)]) -> Vec<Standing> {
    // Times have whole seconds, so a set's first number breaks a tie.
    let mut origins = BTreeMap::new();
    for &(number, set) in sets {
        let earlier = fields::text(set, EARLIER_NUMBERS).split(',');
        let numbers: Vec<i64> = earlier
            .filter_map(|it| it.parse().ok())
            .chain([number])
            .collect();
        origins.extend(numbers.iter().map(|it| (*it, (created(set), numbers[0]))));
    }
    // A released server marked no set as failed, and gave the good one the next number.
    let failed = automatic_rollback(workload)
        .and(sets.last().filter(|it| !has_failed(it.1)))
        .map(|it| it.0.saturating_sub(1));
    let current = workload["status"]["currentRevision"].as_str();
    let (mut standings, mut earlier_one_holds) = (Vec::new(), false);
    for &(number, set) in sets {
        let is_good = is_good(set);
        let next = origins.get(&number.saturating_add(1));
        standings.push(if is_good {
            Standing::Good
        } else if has_failed(set)
            || failed == Some(number)
            || (next.is_some() && next < origins.get(&number))
        {
            Standing::RolledBack
        } else if earlier_one_holds {
            Standing::Unfinished
        } else {
            Standing::Unknown
        });
        let serves = fields::integer(set, "/status/availableReplicas") > Some(0);
        earlier_one_holds |= is_good || serves || current == Some(fields::name(set));
    }
    standings
}

#[cfg(test)]
mod tests {
    use super::Standing::{RolledBack, Unfinished, Unknown};
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_return_to_an_older_template_is_a_rollback() {
        let was = |numbers: &str| json!({"metadata": {"annotations": {"deployment.kubernetes.io/revision-history": numbers}}});
        let made = |time: &str| json!({"metadata": {"creationTimestamp": time}});
        let serving = json!({"status": {"availableReplicas": 1}});
        for (first, second, expected) in [
            (was(""), was(""), [Unknown, Unknown]),
            (was(""), was("1"), [RolledBack, Unknown]),
            (was("1"), was("2"), [Unknown, Unknown]),
            (
                made("2026-01-02T00:00:00Z"),
                made("2026-01-01T00:00:00Z"),
                [RolledBack, Unknown],
            ),
            (serving, was(""), [Unknown, Unfinished]),
        ] {
            assert_eq!(
                standings(&Value::Null, &[(3, &first), (4, &second)]),
                expected
            );
        }
    }
}
