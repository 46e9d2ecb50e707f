//! Where a project in the cluster has its data.

use crate::running::{list, service, text};
use crate::{Manifests, Place, Remark};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// On a pod template: the paths at which a VOLUME has a volume, in JSON. The containers of a
/// template without it have that data in their writable layer.
pub(crate) const IMAGE_VOLUMES: &str = "compose.pontoon/image-volumes";

/// The volume of a pod that only ties it to the node of a PVC.
pub(crate) const ANCHOR: &str = "pontoon-anchor";

/// The workloads and PVCs that a project has.
#[derive(Debug, Clone, Default)]
pub struct StoredProject {
    /// By their DNS labels.
    pub(crate) services: BTreeMap<String, StoredService>,
    pub(crate) claims: BTreeMap<String, StoredClaim>,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredService {
    /// The words for its workload in a command.
    pub workload: String,
    /// The PVC of its [`ANCHOR`].
    pub anchor: Option<String>,
    pub has_data_in_container: bool,
    pub mount_paths: BTreeSet<String>,
    pub image_volumes: BTreeSet<String>,
    /// The Secrets whose files every user of the container can read.
    pub public_copies: BTreeSet<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredClaim {
    pub class: String,
    pub request: String,
    pub is_bound: bool,
}

/// Each VOLUME that a service has in its container's writable layer, and that gets an empty volume.
#[derive(Debug)]
pub struct ContainerData {
    /// The service's DNS label.
    pub service: String,
    /// In the container.
    pub paths: Vec<String>,
    /// The paths of the container's mounts, whose files are safe.
    pub mounts: BTreeSet<String>,
    /// The service's line.
    pub at: Place,
    workload: String,
}

impl ContainerData {
    /// Says how to keep the data, or to give it up.
    #[must_use]
    pub fn refusal(&self) -> Remark {
        let (service, workload) = (&self.service, &self.workload);
        let folder = format!("./{service}-data");
        let members = shell_words::join(self.paths.iter().map(|it| format!(".{it}")));
        let mounts = Vec::from_iter(self.paths.iter().map(|it| format!("{folder}{it}:{it}")));
        self.at.says(format!(
            "{service} has {} only in its running container, and a new pod would start without that data.\n\
             To keep it, let the program save and stop writing. Then run on a node, in the project's directory:\n  \
             mkdir {folder} && pontoon exec {workload} -- tar -cf - -C / {members} | sudo tar -xpf - --numeric-owner -C {folder}\n\
             and add to the volumes of {service}: {}\n\
             To give the data up, run: pontoon delete {workload}",
            self.paths.join(" and "),
            mounts.join(", "),
        ))
    }
}

impl StoredProject {
    /// From the project's objects in the cluster.
    #[must_use]
    pub fn new(workloads: &[Value], claims: &[Value]) -> Self {
        let mut workloads = Vec::from_iter(workloads);
        workloads.sort_by_key(|it| text(it, "/metadata/creationTimestamp"));
        let services = workloads
            .into_iter()
            .filter_map(|it| Some((service(it)?.to_owned(), StoredService::of(it))));
        let claims = claims.iter().map(|it| {
            let claim = StoredClaim {
                class: text(it, "/spec/storageClassName").to_owned(),
                request: text(it, "/spec/resources/requests/storage").to_owned(),
                is_bound: text(it, "/status/phase") == "Bound",
            };
            (text(it, "/metadata/name").to_owned(), claim)
        });
        Self {
            services: services.collect(),
            claims: claims.collect(),
        }
    }

    /// What an apply of `next` would leave behind in the containers that it replaces.
    #[must_use]
    pub fn container_data(&self, next: &Manifests) -> Vec<ContainerData> {
        let found = next.objects.iter().filter_map(|(workload, at)| {
            let name = service(workload)?;
            let old = self
                .services
                .get(name)
                .filter(|it| it.has_data_in_container)?;
            let mut paths = Vec::from_iter(StoredService::of(workload).image_volumes);
            paths.retain(|path| {
                let mut around = Path::new(path).ancestors().filter_map(Path::to_str);
                !around.any(|it| old.mount_paths.contains(it))
            });
            (!paths.is_empty()).then(|| ContainerData {
                service: name.to_owned(),
                paths,
                mounts: old.mount_paths.clone(),
                at: at.clone(),
                workload: old.workload.clone(),
            })
        });
        found.collect()
    }
}

impl StoredService {
    fn of(workload: &Value) -> Self {
        let template = &workload["spec"]["template"];
        let recorded = template["metadata"]["annotations"][IMAGE_VOLUMES].as_str();
        let mounts = list(template, "/spec/containers/0/volumeMounts").iter();
        let is_public = |item: &Value| item["mode"].as_u64().is_none_or(|it| it & 0o004 != 0);
        Self {
            workload: named(workload),
            anchor: list(template, "/spec/volumes")
                .iter()
                .find(|it| it["name"] == ANCHOR)
                .map(|it| text(it, "/persistentVolumeClaim/claimName").to_owned()),
            has_data_in_container: has_data_in_container(workload),
            mount_paths: mounts
                .map(|it| text(it, "/mountPath").trim_end_matches('/').to_owned())
                .collect(),
            image_volumes: recorded
                .and_then(|it| serde_json::from_str(it).ok())
                .unwrap_or_default(),
            public_copies: list(template, "/spec/volumes")
                .iter()
                .filter(|it| list(it, "/secret/items").iter().all(is_public))
                .filter_map(|it| it["secret"]["secretName"].as_str().map(str::to_owned))
                .collect(),
        }
    }
}

/// Whether the next pod would lack what a VOLUME of the workload's image has now.
pub(crate) fn has_data_in_container(workload: &Value) -> bool {
    let annotations = &workload["spec"]["template"]["metadata"]["annotations"];
    annotations[IMAGE_VOLUMES].is_null() && !is_at_rest(workload)
}

/// The words for an object in a command.
pub(crate) fn named(object: &Value) -> String {
    format!(
        "-n {} {}/{}",
        text(object, "/metadata/namespace"),
        text(object, "/kind").to_lowercase(),
        text(object, "/metadata/name")
    )
}

pub(crate) fn is_at_rest(workload: &Value) -> bool {
    let ends =
        |it: &Value| it["status"] == "True" && matches!(text(it, "/type"), "Complete" | "Failed");
    workload["spec"]["replicas"] == 0 || list(workload, "/status/conditions").iter().any(ends)
}
