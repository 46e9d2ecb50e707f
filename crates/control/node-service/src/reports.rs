//! What agents say of their pods: each report one conditional status update, many of them in one transaction.

use super::pod_conditions;
use super::trust::{keep_stored, restrict_addresses};
use super::{Inner, core_target};
use crate::limits::{REPORTS_PER_TRANSACTION, WRITING_SESSIONS};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_api::kinds;
use pontoon_objects::Target;
use pontoon_objects::VerbError;
use pontoon_objects::write::{Current, StoredStatus};
use pontoon_objects::{Draft, Start};
use pontoon_state::{Object, View};
use pontoon_wire::node::v1::PodReport;
use serde_json::{Value, json};
use std::collections::HashSet;
use std::sync::{Arc, Weak};
use tokio::sync::{mpsc, oneshot};

/// Members of a pod's status that are kept when a report does not have them.
const LASTING: [&str; 2] = ["qosClass", "startTime"];

/// Members that only others write.
const OTHERS: [&str; 3] = [
    "nominatedNodeName",
    "resourceClaimStatuses",
    "extendedResourceClaimStatus",
];

/// The reports of one session that wait for a transaction with those of others.
pub(super) struct Shared {
    node: String,
    reports: Vec<PodReport>,
    written: oneshot::Sender<()>,
}

impl Inner {
    /// Writes reports of a node; those about pods that are gone, another's, or replaced are dropped. Of
    /// several reports of one pod, the last counts.
    ///
    /// # Errors
    /// 503 or 504 when nothing can be written: the session ends, and the agent reports again.
    pub(super) async fn write_reports(
        self: &Arc<Self>,
        node: &str,
        reports: &[PodReport],
    ) -> Result<(), VerbError> {
        let mut seen = HashSet::new();
        let last_first = reports.iter().rev();
        let mut newest: Vec<&PodReport> = last_first.filter(|it| seen.insert(&it.uid)).collect();
        newest.reverse();
        for chunk in newest.chunks(REPORTS_PER_TRANSACTION) {
            if !self.write_with_others(node, chunk).await {
                let writer = self.host.writer();
                let written = writer.write(self.own_request(), Start::Newest, |draft| {
                    chunk.iter().for_each(|report| plan(draft, node, report));
                    Ok(())
                });
                written.await?;
            }
        }
        Ok(())
    }

    /// One attempt, in a transaction that many sessions share. False unless it is committed. So a pod
    /// that changes all the time holds up only its own node.
    async fn write_with_others(self: &Arc<Self>, node: &str, reports: &[&PodReport]) -> bool {
        let queue = self.shared_reports.get_or_init(|| {
            let (queue, waiting) = mpsc::channel(WRITING_SESSIONS);
            tokio::spawn(write_shared(Arc::downgrade(self), waiting));
            queue
        });
        let (written, is_written) = oneshot::channel();
        let shared = Shared {
            node: node.to_owned(),
            reports: reports.iter().copied().cloned().collect(),
            written,
        };
        queue.send(shared).await.is_ok() && is_written.await.is_ok()
    }

    async fn write_together(&self, mut all: Vec<Shared>) -> Option<()> {
        let (view, request) = (self.replica.read().await.ok()?, self.own_request());
        // A session that has ended must not overwrite what its successor reports.
        all.retain(|it| !it.written.is_closed());
        let transaction = {
            let mut draft = Draft::new(&view, &request);
            for Shared { node, reports, .. } in &all {
                reports.iter().for_each(|it| plan(&mut draft, node, it));
            }
            draft.finish().ok()?
        };
        drop(view);
        if !transaction.writes.is_empty() {
            let outcome = self.replica.propose(transaction).await;
            outcome.ok()?.committed().ok()?;
        }
        all.into_iter().for_each(|it| _ = it.written.send(()));
        Some(())
    }
}

async fn write_shared(inner: Weak<Inner>, mut waiting: mpsc::Receiver<Shared>) {
    while let Some((first, inner)) = waiting.recv().await.zip(inner.upgrade()) {
        let (mut reports, mut all) = (first.reports.len(), vec![first]);
        while reports < REPORTS_PER_TRANSACTION
            && let Ok(next) = waiting.try_recv()
        {
            reports += next.reports.len();
            all.push(next);
        }
        inner.write_together(all).await;
    }
}

/// The pod a report is about, if it is this node's and the very same.
fn subject(view: &View, node: &str, report: &PodReport) -> Option<Arc<Object>> {
    let pod = view.of::<Pod>().find(&report.namespace, &report.name)?;
    (*pod.meta().uid == *report.uid && pod.meta().node.as_deref() == Some(node))
        .then(|| pod.object())
}

fn plan(draft: &mut Draft<'_>, node: &str, report: &PodReport) {
    if let Some(pod) = subject(draft.view, node, report)
        && let Err(error) = write(draft, node, &pod, report)
    {
        tracing::warn!(node, pod = report.name, namespace = report.namespace, %error, "a pod report is dropped");
    }
}

fn write(
    draft: &mut Draft<'_>,
    node: &str,
    pod: &Object,
    report: &PodReport,
) -> Result<(), VerbError> {
    let is_done = report.removed && pod.meta.deleting;
    if is_done && pod.meta.finalizers.is_empty() {
        draft.remove(pod);
        return Ok(());
    }
    let target = core_target(Pod::RESOURCE, &report.namespace, &report.name).part("status");
    let stored = StoredStatus::of(pod)?;
    let status = reported(&target, stored.status(), report, (draft.view, node))?;
    if !is_done {
        return draft.amend_status(&target, &stored, status);
    }
    // Only finalizers keep it: its node is done with it.
    let current = Current::of(pod)?;
    let mut object = current.value.clone();
    object["status"] = status;
    object["metadata"]["deletionGracePeriodSeconds"] = json!(0);
    draft.amend(&target, &current, object).map(drop)
}

/// The status that a pod is reported to have.
fn reported(
    target: &Target,
    stored: &Value,
    report: &PodReport,
    (view, node): (&View, &str),
) -> Result<Value, VerbError> {
    if report.status.is_empty() {
        return Ok(stored.clone());
    }
    let mut status: Value = serde_json::from_slice(&report.status)
        .map_err(|error| VerbError::BadRequest(format!("a status cannot be read: {error}")))?;
    if !status.is_object() {
        return Err(VerbError::BadRequest("a status must be an object".into()));
    }
    restrict_addresses(view, node, &mut status, stored);
    for member in OTHERS {
        keep_stored(&mut status, stored, member);
    }
    for member in LASTING {
        if status.get(member).is_none_or(Value::is_null)
            && let Some(value) = stored.get(member)
        {
            status[member] = value.clone();
        }
    }
    let mut conditions = stored["conditions"].clone();
    pod_conditions::merge(
        &mut conditions,
        status["conditions"]
            .as_array_mut()
            .map(std::mem::take)
            .unwrap_or_default(),
    );
    status["conditions"] = conditions;
    kinds::reported_pod_status(status, stored, node).map_err(|refusal| target.refused(refusal))
}
