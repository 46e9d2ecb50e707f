//! Annotations by which a workload asks for a careful rollout. Kubernetes ignores them, so a
//! manifest that has them stays portable.

use crate::validation::{Errors, FieldError, Path};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_types::internal::duration;

/// What all these annotations begin with.
pub const PREFIX: &str = "rollout.pontoon/";
/// `true` rolls the pods when a ConfigMap or Secret that they use changes.
pub const ON_CONFIG_CHANGE: &str = "rollout.pontoon/on-config-change";
/// How long new pods must stay ready.
#[doc(hidden)]
pub const HEALTHY_FOR: &str = "rollout.pontoon/healthy-for";
/// How long a new pod may be not ready.
#[doc(hidden)]
pub const READY_WITHIN: &str = "rollout.pontoon/ready-within";
/// `false` lets `Recreate` stop the old pods before the new images are pulled.
#[doc(hidden)]
pub const PREFETCH: &str = "rollout.pontoon/prefetch";
/// The type of the condition that a Deployment has while it waits for those images.
#[doc(hidden)]
pub const AWAITING_IMAGES: &str = "AwaitingImages";
/// The reason of that condition after a failed pull.
#[doc(hidden)]
pub const PULL_FAILED: &str = "ErrImagePull";
/// The share of the gateway's requests that new pods may fail.
#[doc(hidden)]
pub const MAX_ERROR_RATE: &str = "rollout.pontoon/max-error-rate";
/// Set by the cluster on the good ReplicaSet: the revision in whose trial it was over that share too.
#[doc(hidden)]
pub const FAILING_DURING: &str = "rollout.pontoon/failing-during";
/// The revision whose canary a person has promoted.
pub const PROMOTE: &str = "rollout.pontoon/promote";
/// Set by the cluster on a Deployment, and on the ReplicaSet that failed: why it was rolled back.
pub const ROLLED_BACK: &str = "rollout.pontoon/rolled-back";
/// Set by the cluster on a ReplicaSet: `good`, `promoted`, `superseded` or `failed`.
pub const STANDING: &str = "rollout.pontoon/standing";
/// The [`STANDING`] of the revision that a failed trial returns to.
#[doc(hidden)]
pub const GOOD: &str = "good";
/// The [`STANDING`] of a revision that was rolled back.
#[doc(hidden)]
pub const FAILED: &str = "failed";
/// Set by the cluster on a workload and on its template: digests of what the pods use.
pub const CONFIG: &str = "rollout.pontoon/config";
/// The type of the condition that a Deployment has while a revision is on trial.
pub const TRIAL: &str = "Trial";

const CANARY: &str = "rollout.pontoon/canary";
const PROMOTION: &str = "rollout.pontoon/promotion";
const AUTO_ROLLBACK: &str = "rollout.pontoon/auto-rollback";
const MAX_RESTARTS: &str = "rollout.pontoon/max-restarts";

/// Three periods of a probe with default settings: as long as it takes to fail.
const HEALTHY_SECONDS: i32 = 30;

/// What the annotations of a workload ask for.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Policy {
    /// How many pods try a new revision first: a number, or a share of the replicas.
    pub canary: Option<IntOrString>,
    /// Whether the canary waits for a person.
    pub is_manual: bool,
    /// The revision that a person has promoted.
    pub promoted: Option<i64>,
    /// How long pods must stay ready to count as healthy.
    pub healthy_seconds: i32,
    /// Whether a revision that fails is replaced by the last good one.
    pub rolls_back: bool,
    /// Restarts that one pod on trial may have.
    pub max_restarts: i32,
    /// How long a pod on trial may be not ready.
    pub ready_seconds: Option<i32>,
    /// The share of the gateway's requests that pods on trial may fail.
    #[doc(hidden)]
    pub max_error_percent: Option<u8>,
}

