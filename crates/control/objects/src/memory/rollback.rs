//! The last rollback that a released server wrote into a Deployment's spec. The manifests folder tells
//! it from drift by this record, because a team can write the annotation.

use super::{Memory, record, remember};
use crate::limits::ROLLBACK_BYTES;
use crate::notes::{Edit, ROLLBACK};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, View};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What the controller did, and by which limits.
#[derive(Debug, Serialize, Deserialize)]
pub struct Rollback {
    /// The template that failed, as it was stored.
    pub failed: Value,
    /// The template that took its place.
    pub restored: PodTemplateSpec,
    /// The restarts that a pod was allowed.
    pub max_restarts: i32,
    /// How long a pod was allowed to be not ready.
    pub ready_seconds: Option<i32>,
    /// The share of requests that the pods were allowed to fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_error_percent: Option<u8>,
}

impl Rollback {
    /// The record of a Deployment.
    #[must_use]
    pub fn recall(view: &View, deployment: &Object) -> Option<Self> {
        let memory = Memory::read(record(view, ROLLBACK, deployment)?)?;
        serde_json::from_str(&memory.text).ok()
    }

    /// The write of the record. One that is too large is left out, so that the rollback is not refused.
    #[must_use]
    pub fn remember(&self, view: &View, deployment: &Object) -> Option<Edit> {
        let text = serde_json::to_string(self).ok();
        let text = text.filter(|it| it.len() <= ROLLBACK_BYTES);
        remember(view, ROLLBACK, deployment, text.as_deref())
    }

    /// The removal of the record, once the Deployment has another template.
    #[must_use]
    pub fn forget_outdated(
        view: &View,
        deployment: &Object,
        template: &PodTemplateSpec,
    ) -> Option<Edit> {
        Self::recall(view, deployment).filter(|it| it.restored != *template)?;
        remember(view, ROLLBACK, deployment, None)
    }
}
