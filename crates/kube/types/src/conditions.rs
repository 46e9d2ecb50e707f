//! The conditions of a status, typed or in JSON. It is pure.
//!
//! The transition time of a condition changes only with its status: [`set`] and
//! [`keep_transition_time`] have that rule. A writer whose time means something else uses
//! [`replace`].
//!
//! Source: `SetStatusCondition` of `k8s.io/apimachinery/pkg/api/meta`.

use jiff::Timestamp;
use k8s_openapi::api::core::{self, v1::NodeCondition};
use k8s_openapi::api::{apps, autoscaling, batch};
use k8s_openapi::apimachinery::pkg::apis::meta::{self, v1::Time};
use serde_json::{Value, json};

const TRANSITION_TIME: &str = "lastTransitionTime";

/// One condition. Each kind has its own struct for it.
pub trait Condition {
    /// One that has had its status since `now`.
    fn new(kind: &str, status: &str, reason: &str, message: &str, now: Timestamp) -> Self;

    /// Its `type`.
    fn kind(&self) -> Option<&str>;

    /// `True`, `False` or `Unknown`.
    fn status(&self) -> Option<&str>;

    /// Takes the transition time of another, if that has one.
    fn copy_transition_time(&mut self, other: &Self);
}

/// An object with conditions in its status, or a list of conditions.
pub trait Conditions {
    /// Their type.
    type Item: Condition;

    /// All of them.
    fn conditions(&self) -> &[Self::Item];

    /// The condition of a type.
    fn condition(&self, kind: &str) -> Option<&Self::Item> {
        self.conditions().iter().find(|it| it.kind() == Some(kind))
    }

    /// Whether the condition of a type is there with this status.
    fn has_status(&self, kind: &str, status: &str) -> bool {
        let mut all = self.conditions().iter();
        all.any(|it| it.kind() == Some(kind) && it.status() == Some(status))
    }

    /// Whether the condition of a type is there and true.
    fn is_true(&self, kind: &str) -> bool {
        self.has_status(kind, "True")
    }
}

impl Condition for Value {
    fn new(kind: &str, status: &str, reason: &str, message: &str, now: Timestamp) -> Self {
        json!({"type": kind, "status": status, "reason": reason, "message": message, TRANSITION_TIME: time(now)})
    }

    fn kind(&self) -> Option<&str> {
        self.get("type")?.as_str()
    }

    fn status(&self) -> Option<&str> {
        self.get("status")?.as_str()
    }

    fn copy_transition_time(&mut self, other: &Self) {
        if let Some(since) = other.get(TRANSITION_TIME).filter(|_| self.is_object()) {
            self[TRANSITION_TIME] = since.clone();
        }
    }
}

impl Conditions for Value {
    type Item = Self;

    fn conditions(&self) -> &[Self] {
        let list = self["status"]["conditions"].as_array();
        list.map_or(&[], Vec::as_slice)
    }
}

impl<C: Condition> Conditions for Vec<C> {
    type Item = C;

    fn conditions(&self) -> &[C] {
        self
    }
}

impl<T: Conditions> Conditions for Option<T> {
    type Item = T::Item;

    fn conditions(&self) -> &[T::Item] {
        self.as_ref().map_or(&[], T::conditions)
    }
}

/// The structs of k8s-openapi have these fields by the same names, and no trait for them. Some of
/// the fields are optional in one struct and not in another. The brackets have its further fields.
macro_rules! implement {
    ($condition:ty, [$($unset:ident),*] $(, in $object:ty)?) => {
        impl Condition for $condition {

            fn new(kind: &str, status: &str, reason: &str, message: &str, now: Timestamp) -> Self {
                Self {
                    type_: kind.to_owned(),
                    status: status.to_owned(),
                    reason: reason.to_owned().into(),
                    message: message.to_owned().into(),
                    last_transition_time: time(now).into(),
                    $($unset: None,)*
                }
            }

            fn kind(&self) -> Option<&str> {
                Some(&self.type_)
            }

            fn status(&self) -> Option<&str> {
                Some(&self.status)
            }

            fn copy_transition_time(&mut self, other: &Self) {
                if let Some(since) = Option::<Time>::from(other.last_transition_time.clone()) {
                    self.last_transition_time = since.into();
                }
            }
        }

        $(impl Conditions for $object {
            type Item = $condition;

            fn conditions(&self) -> &[$condition] {
                self.status.as_ref().map_or(&[], |it| it.conditions.conditions())
            }})?
    };
}

