//! Which images pods and their templates name, and what running pods got for those names. Pure.

use super::Version;
use crate::error::readable;
use crate::limits::IMAGE_HOLDERS;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, ReplicationController};
use pontoon_api::Resource as _;
use pontoon_state::{Object, View};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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

/// A name without its tag and digest.
pub(super) fn repository(name: &str) -> &str {
    let named = name.split_once('@').map_or(name, |it| it.0);
    let tagged = named.rsplit_once(':').filter(|it| !it.1.contains('/'));
    tagged.map_or(named, |it| it.0)
}

/// The name by which a pod asks for exactly this digest.
pub(super) fn exact(name: &str, digest: &str) -> String {
    format!("{}@{digest}", repository(name))
}

/// The form in which runtimes list a name: `redis` is `docker.io/library/redis:latest`.
pub(super) fn normal(name: &str) -> String {
    let place = repository(name);
    let version = match &name[name.find('@').unwrap_or(place.len())..] {
        "" => ":latest",
        version => version,
    };
    let is_host =
        |it: &str| it == "localhost" || it.contains(['.', ':']) || it.contains(char::is_uppercase);
    let (host, path) = match place.split_once('/') {
        Some(("index.docker.io", path)) => ("docker.io", path),
        Some((host, path)) if is_host(host) => (host, path),
        _ => ("docker.io", place),
    };
    match host == "docker.io" && !path.contains('/') {
        true => format!("{host}/library/{path}{version}"),
        false => format!("{host}/{path}{version}"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_have_the_normal_form_of_docker() {
        for (name, normal) in [
            ("shop", "docker.io/library/shop:latest"),
            ("index.docker.io/shop:1", "docker.io/library/shop:1"),
            ("team/shop:1@sha256:a", "docker.io/team/shop@sha256:a"),
            ("localhost/shop:1", "localhost/shop:1"),
            ("host:5000/shop", "host:5000/shop:latest"),
        ] {
            assert_eq!(super::normal(name), normal);
        }
    }
}
