//! The agent's part in device plugins: it tells servers of the devices, and gives them to containers.

use crate::context::Context;
use crate::ledger::LedgerError;
use crate::limits::RECONNECT_MAX;
use crate::volumes;
use k8s_openapi::api::core::v1::{Container, Pod};
use pontoon_api::quantity::Quantity;
use pontoon_devices::{Devices, Request};
use pontoon_runtime::ContainerSpec;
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

/// Adds a container's devices to what the runtime is asked for. The pod's own variables and mounts
/// stand over those of a plugin.
pub(crate) async fn give(
    context: &Context,
    pod: &Pod,
    container: &Container,
    spec: &mut ContainerSpec,
) -> Result<(), String> {
    let limits = container
        .resources
        .as_ref()
        .and_then(|it| it.limits.as_ref());
    let (Some(devices), Some(limits)) = (&context.devices, limits) else {
        return Ok(());
    };
    for (resource, amount) in limits {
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
    Ok(())
}

fn is_init(pod: &Pod, container: &Container) -> bool {
    let mut init = pod
        .spec
        .iter()
        .flat_map(|spec| spec.init_containers.iter().flatten());
    container.restart_policy.as_deref() != Some("Always")
        && init.any(|it| it.name == container.name)
}