implement!(apps::v1::DeploymentCondition, [last_update_time], in apps::v1::Deployment);
implement!(apps::v1::ReplicaSetCondition, []);
implement!(autoscaling::v2::HorizontalPodAutoscalerCondition, []);
implement!(batch::v1::JobCondition, [last_probe_time]);
implement!(core::v1::NamespaceCondition, []);
implement!(NodeCondition, [last_heartbeat_time], in core::v1::Node);
implement!(core::v1::PersistentVolumeClaimCondition, [last_probe_time], in core::v1::PersistentVolumeClaim);
implement!(core::v1::PodCondition, [last_probe_time, observed_generation], in core::v1::Pod);
implement!(meta::v1::Condition, [observed_generation], in core::v1::Service);

/// A condition that has had its status since `now`.
#[must_use]
pub fn new<C: Condition>(
    kind: &str,
    status: &str,
    reason: &str,
    message: &str,
    now: Timestamp,
) -> C {
    C::new(kind, status, reason, message, now)
}

/// Puts a condition in the place of the one of its type, or at the end. It keeps the transition
/// time unless its status is another.
pub fn set<C: Condition>(list: &mut Vec<C>, mut condition: C) {
    keep_transition_time(&mut condition, list);
    replace(list, condition);
}

/// Gives a condition the transition time that it had `before`, unless its status was another.
pub fn keep_transition_time<C: Condition>(condition: &mut C, before: &[C]) {
    let is_same = |it: &&C| it.kind() == condition.kind() && it.status() == condition.status();
    if let Some(same) = before.iter().find(is_same) {
        condition.copy_transition_time(same);
    }
}

/// As [`set`], but the condition is stored with the time that it has.
pub fn replace<C: Condition>(list: &mut Vec<C>, condition: C) {
    match list.iter_mut().find(|it| it.kind() == condition.kind()) {
        Some(known) => *known = condition,
        None => list.push(condition),
    }
}

/// Gives the condition of a type another message. A missing one is added as true, without a reason.
pub fn set_message(list: &mut Vec<Value>, kind: &str, message: &str, now: Timestamp) {
    match list.iter_mut().find(|it| it.kind() == Some(kind)) {
        Some(known) => known["message"] = message.into(),
        None => list.push(
            json!({"type": kind, "status": "True", "message": message, TRANSITION_TIME: time(now)}),
        ),
    }
}

/// Removes the condition of a type.
pub fn remove<C: Condition>(list: &mut Vec<C>, kind: &str) {
    list.retain(|it| it.kind() != Some(kind));
}

/// The status of a condition that holds, or does not.
#[must_use]
pub const fn truth(holds: bool) -> &'static str {
    if holds { "True" } else { "False" }
}

/// A time as a status has it: in whole seconds.
#[must_use]
pub fn time(now: Timestamp) -> Time {
    Time(Timestamp::from_second(now.as_second()).unwrap_or(now))
}

/// A condition of a pod in JSON. Kubernetes writes the probe time, although there is none.
#[must_use]
pub fn of_pod(kind: &str, status: &str, reason: &str, message: &str, now: Timestamp) -> Value {
    let mut condition = Value::new(kind, status, reason, message, now);
    condition["lastProbeTime"] = Value::Null;
    condition
}

/// The condition of a pod that is about to be deleted for another's sake (KEP-3329).
#[must_use]
pub fn disruption(reason: &str, message: &str, now: Timestamp) -> Value {
    of_pod("DisruptionTarget", "True", reason, message, now)
}

/// A condition of a node that is heard of `now`.
#[must_use]
pub fn of_node(
    kind: &str,
    holds: bool,
    reason: &str,
    message: &str,
    now: Timestamp,
) -> NodeCondition {
    NodeCondition {
        last_heartbeat_time: Some(time(now)),
        ..Condition::new(kind, truth(holds), reason, message, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follow_the_rule<C: Condition + serde::Serialize>() {
        let at = |second| Timestamp::constant(second, 5);
        let mut list = vec![C::new("Other", "True", "", "", at(0))];
        for (now, status, since) in [(1, "True", 1), (2, "True", 1), (3, "False", 3)] {
            let reason = now.to_string();
            set(&mut list, C::new("Ready", status, &reason, "m", at(now)));
            let expected = Value::new("Ready", status, &reason, "m", at(since));
            assert_eq!(json!(list[1..]), json!([expected]), "at {now}");
            assert_eq!(list.is_true("Ready"), status == "True");
        }
        replace(&mut list, C::new("Other", "True", "", "", at(4)));
        assert_eq!(json!(list[0])[TRANSITION_TIME], "1970-01-01T00:00:04Z");
        remove(&mut list, "Other");
        assert!(list.condition("Other").is_none() && list.condition("Ready").is_some());
    }

    #[test]
    fn a_transition_time_changes_only_with_the_status() {
        follow_the_rule::<Value>();
        follow_the_rule::<NodeCondition>();
        follow_the_rule::<meta::v1::Condition>();
    }
}
