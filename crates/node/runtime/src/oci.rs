//! The description of a container that an OCI runtime carries out (opencontainers/runtime-spec,
//! `config.md` and `config-linux.md`).
//!
//! `process` gives it to libcontainer and `containerd` gives it to runc, so a container gets the
//! same mounts, rights and filters from both.
//!
//! The defaults of `oci-spec` are those of an example, not empty ones. So every field that has one
//! is set here.

use oci_spec::runtime::{
    BoxBuilder, Linux, LinuxNamespace, LinuxNamespaceType, LinuxResources, Process, Root, Spec,
    User,
};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

pub mod apparmor;
pub mod capabilities;
pub mod devices;
mod edits;
pub mod mounts;
pub mod seccomp;

use crate::runc::account::Account;
use crate::{ContainerSpec, Mount, RuntimeError, StartOptions, TerminalSize};
use capabilities::CapabilitySet;

/// The directory of a container's root, relative to its bundle.
pub const ROOTFS: &str = "rootfs";

/// Where programs are looked for when neither the pod nor the image says: Docker's default.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// What of /proc and /sys tells about the node or changes it: the list that Docker and containerd
/// hide.
const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];

/// What of /proc can be read and not written.
const READ_ONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

/// What a runtime has prepared around a container.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Surroundings {
    /// The pod's host name.
    pub hostname: String,
    /// The capabilities that the runtime can pass on.
    pub available: CapabilitySet,
    /// A directory for the names that read-only volumes lack.
    pub rooms: PathBuf,
    /// Namespaces beside that of mounts. One without a path is made for the container.
    pub namespaces: Vec<(LinuxNamespaceType, Option<PathBuf>)>,
    /// The directory that is shown as /dev/shm.
    pub shared_memory: PathBuf,
    /// The pod's own files, such as /etc/hosts.
    pub files: Vec<Mount>,
    /// The image's volumes, from [`mounts::make_declared`].
    pub declared: Vec<PathBuf>,
    /// The control group from the root of each hierarchy, if the OCI runtime is to join it.
    pub cgroup: Option<PathBuf>,
    /// From [`apparmor::choose`].
    pub apparmor: Option<String>,
}

impl Surroundings {
    /// Those of a container that shares everything with the node but its mounts.
    #[must_use]
    pub fn new(hostname: &str, available: CapabilitySet, rooms: PathBuf) -> Self {
        Self {
            hostname: hostname.to_owned(),
            available,
            rooms,
            namespaces: Vec::new(),
            shared_memory: PathBuf::from("/dev/shm"),
            files: Vec::new(),
            declared: Vec::new(),
            cgroup: None,
            apparmor: None,
        }
    }
}

/// Describes a container. `spec` already has the program, environment and directory of its image.
///
/// # Errors
/// [`RuntimeError::StartError`] for what cannot be, [`RuntimeError::NotPermitted`] when the seccomp
/// profile cannot be read.
pub fn describe(
    spec: &ContainerSpec,
    options: &StartOptions,
    account: &Account,
    around: &Surroundings,
) -> Result<Spec, RuntimeError> {
    let held = capabilities::wanted(&spec.privileges)?.within(around.available);
    let mut root = Root::default();
    root.set_path(PathBuf::from(ROOTFS))
        .set_readonly(Some(spec.privileges.read_only_root));
    let makes_uts = around.namespaces.contains(&(LinuxNamespaceType::Uts, None));
    let mut program = process(spec, account, around, held)?;
    program.set_rlimits((!options.ulimits.is_empty()).then(|| options.ulimits.clone()));
    let mut description = Spec::default();
    description
        .set_version("1.0.2".to_owned())
        .set_root(Some(root))
        .set_hostname(makes_uts.then(|| around.hostname.clone()))
        .set_annotations(None)
        .set_process(Some(program))
        .set_mounts(Some(mounts::all(spec, options, around)?))
        .set_linux(Some(linux(spec, options, around, held)?));
    edits::apply(&mut description, spec, &options.edits, account);
    Ok(description)
}

