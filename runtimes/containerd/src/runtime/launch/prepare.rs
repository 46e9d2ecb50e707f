//! The part of a start that happens in files: who the program runs as, what it sees, its limits.

use pontoon_images::Image;
use pontoon_runtime::{ContainerSpec, Mount, ProcessScope, RuntimeError};
use pontoon_runtime::{StartOptions, signals, sysctls};
use serde_json::Value;
use std::path::{Path, PathBuf};

use crate::handler::Handler;
use crate::layout::{self, ContainerDirectory};
use crate::logger::LoggerPlan;
use crate::proto::types;
use crate::rootfs;
use crate::runtime::container::{Container, ContainerRecord};
use crate::runtime::sandbox::{self, Sandbox};
use crate::runtime::{Inner, unavailable};
use crate::spec::capabilities::{Capabilities, CapabilitySet};
use crate::spec::{self, Namespaces, devices, mounts, seccomp};
use pontoon_runtime::runc::account::{Account, Accounts};

/// What the rest of a start needs.
#[derive(Debug)]
pub(super) struct Prepared {
    pub record: ContainerRecord,
    /// What runc is told.
    pub document: Value,
    pub program: String,
    pub handler: Option<Handler>,
}

/// Does it.
///
/// # Errors
/// [`RuntimeError::StartError`] for what cannot be, [`RuntimeError::Unavailable`] when the disk fails.
pub(super) fn prepare(
    inner: &Inner,
    sandbox: &Sandbox,
    container: &Container,
    spec: &ContainerSpec,
    options: &StartOptions,
    image: &Image,
    root: &[types::Mount],
) -> Result<Prepared, RuntimeError> {
    let directory = &container.directory;
    let failed = |error: std::io::Error| unavailable(directory.path().display(), error);
    layout::make_private_directory(directory.path()).map_err(failed)?;
    let handler = handler(inner, options)?;
    let account = account(spec, image, root, directory.path())?;
    let (document, mut warnings) =
        document(inner, sandbox, directory, spec, options, image, &account)?;
    let name = layout::group_of(&spec.name, spec.attempt);
    let group = inner
        .cgroups
        .create(sandbox.id.as_str(), Some(&name), &spec.limits);
    warnings.extend(group.1);
    warnings.extend(sandbox.record.warnings.iter().cloned());
    let pod = &sandbox.record.spec;
    let ipc = ipc(sandbox, options);
    sysctls::apply(&options.sysctls, pod.netns.as_deref(), ipc.as_deref())?;
    let record = ContainerRecord {
        name: spec.name.clone(),
        attempt: spec.attempt,
        image: spec.image.clone(),
        warnings,
        stop_signal: stop_signal(image.config.stop_signal.as_deref()),
        tty: spec.tty,
        stdin: spec.stdin,
        stdin_once: spec.stdin_once,
    };
    let logger = LoggerPlan {
        log_path: spec.log_path.clone(),
        own_processes: pod.processes == ProcessScope::Container && options.target.is_none(),
        namespaces: sandbox::shared(&sandbox.directory, pod),
        until_told: record.is_interactive(),
    };
    layout::write_record(&directory.logger(), &logger).map_err(failed)?;
    layout::write_record(&directory.plan(), &record).map_err(failed)?;
    let program = document["process"]["args"][0].as_str();
    Ok(Prepared {
        program: program.unwrap_or_default().to_owned(),
        record,
        handler,
        document,
    })
}

fn handler(inner: &Inner, options: &StartOptions) -> Result<Option<Handler>, RuntimeError> {
    let Some(name) = &options.handler else {
        return Ok(None);
    };
    let found = inner.handlers.lock().get(name).cloned();
    found.map(Some).ok_or_else(|| RuntimeError::NotFound {
        what: format!("handler {name}"),
    })
}

/// The container's ipc namespace, unless it has the node's.
fn ipc(sandbox: &Sandbox, options: &StartOptions) -> Option<PathBuf> {
    (!options.host_ipc).then(|| sandbox.directory.ipc())
}

/// The pid namespace of the container's target.
fn target(inner: &Inner, options: &StartOptions) -> Result<Option<PathBuf>, RuntimeError> {
    let Some(id) = &options.target else {
        return Ok(None);
    };
    let target = inner.table.container(id)?;
    if target.has_ended() {
        let what = format!("container {id}");
        return Err(RuntimeError::NotRunning { what });
    }
    Ok(Some(target.directory.pid()))
}

