//! A census in the form of kubelet's `/stats/summary`. What is not counted is null.

use super::census::{Census, PodUse, Reading};
use pontoon_lifecycle::eviction::storage::Files;
use pontoon_volumes::internal::{ClaimUse, Fill};
use serde_json::{Value, json};

/// The claims of each pod, by its uid.
pub(super) type Claims = std::collections::BTreeMap<String, Vec<ClaimUse>>;

impl Census {
    pub(super) fn summary(&self, claims: &Claims) -> String {
        let mut node = self.use_of(&self.whole, Some(self.memory.capacity));
        node["nodeName"] = json!(self.node);
        node["fs"] = self.files(Files {
            device: self.disk.device,
            bytes: self.disk.bytes.used(),
            inodes: self.disk.inodes.used(),
        });
        node["rlimit"] =
            json!({"time": self.at, "maxpid": self.pids.capacity, "curproc": self.pids.used()});
        // One pod at a time: as values, all of them would take megabytes.
        let pods: Vec<String> = self
            .pods
            .iter()
            .map(|pod| self.pod(pod, claims).to_string())
            .collect();
        format!(r#"{{"node":{node},"pods":[{}]}}"#, pods.join(","))
    }

    fn use_of(&self, reading: &Reading, memory_limit: Option<u64>) -> Value {
        let counters = &reading.counters;
        json!({
            "cpu": {
                "time": self.at,
                "usageNanoCores": reading.nanocores,
                "usageCoreNanoSeconds": reading.cpu_nanos,
            },
            "memory": {
                "time": self.at,
                "availableBytes": memory_limit.map(|it| it.saturating_sub(reading.working_set)),
                "workingSetBytes": reading.working_set,
                "usageBytes": counters.memory_bytes,
                "rssBytes": counters.rss_bytes,
                "pageFaults": counters.faults,
                "majorPageFaults": counters.major_faults,
            },
        })
    }

    fn files(&self, files: Files) -> Value {
        let disk = (files.device == self.disk.device).then_some(self.disk);
        json!({
            "time": self.at,
            "usedBytes": files.bytes,
            "inodesUsed": files.inodes,
            "capacityBytes": disk.map(|it| it.bytes.capacity),
            "availableBytes": disk.map(|it| it.bytes.available),
            "inodes": disk.map(|it| it.inodes.capacity),
            "inodesFree": disk.map(|it| it.inodes.available),
        })
    }

    fn claim(&self, claim: &ClaimUse) -> Value {
        let Fill { bytes, inodes } = claim.fill;
        json!({
            "name": claim.volume,
            "pvcRef": {"name": claim.claim, "namespace": claim.namespace},
            "time": self.at,
            "usedBytes": bytes.used,
            "inodesUsed": inodes.used,
            "capacityBytes": bytes.capacity,
            "availableBytes": bytes.available,
            "inodes": inodes.capacity,
            "inodesFree": inodes.available,
        })
    }

    fn pod(&self, pod: &PodUse, claims: &Claims) -> Value {
        let mut whole = self.use_of(&pod.whole, None);
        whole["podRef"] =
            json!({"name": pod.pod.name, "namespace": pod.pod.namespace, "uid": pod.pod.uid});
        whole["startTime"] = json!(pod.containers.iter().map(|it| it.started_at).min());
        whole["process_stats"] = json!({"process_count": pod.whole.threads});
        let containers = pod.containers.iter().map(|container| {
            let name = &container.status.name;
            let mut one = self.use_of(&container.reading, container.limits.memory_limit_bytes);
            one["name"] = json!(name);
            one["startTime"] = json!(container.started_at);
            if let Some(written) = &pod.written {
                one["rootfs"] = written.layers.get(name).map(|it| self.files(*it)).into();
                one["logs"] = written.logs.get(name).map(|it| self.files(*it)).into();
            }
            one
        });
        whole["containers"] = containers.collect();
        if let Some(it) = pod.network.get("eth0") {
            let interface = json!({"name": "eth0", "rxBytes": it[0], "rxErrors": it[2], "txBytes": it[8], "txErrors": it[10]});
            whole["network"] = interface.clone();
            whole["network"]["time"] = json!(self.at);
            whole["network"]["interfaces"] = json!([interface]);
        }
        let claims = claims.get(&pod.pod.uid).into_iter().flatten();
        let mut volumes: Vec<Value> = claims.map(|it| self.claim(it)).collect();
        if let Some(written) = &pod.written {
            let empty_dirs =
                written
                    .volumes
                    .iter()
                    .chain(&written.in_memory)
                    .map(|(name, files)| {
                        let mut volume = self.files(*files);
                        volume["name"] = json!(name);
                        volume
                    });
            volumes.extend(empty_dirs);
            whole["ephemeral-storage"] = self.files(Files {
                device: self.disk.device,
                bytes: written.all().map(|it| it.bytes).sum(),
                inodes: written.all().map(|it| it.inodes).sum(),
            });
        }
        whole["volume"] = volumes.into();
        whole
    }
}
