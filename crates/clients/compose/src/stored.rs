//! Where a project in the cluster has its data.

use crate::object::{Metadata, Object, Pod, SecretItem, decode};
use crate::render::WRITER_LABEL;
use crate::{Manifests, Model, Place, Remark, units::label};
use pontoon_replication::internal::{SUMMARY, Summary};
use pontoon_types::internal::{Command, container_dns::NETWORK_PREFIX, suggest};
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
    pub workload: Command,
    namespace: String,
    /// The PVC of its [`ANCHOR`].
    pub anchor: Option<String>,
    pub has_data_in_container: bool,
    /// The pod template, if the data of a VOLUME may be in its containers.
    old_template: Option<Value>,
    pub mount_paths: BTreeSet<String>,
    pub image_volumes: BTreeSet<String>,
    /// The Secrets whose files every user of the container can read.
    pub public_copies: BTreeSet<String>,
    /// The Secrets that it mounts.
    pub copies: BTreeSet<String>,
    /// The names of its networks, each with the scope in its label.
    pub networks: BTreeMap<String, String>,
    /// Whether it keeps away from a writer of its name in its own namespace.
    avoids_namesakes: bool,
    is_of_0_3_or_later: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredClaim {
    pub class: String,
    pub request: String,
    pub is_bound: bool,
    pub is_replicated: bool,
    pub last_images: crate::image::last::LastImages,
}

/// Each VOLUME that a service has in its container's writable layer, and that an apply would lose.
#[derive(Debug)]
pub struct ContainerData {
    /// The service's DNS label.
    pub service: String,
    /// In the container.
    pub paths: Vec<String>,
    /// The paths of the container's mounts, whose files are safe.
    pub mounts: BTreeSet<String>,
    /// The service's line, or the file's first for an orphan.
    pub at: Place,
    is_orphan: bool,
    namespace: String,
    workload: Command,
}

impl ContainerData {
    /// Says how to keep the data of these pods, or to give it up. The user may see no pods.
    #[must_use]
    pub fn refusal(&self, pods: &[&str]) -> Remark {
        let (service, workload) = (&self.service, &self.workload);
        let folder = format!("./{service}-data");
        let delete = suggest!("pontoon delete").followed_by(workload);
        let loss = if self.is_orphan {
            "removing the service would delete"
        } else {
            "a new pod would start without"
        };
        let mut lines = vec![
            format!("{service} has {} only in its running container, and {loss} that data.", self.paths.join(" and ")),
            "To keep it, let the program save and stop writing. Then run on a node, in the project's directory:".to_owned(),
        ];
        if pods.is_empty() {
            lines.push(self.copy_command(workload, &folder));
            lines.push(
                "That copies one replica. Repeat it for each other pod, with another folder."
                    .to_owned(),
            );
        }
        for (position, pod) in pods.iter().enumerate() {
            let own = match position {
                0 => folder.clone(),
                _ => format!("{folder}-{}", position + 1),
            };
            lines.push(self.copy_command(&suggest!("-n {} {}", self.namespace, pod), &own));
        }
        if self.is_orphan {
            lines.push(format!("After that, or to give the data up, run: {delete}"));
        } else {
            let mounts = Vec::from_iter(self.paths.iter().map(|it| format!("{folder}{it}:{it}")));
            lines.push(format!(
                "Then add to the volumes of {service}: {}",
                mounts.join(", ")
            ));
            if pods.len() > 1 {
                lines.push("All replicas will share that folder. If each needs its own data, make one service for each folder.".to_owned());
            }
            lines.push(format!("To give the data up, run: {delete}"));
        }
        self.at.says(lines.join("\n"))
    }

    fn copy_command(&self, source: &Command, folder: &str) -> String {
        // With the last dot, tar follows a VOLUME that is a symbolic link, and keeps the links in it.
        let members = self.paths.iter().map(|it| format!(".{it}/."));
        let exec = suggest!("pontoon exec").followed_by(source);
        format!(
            "  {mkdir} && {pack} | {unpack}",
            mkdir = suggest!("mkdir {}", folder),
            pack = suggest!(exec => "-- tar -cf - -C /").with_values(members),
            unpack = suggest!("sudo tar -xpf - --numeric-owner -C {}", folder),
        )
    }
}

/// A refused conversion has a summary too.
fn has_replicas(claim: &Object<'_>) -> bool {
    let text = claim.metadata.annotations.get(SUMMARY);
    let summary = text.and_then(|it| serde_json::from_str::<Summary>(it).ok());
    summary.is_some_and(|it| !it.replicas.is_empty())
}

impl StoredProject {
    /// From the project's objects in the cluster.
    #[must_use]
    pub fn new(workloads: &[Value], claims: &[Value]) -> Self {
        let mut workloads = Vec::from_iter(workloads);
        workloads.sort_by_cached_key(|it| Metadata::of(it).creation_timestamp);
        let services = workloads
            .into_iter()
            .filter_map(|it| Some((Object::of(it).service()?.to_owned(), StoredService::of(it))));
        let claims = claims.iter().map(Object::of).map(|it| {
            let request = it.spec.resources.requests.get("storage");
            let claim = StoredClaim {
                last_images: crate::image::last::of_claim(&it),
                class: it.spec.storage_class_name.to_owned(),
                request: request.unwrap_or_default().to_owned(),
                is_replicated: has_replicas(&it),
                is_bound: it.status.phase == "Bound",
            };
            (it.metadata.name.to_owned(), claim)
        });
        Self {
            services: services.collect(),
            claims: claims.collect(),
        }
    }

