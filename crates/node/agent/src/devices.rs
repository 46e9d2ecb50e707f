//! The agent's part in devices: it tells servers of those of plugins, and gives containers those of
//! plugins and of claims.

pub(crate) mod claims;
mod slices;

use crate::context::Context;
use crate::driver::Driver;
use crate::ledger::LedgerError;
use crate::limits::RECONNECT_MAX;
use crate::volumes;
use k8s_openapi::api::core::v1::{Container, Pod};
use pontoon_devices::{Devices, Request, cdi};
use pontoon_runtime::{ContainerSpec, StartOptions};
use pontoon_types::quantity::Quantity;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use tokio::task::JoinSet;

pub(crate) fn open(directory: &Path) -> Result<Arc<Devices>, LedgerError> {
    let path = directory.join("devices.json");
    let opened = Devices::open(path.clone(), directory.join("pods"));
    opened
        .map(Arc::new)
        .map_err(|source| LedgerError::Disk { path, source })
}

pub(crate) fn start(context: &Arc<Context>, tasks: &mut JoinSet<()>) {
    let (Some(devices), Some(kubelet)) = (context.devices.clone(), &context.options.kubelet_dir)
    else {
        return;
    };
    let directory = kubelet.join("device-plugins");
    tasks.spawn(claims::sweep(Arc::clone(context)));
    tasks.spawn(slices::watch(Arc::clone(context)));
    tasks.spawn(advertise(Arc::clone(context)));
    tasks.spawn(async move {
        let Err(error) = devices.serve(directory.clone()).await;
        tracing::warn!(directory = %directory.display(), %error, "device plugins cannot register; see --kubelet-dir");
    });
}

/// Tells the numbers of devices to each new session, and whenever they change.
async fn advertise(context: Arc<Context>) {
    let Some(devices) = &context.devices else {
        return;
    };
    let (mut resources, mut line) = (devices.resources(), context.line.subscribe());
    let mut told = BTreeMap::new();
    loop {
        let counts: BTreeMap<String, [usize; 2]> = resources
            .borrow_and_update()
            .iter()
            .map(|(name, it)| (name.clone(), [it.capacity(), it.allocatable()]))
            .collect();
        if counts != told {
            let answer =
                tokio::time::timeout(RECONNECT_MAX, context.tell::<()>("devices", &counts));
            // After a failure nobody knows what the Node says.
            told.clear();
            match answer.await {
                Ok(Ok(())) => told.clone_from(&counts),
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

impl Driver {
    /// Adds a container's devices to what the runtime is asked for. All claims of the pod are
    /// prepared first, also those that no container names.
    pub(crate) async fn give_devices(
        &self,
        pod: &Pod,
        container: &Container,
        spec: &mut ContainerSpec,
        options: &mut StartOptions,
    ) -> Result<(), String> {
        let (mut names, mut used) = (Vec::new(), Vec::new());
        if pontoon_types::reservations::has_claims(pod) && self.view.runtime.uses_files() {
            (names, used) = Box::pin(self.prepare_claims(&container.name)).await?;
        }
        names.extend(of_plugins(&self.context, pod, container, spec).await?);
        if names.is_empty() {
            return Ok(());
        }
        let resolved = tokio::task::spawn_blocking(move || cdi::resolve(&cdi::DIRECTORIES, &names));
        let resolved = resolved.await.map_err(|panicked| panicked.to_string())?;
        if let (Err(_), Some(claims)) = (&resolved, &self.context.claims) {
            used.iter().try_for_each(|it| claims.invalidate(it))?;
        }
        for edits in resolved? {
            let applied = edits.apply(spec, options, self.view.runtime.capabilities());
            applied.map_err(|why| format!("CDI: {why:.500}"))?;
        }
        volumes::sort(&mut spec.mounts);
        Ok(())
    }
}

/// Adds the variables and mounts of device plugins, under the pod's own. Returns their CDI devices.
async fn of_plugins(
    context: &Context,
    pod: &Pod,
    container: &Container,
    spec: &mut ContainerSpec,
) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    let limits = container
        .resources
        .as_ref()
        .and_then(|it| it.limits.as_ref());
    let (Some(devices), Some(limits)) = (&context.devices, limits) else {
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
        if let Some(grant) =
            grant.map_err(|error| format!("it needs {count} of {resource}, and {error}"))?
        {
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
            volumes::sort(&mut spec.mounts);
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
