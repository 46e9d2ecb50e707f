//! The part of a start that happens in files: who the program runs as, what it sees, its limits.

use oci_spec::runtime::{Capability, LinuxNamespaceType};
use pontoon_images::Image;
use pontoon_runtime::oci::capabilities::{self, CapabilitySet};
use pontoon_runtime::oci::{self, Surroundings, apparmor, mounts};
use pontoon_runtime::runc::account::Account;
use pontoon_runtime::runc::volumes;
use pontoon_runtime::{ContainerSpec, Mount, ProcessScope, RuntimeError};
use pontoon_runtime::{StartOptions, signals, sysctls};
use serde_json::{Value, json};
use std::fs::File;
use std::path::{Path, PathBuf};

use crate::handler::Handler;
use crate::layout::{self, ContainerDirectory};
use crate::logger::LoggerPlan;
use crate::proto::types;
use crate::rootfs::{self, Access};
use crate::runtime::container::{Container, ContainerRecord};
use crate::runtime::sandbox::{self, Sandbox};
use crate::runtime::{Inner, unavailable};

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
    (root, declared): (&[types::Mount], &[PathBuf]),
) -> Result<Prepared, RuntimeError> {
    let directory = &container.directory;
    let failed = |error: std::io::Error| unavailable(directory.path().display(), error);
    layout::make_private_directory(directory.path()).map_err(failed)?;
    let handler = handler(inner, options)?;
    let mut around = surroundings(inner, sandbox, directory, spec, options)?;
    let account;
    (account, around.declared) = inspect(spec, image, (root, declared), directory.path())?;
    let mut whole = spec.clone();
    image.config.complete(&mut whole);
    let mut warnings = leave_out(&mut whole, around.available)?;
    let document = json!(oci::describe(&whole, options, &account, &around)?);
    let name = layout::group_of(&spec.name, spec.attempt);
    let group = inner
        .cgroups
        .create_for_start(sandbox.id.as_str(), &name, &spec.limits)?;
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
        stop_signal: options
            .stop_signal
            .unwrap_or_else(|| stop_signal(image.config.stop_signal.as_deref())),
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

/// Finds who the program runs as, and makes the directories of the image's volumes.
fn inspect(
    spec: &ContainerSpec,
    image: &Image,
    (root, declared): (&[types::Mount], &[PathBuf]),
    place: &Path,
) -> Result<(Account, Vec<PathBuf>), RuntimeError> {
    let refused = |error: std::io::Error| RuntimeError::StartError {
        message: format!("the image's root: {error}"),
    };
    let access = match declared {
        [] => Access::Read,
        _ => Access::Write,
    };
    let visited = rootfs::visit(root, place, access, |root| {
        let opened = File::open(root).map_err(refused)?.into();
        let account = volumes::account(&opened, spec, &image.config.user)?;
        let made = mounts::make_declared(root, declared, &spec.mounts).map_err(refused)?;
        Ok((account, made))
    });
    visited.map_err(refused)?
}

/// Containerd can pass on only the rights that it has itself. Returns a sentence for each other one.
fn leave_out(
    spec: &mut ContainerSpec,
    available: CapabilitySet,
) -> Result<Vec<String>, RuntimeError> {
    let mut warnings = Vec::new();
    let withheld = capabilities::wanted(&spec.privileges)?.without(available);
    if withheld != CapabilitySet::NONE {
        warnings.push(format!(
            "capabilities are left out, because containerd does not have them itself: CAP_{}",
            withheld.names().join(", CAP_")
        ));
    }
    if spec.oom_score_adj < 0 && !available.has(Capability::SysResource) {
        warnings.push(format!(
            "oom_score_adj of {} is left out: containerd may not lower it (CAP_SYS_RESOURCE)",
            std::mem::take(&mut spec.oom_score_adj)
        ));
    }
    Ok(warnings)
}

fn surroundings(
    inner: &Inner,
    sandbox: &Sandbox,
    directory: &ContainerDirectory,
    spec: &ContainerSpec,
    options: &StartOptions,
) -> Result<Surroundings, RuntimeError> {
    let pod = &sandbox.record.spec;
    let available = CapabilitySet::of_process(inner.daemon.peer()).unwrap_or(CapabilitySet::ALL);
    let mut around = Surroundings::new(&pod.hostname, available, directory.path().join("rooms"));
    let pid = match pod.processes {
        ProcessScope::Container => Some(target(inner, options)?.unwrap_or_else(|| directory.pid())),
        ProcessScope::Pod => Some(sandbox.directory.pid()),
        ProcessScope::Node => None,
    };
    let joined = [
        (LinuxNamespaceType::Network, pod.netns.clone()),
        (LinuxNamespaceType::Ipc, ipc(sandbox, options)),
        (LinuxNamespaceType::Uts, Some(sandbox.directory.uts())),
        (LinuxNamespaceType::Pid, pid),
    ];
    around.namespaces = joined.into_iter().filter(|(_, at)| at.is_some()).collect();
    // As Docker does: only version 2 shows a container nothing but its own groups.
    if Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
        around.namespaces.push((LinuxNamespaceType::Cgroup, None));
    }
    if !options.host_ipc {
        around.shared_memory = sandbox.directory.shm();
    }
    around.files = own_files(sandbox, spec);
    let group = Path::new("/").join(&inner.config.cgroup_parent);
    let group = group.join(sandbox.id.as_str());
    around.cgroup = Some(group.join(layout::group_of(&spec.name, spec.attempt)));
    around.apparmor = apparmor::choose(&options.apparmor, spec.privileges.privileged)?;
    Ok(around)
}

fn own_files(sandbox: &Sandbox, spec: &ContainerSpec) -> Vec<Mount> {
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
    own.collect()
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
