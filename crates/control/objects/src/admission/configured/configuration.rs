//! The policies and webhooks of a view. Each object is compiled once for each of its revisions.

use super::policy::{Binding, Bound, Policy};
use super::webhook::Webhook;
use crate::Review;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding, MutatingWebhookConfiguration,
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration,
};
use pontoon_api::Resource as _;
use pontoon_state::{DecodeError, Object, View};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const GROUP: &str = "admissionregistration.k8s.io";

/// The resource under which ValidatingAdmissionPolicies are stored.
pub const VALIDATING_POLICIES: &str = ValidatingAdmissionPolicy::RESOURCE;
pub(super) const MUTATING_POLICIES: &str = MutatingAdmissionPolicy::RESOURCE;

/// Policies, bindings and webhook configurations: the mutating ones, then the validating ones.
const RESOURCES: [[&str; 3]; 2] = [
    [
        MUTATING_POLICIES,
        MutatingAdmissionPolicyBinding::RESOURCE,
        MutatingWebhookConfiguration::RESOURCE,
    ],
    [
        VALIDATING_POLICIES,
        ValidatingAdmissionPolicyBinding::RESOURCE,
        ValidatingWebhookConfiguration::RESOURCE,
    ],
];

/// Stored objects by name, with what was made of them.
type Compiled<T> = BTreeMap<Arc<str>, (Arc<Object>, Arc<T>)>;

pub(super) struct Configuration {
    pub(super) mutating: Phase,
    pub(super) validating: Phase,
}

pub(super) struct Phase {
    policies: Compiled<Policy>,
    bindings: Compiled<Binding>,
    webhooks: Compiled<Vec<Webhook>>,
    bound: Vec<Bound>,
    /// Whether all of its stored objects could be read.
    is_complete: bool,
}

impl Configuration {
    pub(super) fn of(view: &View) -> Arc<Self> {
        view.derived(RESOURCES.as_flattened(), |view, before: Option<&Self>| {
            Self {
                mutating: Phase::of(view, RESOURCES[0], before.map(|before| &before.mutating)),
                validating: Phase::of(view, RESOURCES[1], before.map(|before| &before.validating)),
            }
        })
    }

    /// Whether a policy or a webhook that cannot be read may concern the request.
    pub(super) fn is_unknown_for(&self, review: &Review<'_>) -> bool {
        let is_complete = self.mutating.is_complete && self.validating.is_complete;
        !is_complete && review.target.descriptor().group != GROUP
    }
}

impl Phase {
    /// The policies in force. None judges policies and bindings, so a bad one can be removed.
    pub(super) fn policies(&self, review: &Review<'_>) -> impl Iterator<Item = &Bound> {
        let kind = review.target.descriptor();
        let applies = kind.group != GROUP || kind.plural.ends_with("webhookconfigurations");
        self.bound.iter().take_while(move |_| applies)
    }

    /// The webhooks. None is asked about the configuration of admission, so one that is down can
    /// be removed.
    pub(super) fn webhooks(&self, review: &Review<'_>) -> impl Iterator<Item = &Webhook> {
        let applies = review.target.descriptor().group != GROUP;
        self.webhooks
            .values()
            .take_while(move |_| applies)
            .flat_map(|(_, webhooks)| webhooks.iter())
    }

    fn of(view: &View, [policies, bindings, webhooks]: [&str; 3], before: Option<&Self>) -> Self {
        let stored = [policies, bindings, webhooks].map(|resource| view.count(resource, None));
        let policies = compile(
            view,
            policies,
            before.map(|before| &before.policies),
            Policy::new,
        );
        let bindings = compile(
            view,
            bindings,
            before.map(|before| &before.bindings),
            Binding::new,
        );
        let webhooks = compile(
            view,
            webhooks,
            before.map(|before| &before.webhooks),
            Webhook::all,
        );
        let bound = bindings.values().filter_map(|(_, binding)| {
            let (_, policy) = policies.get(binding.spec.policy_name.as_str())?;
            Some(Bound {
                policy: policy.clone(),
                binding: binding.clone(),
            })
        });
        let mut bound: Vec<_> = bound.collect();
        bound.sort_by(|a, b| a.policy.name.cmp(&b.policy.name));
        Self {
            is_complete: stored == [policies.len(), bindings.len(), webhooks.len()],
            policies,
            bindings,
            webhooks,
            bound,
        }
    }
}

fn compile<T>(
    view: &View,
    resource: &str,
    before: Option<&Compiled<T>>,
    make: fn(&Object) -> Result<T, DecodeError>,
) -> Compiled<T> {
    let compiled = view.list(resource, None).filter_map(|object| {
        let made = match before.and_then(|before| before.get(&object.key.name)) {
            Some((known, made)) if Arc::ptr_eq(known, object) => made.clone(),
            _ => match make(object) {
                Ok(made) => Arc::new(made),
                Err(error) => {
                    tracing::error!(%error, cause = %error.source, "admission refuses writes");
                    return None;
                }
            },
        };
        Some((object.key.name.clone(), (object.clone(), made)))
    });
    compiled.collect()
}
