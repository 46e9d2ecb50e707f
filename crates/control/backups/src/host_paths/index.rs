//! What pods and their templates write to beside lasting PVCs. Pure.

use super::series_name;
use crate::error::readable;
use crate::limits::UNCOVERED_VOLUMES;
use crate::records::HostPath;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, Volume};
use pontoon_api::Resource as _;
use pontoon_api::volume::host_paths::{self, Coverage, HostMount, mounts_of};
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{DecodeError, Object, Stored, Summary, View};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// Pods, and the workloads that last while they have none.
const RESOURCES: [&str; 5] = [
    Pod::RESOURCE,
    Deployment::RESOURCE,
    StatefulSet::RESOURCE,
    DaemonSet::RESOURCE,
    CronJob::RESOURCE,
];

/// The volumes of a pod or a template that hold data, other than its lasting PVCs.
#[derive(Default)]
struct DataVolumes {
    /// If not, no pod with the same spec has any.
    is_possible: bool,
    host_paths: Box<[HostMount]>,
    /// In words.
    others: Box<[String]>,
}

#[derive(Default)]
pub(super) struct Index {
    /// The included paths of pods that have a node, by their series.
    pub(super) mounted: BTreeMap<String, HostPath>,
    /// By `NAMESPACE/KIND/NAME`.
    pub(super) gaps: BTreeMap<String, Gaps>,
    /// By namespace and path.
    demands: BTreeMap<(String, String), Demand>,
}

/// The data of one workload that is in no backup.
#[derive(Default)]
pub(super) struct Gaps {
    pub(super) data: BTreeSet<String>,
    pub(super) can_include: bool,
}

/// Who includes a path. The greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Demand {
    Template,
    StartedPod,
    PendingPod,
}

impl Summary for DataVolumes {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        // Most pods have none, and a search costs less than decoding.
        let text = String::from_utf8_lossy(&object.json);
        let kinds = ["\"hostPath\"", "\"nfs\"", "\"csi\"", "\"ephemeral\""];
        if !kinds.into_iter().any(|it| text.contains(it)) {
            return Ok(Self::default());
        }
        let pod = template(&object.value()?).unwrap_or_default().1;
        let volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
        Ok(Self {
            is_possible: true,
            host_paths: host_paths::of(&pod).collect(),
            others: volumes.filter_map(|it| other_data(&pod, it)).collect(),
        })
    }
}

impl DataVolumes {
    fn included(&self) -> impl Iterator<Item = &str> {
        let all = self.host_paths.iter();
        all.filter(|it| it.coverage == Coverage::Included)
            .map(|it| it.path.as_str())
    }
}

/// A packed pod keeps only its [`PodSummary`], and is unpacked for each other summary. So this
/// remembers the specs that have no data volumes.
#[derive(Default)]
pub(crate) struct Reader<'a>(BTreeSet<(&'a str, u64)>);

impl<'a> Reader<'a> {
    /// `None` if it has none.
    fn volumes(&mut self, pod: Stored<'a, Pod>) -> Option<Arc<DataVolumes>> {
        let summary = readable(pod.summary::<PodSummary>());
        let spec = summary.map(|it| (&*pod.key().namespace, it.template));
        if spec.is_some_and(|it| self.0.contains(&it)) {
            return None;
        }
        let volumes = readable(pod.summary::<DataVolumes>())?;
        self.0.extend(spec.filter(|_| !volumes.is_possible));
        (volumes.host_paths.len() + volumes.others.len() > 0).then_some(volumes)
    }

    /// The series of the host paths that a pod includes or writes to.
    pub(crate) fn series_of(&mut self, view: &View, pod: Stored<'a, Pod>) -> Vec<String> {
        let (Some(volumes), Some(node)) = (self.volumes(pod), pod.meta().node.as_deref()) else {
            return Vec::new();
        };
        let used = (volumes.host_paths.iter())
            .filter(|it| it.is_writable || it.coverage == Coverage::Included);
        used.flat_map(|it| Index::of(view).covering(&pod.key().namespace, node, &it.path))
            .collect()
    }
}

impl Index {
    pub(super) fn of(view: &View) -> Arc<Self> {
        view.derived(&RESOURCES, |view, _| Self::new(view))
    }