    /// Release 0.3.0 took a project for a guest in its own namespace if `-n` had named that. Any other
    /// form would replace its pods.
    pub(crate) fn has_guests(&self, model: &Model) -> bool {
        let keys =
            BTreeMap::from_iter(model.root.entries("networks").map(|it| (label(it.0), it.0)));
        let is_guest = |it: &StoredService| {
            let mut own = it.networks.iter().filter(|it| *it.1 == model.name);
            let is_shared = |key: &str| {
                let name = label(&format!("{}_{key}", model.docker_name));
                it.networks.contains_key(&name)
            };
            it.avoids_namesakes || own.any(|it| !is_shared(keys.get(it.0).unwrap_or(&it.0)))
        };
        (self.services.values()).any(|it| it.is_of_0_3_or_later && is_guest(it))
    }

    /// The pod template of a service that may have data in its containers, if `next` does not have
    /// that service with the same image. It comes with the words for the workload in a command.
    #[must_use]
    pub fn former_template(&self, name: &str, next: &Manifests) -> Option<(&Value, &Command)> {
        let old = self.services.get(name)?;
        let template = old.old_template.as_ref()?;
        let image = decode::<Pod<'_>>(template).image();
        let differs = next.images.get(name).is_none_or(|it| it.name != image);
        differs.then_some((template, &old.workload))
    }

    /// What an apply of `next` would leave behind in the containers that it replaces or removes.
    /// `former_volumes` has, by service, each VOLUME of an image that the apply stops running.
    #[must_use]
    pub fn container_data(
        &self,
        model: &Model,
        next: &Manifests,
        former_volumes: &BTreeMap<String, BTreeSet<String>>,
    ) -> Vec<ContainerData> {
        let workloads = BTreeMap::from_iter(
            next.objects
                .iter()
                .filter_map(|it| Some((Object::of(&it.0).service()?, it))),
        );
        let services = self.services.iter().filter(|it| it.1.has_data_in_container);
        let found = services.filter_map(|(name, old)| {
            let successor = workloads.get(name.as_str());
            let mut paths = former_volumes.get(name).cloned().unwrap_or_default();
            if let Some(new) = successor.map(|it| StoredService::of(&it.0)) {
                paths.retain(|it| !new.has_mount_over(it));
                paths.extend(new.image_volumes);
            }
            paths.retain(|it| !old.has_mount_over(it));
            (!paths.is_empty()).then(|| ContainerData {
                service: name.clone(),
                paths: Vec::from_iter(paths),
                mounts: old.mount_paths.clone(),
                at: successor.map_or(&model.root.at, |it| &it.1).clone(),
                is_orphan: successor.is_none(),
                namespace: old.namespace.clone(),
                workload: old.workload.clone(),
            })
        });
        found.collect()
    }
}

impl StoredService {
    fn has_mount_over(&self, path: &str) -> bool {
        let mut around = Path::new(path).ancestors().filter_map(Path::to_str);
        around.any(|it| self.mount_paths.contains(it))
    }

    fn of(json: &Value) -> Self {
        let workload = &Object::of(json);
        let (template, volumes) = (
            &workload.spec.template,
            &workload.spec.template.spec.volumes,
        );
        let is_public = |item: &SecretItem| item.mode.is_none_or(|it| it & 0o004 != 0);
        Self {
            workload: workload.named(),
            namespace: workload.metadata.namespace.to_owned(),
            anchor: volumes
                .iter()
                .find(|it| it.name == ANCHOR)
                .map(|it| it.claim().to_owned()),
            has_data_in_container: has_data_in_container(workload),
            old_template: has_data_in_container(workload).then(|| json["spec"]["template"].clone()),
            mount_paths: template
                .mounts()
                .iter()
                .map(|it| it.mount_path.trim_end_matches('/').to_owned())
                .collect(),
            image_volumes: template
                .annotation(IMAGE_VOLUMES)
                .and_then(|it| serde_json::from_str(it).ok())
                .unwrap_or_default(),
            copies: volumes
                .iter()
                .filter_map(|it| it.secret.secret_name.map(str::to_owned))
                .collect(),
            networks: (template.metadata.labels.to_map().into_iter())
                .filter_map(|(key, it)| Some((key.strip_prefix(NETWORK_PREFIX)?.into(), it.into())))
                .collect(),
            avoids_namesakes: (template.spec.affinity.pod_anti_affinity.required.iter()).any(
                |it| {
                    let selected = &it.label_selector.match_labels;
                    it.namespace_selector.is_none() && selected.get(WRITER_LABEL).is_some()
                },
            ),
            is_of_0_3_or_later: template.annotation(IMAGE_VOLUMES).is_some(),
            public_copies: volumes
                .iter()
                .filter(|it| it.secret.items.iter().all(is_public))
                .filter_map(|it| it.secret.secret_name.map(str::to_owned))
                .collect(),
        }
    }
}

/// Whether the next pod would lack what a VOLUME of the workload's image has now.
pub(crate) fn has_data_in_container(workload: &Object<'_>) -> bool {
    workload.spec.template.annotation(IMAGE_VOLUMES).is_none() && !is_at_rest(workload)
}

pub(crate) fn is_at_rest(workload: &Object<'_>) -> bool {
    let mut conditions = workload.status.conditions.iter();
    workload.spec.replicas == Some(0)
        || conditions.any(|it| it.status == "True" && matches!(it.r#type, "Complete" | "Failed"))
}
