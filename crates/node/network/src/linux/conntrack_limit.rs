//! The size of the conntrack table. When it is full, the kernel drops new connections.

use super::plumbing::write_sysctl;
use crate::limits::{
    CONNTRACK_FULL_PERCENT, CONNTRACK_LEAST_COUNT, CONNTRACK_MOST_COUNT, CONNTRACK_PER_CORE_COUNT,
};
use crate::metrics;
use pontoon_types::internal::suggest;
use std::sync::LazyLock;

static WANTED: LazyLock<usize> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores * CONNTRACK_PER_CORE_COUNT).clamp(CONNTRACK_LEAST_COUNT, CONNTRACK_MOST_COUNT)
});

/// Raises the limit if it is low. Returns a message while the table is nearly full.
pub(super) fn keep() -> Option<String> {
    keep_in("/proc/sys/net/netfilter", *WANTED)
}

fn keep_in(directory: &str, wanted: usize) -> Option<String> {
    let path = |name: &str| format!("{directory}/nf_conntrack_{name}");
    let read = |name: &str| -> Option<usize> {
        std::fs::read_to_string(path(name))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    // kube-proxy has four entries for each bucket too. A limit of 0 means none.
    for (name, least) in [("max", wanted), ("buckets", wanted / 4)] {
        // Only root of the machine's first network namespace may write. Others can still watch.
        if read(name).is_some_and(|it| (1..least).contains(&it))
            && write_sysctl(&path(name), &least.to_string()).is_ok()
        {
            tracing::info!("net.netfilter.nf_conntrack_{name} is raised to {least}");
        }
    }
    let (count, limit) = (read("count")?, read("max")?);
    metrics::conntrack(count, limit);
    (limit > 0 && count * 100 >= limit * CONNTRACK_FULL_PERCENT).then(|| {
        format!(
            "The conntrack table is at least {CONNTRACK_FULL_PERCENT}% full. At {limit} entries the kernel drops new connections. \
             Next: run `{command}` on the machine.",
            command = suggest!("sysctl -w net.netfilter.nf_conntrack_max={}", limit * 2)
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_limit_is_raised_and_never_lowered_and_a_nearly_full_table_is_told() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str| directory.path().join(format!("nf_conntrack_{name}"));
        for (before, count, after, is_told) in [
            ("100\n", "100\n", "1000", false),
            ("2000", "1799", "2000", false),
            ("2000", "1800", "2000", true),
            ("0", "5000", "0", false),
        ] {
            std::fs::write(file("max"), before).unwrap();
            std::fs::write(file("count"), count).unwrap();
            let told = keep_in(directory.path().to_str().unwrap(), 1_000);
            assert_eq!(told.is_some(), is_told, "{count} of {before}");
            assert_eq!(std::fs::read_to_string(file("max")).unwrap(), after);
        }
    }
}
