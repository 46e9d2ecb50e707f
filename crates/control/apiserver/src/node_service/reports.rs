//! What agents say of their pods: each report one conditional status update, many of them in one transaction.

use super::pod_conditions;
use super::trust::{keep_stored, restrict_addresses};
use super::{Inner, core_target};
use crate::error::VerbError;
use crate::limits::REPORTS_PER_TRANSACTION;
use crate::request::Target;
use pontoon_api::Part;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Start};
use pontoon_state::{Key, Object, View};
use pontoon_wire::node::v1::PodReport;
use serde_json::{Value, json};
use std::collections::HashSet;

/// Members of a pod's status that are kept when a report does not have them.
const LASTING: [&str; 2] = ["qosClass", "startTime"];

/// Members that only others write.
const OTHERS: [&str; 3] = [
    "nominatedNodeName",
    "resourceClaimStatuses",
    "extendedResourceClaimStatus",
];

impl Inner {
    /// Writes reports of a node; those about pods that are gone, another's, or replaced are dropped. In order for
    /// each pod: of several reports in a batch the last counts.
    ///
    /// # Errors
    /// 503 or 504 when nothing can be written: the session ends, and the agent reports again.
    pub(super) async fn write_reports(
        &self,
        node: &str,
        reports: &[PodReport],
    ) -> Result<(), VerbError> {
        let mut seen = HashSet::new();
        let last_first = reports.iter().rev();
        let mut newest: Vec<&PodReport> = last_first.filter(|it| seen.insert(&it.uid)).collect();
        newest.reverse();
        for chunk in newest.chunks(REPORTS_PER_TRANSACTION) {
            self.write_chunk(node, chunk).await?;
        }
        Ok(())
    }

    async fn write_chunk(&self, node: &str, reports: &[&PodReport]) -> Result<(), VerbError> {
        let writer = self.verbs.writer();
        let written = writer.write(self.own_request(), Start::Newest, |draft| {
            for report in reports {
                if let Err(error) = plan(draft, node, report) {
                    tracing::warn!(node, pod = report.name, namespace = report.namespace, %error, "a pod report is dropped");
                }
            }
            Ok(())
        });
        written.await.map(|_| ())
    }
}

/// The pod a report is about, if it is this node's and the very same.
fn subject<'a>(view: &'a View, node: &str, report: &PodReport) -> Option<&'a Object> {
    let pod = view.get(&Key::new("pods", &report.namespace, &report.name))?;
    (*pod.meta.uid == *report.uid && pod.meta.node.as_deref() == Some(node)).then_some(pod.as_ref())
}

fn plan(draft: &mut Draft<'_>, node: &str, report: &PodReport) -> Result<(), VerbError> {
    let Some(pod) = subject(draft.view, node, report) else {
        return Ok(());
    };
    let current = Current::of(pod)?;
    if report.removed && pod.meta.deleting && pod.meta.finalizers.is_empty() {
        draft.remove(pod);
        return Ok(());
    }
    let target = core_target("pods", &report.namespace, &report.name).part("status");
    let object = reported(&target, &current.value, report, (draft.view, node))?;
    if object != current.value {
        draft.amend(&target, &current, object)?;
    }
    Ok(())
}

/// The pod with the status it is reported to have.
fn reported(
    target: &Target,
    stored: &Value,
    report: &PodReport,
    (view, node): (&View, &str),
) -> Result<Value, VerbError> {
    let mut object = stored.clone();
    if !report.status.is_empty() {
        let mut status: Value = serde_json::from_slice(&report.status)
            .map_err(|error| VerbError::BadRequest(format!("a status cannot be read: {error}")))?;
        if !status.is_object() {
            return Err(VerbError::BadRequest("a status must be an object".into()));
        }
        restrict_addresses(view, node, &mut status, &stored["status"]);
        for member in OTHERS {
            keep_stored(&mut status, &stored["status"], member);
        }
        for member in LASTING {
            if status.get(member).is_none_or(Value::is_null)
                && let Some(value) = stored["status"].get(member)
            {
                status[member] = value.clone();
            }
        }
        let mut conditions = stored["status"]["conditions"].clone();
        pod_conditions::merge(
            &mut conditions,
            status["conditions"].as_array().map_or(&[], Vec::as_slice),
        );
        status["conditions"] = conditions;
        // The rules for a status read nothing else, and the rest is most of a pod.
        let [new, old] = [status, stored["status"].clone()].map(|status| {
            let metadata = json!({"namespace": report.namespace, "name": report.name});
            let mut pod = json!({"metadata": metadata, "spec": {"nodeName": node}});
            pod["status"] = status;
            pod
        });
        let admitted = target.kind.update(new, &old, Part::Status);
        let mut admitted = admitted.map_err(|refusal| target.refused(refusal))?;
        object["status"] = admitted.object["status"].take();
    }
    if report.removed && stored["metadata"].get("deletionTimestamp").is_some() {
        // Only finalizers keep it: its node is done with it.
        object["metadata"]["deletionGracePeriodSeconds"] = json!(0);
    }
    Ok(object)
}
