//! A node's extended resources: those of its device plugins, and those that an operator wrote.

use super::Reporter;
use super::node::checked;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_objects::internal::core_target;
use pontoon_objects::{Target, VerbError};
use pontoon_wire::internal::node::v1::DeviceReport;
use serde_json::{Map, Value};

const LISTS: [&str; 2] = ["capacity", "allocatable"];

impl Reporter {
    /// Writes the capacity and the allocatable number of each kind of device.
    pub(crate) async fn count_devices(
        &self,
        name: &str,
        report: &DeviceReport,
    ) -> Result<(), VerbError> {
        let target = core_target(Node::RESOURCE, "", name).part("status");
        let written = self.write(|draft| {
            let current = draft.current(&target)?;
            Ok(draft.amend(&target, &current, counted(&target, &current.value, report)?)?)
        });
        written.await.map(drop)
    }
}

fn counted(target: &Target, stored: &Value, report: &DeviceReport) -> Result<Value, VerbError> {
    let mut node = stored.clone();
    for (resource, counts) in &report.devices {
        for (list, count) in LISTS.into_iter().zip([counts.capacity, counts.allocatable]) {
            node["status"][list][resource] = count.to_string().into();
        }
    }
    // The kind makes a changed capacity allocatable, which is wrong for unhealthy devices. So it
    // must see no change.
    checked(target, node.clone(), &node)
}

/// A member of the status that an agent sent. It measures no extended resources, so those stay.
pub(crate) fn with_extended(member: &str, sent: &Value, stored: &Value) -> Value {
    let Some(measured) = sent.as_object().filter(|_| LISTS.contains(&member)) else {
        return sent.clone();
    };
    let extended = stored
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| name.contains('/'));
    let all = extended
        .chain(measured)
        .map(|(name, amount)| (name.clone(), amount.clone()));
    all.collect::<Map<_, _>>().into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_objects::volumes::SPACE;
    use serde_json::json;

    const DONGLE: &str = "example.com/dongle";

    fn node() -> (Target, Value) {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one", "resourceVersion": "1"},
            "status": {"capacity": {"cpu": "2"}, "allocatable": {"cpu": "1"}}});
        (core_target(Node::RESOURCE, "", "one").part("status"), node)
    }

    #[test]
    fn an_extended_resource_is_allocatable_as_its_capacity_says() {
        let (target, mut stored) = node();
        for (capacity, allocatable) in [
            (
                json!({"cpu": "2", DONGLE: "4"}),
                json!({"cpu": "1", DONGLE: "4"}),
            ),
            (
                json!({"cpu": "2", DONGLE: "8"}),
                json!({"cpu": "1", DONGLE: "8"}),
            ),
            (json!({"cpu": "3", SPACE: "1Gi"}), json!({"cpu": "1"})),
        ] {
            let mut node = stored.clone();
            node["status"]["capacity"] = capacity;
            stored = checked(&target, node, &stored).unwrap();
            assert_eq!(stored["status"]["allocatable"], allocatable);
        }
    }

    #[test]
    fn a_new_device_that_is_unhealthy_is_not_allocatable() {
        let ((target, mut stored), mut report) = (node(), DeviceReport::default());
        for capacity in [2, 3] {
            let counts = report.devices.entry(DONGLE.to_owned()).or_default();
            (counts.capacity, counts.allocatable) = (capacity, 2);
            stored = counted(&target, &stored, &report).unwrap();
            assert_eq!(stored["status"]["allocatable"][DONGLE], "2");
        }
    }
}
