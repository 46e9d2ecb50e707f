//! Dynamic resource allocation: the life of ResourceClaims, and the scheduler's choice of devices.

mod allocation;
mod capacity;
mod claims;
mod demand;
mod offers;
pub(crate) mod placing;
mod pods;
mod references;
mod round;
mod search;
mod taints;

pub(crate) use claims::ClaimRelease;
pub(crate) use pods::PodClaims;
pub(crate) use taints::TaintEviction;

use crate::controller::{Intent, PlanError};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceClaimConsumerReference};
use pontoon_api::{Part, device_claim};
use pontoon_state::{DecodeError, Key, Object, Summary, View};
use std::sync::Arc;

/// A stored claim, and a copy to change.
#[derive(Debug, Clone)]
struct Claim {
    base: Arc<Object>,
    object: ResourceClaim,
}

/// What a claim has to give to pods that wait for it.
#[derive(PartialEq)]
struct Readiness {
    is_allocated: bool,
    is_full: bool,
}

impl Claim {
    fn get(view: &View, key: &Key) -> Result<Option<Self>, DecodeError> {
        let read = |base: &Arc<Object>| {
            Ok(Self {
                base: base.clone(),
                object: base.content()?,
            })
        };
        view.get(key).map(read).transpose()
    }

    fn is_made_for(&self, pod: &Object) -> bool {
        self.base
            .controller()
            .is_some_and(|it| it.uid == pod.meta.uid)
    }

    fn is_reserved_for(&self, pod: &Object) -> bool {
        device_claim::consumers(&self.object)
            .iter()
            .any(|it| *it.uid == *pod.meta.uid)
    }

    fn reserve(&mut self, pod: &Object) {
        if self.is_reserved_for(pod) {
            return;
        }
        let consumer = ResourceClaimConsumerReference {
            api_group: None,
            resource: "pods".into(),
            name: pod.key.name.to_string(),
            uid: pod.meta.uid.to_string(),
        };
        let status = self.object.status.get_or_insert_default();
        status.reserved_for.get_or_insert_default().push(consumer);
    }

    /// With the status, the finalizer comes and goes as the allocation does.
    fn update(self, part: Part) -> Result<Intent, PlanError> {
        Ok(Intent::Update {
            object: serde_json::to_value(self.object)?,
            base: self.base,
            part,
        })
    }
}

impl Readiness {
    fn new(claim: &ResourceClaim) -> Self {
        Self {
            is_allocated: device_claim::allocation(claim).is_some(),
            is_full: device_claim::consumers(claim).len() >= pontoon_api::limits::CLAIM_CONSUMERS,
        }
    }
}

impl Summary for Readiness {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self::new(&object.content()?))
    }
}
