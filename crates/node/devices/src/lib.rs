//! Device plugins. They register at kubelet's socket and list their devices; containers get them.
//! DRA drivers prepare [`claims`] instead. Both can describe devices by [`cdi`].
//!
//! Invariant: no two pods have one device. A pod's devices are written into its directory before a
//! container gets them, and they are free when the agent has removed that directory.

mod allocation;
pub mod cdi;
pub mod claims;
mod limits;
mod plugin;
mod socket;

#[allow(missing_docs, clippy::all, unused_qualifications, dead_code)]
mod proto {
    tonic::include_proto!("v1beta1");
    pub mod dra {
        tonic::include_proto!("k8s.io.kubelet.pkg.apis.dra.v1");
    }
}

use pontoon_runtime::records;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};

pub use allocation::{AllocateError, Grant, Request};

/// The devices of one node.
#[derive(Debug)]
pub struct Devices {
    /// Has a directory for each pod, named by its uid.
    pods: PathBuf,
    /// Lists the resources that ever had a plugin, so that no container starts without its devices
    /// while that plugin is away.
    record: PathBuf,
    resources: watch::Sender<BTreeMap<String, Resource>>,
}

/// One kind of device, such as `nvidia.com/gpu`.
#[derive(Clone, Debug, Default)]
pub struct Resource {
    /// Whether each device is healthy. None is while the plugin is away.
    health: Arc<BTreeMap<String, bool>>,
    plugin: Option<plugin::Plugin>,
    /// Counts registrations. Only the last one may change this.
    registration: u64,
    /// Held from the choice of devices until it is on the disk.
    turn: Arc<Mutex<()>>,
}

impl Resource {
    /// How many devices there are.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.health.len()
    }

    /// How many of them are healthy.
    #[must_use]
    pub fn allocatable(&self) -> usize {
        self.health.values().filter(|healthy| **healthy).count()
    }
}

impl Devices {
    /// Reads what an earlier agent knew from the file `record`. `pods` has the directories of the
    /// pods. Blocks.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn open(record: PathBuf, pods: PathBuf) -> io::Result<Self> {
        let names: Vec<String> = records::read_record(&record)?.unwrap_or_default();
        let resources = names.into_iter().map(|name| (name, Resource::default()));
        Ok(Self {
            pods,
            record,
            resources: watch::Sender::new(resources.collect()),
        })
    }

    /// The resources by name, and their changes.
    #[must_use]
    pub fn resources(&self) -> watch::Receiver<BTreeMap<String, Resource>> {
        self.resources.subscribe()
    }
}
