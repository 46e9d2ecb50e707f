//! What a shim needs before it starts: the plan of the container, and its control group.

use pontoon_runtime::internal::KeptLayer;
use pontoon_runtime::{
    ContainerSpec, ResourceLimits, RuntimeError, SandboxSpec, StartOptions, oci, sysctls,
};
use std::io;
use std::sync::Arc;

use super::container::Container;
use super::pids::{self, Pids};
use super::protections::{self, Protections};
use super::sandbox::Sandbox;
use super::{Inner, blocking, unavailable};
use crate::cgroup::Group;
use crate::layout::{self, Durability};
use crate::plan::{CgroupPlan, ImagePlan, Isolation, LaunchPlan, Scratch};

/// Writes the plan of a container.
pub(super) async fn plan(
    inner: &Arc<Inner>,
    sandbox: &Arc<Sandbox>,
    container: &Arc<Container>,
    spec: ContainerSpec,
    options: StartOptions,
) -> Result<(), RuntimeError> {
    let mut spec = spec;
    let mut warnings = Vec::new();
    let image = inner.shelf.complete(&mut spec, &mut warnings).await?;
    let protections = {
        let (inner, directory) = (inner.clone(), sandbox.directory.clone());
        let (spec, options, is_image) = (spec.clone(), options.clone(), image.is_some());
        blocking(move || protections::of(&inner, &directory, &spec, &options, is_image)).await??
    };
    if !options.sysctls.is_empty() {
        let (sandbox, mut wanted) = (sandbox.clone(), options.sysctls.clone());
        let has_ipc = image.is_some() && !options.host_ipc;
        // `shim::container` sets these.
        wanted.retain(|(name, _)| protections.users.is_none() || !sysctls::is_of_own_users(name));
        blocking(move || tune(&sandbox, &wanted, has_ipc)).await??;
    }
    let asked = Asked {
        pids: pids::of(
            inner,
            sandbox,
            image.is_some(),
            options.target.as_ref(),
            &mut warnings,
        )
        .await?,
        options,
        spec,
        image,
        protections,
        warnings,
    };
    let written = {
        let (inner, sandbox, container) = (inner.clone(), sandbox.clone(), container.clone());
        blocking(move || {
            let (id, limits) = (sandbox.id.as_str(), &asked.spec.limits);
            let cgroups = inner.cgroups.as_ref();
            let group = cgroups.map(|it| it.create_for_start(id, &container.group, limits));
            prepare(&inner, &sandbox, &container, group.transpose()?, asked)
                .map_err(|error| unavailable(container.directory.path().display(), error))
        })
    };
    written.await?
}

/// Sets kernel parameters. Blocks.
fn tune(sandbox: &Sandbox, wanted: &[(String, String)], has_ipc: bool) -> Result<(), RuntimeError> {
    let ipc = has_ipc.then(|| sandbox.ipc()).transpose();
    let ipc = ipc.map_err(|error| unavailable("ipc namespace", error))?;
    let ipc = ipc.as_ref().map(|ipc| &*ipc.namespace);
    sysctls::apply(wanted, sandbox.record.spec.netns.as_deref(), ipc)
}

/// What a container needs, once its image is known.
struct Asked {
    spec: ContainerSpec,
    image: Option<ImagePlan>,
    pids: Pids,
    protections: Protections,
    options: StartOptions,
    warnings: Vec<String>,
}