/// Who the program runs as.
fn account(
    spec: &ContainerSpec,
    image: &Image,
    root: &[types::Mount],
    place: &Path,
) -> Result<Account, RuntimeError> {
    let refused = |message| RuntimeError::StartError { message };
    let files = ["/etc/passwd", "/etc/group"];
    let read = rootfs::read_files(root, &spec.mounts, place, &files);
    let read = read.map_err(|error| refused(format!("users of the image: {error}")))?;
    let accounts = Accounts {
        users: &read[0],
        groups: &read[1],
    };
    let account = accounts.resolve(spec.run_as.as_ref(), &image.config.user);
    account.map_err(refused)
}

/// What runc is told, and what is left out of what was asked.
fn document(
    inner: &Inner,
    sandbox: &Sandbox,
    directory: &ContainerDirectory,
    spec: &ContainerSpec,
    options: &StartOptions,
    image: &Image,
    account: &Account,
) -> Result<(Value, Vec<String>), RuntimeError> {
    let privileged = spec.privileges.privileged;
    let available = CapabilitySet::of_process(inner.daemon.peer());
    let capabilities = Capabilities::choose(&spec.privileges, available)?;
    let pod = &sandbox.record.spec;
    let shm = match options.host_ipc {
        true => PathBuf::from("/dev/shm"),
        false => sandbox.directory.shm(),
    };
    let mut all = mounts::usual(&shm, privileged);
    let rooms = directory.path().join("rooms");
    all.extend(mounts::arrange(&all_mounts(sandbox, spec), &rooms)?);
    let (mut document, warnings) = spec::write(&spec::Plan {
        spec,
        hostname: &pod.hostname,
        image: &image.config,
        account,
        capabilities: &capabilities,
        namespaces: Namespaces {
            network: pod.netns.clone(),
            ipc: ipc(sandbox, options),
            uts: Some(sandbox.directory.uts()),
            pid: match pod.processes {
                ProcessScope::Container => {
                    Some(target(inner, options)?.unwrap_or_else(|| directory.pid()))
                }
                ProcessScope::Pod => Some(sandbox.directory.pid()),
                ProcessScope::Node => None,
            },
        },
        mounts: all,
        cgroup: &Path::new("/")
            .join(&inner.config.cgroup_parent)
            .join(sandbox.id.as_str())
            .join(layout::group_of(&spec.name, spec.attempt)),
        seccomp: seccomp::load(&spec.privileges.seccomp, capabilities.given)?,
        devices: match privileged {
            true => devices::below(Path::new("/dev")),
            false => Vec::new(),
        },
        granted: spec.devices(),
        // As Docker does: only version 2 shows a container nothing but its own groups.
        own_cgroups: Path::new("/sys/fs/cgroup/cgroup.controllers").exists(),
        may_protect: available.has("SYS_RESOURCE"),
    })?;
    mounts::propagate(&mut document, &options.propagation);
    Ok((document, warnings))
}

/// The pod's own files first, so that a volume at the same path covers them.
fn all_mounts(sandbox: &Sandbox, spec: &ContainerSpec) -> Vec<Mount> {
    let directory = &sandbox.directory;
    let files = [
        (directory.resolv_conf(), "/etc/resolv.conf"),
        (directory.hosts(), "/etc/hosts"),
        (directory.hostname(), "/etc/hostname"),
    ];
    let own = files.into_iter().filter(|(file, _)| file.exists());
    let own = own.map(|(host_path, at)| Mount {
        host_path,
        container_path: PathBuf::from(at),
        read_only: spec.privileges.read_only_root,
    });
    own.chain(spec.mounts.iter().cloned()).collect()
}

/// The number of an image's stop signal: `SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`. TERM where it says
/// nothing that makes sense.
fn stop_signal(name: Option<&str>) -> i32 {
    name.and_then(signals::number).unwrap_or(signals::TERM)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_signals_have_many_names() {
        let cases = [
            (Some("SIGQUIT"), 3),
            (Some("quit"), 3),
            (Some("10"), 10),
            (Some("SIGRTMIN+3"), 37),
            (Some("SIGNONSENSE"), 15),
            (Some("900"), 15),
            (None, 15),
        ];
        for (name, number) in cases {
            assert_eq!(stop_signal(name), number, "{name:?}");
        }
    }
}
