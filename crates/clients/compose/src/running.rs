//! What a project's workloads in the cluster mean for its next version.

use crate::node::Result;
use crate::object::{Object, Pod, Volume, annotate};
use crate::render::{WRITES_CLAIM, WRITES_PATH};
use crate::units::{digest, label};
use crate::{Manifests, Model, Target};
use pontoon_types::internal::suggest;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Begins the names of built images. No registry can have this host (RFC 6761).
pub(crate) const BUILT: &str = "compose.invalid/";

/// The built images that workloads run, for [`crate::Target::images`] where nothing is built.
#[must_use]
pub fn built_images(running: &[Value]) -> BTreeMap<String, String> {
    let built = |it: &Object<'_>| {
        let image = it.spec.template.image();
        image
            .starts_with(BUILT)
            .then_some((it.service()?.to_owned(), image.to_owned()))
    };
    Object::by_age(running).iter().filter_map(built).collect()
}

/// On a template: a digest of what must replace the pods and is not in the template, such as Secrets.
pub(crate) const INPUTS: &str = "compose.pontoon/inputs";
/// On a workload that runs a built image: the `image` of the file that it stands for. It begins with
/// [`LOCAL`] if the file does not build that.
pub(crate) const TAG: &str = "compose.pontoon/tag";
pub(crate) const LOCAL: &str = "local:";

/// The repository of the images that a service gets from a Docker.
#[must_use]
pub fn built_repository(model: &Model, service: &str) -> String {
    format!("{BUILT}{}/{service}", model.name)
}

/// The services whose workloads tell which tag they run. Those of release 0.3.0 do not.
#[must_use]
pub fn tagged_services(running: &[Value]) -> BTreeSet<&str> {
    let workloads = running.iter().map(Object::of);
    let tagged = workloads.filter(|it| it.metadata.annotations.get(TAG).is_some());
    tagged.filter_map(|it| it.service()).collect()
}

impl Target {
    /// Notes the built images that workloads run, as far as the files still name their tags.
    #[doc(hidden)]
    pub fn note_built_images(&mut self, model: &Model, running: &[Value]) {
        let services = model.root.entries("services");
        let written = BTreeMap::from_iter(services.map(|it| (label(it.0), it.1.word("image"))));
        self.images = built_images(running);
        for workload in Object::by_age(running) {
            let tag = workload.metadata.annotations.get(TAG);
            let Some((service, tag)) = workload.service().zip(tag) else {
                continue;
            };
            if let Some(image) = tag.strip_prefix(LOCAL) {
                let built = workload.spec.template.image().to_owned();
                self.local_images.insert(image.to_owned(), built);
            }
            if written.get(service).is_some_and(|it| *it != Ok(tag)) {
                self.images.remove(service);
            }
        }
    }
}

/// Where each volume of a workload keeps its data; `None` for one that keeps none.
fn homes<'a>(pod: &Pod<'a>) -> BTreeMap<&'a str, Option<String>> {
    let home =
        |volume: &Volume<'_>| match (volume.host_path.path.unwrap_or_default(), volume.claim()) {
            ("", "") => None,
            _ if volume.host_path.r#type == "Socket" => None,
            ("", claim) => Some(format!("the PVC {claim}")),
            (path, _) => Some(format!("{path} on the node {}", pod.node()?)),
        };
    let writable = pod.mounts().iter().filter(|it| !it.read_only);
    let written = BTreeSet::from_iter(writable.map(|it| it.name));
    let volumes = pod.spec.volumes.iter();
    volumes
        .filter(|it| written.contains(it.name))
        .map(|it| (it.name, home(it)))
        .collect()
}

impl Manifests {
    /// Makes these objects the successors of the project's workloads.
    ///
    /// # Errors
    /// When the same mount would lead to other data, as from another directory or machine.
    pub fn succeed(&mut self, running: &[Value]) -> Result<()> {
        let objects = self.objects.iter().enumerate();
        let workloads: BTreeMap<String, usize> = objects
            .filter_map(|(position, it)| Some((Object::of(&it.0).service()?.to_owned(), position)))
            .collect();
        for old in running.iter().map(Object::of) {
            let Some(&position) = old.service().and_then(|it| workloads.get(it)) else {
                continue;
            };
            let (new, at) = &mut self.objects[position];
            let (kind, name, namespace) = (old.kind, old.metadata.name, old.metadata.namespace);
            let spec = Object::of(new).spec;
            let next = homes(&spec.template);
            for (volume, home) in homes(&old.spec.template) {
                if next.get(volume).is_some_and(|it| *it != home)
                    && let Some(home) = home
                {
                    return Err(at.says(format!(
                        "{name} has its data in {home}, and would start without it. Apply the file from where it was applied before, \
                         or move the data and run: {command}",
                        command = suggest!("pontoon delete -n {} {}/{}", namespace, kind.to_lowercase(), name)
                    )));
                }
            }
            if kind == "Deployment" && spec.strategy.r#type == "RollingUpdate" {
                let_go_first(&old, new);
            }
        }
        Ok(())
    }
}

/// The labels of the places that a workload writes to.
pub(crate) fn writes<'a>(workload: &Object<'a>) -> impl Iterator<Item = &'a str> {
    workload
        .spec
        .template
        .metadata
        .labels
        .keys()
        .filter(|it| it.starts_with(WRITES_CLAIM) || it.starts_with(WRITES_PATH))
}

/// The version that gives up a volume or a node's port does not roll: its pod may wait for the
/// service that takes them over, which waits for the old pod.
fn let_go_first(old: &Object<'_>, new: &mut Value) {
    const RECREATED: &str = "compose.pontoon/recreated";
    let version = digest(&new["spec"]["template"].to_string());
    let (marked, pod) = (
        old.metadata.annotations.get(RECREATED),
        &old.spec.template.spec,
    );
    let mut ports = pod.containers.iter().take(1).flat_map(|it| it.ports.iter());
    let is_holder = writes(old).next().is_some()
        || pod.host_network == Some(true)
        || ports.any(|it| it.host_port.is_some());
    if marked.map_or(is_holder, |it| it == version) {
        new["spec"]["strategy"] = json!({"type": "Recreate"});
        annotate(new, RECREATED, &version);
    }
}
