//! From a model to objects. Each module adds its part to the [`Draft`] of a service.
//!
//! To translate another key, read it in the module of its subject and move it in `keys.rs`.

mod address;
mod anchor;
mod anonymous;
mod binds;
mod bridge;
mod build;
mod claims;
mod container;
mod devices;
mod failover;
mod files;
mod health;
mod host_name;
mod index;
mod keys;
mod names;
mod networks;
mod order;
mod placement;
mod ports;
mod resolver;
mod security;
mod socket;
mod tmpfs;
mod traefik;
mod volume_group;
mod volumes;
mod workload;
mod writers;

use crate::budget::{Budget, MAP_BYTES};
use crate::image::{ImageConfig, ImageUse};
use crate::limits::RENDERED_PER_BYTE;
use crate::named_volumes::NamedVolume;
use crate::node::{Node, Place, Remark, Result};
use crate::object::set_label;
use crate::port_nodes::PortNodes;
use crate::secret_versions::SecretVersions;
use crate::stored::StoredProject;
use crate::{Machine, Model, units::label};
pub use build::Build;
pub use files::have_one_source;
use k8s_openapi::api::core::v1::{Container, PodSpec};
pub(crate) use placement::GROUP_LABEL;
use pontoon_types::internal::memory_of;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
pub(crate) use writers::{WRITER_LABEL, WRITES_BESIDE, WRITES_CLAIM, WRITES_PATH, peer_label};

/// The label with the project's name, on all its objects.
pub const PROJECT_LABEL: &str = "compose.pontoon/project";
pub(crate) const SERVICE_LABEL: &str = "compose.pontoon/service";
/// The server deletes the objects that a part of a set no longer has, also without `--prune`.
pub(crate) const PART_LABEL: &str = "pontoon/set-part";
pub(crate) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// What is known of the cluster. Nodes are named by their label `kubernetes.io/hostname`.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Target {
    /// A namespace in place of the project's own.
    pub namespace: Option<String>,
    /// The node that is the machine with the files.
    pub local_node: Option<String>,
    /// The node of a cluster that has only one.
    pub only_node: Option<String>,
    /// The nodes on the machines of servers.
    #[doc(hidden)]
    pub server_nodes: BTreeSet<String>,
    /// The images that were built, by [`Build::service`].
    pub images: BTreeMap<String, String>,
    /// The claims that the project has already.
    pub claims: BTreeSet<String>,
    /// Without it, pod templates have a plain digest of their Secrets.
    #[doc(hidden)]
    pub secrets: Option<SecretVersions>,
    /// Where services with a port on one address belong.
    #[doc(hidden)]
    pub port_nodes: PortNodes,
    /// Where the project has its data now.
    #[doc(hidden)]
    pub stored: StoredProject,
    /// The image of each service whose image is known, by the service's DNS label.
    #[doc(hidden)]
    pub image_configs: BTreeMap<String, ImageConfig>,
    /// For each `image` that was taken from a Docker without a build, its name on the nodes.
    #[doc(hidden)]
    pub local_images: BTreeMap<String, String>,
    /// The user may not write the project's Namespace, so that is not among the objects.
    #[doc(hidden)]
    pub omits_namespace: bool,
    /// The namespace's Pod Security level forbids paths of nodes.
    #[doc(hidden)]
    pub forbids_host_paths: bool,
    /// An administrator lets the namespace share networks.
    #[doc(hidden)]
    pub shares_networks: bool,
}

/// A project as objects.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Manifests {
    /// Each object, and the line that asks for it.
    pub objects: Vec<(Value, Place)>,
    /// Images to build. Render again with their names in [`Target::images`].
    pub builds: Vec<Build>,
    /// Sentences that say where services answer.
    pub addresses: Vec<String>,
    /// A line that takes port 80 or 443 from the gateway.
    pub gateway_port: Option<Place>,
    /// By the service's DNS label.
    pub(crate) images: BTreeMap<String, ImageUse>,
    /// The line of each published port, by protocol and number.
    pub(crate) ports: BTreeMap<(String, u64), Place>,
    /// By their PVCs, the volumes with a `name` or `external` that the project does not have yet.
    pub(crate) named_volumes: BTreeMap<String, NamedVolume>,
}

