//! The agent's part in devices: it tells servers of those of plugins, and gives containers those of
//! plugins and of claims.

mod claims;
mod error;
mod slices;

use crate::cluster::Cluster;
use crate::host::Host;
use crate::ledger::LedgerError;
use crate::limits::RECONNECT_MAX;
pub(crate) use error::DeviceError;
use k8s_openapi::api::core::v1::{Container, Pod};
use pontoon_devices::claims::{Claims, Driver};
use pontoon_devices::{Devices, Request, cdi};
use pontoon_runtime::{ContainerSpec, PodIdentity, Runtime, StartOptions};
use pontoon_types::quantity::Quantity;
use pontoon_volumes::internal::mounts;
use pontoon_wire::internal::node::v1::{DeviceCount, DeviceReport};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use tokio::task::JoinSet;

/// The device plugins and DRA drivers of the node.
pub(crate) struct Plugins {
    host: Arc<Host>,
    cluster: Arc<Cluster>,
    /// Both are `None` on a node without kubelet's directory.
    devices: Option<Arc<Devices>>,
    claims: Option<Claims>,
}

/// A pod that asks for devices.
pub(crate) struct PodDevices<'a> {
    pub(crate) plugins: &'a Plugins,
    pub(crate) pod: &'a PodIdentity,
    pub(crate) runtime: &'a dyn Runtime,
    /// Held while a server is asked for the pod's ResourceClaims.
    pub(crate) reserving: &'a tokio::sync::Mutex<()>,
}

impl Plugins {
    pub(crate) fn open(
        host: Arc<Host>,
        cluster: Arc<Cluster>,
        has_plugins: bool,
    ) -> Result<Arc<Self>, LedgerError> {
        let (mut devices, mut claims) = (None, None);
        if has_plugins {
            let path = host.directory.join("devices.json");
            let opened = Devices::open(path.clone(), host.directory.join("pods")).map(Arc::new);
            devices = Some(opened.map_err(|source| LedgerError::Disk { path, source })?);
            let path = host.directory.join("resource-claims");
            let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
            let opened = boot.and_then(|boot| Claims::open(path.clone(), boot));
            claims = Some(opened.map_err(|source| LedgerError::Disk { path, source })?);
        }
        Ok(Arc::new(Self {
            host,
            cluster,
            devices,
            claims,
        }))
    }

    /// Takes the DRA drivers that register.
    pub(crate) fn dra_drivers(&self) -> tokio::sync::watch::Sender<Vec<Driver>> {
        let drivers = self.claims.as_ref().map(|it| it.drivers.clone());
        drivers.unwrap_or_default()
    }

    pub(crate) fn start(self: &Arc<Self>, kubelet: Option<&Path>, tasks: &mut JoinSet<()>) {
        let (Some(devices), Some(kubelet)) = (self.devices.clone(), kubelet) else {
            return;
        };
        let directory = kubelet.join("device-plugins");
        tasks.spawn(claims::sweep(Arc::clone(self)));
        tasks.spawn(slices::watch(Arc::clone(self)));
        tasks.spawn(advertise(Arc::clone(&self.cluster), Arc::clone(&devices)));
        tasks.spawn(async move {
            let Err(error) = devices.serve(directory.clone()).await;
            tracing::warn!(directory = %directory.display(), %error, "device plugins cannot register; see --kubelet-dir");
        });
    }

    /// Releases the ResourceClaims of a pod whose containers and directory are gone.
    pub(crate) async fn release(&self, uid: &str) -> Result<(), DeviceError> {
        match &self.claims {
            Some(claims) => Box::pin(claims.release(uid))
                .await
                .map_err(DeviceError::Claim),
            None => Ok(()),
        }
    }
}

