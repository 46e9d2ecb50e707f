//! When a node is short of something, and which pod has to go. Order and messages are kubelet's.

use crate::fit::request;
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::quantity::Quantity;
use std::cmp::Reverse;

pub mod storage;
mod thresholds;

pub use thresholds::{Signal, Thresholds};

/// The priority from which on no pod is evicted: that of `system-cluster-critical`.
const CRITICAL_PRIORITY: i32 = 2_000_000_000;

/// What a node can run short of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// Bytes of working set.
    Memory,
    /// Bytes of a file system.
    Disk,
    /// Files of a file system.
    Inodes,
    /// Processes and threads.
    Pids,
}

impl Resource {
    /// Kubernetes' name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Disk => "ephemeral-storage",
            Self::Inodes => "inodes",
            Self::Pids => "pids",
        }
    }

    /// A pod that uses less is not worth evicting. So a disk that another program fills does not
    /// cost the node all its pods.
    fn least(self) -> u64 {
        match self {
            Self::Disk => 1 << 20,
            Self::Inodes => 100,
            Self::Memory | Self::Pids => 1,
        }
    }

    fn show(self, amount: u64) -> String {
        match self {
            Self::Memory | Self::Disk => {
                Quantity::from_bytes(i64::try_from(amount / 1024 * 1024).unwrap_or(i64::MAX))
                    .to_string()
            }
            Self::Inodes | Self::Pids => amount.to_string(),
        }
    }

    fn requested(self, pod: &Pod) -> u64 {
        let units = pod
            .spec
            .as_ref()
            .map_or(0, |spec| request(spec, self.name()).units());
        u64::try_from(units).unwrap_or(0)
    }
}

/// How much a node has left of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level {
    /// Of what.
    pub resource: Resource,
    /// What is left.
    pub available: u64,
    /// What has to be left.
    pub threshold: u64,
}

impl Level {
    /// Whether the node is under pressure.
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.available < self.threshold
    }

    /// Whether it is time to remove what nobody uses, so that no pressure comes.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.available < self.threshold.saturating_add(self.threshold / 2)
    }

    /// Of pods with what each uses, the index of the one that has to go, and the message for it.
    ///
    /// First go those that use more than they requested; among them the lowest priority; among
    /// those the one that is furthest above its request.
    #[must_use]
    pub fn victim<'p>(
        &self,
        pods: impl Iterator<Item = (&'p Pod, u64)>,
    ) -> Option<(usize, String)> {
        let resource = self.resource;
        let (index, (pod, used)) = pods
            .enumerate()
            .filter(|(_, (pod, used))| !is_critical(pod) && *used >= resource.least())
            .min_by_key(|(_, (pod, used))| {
                let above = i128::from(*used) - i128::from(resource.requested(pod));
                (above <= 0, priority(pod), Reverse(above))
            })?;
        let [threshold, available, used, requested] = [
            self.threshold,
            self.available,
            used,
            resource.requested(pod),
        ]
        .map(|it| resource.show(it));
        let message = format!(
            "The node was low on resource: {}. Threshold quantity: {threshold}, available: {available}. \
             The pod was using {used}, request is {requested}. ",
            resource.name()
        );
        Some((index, message))
    }
}

fn priority(pod: &Pod) -> i32 {
    pod.spec
        .as_ref()
        .and_then(|spec| spec.priority)
        .unwrap_or(0)
}

fn is_critical(pod: &Pod) -> bool {
    priority(pod) >= CRITICAL_PRIORITY
}

#[cfg(test)]
mod tests;
