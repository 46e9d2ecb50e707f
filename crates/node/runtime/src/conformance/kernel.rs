//! What a container has of /proc and /sys.

use std::collections::BTreeMap;
use std::path::Path;

use super::attempts::Attempts;
use super::case::{Case, Subject};
use super::images::has_images;
use crate::Capability;

/// Each mount point of /proc/self/mountinfo, and whether its uppermost mount is read-only.
fn read_only_by_place(mountinfo: &str) -> BTreeMap<&str, bool> {
    let mount = |line| {
        let mut fields = str::split(line, ' ').skip(4);
        Some((fields.next()?, fields.next()?.starts_with("ro")))
    };
    mountinfo.lines().filter_map(mount).collect()
}

/// Java and Go find the container's limits in /sys/fs/cgroup, and nothing can be written there
/// (CVE-2023-25809).
pub async fn control_groups_are_read_only_and_show_the_limits<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut main = Attempts::of(&case, "main");
        main.spec.limits.memory_limit_bytes = Some(64 << 20);
        main.spec.limits.cpu_limit_millis = Some(1500);
        main.spec.limits.pids_limit = Some(77);
        let script = "cd /sys/fs/cgroup; grep -H . memory.max cpu.max pids.max memory/memory.limit_in_bytes \
                      cpu/cpu.cfs_quota_us pids/pids.max cpuset/cpuset.cpus 2>/dev/null; cat /proc/self/mountinfo";
        let output = main.output(&case, script).await;
        let mut mounts = read_only_by_place(&output);
        mounts.retain(|place, _| place.starts_with("/sys/fs/cgroup"));
        // runc leaves the tmpfs that holds the hierarchies of version 1 writable. It is the container's own.
        if mounts.len() > 1 {
            mounts.remove("/sys/fs/cgroup");
        }
        assert!(!mounts.is_empty(), "{output}");
        assert!(mounts.values().all(|read_only| *read_only), "{mounts:?}");
        let claimed = case.runtime().capabilities().clone();
        for (capability, version_2, version_1) in [
            (
                Capability::MemoryLimit,
                "memory.max:67108864\n",
                "limit_in_bytes:67108864\n",
            ),
            (
                Capability::CpuLimit,
                "cpu.max:150000 100000\n",
                "cfs_quota_us:150000\n",
            ),
            (Capability::PidsLimit, "pids.max:77\n", "pids/pids.max:77\n"),
        ] {
            let is_shown = output.contains(version_2) || output.contains(version_1);
            assert_eq!(
                is_shown,
                claimed.has(capability),
                "{capability:?}: {output}"
            );
        }
        // Java ignores all limits of version 1 without this hierarchy.
        let has_cpuset = Path::new("/sys/fs/cgroup/cpuset/cpuset.cpus").exists();
        assert_eq!(output.contains("cpuset.cpus:"), has_cpuset, "{output}");
    }
    case.finish().await;
}

/// The settings of the node's kernel cannot be written, and its secrets cannot be read.
pub async fn the_kernels_settings_are_read_only_or_hidden<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut main = Attempts::of(&case, "main");
        let script = "for file in kcore keys timer_list; do test ! -f /proc/$file || echo shown: $file; done; \
                      for file in /sys/firmware/* /proc/acpi/*; do test ! -e $file || echo shown: $file; done; \
                      cat /proc/self/mountinfo";
        let output = main.output(&case, script).await;
        assert!(!output.contains("shown:"), "{output}");
        let mounts = read_only_by_place(&output);
        let places = [
            "/sys",
            "/proc/sys",
            "/proc/sysrq-trigger",
            "/proc/irq",
            "/proc/bus",
        ];
        for place in places.into_iter().filter(|it| Path::new(it).exists()) {
            assert_eq!(mounts.get(place), Some(&true), "{place}: {output}");
        }
    }
    case.finish().await;
}
