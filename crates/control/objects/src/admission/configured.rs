//! The admission that a cluster's users set up: policies in CEL, and webhooks.
//!
//! Policies come before webhooks, and each sort goes by name. If anything changed the object, the
//! built-in mutations run once more, and so does each mutator that asked for it. Without policies
//! and webhooks, a write costs one look at a cached value for each phase.
//!
//! A pod of a rehearsal is judged as one of the original namespace. Only mutating webhooks see where
//! it really is: the sidecars that they add would not reach their services from there.

mod configuration;
mod expressions;
mod matching;
mod params;
mod policy;
mod subject;
#[cfg(test)]
mod tests;
mod webhook;

pub use configuration::VALIDATING_POLICIES;
pub use expressions::type_warnings;

use super::scratch::original_place;
use crate::json::meta_mut;
use crate::{Review, Stop, Target, VerbError};
use configuration::{Configuration, GROUP};
use policy::Bound;
use pontoon_api::Body;
use serde_json::Value;
use webhook::Webhook;

enum Mutator<'a> {
    Policy(&'a Bound, &'a Review<'a>),
    Webhook(&'a Webhook),
}

/// What a mutator did.
enum Mutated {
    Skipped,
    Unchanged,
    Changed(Value),
}

/// Whether the rules of a policy or a webhook name the request's resource, whatever its object is.
pub(crate) fn is_configured_for(review: &Review<'_>) -> bool {
    let configuration = Configuration::of(review.view);
    if configuration.is_unknown_for(review) {
        return true;
    }
    [&configuration.mutating, &configuration.validating]
        .iter()
        .any(|phase| {
            let policies = phase.policies(review).map(|it| &it.policy.matching);
            let mut all = policies.chain(phase.webhooks(review).map(|it| &it.matching));
            all.any(|matching| matching.names_resource(review.target))
        })
}

pub(super) fn mutate(review: &Review<'_>, object: &mut Body) -> Result<(), Stop> {
    let configuration = Configuration::of(review.view);
    let place = original_place(review)?;
    let original = place.as_ref().map(|place| review_at(review, place));
    let judged = original.as_ref().unwrap_or(review);
    let policies = configuration.mutating.policies(judged);
    let policies = policies.map(|policy| Mutator::Policy(policy, judged));
    let webhooks = configuration
        .mutating
        .webhooks(review)
        .map(Mutator::Webhook);
    // Those that may be called again, each with the number of changes that it has seen.
    let (mut again, mut changes) = (Vec::new(), 0_usize);
    for mutator in policies.chain(webhooks) {
        if mutator.run(review, object, &mut changes)? && mutator.reinvokes() {
            again.push((mutator, changes));
        }
    }
    if changes == 0 {
        return Ok(());
    }
    // A container that was added needs its token and its default limits too.
    let before = Value::clone(object);
    super::MUTATIONS
        .iter()
        .try_for_each(|step| step(review, object))?;
    changes += usize::from(**object != before);
    for (mutator, seen) in again {
        if seen != changes {
            mutator.run(review, object, &mut changes)?;
        }
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if let Some((place, pod)) = original_place(review)?.zip(object) {
        let mut pod = pod.clone();
        meta_mut(&mut pod)?.insert("namespace".into(), place.namespace.as_str().into());
        return judge(&review_at(review, &place), Some(&pod));
    }
    judge(review, object)
}

fn review_at<'a>(review: &Review<'a>, place: &'a Target) -> Review<'a> {
    Review::new(review.view, review.request, review.operation, place, None)
}

fn judge(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if let Some(object) = object.filter(|_| review.target.descriptor().group == GROUP) {
        expressions::validate(review, object)?;
        params::authorize(review, object)?;
    }
    let configuration = Configuration::of(review.view);
    if configuration.is_unknown_for(review) {
        let why = "a stored admission policy, binding or webhook configuration cannot be read";
        return Err(VerbError::Internal(why.into()).into());
    }
    if object.is_none() {
        // A deletion has nothing to mutate, but mutating webhooks may refuse it.
        for webhook in configuration.mutating.webhooks(review) {
            webhook.call(review, None)?;
        }
    }
    for policy in configuration.validating.policies(review) {
        policy.validate(review, object)?;
    }
    let mut questions = Vec::new();
    for webhook in configuration.validating.webhooks(review) {
        match webhook.call(review, object) {
            Ok(_) => {}
            Err(Stop::Ask(more)) => questions.extend(more),
            Err(refusal) => return Err(refusal),
        }
    }
    if questions.is_empty() {
        Ok(())
    } else {
        Err(Stop::Ask(questions))
    }
}

impl Mutator<'_> {
    /// Whether the request concerned it.
    fn run(
        &self,
        review: &Review<'_>,
        object: &mut Body,
        changes: &mut usize,
    ) -> Result<bool, Stop> {
        let mutated = match self {
            Self::Policy(policy, judged) => policy.mutate(judged, object)?,
            Self::Webhook(webhook) => webhook.call(review, Some(&**object))?,
        };
        match mutated {
            Mutated::Skipped => return Ok(false),
            Mutated::Changed(changed) if changed != **object => {
                *object = changed.into();
                *changes += 1;
            }
            Mutated::Changed(_) | Mutated::Unchanged => {}
        }
        Ok(true)
    }

    fn reinvokes(&self) -> bool {
        let policy = match self {
            Self::Policy(bound, _) => &bound.policy.spec.reinvocation_policy,
            Self::Webhook(webhook) => &webhook.spec.reinvocation_policy,
        };
        policy.as_deref() == Some("IfNeeded")
    }
}

/// A string; empty when it is absent.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("")
}

/// The items of a list; none when it is absent.
fn listed<T>(list: &Option<Vec<T>>) -> &[T] {
    list.as_deref().unwrap_or_default()
}