    fn new(view: &View) -> Self {
        let (mut index, mut placed) = (Self::default(), Vec::new());
        for object in RESOURCES[1..].iter().flat_map(|it| view.list(it, None)) {
            if let Some(volumes) = readable(view.summary::<DataVolumes>(object)) {
                index.add_demand(&object.key.namespace, &volumes, Demand::Template);
            }
        }
        let mut reader = Reader::default();
        for pod in view.of::<Pod>().list(None) {
            let Some(volumes) = reader.volumes(pod) else {
                continue;
            };
            let (namespace, workload) = (&*pod.key().namespace, workload(view, pod));
            let demand = match readable(pod.summary::<PodSummary>()) {
                // The next run uses the same data.
                Some(it) if it.is_terminal() && workload.starts_with("cronjob/") => {
                    Demand::Template
                }
                Some(it) if it.is_terminal() => continue,
                Some(it) if it.phase == Phase::Pending => Demand::PendingPod,
                _ => Demand::StartedPod,
            };
            index.add_demand(namespace, &volumes, demand);
            let Some(node) = pod.meta().node.as_deref() else {
                continue;
            };
            for path in volumes.included().filter(|_| demand != Demand::Template) {
                let entry = index.mounted.entry(series_name(namespace, node, path));
                entry.or_insert_with(|| HostPath {
                    node: node.to_owned(),
                    path: path.to_owned(),
                    workload: workload.clone(),
                });
            }
            placed.push((namespace, node, workload, volumes));
        }
        for (namespace, node, workload, volumes) in placed {
            index.add_gaps(namespace, node, &workload, &volumes);
        }
        index
    }

    /// Whether a workload includes this path, and has not started all its pods with it elsewhere.
    pub(super) fn awaits(&self, namespace: &str, path: &str) -> bool {
        let demand = self.demands.get(&(namespace.to_owned(), path.to_owned()));
        demand.is_some_and(|it| *it != Demand::StartedPod)
    }

    fn add_demand(&mut self, namespace: &str, volumes: &DataVolumes, demand: Demand) {
        for path in volumes.included() {
            let known = self
                .demands
                .entry((namespace.to_owned(), path.to_owned()))
                .or_insert(demand);
            *known = demand.max(*known);
        }
    }

    fn add_gaps(&mut self, namespace: &str, node: &str, workload: &str, volumes: &DataVolumes) {
        let (mut data, mut can_include) = (volumes.others.to_vec(), false);
        for mount in &volumes.host_paths {
            let remark = match mount.coverage {
                _ if !self.covering(namespace, node, &mount.path).is_empty() => continue,
                Coverage::NotRequested if !mount.is_writable => continue,
                Coverage::NotRequested => "",
                Coverage::Unsupported => " (single files and system paths cannot be included)",
                Coverage::Included => " (it is copied only while a pod mounts it)",
            };
            can_include |= mount.coverage == Coverage::NotRequested;
            data.push(format!("host path {}{remark}", mount.path));
        }
        if !data.is_empty() {
            let gaps = self
                .gaps
                .entry(format!("{namespace}/{workload}"))
                .or_default();
            gaps.can_include |= can_include;
            let free = UNCOVERED_VOLUMES.saturating_sub(gaps.data.len());
            gaps.data.extend(data.into_iter().take(free));
        }
    }

    /// The series whose copies contain a path.
    fn covering(&self, namespace: &str, node: &str, path: &str) -> Vec<String> {
        let paths = Path::new(path).ancestors().filter_map(Path::to_str);
        let names = paths.map(|it| series_name(namespace, node, it));
        names.filter(|it| self.mounted.contains_key(it)).collect()
    }
}

/// A pod, or the template of a workload, with its JSON pointer.
pub(crate) fn template(object: &Value) -> Option<(&'static str, Pod)> {
    let pointers = ["/spec/jobTemplate/spec/template", "/spec/template", ""];
    let (pointer, pod) = pointers
        .into_iter()
        .find_map(|it| Some((it, object.pointer(it)?)))?;
    Some((pointer, Pod::deserialize(pod).ok()?))
}

fn other_data(pod: &Pod, volume: &Volume) -> Option<String> {
    let (what, read_only) = if let Some(nfs) = &volume.nfs {
        ("NFS volume", nfs.read_only)
    } else if let Some(csi) = &volume.csi {
        ("inline CSI volume", csi.read_only)
    } else {
        volume
            .ephemeral
            .as_ref()
            .map(|_| ("ephemeral volume", None))?
    };
    (read_only != Some(true) && mounts_of(pod, volume).any(|it| it.read_only != Some(true)))
        .then(|| format!("{what} {}", volume.name))
}

/// `KIND/NAME` of the built-in workload that a pod belongs to, or else of the pod.
fn workload(view: &View, pod: Stored<'_, Pod>) -> String {
    let (namespace, owner) = (&*pod.key().namespace, pod.controller());
    let above = owner.and_then(|it| match &*it.kind {
        "ReplicaSet" => view
            .find(ReplicaSet::RESOURCE, namespace, &it.name)?
            .controller(),
        "Job" => view.find(Job::RESOURCE, namespace, &it.name)?.controller(),
        _ => None,
    });
    let kinds = [
        "Deployment",
        "ReplicaSet",
        "StatefulSet",
        "DaemonSet",
        "CronJob",
        "Job",
    ];
    // A reference is free text, and this becomes the name of a record.
    let known = above.into_iter().chain(owner).find(|it| {
        kinds.contains(&&*it.kind)
            && pontoon_api::validation::format::dns_subdomain(&it.name).is_empty()
    });
    match known {
        Some(it) => format!("{}/{}", it.kind.to_lowercase(), it.name),
        None => format!("pod/{}", pod.key().name),
    }
}