struct Renderer<'a> {
    model: &'a Model,
    target: &'a Target,
    machine: &'a dyn Machine,
    namespace: &'a str,
    /// Whether the namespace may have other projects, and other namespaces a project of this name.
    is_guest: bool,
    warnings: &'a mut BTreeSet<Remark>,
    out: Manifests,
    /// Where each object is in `out`, by kind and name.
    positions: BTreeMap<(String, String), usize>,
    budget: Budget,
    index: index::Index<'a>,
    /// The mounts that each drafted service has for a VOLUME.
    image_mounts: BTreeMap<&'a str, Vec<anonymous::ImageVolume>>,
    /// The name that Docker gives the volume of each PVC that is mounted.
    docker_volumes: BTreeMap<String, String>,
    published: ports::Published<'a>,
    /// The services that have a readiness probe.
    probed: BTreeSet<&'a str>,
    /// The workload of each finished service as `KIND/NAME`, and the digest of its pods.
    finished: BTreeMap<&'a str, (String, String)>,
}

/// A service on its way to a workload.
struct Draft<'a> {
    key: &'a str,
    service: &'a Node,
    name: String,
    image: Option<&'a ImageConfig>,
    labels: Value,
    annotations: Value,
    pod: PodSpec,
    container: Container,
    /// Of the container. It has a hook's command as written, also if that is not a list of words.
    lifecycle: BTreeMap<&'static str, Value>,
    /// What is not in the pod, and restarts it when it changes.
    inputs: String,
    /// See [`crate::running::TAG`].
    tag: Option<String>,
    /// The mounts to which it writes lasting data, by their labels.
    writes: BTreeMap<String, &'a Node>,
    claims: BTreeSet<String>,
    holds_node_ports: bool,
    /// Ports that everyone may reach, as in a NetworkPolicy.
    open_ports: Vec<Value>,
}

/// Makes the objects of a project.
///
/// # Errors
/// The first mistake, or the first thing that cannot be done safely.
pub fn render(
    machine: &dyn Machine,
    model: &Model,
    target: &Target,
    warnings: &mut BTreeSet<Remark>,
) -> Result<Manifests> {
    let namespace = target.namespace.as_ref().unwrap_or(&model.name);
    let mut it = Renderer {
        model,
        target,
        machine,
        namespace,
        is_guest: *namespace != model.name || target.stored.has_guests(model),
        warnings,
        out: Manifests::default(),
        positions: BTreeMap::new(),
        image_mounts: BTreeMap::new(),
        docker_volumes: BTreeMap::new(),
        budget: Budget::new(model.input_bytes, RENDERED_PER_BYTE, model.most_bytes),
        index: index::Index::of(&model.root),
        published: BTreeMap::new(),
        probed: BTreeSet::new(),
        finished: BTreeMap::new(),
    };
    it.check_keys(&model.root, "")?;
    if *namespace == model.name && !target.omits_namespace {
        let own = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}});
        it.out.objects.push((own, model.root.at.clone()));
    }
    let mut drafts = Vec::new();
    for (key, service) in it.start_order()? {
        it.budget.pay(&service.at, draft_bytes(service))?;
        let mut draft = it.draft(key, service);
        it.image(&mut draft)?;
        it.container(&mut draft)?;
        it.security(&mut draft)?;
        it.constrain(&mut draft)?;
        it.volumes(&mut draft)?;
        it.devices(&mut draft)?;
        it.grants(&mut draft)?;
        it.image_volumes(&mut draft)?;
        it.ports(&mut draft)?;
        it.networks(&mut draft)?;
        it.find_bridge_in_service(service);
        it.warn_of_optional_dependencies(service)?;
        drafts.push(draft);
    }
    it.names(&drafts)?;
    it.traefik_routes(&drafts)?;
    it.keep_writers_apart(&mut drafts)?;
    address::share_networks(&mut drafts)?;
    it.warn_of_host_networks(&drafts)?;
    it.keep_together(&mut drafts)?;
    it.warn_of_ties(&drafts);
    it.group_volumes(&drafts);
    drafts
        .into_iter()
        .try_for_each(|draft| it.workload(draft))?;
    crate::image::last::record(&mut it.out, target);
    Ok(it.out)
}