impl Policy {
    /// Reads the annotations. One that is wrong adds to `errors` and has no effect.
    pub fn read(metadata: &ObjectMeta, errors: &mut Errors) -> Self {
        let mut policy = Self {
            canary: None,
            is_manual: false,
            promoted: None,
            healthy_seconds: HEALTHY_SECONDS,
            rolls_back: false,
            max_restarts: 0,
            ready_seconds: None,
            max_error_percent: None,
        };
        if let Some(all) = &metadata.annotations
            && let Some(value) = all.get(MAX_ERROR_RATE)
            && !all.contains_key(AUTO_ROLLBACK)
        {
            errors.push(FieldError::invalid(
                &Path::new("metadata.annotations").key(MAX_ERROR_RATE),
                value,
                "needs rollout.pontoon/auto-rollback",
            ));
        }
        for (name, value) in metadata.annotations.iter().flatten() {
            if let Err(detail) = policy.set(name, value) {
                errors.push(FieldError::invalid(
                    &Path::new("metadata.annotations").key(name),
                    value,
                    detail,
                ));
            }
        }
        policy
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        let flag = || {
            value
                .parse::<bool>()
                .map_err(|_| "must be \"true\" or \"false\"")
        };
        match name {
            CANARY => self.canary = Some(amount(value)?),
            PROMOTION if matches!(value, "auto" | "manual") => self.is_manual = value == "manual",
            PROMOTION => return Err("must be \"auto\" or \"manual\""),
            PROMOTE => {
                self.promoted = Some(
                    value
                        .parse()
                        .map_err(|_| "must be the number of a revision")?,
                )
            }
            HEALTHY_FOR => self.healthy_seconds = seconds(value)?,
            READY_WITHIN => self.ready_seconds = Some(seconds(value)?),
            AUTO_ROLLBACK => self.rolls_back = flag()?,
            MAX_RESTARTS => {
                self.max_restarts = value
                    .parse::<u16>()
                    .map_err(|_| "must be a number from 0 to 65535")?
                    .into()
            }
            ON_CONFIG_CHANGE | PREFETCH => _ = flag()?,
            MAX_ERROR_RATE => self.max_error_percent = Some(percent(value)?),
            ROLLED_BACK | STANDING | CONFIG | FAILING_DURING => {}
            _ if name.starts_with(PREFIX) => {
                return Err(
                    "unknown annotation; there are canary, promotion, promote, healthy-for, \
                     auto-rollback, max-restarts, max-error-rate, ready-within, prefetch and \
                     on-config-change",
                );
            }
            _ => {}
        }
        Ok(())
    }
}

/// Warnings for the annotations of a StatefulSet or DaemonSet that only a Deployment honours.
pub(crate) fn only_for_deployments(metadata: &ObjectMeta) -> impl Iterator<Item = String> {
    let names = metadata
        .annotations
        .iter()
        .flatten()
        .map(|(name, _)| name.as_str());
    names
        .filter(|name| name.starts_with(PREFIX) && ![ON_CONFIG_CHANGE, CONFIG].contains(name))
        .map(|name| {
            format!("metadata.annotations[{name}]: only a Deployment honours it; it has no effect")
        })
}

fn amount(text: &str) -> Result<IntOrString, &'static str> {
    match (text.parse(), text.strip_suffix('%').map(str::parse::<u8>)) {
        (Ok(number @ 1..), _) => Ok(IntOrString::Int(number)),
        (_, Some(Ok(1..=100))) => Ok(IntOrString::String(text.to_owned())),
        _ => Err("must be a number of pods such as \"1\", or a share such as \"10%\""),
    }
}

fn percent(text: &str) -> Result<u8, &'static str> {
    match text.strip_suffix('%').map(str::parse::<u8>) {
        Some(Ok(percent @ 0..=99)) => Ok(percent),
        _ => Err("must be a whole percentage below 100, such as \"5%\""),
    }
}

fn seconds(text: &str) -> Result<i32, &'static str> {
    duration::parse(text)
        .and_then(|duration| duration.as_secs().try_into().ok())
        .ok_or("must be a duration such as 30s, 5m or 1h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_rate_is_a_percentage_that_can_be_exceeded() {
        let read = ["5%", "5", "0.5%", "100%"].map(|text| percent(text).ok());
        assert_eq!(read, [Some(5), None, None, None]);
    }

    #[test]
    fn a_wrong_annotation_is_named() {
        for (name, value) in [
            (CANARY, "0"),
            (CANARY, "120%"),
            (HEALTHY_FOR, "5"),
            (READY_WITHIN, "-1s"),
            (AUTO_ROLLBACK, "yes"),
            (MAX_ERROR_RATE, "5%"),
            ("rollout.pontoon/canery", "1"),
        ] {
            let metadata = ObjectMeta {
                annotations: Some([(name.to_owned(), value.to_owned())].into()),
                ..ObjectMeta::default()
            };
            let mut errors = Errors::new();
            Policy::read(&metadata, &mut errors);
            assert_eq!(errors[0].field, format!("metadata.annotations[{name}]"));
        }
    }
}
