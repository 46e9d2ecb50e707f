//! What a node reports of its local volumes.

mod forgotten;
mod notes;

use super::Reporter;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::volume::local;
use pontoon_objects::VerbError;
use pontoon_volume_control::internal::orders;
use pontoon_wire::internal::node::v1::{VolumeOrder, VolumeReport, volume_order::Wish};
use serde_json::{Value, json};

impl Reporter {
    /// Stores the result of an order that still stands for this node. Others are dropped.
    pub(crate) async fn write_volume(
        &self,
        node: &str,
        report: &VolumeReport,
    ) -> Result<(), VerbError> {
        let Some(done) = &report.order else {
            return Ok(());
        };
        let directory = report.error.is_empty().then_some(report.directory.as_str());
        let written = self.write(|draft| {
            let volume = orders::report(draft, node, done, directory)?;
            Ok(volume.and_then(|it| event(node, done, report, &it)))
        });
        if let Some(event) = written.await?.result {
            self.write_events(node, &[event.to_string().into()]).await;
        }
        Ok(())
    }
}

/// Tells of a report at the claim, where people look. A deletion has only the volume.
fn event(
    node: &str,
    order: &VolumeOrder,
    report: &VolumeReport,
    volume: &PersistentVolume,
) -> Option<Value> {
    let unlimited = format!(
        "made as a plain directory, whose size is not enforced: {}",
        report.not_enforced
    );
    let (kind, reason, what) = match (order.wish(), report.error.as_str()) {
        (Wish::Make, "") if report.not_enforced.is_empty() => {
            ("Normal", "ProvisioningSucceeded", "made")
        }
        (Wish::Make, "") => ("Warning", "SizeNotEnforced", unlimited.as_str()),
        (Wish::Grow, _) if !local::is_behind(volume) => return None,
        (Wish::Grow, "") => ("Normal", "VolumeResizeSuccessful", "grown"),
        (_, "") => return None,
        (Wish::Make, error) => ("Warning", "ProvisioningFailed", error),
        (Wish::Grow, error) => ("Warning", "VolumeResizeFailed", error),
        (_, error) => ("Warning", "VolumeFailedDelete", error),
    };
    let about = match &volume.spec.as_ref()?.claim_ref {
        Some(claim) if order.wish() != Wish::Delete => json!(claim),
        _ => {
            json!({"apiVersion": "v1", "kind": "PersistentVolume", "name": order.name, "uid": volume.metadata.uid})
        }
    };
    Some(json!({
        "apiVersion": "v1", "kind": "Event", "type": kind, "reason": reason,
        "message": format!("volume {} on node {node}: {what}", order.name),
        "involvedObject": about, "source": {"component": local::DRIVER},
    }))
}
