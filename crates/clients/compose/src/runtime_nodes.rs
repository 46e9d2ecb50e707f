//! What a service loses on a node with the runtime `docker`.

use crate::Manifests;
use crate::node::Remark;
use crate::object::{Object, PodSpec};
use crate::volume_nodes::unmet;
use pontoon_types::internal::container_options::{DEVICES, KEEP_WRITABLE_LAYER};

/// By the annotation that this runtime does not fully honour.
const LOSSES: [(&str, &str); 2] = [
    (
        KEEP_WRITABLE_LAYER,
        "each restart loses its files outside volumes",
    ),
    (DEVICES, "its chmod or chown of a device changes the node's"),
];

/// The version is that of the node's default runtime.
fn has_docker(node: &Object<'_>) -> bool {
    let version = node.status.node_info.container_runtime_version;
    version.starts_with("docker:")
}

/// Says how a pod can come to run under Docker.
fn cause(pod: &PodSpec<'_>, nodes: &[&Object<'_>]) -> Option<String> {
    if let Some(class) = pod.runtime_class_name {
        return (class == "docker").then(|| "asks for the runtime docker".to_owned());
    }
    let node = nodes
        .iter()
        .find(|it| unmet(pod, &it.metadata.labels).is_none())?;
    let name = node.metadata.name;
    Some(format!(
        "may run on the node {name} with the runtime docker"
    ))
}

impl Manifests {
    /// Warns of each service that such a node could run.
    pub(crate) fn runtime_warnings(&self, cluster: &[Object<'_>]) -> Vec<Remark> {
        let nodes = Vec::from_iter(cluster.iter().filter(|it| has_docker(it)));
        let warnings = self.objects.iter().filter_map(|(workload, at)| {
            let template = Object::of(workload).spec.template;
            let (name, cause) = (template.service()?, cause(&template.spec, &nodes)?);
            let losses = LOSSES.iter().filter(|it| template.annotation(it.0).is_some());
            let losses = Vec::from_iter(losses.map(|it| it.1)).join(", and ");
            (!losses.is_empty()).then(|| {
                at.says(format!(
                    "{name} {cause}, where {losses}; if that matters, set runtime: process, which needs a node with that runtime"
                ))
            })
        });
        warnings.collect()
    }
}
