//! What a node reports of its local volumes.

mod forgotten;
mod notes;

use super::Reporter;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::Resource as _;
use pontoon_api::volume::local;
use pontoon_objects::VerbError;
use pontoon_objects::internal::core_target;
use pontoon_volume_control::internal::orders::order;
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
        let target = core_target(PersistentVolume::RESOURCE, "", &done.name);
        let written = self.write(|draft| {
            let standing = order(draft.view, node, &target.key());
            let Some((_, volume)) = standing.filter(|(order, _)| order.wish == done.wish) else {
                return Ok(None);
            };
            if report.error.is_empty() {
                let current = draft.current(&target)?;
                let mut object = current.value.clone();
                let metadata = &mut object["metadata"];
                if done.wish() != Wish::Delete {
                    metadata["annotations"][local::BYTES] = done.bytes.to_string().into();
                    metadata["annotations"][local::DIRECTORY] = report.directory.as_str().into();
                } else if let Some(finalizers) = metadata["finalizers"].as_array_mut() {
                    finalizers.retain(|name| name != local::FINALIZER);
                }
                draft.amend(&target, &current, object)?;
            }
            Ok(event(node, done, report, &volume))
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
