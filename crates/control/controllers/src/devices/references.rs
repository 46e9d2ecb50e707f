//! Which claims a pod means.

use crate::summaries::may;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{DecodeError, Key, Object, Stored, Summary, View};
use std::sync::Arc;

/// One entry of `spec.resourceClaims`.
#[derive(Debug, PartialEq)]
pub(super) struct Reference {
    pub(super) name: String,
    /// With a template, the claim must be the pod's own.
    pub(super) template: Option<String>,
    /// `None` until it is made.
    pub(super) claim: Option<Key>,
}

/// All entries but those of which the status says that they need no claim.
#[derive(Debug, PartialEq)]
pub(super) struct References(pub(super) Vec<Reference>);

impl References {
    pub(super) fn new(pod: &Pod) -> Self {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or("");
        let entries = pod
            .spec
            .iter()
            .flat_map(|it| it.resource_claims.iter().flatten());
        let statuses = pod
            .status
            .iter()
            .flat_map(|it| it.resource_claim_statuses.iter().flatten());
        let statuses: std::collections::BTreeMap<_, _> =
            statuses.map(|it| (&it.name, it)).collect();
        let all = entries.filter_map(|entry| {
            let claim = match (&entry.resource_claim_name, statuses.get(&entry.name)) {
                (None, Some(status)) => Some(status.resource_claim_name.as_ref()?),
                (name, _) => name.as_ref(),
            };
            Some(Reference {
                name: entry.name.clone(),
                template: entry.resource_claim_template_name.clone(),
                claim: claim.map(|name| Key::of::<ResourceClaim>(namespace, name)),
            })
        });
        Self(all.collect())
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().filter_map(|it| it.claim.as_ref())
    }
}

impl Summary for References {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self::new(&object.content()?))
    }
}

/// Whether a pod has claims. It decodes nothing that others do not need too.
pub(super) fn has_claims(view: &View, pod: &Arc<Object>) -> bool {
    may(view, pod, |it: &PodSummary| it.has_resource_claims)
}

/// The pod with this name and uid, unless it is sure never to run again.
pub(super) fn living<'a>(
    view: &'a View,
    namespace: &str,
    name: &str,
    uid: &str,
) -> Option<Stored<'a, Pod>> {
    let pod = view.of::<Pod>().find(namespace, name)?;
    let is_done = (pod.meta().deleting && pod.meta().node.is_none())
        || pod.summary::<PodSummary>().is_ok_and(|it| it.is_terminal());
    (*pod.meta().uid == *uid && !is_done).then_some(pod)
}