/// Tells the numbers of devices to each new session, and whenever they change.
async fn advertise(cluster: Arc<Cluster>, devices: Arc<Devices>) {
    let (mut resources, mut line) = (devices.resources(), cluster.line.subscribe());
    let mut told = BTreeMap::new();
    loop {
        let counts: BTreeMap<String, DeviceCount> = resources
            .borrow_and_update()
            .iter()
            .map(|(name, it)| {
                let [capacity, allocatable] =
                    [it.capacity(), it.allocatable()].map(|it| it.try_into().unwrap_or(u32::MAX));
                (
                    name.clone(),
                    DeviceCount {
                        capacity,
                        allocatable,
                    },
                )
            })
            .collect();
        if counts != told {
            let devices = counts.clone();
            let report = cluster.report_devices(DeviceReport { devices });
            let answer = tokio::time::timeout(RECONNECT_MAX, report);
            // After a failure nobody knows what the Node says.
            told.clear();
            match answer.await {
                Ok(Ok(_)) => told.clone_from(&counts),
                failure => tracing::debug!(?failure, "no server has taken the node's devices"),
            }
        }
        tokio::select! {
            _ = resources.changed() => {}
            _ = line.changed() => told.clear(),
            () = tokio::time::sleep(RECONNECT_MAX), if counts != told => {}
        }
    }
}

impl PodDevices<'_> {
    /// Adds a container's devices to what the runtime is asked for. All claims of the pod are
    /// prepared first, also those that no container names.
    pub(crate) async fn give(
        &self,
        pod: &Pod,
        container: &Container,
        spec: &mut ContainerSpec,
        options: &mut StartOptions,
    ) -> Result<(), DeviceError> {
        let (mut names, mut used) = (Vec::new(), Vec::new());
        if pontoon_types::reservations::has_claims(pod) && self.runtime.uses_files() {
            (names, used) = Box::pin(self.prepare_claims(&container.name)).await?;
        }
        names.extend(of_plugins(self.plugins, pod, container, spec).await?);
        if names.is_empty() {
            return Ok(());
        }
        let resolved = tokio::task::spawn_blocking(move || cdi::resolve(&cdi::DIRECTORIES, &names));
        let resolved = resolved.await?;
        if let (Err(_), Some(claims)) = (&resolved, &self.plugins.claims) {
            used.iter()
                .try_for_each(|it| claims.invalidate(it))
                .map_err(DeviceError::Claim)?;
        }
        for edits in resolved.map_err(DeviceError::Unresolved)? {
            let applied = edits.apply(spec, options, self.runtime.capabilities());
            applied.map_err(|why| DeviceError::Edits { why })?;
        }
        mounts::sort(&mut spec.mounts);
        Ok(())
    }
}

/// Adds the variables and mounts of device plugins, under the pod's own. Returns their CDI devices.
async fn of_plugins(
    plugins: &Plugins,
    pod: &Pod,
    container: &Container,
    spec: &mut ContainerSpec,
) -> Result<Vec<String>, DeviceError> {
    let mut names = Vec::new();
    let limits = container
        .resources
        .as_ref()
        .and_then(|it| it.limits.as_ref());
    let (Some(devices), Some(limits)) = (&plugins.devices, limits) else {
        return Ok(names);
    };
    for (resource, amount) in limits {
        if is_claimed(pod, container, resource) {
            continue;
        }
        let count = amount.0.parse::<Quantity>().map_or(0, |it| it.units());
        let Ok(count @ 1..) = usize::try_from(count) else {
            continue;
        };
        let request = Request {
            pod: pod.metadata.uid.as_deref().unwrap_or_default(),
            container: &container.name,
            is_init: is_init(pod, container),
            resource,
            count,
        };
        let grant = Box::pin(devices.allocate(request)).await;
        if let Some(grant) = grant.map_err(|error| DeviceError::Allocate {
            count,
            resource: resource.clone(),
            error,
        })? {
            names.extend(grant.cdi);
            spec.env.splice(..0, grant.env);
            for mount in grant.mounts {
                if spec
                    .mounts
                    .iter()
                    .all(|it| it.container_path != mount.container_path)
                {
                    spec.mounts.push(mount);
                }
            }
            mounts::sort(&mut spec.mounts);
        }
    }
    Ok(names)
}

/// Whether a claim stands for this extended resource (KEP-5004).
fn is_claimed(pod: &Pod, container: &Container, resource: &str) -> bool {
    let extended = pod
        .status
        .iter()
        .flat_map(|it| &it.extended_resource_claim_status);
    let mut mappings = extended.flat_map(|it| &it.request_mappings);
    mappings.any(|it| it.container_name == container.name && it.resource_name == resource)
}

fn is_init(pod: &Pod, container: &Container) -> bool {
    let mut init = pod
        .spec
        .iter()
        .flat_map(|spec| spec.init_containers.iter().flatten());
    container.restart_policy.as_deref() != Some("Always")
        && init.any(|it| it.name == container.name)
}
