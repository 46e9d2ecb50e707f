//! Remembers which revision of a compose service has passed its start order. In Docker, `depends_on`
//! does not keep a service down that has run, so its later pods wait only for what is starting.
//!
//! The record is on the workload, because a restore brings back neither pods nor ReplicaSets.

use crate::controller::{Intent, PlanError};
use crate::{deployment, revisions};
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::internal::members::annotate;
use pontoon_objects::start_order::workloads;
use pontoon_state::{DecodeError, Meta, Object, Stored, Summary, View};
use pontoon_types::internal::container_dns::SERVICE_LABEL;
use std::sync::Arc;

/// On a Deployment or DaemonSet: the hash of the last template that has passed.
pub(crate) const STARTED_REVISION: &str = "compose.pontoon/started-revision";

#[derive(Debug)]
struct StartedRevision(Option<String>);

impl Summary for StartedRevision {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let value = object.value()?;
        let hash = value["metadata"]["annotations"][STARTED_REVISION].as_str();
        Ok(Self(hash.map(str::to_owned)))
    }
}

pub(super) fn is_of_compose(pod: &Meta) -> bool {
    pod.labels.contains_key(SERVICE_LABEL)
}

/// Whether a pod of the same revision has passed before.
pub(super) fn is_recorded(view: &View, pod: Stored<'_, Pod>) -> Result<bool, PlanError> {
    let Some((workload, hash)) = revision(view, pod) else {
        return Ok(false);
    };
    let recorded = view.summary::<StartedRevision>(workload)?;
    Ok(recorded.0.as_deref() == Some(&*hash))
}

/// The write that records the revision of a pod that passes, if one is needed.
pub(super) fn record(view: &View, pod: Stored<'_, Pod>) -> Result<Option<Intent>, PlanError> {
    let Some((workload, hash)) = revision(view, pod) else {
        return Ok(None);
    };
    // A DaemonSet makes only pods of its present template, and its status tells of that later.
    let may_be_old = pod.meta().labels.contains_key(deployment::TEMPLATE_HASH);
    if is_recorded(view, pod)?
        || (may_be_old && deployment::present_hash(view, workload)?.as_ref() != Some(&hash))
    {
        return Ok(None);
    }
    let mut value = workload.value()?;
    annotate(&mut value, STARTED_REVISION, Some(&*hash));
    // A write of the status does not raise the generation.
    Ok(Some(Intent::update_status(workload, value)))
}

fn revision<'a>(view: &'a View, pod: Stored<'_, Pod>) -> Option<(&'a Arc<Object>, Arc<str>)> {
    if !is_of_compose(pod.meta()) {
        return None;
    }
    let [near, far] = workloads(view, &pod.key().namespace, pod.controller());
    let label = far.map_or(revisions::LABEL, |_| deployment::TEMPLATE_HASH);
    far.or(near).zip(pod.meta().labels.get(label).cloned())
}