fn process(
    spec: &ContainerSpec,
    account: &Account,
    around: &Surroundings,
    held: CapabilitySet,
) -> Result<Process, RuntimeError> {
    let refused = |message| Err(RuntimeError::StartError { message });
    let program: Vec<String> = spec.command.iter().chain(&spec.args).cloned().collect();
    if program.is_empty() {
        let image = &spec.image;
        return refused(format!(
            "image {image:?} names no program: set command in the container"
        ));
    }
    let directory = spec.working_dir.as_deref().unwrap_or(Path::new("/"));
    if !directory.is_absolute() {
        return refused(format!(
            "working directory {directory:?} does not begin with /"
        ));
    }
    // The primary group is also a supplementary one. Otherwise a set-group-id program would let the
    // user shed a group to which a file denies access (CVE-2023-25173).
    let groups = std::iter::once(account.gid).chain(account.groups.iter().copied());
    let mut user = User::default();
    user.set_uid(account.uid)
        .set_gid(account.gid)
        .set_additional_gids(Some(groups.collect()))
        .set_umask(Some(0o22));
    let env = environment(&spec.env, &around.hostname, &account.home, spec.tty);
    let mut process = Process::default();
    process
        .set_terminal(Some(spec.tty))
        .set_user(user)
        .set_args(Some(program))
        .set_env(Some(env))
        .set_cwd(directory.to_owned())
        .set_capabilities(Some(held.sets()))
        .set_no_new_privileges(Some(spec.privileges.no_new_privileges))
        .set_apparmor_profile(around.apparmor.clone())
        // Without a value the program keeps that of its supervisor.
        .set_oom_score_adj(Some(spec.oom_score_adj));
    Ok(process)
}

/// A program's environment as `NAME=VALUE`: the few variables that every container has, under those
/// of `env`. Of two entries with one name the later counts.
#[must_use]
pub fn environment(
    env: &[(String, String)],
    hostname: &str,
    home: &str,
    terminal: bool,
) -> Vec<String> {
    let usual = [("PATH", PATH), ("HOSTNAME", hostname), ("HOME", home)];
    let given = env.iter().map(|(name, value)| (&**name, &**value));
    let terminal = terminal.then_some(TERM);
    merge(usual.into_iter().chain(terminal).chain(given))
}

const TERM: (&str, &str) = ("TERM", "xterm");

fn merge<'a>(variables: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let mut places: HashMap<&str, usize> = HashMap::new();
    let mut merged = Vec::new();
    for (name, value) in variables {
        let entry = format!("{name}={value}");
        let place = *places.entry(name).or_insert(merged.len());
        match merged.get_mut(place) {
            Some(earlier) => *earlier = entry,
            None => merged.push(entry),
        }
    }
    merged
}

fn linux(
    spec: &ContainerSpec,
    options: &StartOptions,
    around: &Surroundings,
    held: CapabilitySet,
) -> Result<Linux, RuntimeError> {
    let privileged = spec.privileges.privileged;
    let is_masked = !privileged && !options.unmasked_proc;
    let paths = |list: &[&str]| is_masked.then(|| list.iter().map(|p| (*p).to_owned()).collect());
    let namespaces = [(LinuxNamespaceType::Mount, None)].into_iter();
    let namespaces = namespaces.chain(around.namespaces.iter().cloned());
    let namespaces = namespaces.map(|(kind, path)| {
        let mut namespace = LinuxNamespace::default();
        namespace.set_typ(kind).set_path(path);
        namespace
    });
    let mut resources = LinuxResources::default();
    resources.set_devices(Some(devices::rules(spec)));
    // runc cuts off from volumes the propagation that the root does not have.
    let propagation = options.propagation.values().max();
    let propagation = propagation.map_or("rprivate", |widest| widest.option());
    let mut linux = Linux::default();
    linux
        .set_namespaces(Some(namespaces.collect()))
        .set_cgroups_path(around.cgroup.clone())
        .set_resources(Some(resources))
        .set_devices(privileged.then(devices::of_node))
        .set_rootfs_propagation(Some(propagation.to_owned()))
        .set_masked_paths(paths(&MASKED))
        .set_readonly_paths(paths(&READ_ONLY))
        .set_seccomp(seccomp::load(&spec.privileges, held)?);
    Ok(linux)
}

/// The process of a command beside the program: the container's own process with another command
/// line, and `env` on top of its environment. `marker` is a variable by which the command and its
/// descendants are found.
#[must_use]
pub fn exec_process(
    container: &Process,
    command: &[String],
    env: &[(String, String)],
    terminal: Option<TerminalSize>,
    marker: &str,
) -> Process {
    let own = container.env().iter().flatten();
    let own = own.filter_map(|entry| entry.split_once('='));
    let added = env.iter().map(|(name, value)| (&**name, &**value));
    let variables = terminal.map(|_| TERM).into_iter().chain(own).chain(added);
    let size = terminal.map(|size| {
        let console = BoxBuilder::default().width(size.columns).height(size.rows);
        console.build().expect("a size has no other field")
    });
    let mut process = container.clone();
    process
        .set_args(Some(command.to_vec()))
        .set_env(Some(merge(variables.chain(marker.split_once('=')))))
        .set_terminal(Some(terminal.is_some()))
        .set_console_size(size);
    process
}

#[cfg(test)]
mod tests;
