//! What a project takes of a machine: ports, paths and Docker's volumes, each with its line.

use crate::long_form::port_range;
use crate::node::{Node, Place, Result};
use crate::object::{Object, Pod, Volume};
use crate::{Manifests, Model, units::label};
use pontoon_types::internal::volume_annotations::REPLICA_VOLUMES;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::{net::IpAddr, path::PathBuf};

/// The services of a project, in their start order.
#[derive(Debug)]
pub struct Footprint {
    /// The project's name as Docker spells it.
    pub project: String,
    /// The project's directory.
    pub directory: PathBuf,
    /// The active services.
    pub services: Vec<ServiceFootprint>,
}

/// What one service takes.
#[derive(Debug)]
pub struct ServiceFootprint {
    /// Its name in the file.
    pub key: String,
    /// Its line.
    pub at: Place,
    /// Its `image`, unless it is built.
    pub image: Option<String>,
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// Its `restart`; empty without one.
    pub restart: String,
    /// How many pods it has at once; 1 for a global service.
    pub replicas: u64,
    /// The node to which it is tied.
    pub node: Option<String>,
    /// Whether it has `network_mode: host`.
    pub has_host_network: bool,
    /// Whether the cluster has a workload for it.
    pub is_deployed: bool,
    /// Its ports with a fixed number.
    pub ports: Vec<PublishedPort>,
    /// By their path in the container.
    pub mounts: BTreeMap<String, DataMount>,
}

/// A port of the node.
#[derive(Debug)]
pub struct PublishedPort {
    /// Its line.
    pub at: Place,
    /// `None` means all addresses.
    pub address: Option<IpAddr>,
    /// Its number.
    pub number: u16,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
}

/// A mount of a service.
#[derive(Debug)]
pub struct DataMount {
    /// Its line, or that of the service.
    pub at: Place,
    /// The name that Docker gives this volume, if the file names it.
    pub docker_volume: Option<String>,
    /// Its PVC.
    pub claim: Option<String>,
    /// Whether each further replica has a PVC of its own, whose name ends in its number.
    pub is_per_replica: bool,
    /// The part of the PVC that it shows.
    pub sub_path: String,
    /// The path of the node that it shows.
    pub path: Option<PathBuf>,
    /// The path of the node, if the service may write to it.
    pub written_path: Option<PathBuf>,
    /// Whether the service's workload in the cluster has this path already.
    pub is_deployed: bool,
}

impl Footprint {
    /// `running` has the project's workloads in the cluster.
    ///
    /// # Errors
    /// None that rendering has not given already.
    pub fn of(model: &Model, manifests: &Manifests, running: &[Value]) -> Result<Self> {
        let written = model.root.entries("services");
        let mut written = BTreeMap::from_iter(written.map(|it| (label(it.0), it)));
        let running = running.iter().map(|it| Object::of(it).spec.template);
        let running = BTreeMap::from_iter(running.filter_map(|it| Some((it.service()?, it))));
        let mut services = Vec::new();
        for (workload, _) in &manifests.objects {
            let spec = Object::of(workload).spec;
            let name = spec.template.service().unwrap_or_default();
            let Some((key, node)) = written.remove(name) else {
                continue;
            };
            let (old, image) = (running.get(name), node.word("image")?);
            services.push(ServiceFootprint {
                key: key.clone(),
                at: node.at.clone(),
                image: node.get("build").is_none().then(|| image.to_owned()),
                environment: (node.entries("environment"))
                    .filter_map(|(name, it)| Some((name.clone(), it.scalar()?.to_owned())))
                    .collect(),
                restart: node.word("restart")?.to_owned(),
                replicas: spec.replicas.or(spec.parallelism).unwrap_or(1),
                node: spec.template.node().map(str::to_owned),
                has_host_network: node.word("network_mode")? == "host",
                is_deployed: old.is_some(),
                ports: ports(node)?,
                mounts: mounts(model, node, &spec.template, old)?,
            });
        }
        Ok(Self {
            project: docker_name(model).to_owned(),
            directory: model.directory.clone(),
            services,
        })
    }
}

pub(crate) fn docker_name(model: &Model) -> &str {
    model.docker_name.trim_start_matches(['_', '-'])
}

fn ports(service: &Node) -> Result<Vec<PublishedPort>> {
    let mut ports = Vec::new();
    if matches!(service.word("network_mode")?, "host" | "none") {
        return Ok(ports);
    }
    for node in service.items("ports") {
        let number = port_range(node.word("published")?).map_or(0, |it| *it.start());
        let is_gateways = matches!(number, 80 | 443) && service.get("x-pontoon.host").is_some();
        if number != 0 && !is_gateways {
            let address = node.word("host_ip")?.parse::<IpAddr>().ok();
            ports.push(PublishedPort {
                at: node.at.clone(),
                address: address.filter(|it| !it.is_unspecified()),
                number,
                protocol: node.word("protocol")?.to_lowercase(),
            });
        }
    }
    Ok(ports)
}

fn volumes<'a>(pod: &'a Pod<'a>) -> BTreeMap<&'a str, &'a Volume<'a>> {
    pod.spec.volumes.iter().map(|it| (it.name, it)).collect()
}

fn mounts(
    model: &Model,
    service: &Node,
    pod: &Pod<'_>,
    old: Option<&Pod<'_>>,
) -> Result<BTreeMap<String, DataMount>> {
    let mut lines = BTreeMap::new();
    for node in service.items("volumes") {
        lines.insert(node.word("target")?.trim_end_matches('/'), node);
    }
    let (sources, old) = (volumes(pod), old.map(volumes).unwrap_or_default());
    let listed = pod.annotation(REPLICA_VOLUMES);
    let per_replica = BTreeSet::from_iter(listed.unwrap_or_default().split(','));
    let mut mounts = BTreeMap::new();
    for mount in pod.mounts() {
        let (name, target) = (mount.name, mount.mount_path.trim_end_matches('/'));
        let Some(&source) = sources.get(name) else {
            continue;
        };
        let (line, path) = (lines.get(target).copied(), source.host_path.path);
        let entry = DataMount {
            at: line.unwrap_or(service).at.clone(),
            docker_volume: line.map_or(Ok(None), |it| docker_volume(model, it))?,
            claim: source.persistent_volume_claim.claim_name.map(str::to_owned),
            is_per_replica: per_replica.contains(name),
            sub_path: mount.sub_path.to_owned(),
            path: path.map(PathBuf::from),
            written_path: path.filter(|_| !mount.read_only).map(PathBuf::from),
            is_deployed: old.get(name).is_some_and(|it| it.host_path.path == path),
        };
        mounts.insert(target.to_owned(), entry);
    }
    Ok(mounts)
}

fn docker_volume(model: &Model, mount: &Node) -> Result<Option<String>> {
    let (key, kind) = (mount.word("source")?, mount.word("type")?);
    let Some(volume) = model
        .root
        .member("volumes", key)
        .filter(|_| kind == "volume")
    else {
        return Ok(None);
    };
    docker_volume_name(model, key, volume).map(Some)
}

/// The name that Docker gives a volume of the top-level section.
pub(crate) fn docker_volume_name(model: &Model, key: &str, volume: &Node) -> Result<String> {
    Ok(match volume.get("external.name").or(volume.get("name")) {
        Some(name) => name.text()?.to_owned(),
        None if volume.flag("external")? => key.to_owned(),
        None => format!("{}_{key}", docker_name(model)),
    })
}
