//! Which images pods and their templates name, and what running pods got for those names. Pure.

use super::Version;
use crate::error::readable;
use crate::limits::IMAGE_HOLDERS;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, ReplicationController};
use pontoon_api::Resource as _;
use pontoon_state::{Object, View};
use pontoon_wire::internal::unpinned_name;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use pontoon_objects::internal::image_name::{normal, repository};

const RESOURCES: [&str; 8] = [
    Pod::RESOURCE,
    Deployment::RESOURCE,
    StatefulSet::RESOURCE,
    DaemonSet::RESOURCE,
    ReplicaSet::RESOURCE,
    ReplicationController::RESOURCE,
    Job::RESOURCE,
    CronJob::RESOURCE,
];

/// By normal name: the nodes on which a pod has started with it, each with the digest.
#[derive(Default)]
pub(super) struct Uses(BTreeMap<String, BTreeSet<(String, String)>>);

/// A pod, a template, or an object with a template.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Workload {
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    #[serde(alias = "jobTemplate")]
    template: Option<Box<Workload>>,
    node_name: String,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    volumes: Vec<Volume>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    phase: String,
    container_statuses: Vec<Container>,
    init_container_statuses: Vec<Container>,
}

#[derive(Deserialize)]
struct Volume {
    image: Option<Container>,
}

/// Also its status, and the source of an image volume.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Container {
    name: String,
    #[serde(alias = "reference")]
    image: String,
    #[serde(alias = "pullPolicy")]
    image_pull_policy: String,
    #[serde(rename = "imageID")]
    image_id: String,
}

impl Uses {
    pub(super) fn of_cluster(view: &View) -> Arc<Self> {
        view.derived(&RESOURCES, |view, _| {
            let all = RESOURCES
                .into_iter()
                .flat_map(|it| view.of_resource(it).list(None));
            Self::of(all.map(|it| it.object()))
        })
    }

    pub(super) fn of(objects: impl IntoIterator<Item = Arc<Object>>) -> Self {
        let mut uses = Self::default();
        for object in objects {
            // The old ReplicaSets of a Deployment would keep ten more images.
            let is_owned = object.key.is::<ReplicaSet>() && object.controller().is_some();
            if RESOURCES.contains(&&*object.key.resource)
                && !is_owned
                && let Some(workload) = readable(object.select::<Workload>())
            {
                uses.add(&workload);
            }
        }
        uses
    }

    fn add(&mut self, Workload { spec, status }: &Workload) {
        if let Some(template) = &spec.template {
            return self.add(template);
        }
        let has_ended = matches!(&*status.phase, "Succeeded" | "Failed");
        let statuses = (status.container_statuses.iter()).chain(&status.init_container_statuses);
        let digests: BTreeMap<&str, &str> = statuses
            .filter_map(|it| Some((&*it.name, it.image_id.split_once('@')?.1)))
            .collect();
        let volumes = spec.volumes.iter().filter_map(|it| it.image.as_ref());
        let all = spec
            .containers
            .iter()
            .chain(&spec.init_containers)
            .chain(volumes);
        for container in all.filter(|it| it.image_pull_policy != "Always") {
            // The compose file has this name, and needs it when it is applied anew.
            if let Some(first) = unpinned_name(&container.image) {
                self.0.entry(normal(first)).or_default();
            }
            let starts = self.0.entry(normal(&container.image)).or_default();
            let digest = digests.get(&*container.name).filter(|_| !has_ended);
            starts.extend(digest.map(|it| (spec.node_name.clone(), (*it).to_owned())));
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// On how many nodes pods run a version, or will after their restart. `None` if nothing uses it:
    /// also if all its pods got another image on other nodes, such as that of a registry.
    pub(super) fn weight(&self, name: &str, version: &Version) -> Option<usize> {
        let Version {
            digest,
            nodes,
            released,
            ..
        } = version;
        let weights = [name.to_owned(), exact(name, digest)].map(|name| {
            let starts = self.0.get(&name)?;
            let own = starts
                .iter()
                .filter(|it| nodes.contains(&it.0) || it.1 == *digest)
                .count();
            (own > 0 || starts.is_empty() || nodes.len() >= IMAGE_HOLDERS || !released.is_empty())
                .then_some(own)
        });
        weights.into_iter().max()?
    }
}

/// The name by which a pod asks for exactly this digest.
pub(super) fn exact(name: &str, digest: &str) -> String {
    format!("{}@{digest}", repository(name))
}
