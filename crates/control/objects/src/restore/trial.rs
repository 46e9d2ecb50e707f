//! A trial restore: a copy of a cluster that must not act on the world outside it (ADR 28).
//!
//! The record is written before the cluster's first server runs, and never changes. So its readers
//! need not watch it. Code that acts outside the cluster on its own asks [`is_trial`] first.

use crate::json::items;
use crate::references;
use crate::summaries::NodeSummary;
use ipnet::{IpNet, Ipv4Net};
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use pontoon_api::Resource as _;
use pontoon_api::volume::local;
use pontoon_state::records::{self, MEMBERS, Record, Wish};
use pontoon_state::{DecodeError, Object, View};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::net::SocketAddrV4;
use std::sync::Arc;

/// The members of a pod's volume that lead to no storage outside its node. PVCs are judged by their
/// PersistentVolumes.
const ON_NODE: [&str; 10] = [
    "name",
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "hostPath",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// The record that makes a cluster a trial.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Trial {
    /// The id of the cluster that was backed up.
    pub original: String,
    /// The networks outside the trial that its pods may reach.
    pub egress: Vec<Ipv4Net>,
    /// Whether its pods may write to the directories of its machines.
    pub host_paths: bool,
}

/// Why a trial does not start a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// No network policy confines it, and it can announce addresses.
    HostNetwork,
    /// It has a volume that the original may be using.
    SharedStorage,
    /// It can write to a path of its machine, where the original's data may be or be mounted.
    HostPath,
}

impl Record for Trial {
    const RESOURCE: &'static str = "trials.pontoon";
    const KIND: &'static str = "Trial";
}

impl Trial {
    /// The name of the only record.
    pub const NAME: &'static str = "cluster";

    /// The record. One that cannot be read allows no egress.
    #[must_use]
    pub fn of(view: &View) -> Option<Self> {
        let stored = view.find(Self::RESOURCE, "", Self::NAME)?;
        Some(Self::read(stored).unwrap_or_default())
    }
}

/// Whether the cluster is a trial. Allocates nothing.
#[must_use]
pub fn is_trial(view: &View) -> bool {
    view.find(Trial::RESOURCE, "", Trial::NAME).is_some()
}

/// Why a pod must not start. `None` in a cluster that is no trial.
///
/// # Errors
/// The pod cannot be read.
pub fn hold(view: &View, pod: &Object) -> Result<Option<Hold>, DecodeError> {
    let Some(trial) = Trial::of(view) else {
        return Ok(None);
    };
    let value = pod.value()?;
    if value["spec"]["hostNetwork"] == true {
        return Ok(Some(Hold::HostNetwork));
    }
    let is_inline = items(&value["spec"]["volumes"])
        .filter_map(|it| it.as_object())
        .flatten()
        .any(|(name, source)| !source.is_null() && !ON_NODE.contains(&name.as_str()));
    let keys = references::of(pod)?;
    let claimed = Vec::from_iter(
        keys.iter()
            .filter_map(|key| view.get(&references::volume_of(view, key)?)),
    );
    if is_inline || claimed.iter().any(|volume| is_shared(volume)) {
        return Ok(Some(Hold::SharedStorage));
    }
    let are_built_in = claimed.iter().all(|volume| {
        volume
            .decode::<PersistentVolume>()
            .is_ok_and(|it| local::is_local(&it))
    });
    let writes = !are_built_in || writes_host_path(&value["spec"]);
    Ok((writes && !trial.host_paths).then_some(Hold::HostPath))
}

fn writes_host_path(spec: &Value) -> bool {
    let is_host_path = |name: &Value| {
        items(&spec["volumes"]).any(|it| it["name"] == *name && !it["hostPath"].is_null())
    };
    ["initContainers", "containers", "ephemeralContainers"]
        .into_iter()
        .flat_map(|list| items(&spec[list]))
        .flat_map(|container| items(&container["volumeMounts"]))
        .any(|mount| mount["readOnly"] != true && is_host_path(&mount["name"]))
}

/// Whether the data of a PersistentVolume may be outside the cluster's nodes.
#[must_use]
pub fn is_shared(volume: &Object) -> bool {
    !volume.decode::<PersistentVolume>().is_ok_and(|volume| {
        local::is_local(&volume)
            || (volume.spec).is_some_and(|it| it.local.is_some() || it.host_path.is_some())
    })
}

/// All that the pods of a trial may connect to: its pods, nodes and servers, and [`Trial::egress`].
/// `None` in a cluster that is no trial.
#[must_use]
pub fn destinations(view: &View) -> Option<Arc<[Ipv4Net]>> {
    struct Destinations(Arc<[Ipv4Net]>);
    let mut all = Trial::of(view)?.egress;
    let known = view.derived(&[Trial::RESOURCE, Node::RESOURCE, MEMBERS], |view, _| {
        let nodes = view.of::<Node>().list(None);
        for node in nodes.filter_map(|it| it.summary::<NodeSummary>().ok()) {
            all.extend(node.address.map(Ipv4Net::from));
            all.extend(node.pod_ranges.iter().filter_map(|range| match range {
                IpNet::V4(range) => Some(*range),
                IpNet::V6(_) => None,
            }));
        }
        for (_, member) in records::members(view) {
            if member.wish != Wish::Removed
                && let Ok(api) = member.api_address.parse::<SocketAddrV4>()
            {
                all.push(Ipv4Net::from(*api.ip()));
            }
        }
        Destinations(Ipv4Net::aggregate(&all).into())
    });
    Some(known.0.clone())
}