/// Writes the plan. The group comes with the limits that it does not enforce.
fn prepare(
    inner: &Inner,
    sandbox: &Sandbox,
    container: &Container,
    group: Option<(Group, Vec<String>)>,
    mut asked: Asked,
) -> io::Result<()> {
    let kept_layer = kept_layer(&mut asked)?;
    let Asked {
        spec,
        image,
        pids,
        protections,
        options,
        warnings: found,
    } = asked;
    let directory = &container.directory;
    layout::make_private_directory(directory.path())?;
    let mut limits_devices = false;
    let (cgroups, mut warnings) = match group {
        Some((group, warnings)) => {
            // Without this guard, the shim withholds every means to have a device.
            limits_devices = image.is_some()
                && !spec.privileges.privileged
                && group.limit_devices(&oci::devices::rules(&spec)).is_ok();
            (group.plan(), warnings)
        }
        None => (
            CgroupPlan {
                procs: Vec::new(),
                oom: None,
            },
            unenforced(&spec.limits),
        ),
    };
    warnings.extend(sandbox.record.warnings.iter().cloned());
    warnings.extend(found);
    let pod = &sandbox.record.spec;
    let isolation = Isolation {
        pid: pids.own_namespace,
        ..inner.isolation
    };
    if !isolation.mount {
        warnings.extend(unshown(&spec, pod));
    }
    let given = |contents: &Option<String>, path| contents.is_some().then_some(path);
    let has_ipc = image.is_some() && !options.host_ipc;
    let ipc = has_ipc.then(|| sandbox.ipc()).transpose()?;
    let plan = LaunchPlan {
        hostname: pod.hostname.clone(),
        netns: pod.netns.clone(),
        resolv_conf: given(&pod.resolv_conf, sandbox.directory.resolv_conf()),
        hosts: given(&pod.hosts, sandbox.directory.hosts()),
        // A sandbox of an earlier version has none.
        hostname_file: Some(sandbox.directory.hostname()).filter(|file| file.exists()),
        cgroups,
        isolation,
        first_process: pids.first,
        ipc,
        options,
        users: protections.users,
        kept_layer,
        apparmor: protections.apparmor,
        seccomp: protections.seccomp,
        limits_devices,
        image,
        warnings,
        spec,
    };
    layout::write_record(&directory.plan(), &plan, Durability::UntilReboot)
}

/// The writable layer of earlier attempts, if the container asks for it and can have it.
fn kept_layer(asked: &mut Asked) -> io::Result<Option<KeptLayer>> {
    let (Some(directory), Some(image)) = (&asked.options.kept_layer, &asked.image) else {
        return Ok(None);
    };
    let why = if asked.protections.users.is_some() {
        "the ids of a pod with hostUsers: false can change"
    } else if image.scratch != Scratch::Memory
        && let Some(layer) = KeptLayer::open(directory, &image.target)?
    {
        return Ok(Some(layer));
    } else {
        "overlayfs cannot use the data directory"
    };
    asked
        .warnings
        .extend(KeptLayer::warning(asked.spec.attempt, why));
    Ok(None)
}

/// The words for volumes and files that need a mount namespace.
fn unshown(spec: &ContainerSpec, pod: &SandboxSpec) -> Vec<String> {
    let why = "the agent may not make mount namespaces";
    let elsewhere = spec
        .mounts
        .iter()
        .filter(|mount| mount.host_path != mount.container_path);
    let mut words: Vec<String> = elsewhere
        .map(|mount| {
            let (path, at) = (mount.container_path.display(), mount.host_path.display());
            format!("volume at {path} is not shown there: {why}; it lies at {at}")
        })
        .collect();
    if spec.mounts.iter().any(|mount| mount.read_only) {
        words.push(format!("read-only volumes can be written: {why}"));
    }
    if pod.resolv_conf.is_some() || pod.hosts.is_some() {
        words.push(format!(
            "the node's own /etc/resolv.conf and /etc/hosts are used: {why}"
        ));
    }
    words
}

/// The words for limits where there are no control groups at all.
fn unenforced(limits: &ResourceLimits) -> Vec<String> {
    let asked = [
        (limits.memory_limit_bytes, "memory limit"),
        (limits.cpu_limit_millis, "cpu limit"),
        (limits.cpu_request_millis, "cpu request"),
        (limits.pids_limit, "limit of processes"),
    ];
    let asked = asked.into_iter().filter(|(limit, _)| limit.is_some());
    asked
        .map(|(_, what)| format!("{what} is not enforced: the agent may not make cgroups"))
        .collect()
}
