//! What this machine can hold.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use pontoon_runtime::internal::machine;
use pontoon_types::quantity::Quantity;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// What the node keeps for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reserve {
    /// Thousandths of a core.
    pub cpu_millis: i64,
    /// Bytes.
    pub memory_bytes: i64,
}

/// What the machine has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// Thousandths of a core.
    pub cpu_millis: i64,
    /// Bytes; of the agent's own cgroup when that is limited.
    pub memory_bytes: i64,
    /// Bytes of the file system that holds the agent's directory.
    pub disk_bytes: i64,
    /// Pods.
    pub pods: usize,
    /// What the node keeps.
    pub reserve: Reserve,
}

impl Capacity {
    /// Measures this machine. Blocks for a moment.
    #[must_use]
    pub fn measure(directory: &Path, pods: usize, reserve: Reserve) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, |n| n.get());
        let total = machine::memory().capacity;
        let memory = cgroup_memory_limit().map_or(total, |limit| limit.min(total));
        Self {
            cpu_millis: i64::try_from(cores).unwrap_or(1).saturating_mul(1000),
            memory_bytes: i64::try_from(memory).unwrap_or(i64::MAX),
            disk_bytes: i64::try_from(machine::file_system(directory).bytes.capacity)
                .unwrap_or(i64::MAX),
            pods,
            reserve,
        }
    }

    pub(crate) fn allocatable_cpu_millis(&self) -> i64 {
        (self.cpu_millis - self.reserve.cpu_millis).max(0)
    }

    pub(crate) fn allocatable_memory_bytes(&self) -> i64 {
        (self.memory_bytes - self.reserve.memory_bytes).max(0)
    }

    pub(crate) fn list(&self, cpu_millis: i64, memory_bytes: i64) -> BTreeMap<String, ApiQuantity> {
        let kib = |bytes: i64| Quantity::from_bytes(bytes / 1024 * 1024);
        let pods = i64::try_from(self.pods).unwrap_or(i64::MAX);
        let entries = [
            ("cpu", Quantity::from_millis(cpu_millis)),
            ("memory", kib(memory_bytes)),
            ("ephemeral-storage", kib(self.disk_bytes)),
            ("pods", Quantity::from_units(pods)),
        ];
        entries
            .into_iter()
            .map(|(name, quantity)| (name.to_owned(), ApiQuantity(quantity.to_string())))
            .collect()
    }
}

/// The memory limit of the agent's own cgroup, in either version; a number near the largest means none.
fn cgroup_memory_limit() -> Option<u64> {
    let own = fs::read_to_string("/proc/self/cgroup").ok()?;
    let candidates = own.lines().filter_map(|line| {
        let mut fields = line.splitn(3, ':');
        let (_, controllers, path) = (fields.next()?, fields.next()?, fields.next()?);
        match controllers {
            "" => Some(format!("/sys/fs/cgroup{path}/memory.max")),
            _ if controllers.split(',').any(|c| c == "memory") => {
                Some(format!("/sys/fs/cgroup/memory{path}/memory.limit_in_bytes"))
            }
            _ => None,
        }
    });
    candidates
        .filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok())
        .filter(|limit| *limit < 1 << 60)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_has_cpu_memory_and_disk() {
        let reserve = Reserve {
            cpu_millis: 100,
            memory_bytes: 1 << 20,
        };
        let capacity = Capacity::measure(Path::new("/"), 110, reserve);
        assert!(capacity.cpu_millis >= 1000 && capacity.memory_bytes > 1 << 20);
        assert!(capacity.disk_bytes > 0);
        assert_eq!(capacity.allocatable_cpu_millis(), capacity.cpu_millis - 100);
        let list = capacity.list(1500, 1 << 30);
        assert_eq!(list["cpu"].0, "1500m");
        assert_eq!(list["memory"].0, "1Gi");
    }
}
