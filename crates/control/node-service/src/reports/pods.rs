//! What agents say of their pods: each report one conditional status update, many of them in one transaction.

use super::{Reporter, events, pod_status};
use crate::limits::{
    REPORT_PAUSE, REPORT_PAUSE_PER_SESSION, REPORTS_PER_TRANSACTION, WRITING_SESSIONS,
};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_objects::Draft;
use pontoon_objects::VerbError;
use pontoon_objects::internal::core_target;
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::write::{Current, StoredStatus};
use pontoon_state::{Object, RawJson, View};
use pontoon_wire::internal::node::v1::PodReport;
use serde_json::json;
use std::collections::HashSet;
use std::sync::{Arc, Weak};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

/// The reports of one session that wait for a transaction with those of others.
pub(crate) struct Shared {
    node: String,
    reports: Vec<PodReport>,
    events: Arc<[events::Ready]>,
    written: oneshot::Sender<()>,
}

impl Reporter {
    /// Writes reports of a node; those about pods that are gone, another's, or replaced are dropped. Of
    /// several reports of one pod, the last counts.
    ///
    /// # Errors
    /// 503 or 504 when nothing can be written: the session ends, and the agent reports again.
    pub(crate) async fn write_reports(
        self: &Arc<Self>,
        node: &str,
        reports: &[PodReport],
    ) -> Result<(), VerbError> {
        let mut seen = HashSet::new();
        let last_first = reports.iter().rev();
        let mut newest: Vec<&PodReport> = last_first.filter(|it| seen.insert(&it.uid)).collect();
        newest.reverse();
        let endings = final_statuses(&self.replica.view(), node, &newest);
        let endings: Vec<&PodReport> = endings.iter().collect();
        let first = endings.chunks(REPORTS_PER_TRANSACTION);
        for chunk in first.chain(newest.chunks(REPORTS_PER_TRANSACTION)) {
            if !self.write_with_others(node, chunk, Arc::default()).await {
                let written = self.write(|draft| {
                    chunk.iter().for_each(|report| plan(draft, node, report));
                    Ok(())
                });
                Box::pin(written).await?;
            }
        }
        Ok(())
    }

    /// One attempt, in a transaction that many sessions share. False unless it is committed. So a pod
    /// that changes all the time holds up only its own node.
    pub(crate) async fn write_with_others(
        self: &Arc<Self>,
        node: &str,
        reports: &[&PodReport],
        events: Arc<[events::Ready]>,
    ) -> bool {
        let queue = self.shared_reports.get_or_init(|| {
            let (queue, waiting) = mpsc::channel(WRITING_SESSIONS);
            tokio::spawn(write_shared(Arc::downgrade(self), waiting));
            queue
        });
        let (written, is_written) = oneshot::channel();
        let shared = Shared {
            node: node.to_owned(),
            reports: reports.iter().copied().cloned().collect(),
            events,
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
            for Shared {
                node,
                reports,
                events,
                ..
            } in &all
            {
                reports.iter().for_each(|it| plan(&mut draft, node, it));
                events.iter().for_each(|it| events::plan(&mut draft, it));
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

async fn write_shared(reporter: Weak<Reporter>, mut waiting: mpsc::Receiver<Shared>) {
    let mut not_before = Instant::now();
    while let Some((first, reporter)) = waiting.recv().await.zip(reporter.upgrade()) {
        let all = gather(first, &mut waiting, not_before).await;
        let sessions = u32::try_from(reporter.connected.lock().len()).unwrap_or(u32::MAX);
        not_before = Instant::now() + REPORT_PAUSE.min(REPORT_PAUSE_PER_SESSION * sessions);
        reporter.write_together(all).await;
    }
}

/// The reports for one transaction. It waits for more until the deadline, unless it is full.
async fn gather(
    first: Shared,
    waiting: &mut mpsc::Receiver<Shared>,
    deadline: Instant,
) -> Vec<Shared> {
    let (mut reports, mut all) = (first.reports.len() + first.events.len(), vec![first]);
    while reports < REPORTS_PER_TRANSACTION
        && (!waiting.is_empty() || Instant::now() < deadline)
        && let Ok(Some(next)) = timeout_at(deadline, waiting.recv()).await
    {
        reports += next.reports.len() + next.events.len();
        all.push(next);
    }
    all
}

/// The pod a report is about, if it is this node's and the very same.
fn subject(view: &View, node: &str, report: &PodReport) -> Option<Arc<Object>> {
    let pod = view.of::<Pod>().find(&report.namespace, &report.name)?;
    (*pod.meta().uid == *report.uid && pod.meta().node.as_deref() == Some(node))
        .then(|| pod.object())
}

/// A watcher must see how a pod ended before it sees the pod go. So a status that comes together with
/// the removal gets a write of its own.
fn final_statuses(view: &View, node: &str, reports: &[&PodReport]) -> Vec<PodReport> {
    let is_unfinished = |pod: Arc<Object>| {
        view.summary::<PodSummary>(&pod)
            .is_ok_and(|it| !it.is_terminal())
    };
    reports
        .iter()
        .filter(|it| it.removed && subject(view, node, it).is_some_and(is_unfinished))
        .map(|&it| PodReport {
            removed: false,
            ..it.clone()
        })
        .collect()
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
    let sent = Some(&report.status).filter(|it| !it.is_empty());
    let status = sent.map(|sent| pod_status::reported(draft.view, node, stored.status(), sent));
    let status = status.transpose().map_err(|it| target.refused(it))?;
    let status = status.as_deref().map(RawJson::new);
    if !is_done {
        return status.map_or(Ok(()), |it| draft.amend_status(&target, &stored, it));
    }
    // Only finalizers keep it: its node is done with it.
    let current = Current::of(pod)?;
    let mut object = current.value.clone();
    if let Some(status) = status {
        let unreadable = |error: serde_json::Error| VerbError::Internal(error.to_string());
        object["status"] = status.decode().map_err(unreadable)?;
    }
    object["metadata"]["deletionGracePeriodSeconds"] = json!(0);
    draft.amend(&target, &current, object).map(drop)
}
