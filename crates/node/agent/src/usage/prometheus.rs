//! A census with the names and labels of kubelet's `/metrics/cadvisor` and `/metrics/resource`.

use super::census::{Census, ContainerUse, PodUse, Reading};
use pontoon_runtime::cgroup::{self, quota_micros, shares};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// With their column in /proc/net/dev.
const NETWORK: [(&str, usize); 8] = [
    ("container_network_receive_bytes_total", 0),
    ("container_network_receive_packets_total", 1),
    ("container_network_receive_errors_total", 2),
    ("container_network_receive_packets_dropped_total", 3),
    ("container_network_transmit_bytes_total", 8),
    ("container_network_transmit_packets_total", 9),
    ("container_network_transmit_errors_total", 10),
    ("container_network_transmit_packets_dropped_total", 11),
];

/// The lines of each metric. The format wants them together.
#[derive(Default)]
pub(super) struct Page(BTreeMap<&'static str, String>);

/// Adds labels to others.
pub(super) fn with(others: &str, labels: &[(&str, &str)]) -> String {
    labels.iter().fold(others.to_owned(), |all, (name, value)| {
        let value = value
            .replace('\\', "\\\\")
            .replace('"', "\\\"")
            .replace('\n', "\\n");
        let comma = if all.is_empty() { "" } else { "," };
        format!("{all}{comma}{name}=\"{value}\"")
    })
}

impl Page {
    pub(super) fn text(self) -> String {
        self.0.into_values().collect()
    }

    /// The value of a metric that ends in `_seconds_total` is given in nanoseconds.
    pub(super) fn put(&mut self, name: &'static str, labels: &str, value: impl Into<Option<u64>>) {
        let Some(value) = value.into() else { return };
        let kind = if name.ends_with("_total") {
            "counter"
        } else {
            "gauge"
        };
        let lines = self
            .0
            .entry(name)
            .or_insert_with(|| format!("# TYPE {name} {kind}\n"));
        let unit = if name.ends_with("_seconds_total") {
            1e9
        } else {
            1.0
        };
        // Writing to a string cannot fail.
        let _ = writeln!(lines, "{name}{{{labels}}} {}", value as f64 / unit);
    }

    fn reading(&mut self, labels: &str, reading: &Reading) {
        let counters = &reading.counters;
        self.put(
            "container_cpu_usage_seconds_total",
            &with(labels, &[("cpu", "total")]),
            reading.cpu_nanos,
        );
        for (name, value) in [
            ("container_cpu_user_seconds_total", counters.user_nanos),
            ("container_cpu_system_seconds_total", counters.system_nanos),
            (
                "container_memory_working_set_bytes",
                Some(reading.working_set),
            ),
            ("container_memory_usage_bytes", counters.memory_bytes),
            ("container_memory_max_usage_bytes", counters.peak_bytes),
            ("container_memory_rss", counters.rss_bytes),
            ("container_memory_cache", counters.cache_bytes),
            ("container_memory_swap", counters.swap_bytes),
            ("container_oom_events_total", counters.oom_kills),
            ("container_threads", reading.threads),
        ] {
            self.put(name, labels, value);
        }
    }

    fn container(
        &mut self,
        labels: &str,
        container: &ContainerUse,
        disks: &BTreeMap<String, String>,
    ) {
        let (limits, counters) = (&container.limits, &container.reading.counters);
        self.reading(labels, &container.reading);
        let mut put = |name, value: Option<u64>| self.put(name, labels, value);
        put(
            "container_start_time_seconds",
            Some(container.started_at.as_second().unsigned_abs()),
        );
        put(
            "container_spec_memory_limit_bytes",
            limits.memory_limit_bytes.or(Some(0)),
        );
        put(
            "container_spec_cpu_shares",
            Some(shares(limits.cpu_request_millis.unwrap_or(0))),
        );
        // The quota of one core is a whole period.
        put("container_spec_cpu_period", Some(quota_micros(1000)));
        if let Some(millis) = limits.cpu_limit_millis {
            put("container_spec_cpu_quota", Some(quota_micros(millis)));
            put("container_cpu_cfs_periods_total", counters.periods);
            put(
                "container_cpu_cfs_throttled_periods_total",
                counters.throttled_periods,
            );
            put(
                "container_cpu_cfs_throttled_seconds_total",
                counters.throttled_nanos,
            );
        }
        for (number, io) in &container.reading.io {
            let device = format!("/dev/{}", disks.get(number).unwrap_or(number));
            let labels = with(labels, &[("device", &device)]);
            self.put("container_fs_reads_bytes_total", &labels, io.read_bytes);
            self.put("container_fs_writes_bytes_total", &labels, io.written_bytes);
            self.put("container_fs_reads_total", &labels, io.reads);
            self.put("container_fs_writes_total", &labels, io.writes);
        }
    }
}

fn of_pod(pod: &PodUse) -> String {
    with(
        "",
        &[("namespace", &pod.pod.namespace), ("pod", &pod.pod.name)],
    )
}

fn of_group(others: &str, reading: &Reading) -> String {
    with(others, &[("id", &format!("/{}", reading.group))])
}

impl Census {
    pub(crate) fn cadvisor(&self) -> String {
        let (mut page, disks) = (Page::default(), cgroup::disks());
        page.put("container_scrape_error", "", u64::from(self.incomplete));
        page.put("machine_cpu_cores", "", self.cores);
        page.put("machine_memory_bytes", "", self.memory.capacity);
        let root = of_group("", &self.whole);
        page.reading(&root, &self.whole);
        page.put("container_fs_usage_bytes", &root, self.disk.bytes.used());
        page.put("container_fs_limit_bytes", &root, self.disk.bytes.capacity);
        for pod in &self.pods {
            let whole = of_group(&of_pod(pod), &pod.whole);
            page.reading(&whole, &pod.whole);
            for (interface, columns) in &pod.network {
                // Dashboards ask for `image!=""` here, because kubelet counts at the pause container.
                let labels = with(
                    &whole,
                    &[
                        ("image", "pause"),
                        ("name", &pod.pod.uid),
                        ("interface", interface),
                    ],
                );
                for (name, column) in NETWORK {
                    page.put(name, &labels, columns[column]);
                }
            }
            for container in &pod.containers {
                let status = &container.status;
                let own = [
                    ("container", &*status.name),
                    ("image", &*status.image),
                    ("name", status.id.as_str()),
                ];
                let labels = with(&of_group(&of_pod(pod), &container.reading), &own);
                page.container(&labels, container, &disks);
                page.put(
                    "container_last_seen",
                    &labels,
                    self.at.as_second().unsigned_abs(),
                );
                page.put(
                    "container_fs_usage_bytes",
                    &labels,
                    pod.written.as_ref().map(|it| it.by(&status.name)),
                );
            }
        }
        page.text()
    }

    pub(crate) fn resource(&self) -> String {
        let mut page = Page::default();
        page.put("resource_scrape_error", "", u64::from(self.incomplete));
        page.put("node_cpu_usage_seconds_total", "", self.whole.cpu_nanos);
        page.put("node_memory_working_set_bytes", "", self.whole.working_set);
        for pod in &self.pods {
            let labels = of_pod(pod);
            let mut put = |name, value: u64| page.put(name, &labels, value);
            put("pod_cpu_usage_seconds_total", pod.whole.cpu_nanos);
            put("pod_memory_working_set_bytes", pod.whole.working_set);
            for it in &pod.containers {
                let labels = with(&labels, &[("container", &it.status.name)]);
                let mut put = |name, value: u64| page.put(name, &labels, value);
                put("container_cpu_usage_seconds_total", it.reading.cpu_nanos);
                put("container_memory_working_set_bytes", it.reading.working_set);
                let started = it.started_at.as_second().unsigned_abs();
                put("container_start_time_seconds", started);
            }
        }
        page.text()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_value_of_a_label_stays_text() {
        assert_eq!(
            super::with("", &[("a", "\"\\\n"), ("b", "")]),
            r#"a="\"\\\n",b="""#
        );
    }
}