impl<'a> Renderer<'a> {
    fn draft(&self, key: &'a str, service: &'a Node) -> Draft<'a> {
        let name = label(key);
        Draft {
            key,
            service,
            image: self.target.image_configs.get(&name),
            labels: self.selector(&name),
            annotations: json!({}),
            pod: PodSpec {
                enable_service_links: Some(false),
                automount_service_account_token: Some(false),
                ..Default::default()
            },
            container: Container {
                name: name.clone(),
                ..Default::default()
            },
            lifecycle: BTreeMap::new(),
            name,
            inputs: String::new(),
            tag: None,
            writes: BTreeMap::new(),
            claims: BTreeSet::new(),
            holds_node_ports: false,
            open_ports: Vec::new(),
        }
    }

    fn selector(&self, name: &str) -> Value {
        json!({PROJECT_LABEL: self.model.name, SERVICE_LABEL: name})
    }

    fn services(&self) -> impl Iterator<Item = (&'a String, &'a Node)> + use<'a> {
        self.model.root.entries("services")
    }

    /// The entry of a top-level section that `user` names.
    fn defined(&self, section: &str, name: &str, user: &Node) -> Result<&'a Node> {
        let found = self.model.root.member(section, name);
        found.ok_or_else(|| {
            user.at.says(format!(
                "{name} is not defined under the top-level key {section}"
            ))
        })
    }

    /// As [`Self::defined`], for a definition that is worked through again for each user.
    fn used(&self, section: &str, name: &str, user: &Node) -> Result<&'a Node> {
        let definition = self.defined(section, name, user)?;
        self.budget.pay_for_copy(&user.at, definition, 0)?;
        Ok(definition)
    }

    fn warn(&mut self, node: &Node, message: impl Into<String>) {
        self.warnings.insert(node.at.says(message));
    }

    /// Adds an object that is deleted as soon as `service` no longer has it.
    fn add_for(
        &mut self,
        service: &str,
        from: &Node,
        kind: &str,
        name: &str,
        mut object: Value,
    ) -> Result<()> {
        set_label(&mut object, PART_LABEL, &label(service));
        self.add(from, kind, name, object)
    }

    /// Adds an object, unless an equal one is there.
    fn add(&mut self, from: &Node, kind: &str, name: &str, mut object: Value) -> Result<()> {
        object["apiVersion"] = json!(match kind {
            "Deployment" | "DaemonSet" => "apps/v1",
            "Job" => "batch/v1",
            "Ingress" | "NetworkPolicy" => "networking.k8s.io/v1",
            _ => "v1",
        });
        object["kind"] = json!(kind);
        let metadata = &mut object["metadata"];
        metadata["name"] = json!(name);
        metadata["namespace"] = json!(self.namespace);
        metadata["labels"][PROJECT_LABEL] = json!(self.model.name);
        self.model.record_spelling(kind, &mut object);
        self.budget.pay(&from.at, memory_of(&object))?;
        let key = (kind.to_owned(), name.to_owned());
        let position = *self.positions.entry(key).or_insert(self.out.objects.len());
        match self.out.objects.get(position) {
            None => self.out.objects.push((object, from.at.clone())),
            Some((known, _)) if *known == object => {}
            Some((_, at)) => {
                return from.refuse(format!(
                    "the {kind} {name} is also made for {}:{}; rename one",
                    at.file, at.line
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
impl Manifests {
    pub(crate) fn find(&self, kind: &str, name: &str) -> Option<&(Value, Place)> {
        self.objects
            .iter()
            .find(|(it, _)| it["kind"] == kind && it["metadata"]["name"] == name)
    }
}

/// An estimate of a service's draft: most entries of its lists and mappings become two small maps.
fn draft_bytes(service: &Node) -> usize {
    let entries = |it: &Node| it.map().map_or(it.as_list().len(), BTreeMap::len);
    let values = service.map().into_iter().flat_map(BTreeMap::values);
    (6 + values.map(entries).sum::<usize>()) * MAP_BYTES
}

/// Adds to a list that may not exist yet.
fn push<T>(list: &mut Option<Vec<T>>, item: T) {
    list.get_or_insert_default().push(item);
}

/// Keeps the first of equal items.
fn deduplicate<T: Serialize>(list: &mut Option<Vec<T>>) {
    if let Some(items) = list {
        let mut seen = BTreeSet::new();
        items.retain(|it| seen.insert(json!(it).to_string()));
    }
}

/// The name of a volume, network, secret or config that exists outside the project.
fn external(key: &str, definition: &Node) -> Result<Option<String>> {
    let old_form = definition.get("external.name");
    if old_form.is_none() && !definition.flag("external")? {
        return Ok(None);
    }
    Ok(Some(label(
        old_form
            .or(definition.get("name"))
            .map_or(Ok(key), Node::text)?,
    )))
}
