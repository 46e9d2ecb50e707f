//! A node's extended resources: those of its device plugins, and those that an operator wrote.

use super::Inner;
use pontoon_objects::VerbError;
use pontoon_wire::internal::node::v1::DeviceReport;
use serde_json::{Map, Value};

const LISTS: [&str; 2] = ["capacity", "allocatable"];

impl Inner {
    /// Writes the capacity and the allocatable number of each kind of device.
    pub(super) async fn count_devices(
        &self,
        name: &str,
        report: &DeviceReport,
    ) -> Result<(), VerbError> {
        let written = self.edit_status(name, |node| {
            for (resource, counts) in &report.devices {
                for (list, count) in LISTS.into_iter().zip([counts.capacity, counts.allocatable]) {
                    node["status"][list][resource] = count.to_string().into();
                }
            }
        });
        written.await
    }
}

/// A member of the status that an agent sent. It measures no extended resources, so those stay.
pub(super) fn with_extended(member: &str, sent: &Value, stored: &Value) -> Value {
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
