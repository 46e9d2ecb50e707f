//! The OCI runtime specification of a container: what runc is told (opencontainers/runtime-spec,
//! `config.md` and `config-linux.md`).
//!
//! [`write`] is pure. All that depends on the node is collected before and passed in.

use pontoon_runtime::{ContainerSpec, RuntimeError};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) mod capabilities;
pub(crate) mod devices;
pub(crate) mod mounts;
pub(crate) mod seccomp;

use capabilities::Capabilities;
use devices::Device;
use pontoon_images::ImageConfig;
use pontoon_runtime::runc::account::Account;

/// Where programs are looked for when neither the pod nor the image says: Docker's default.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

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

/// The namespaces that a container joins; `None` gives the node's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Namespaces {
    pub network: Option<PathBuf>,
    pub ipc: Option<PathBuf>,
    pub uts: Option<PathBuf>,
    pub pid: Option<PathBuf>,
}

/// Everything that a specification is made of.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub spec: &'a ContainerSpec,
    pub hostname: &'a str,
    pub image: &'a ImageConfig,
    pub account: &'a Account,
    pub capabilities: &'a Capabilities,
    pub namespaces: Namespaces,
    /// In the order in which they are mounted.
    pub mounts: Vec<Value>,
    /// The control group, from the root of each hierarchy.
    pub cgroup: &'a Path,
    pub seccomp: Option<Value>,
    /// The node's devices, for a privileged container.
    pub devices: Vec<Device>,
    /// The devices that its volumes give it.
    pub granted: Vec<pontoon_runtime::Device>,
    /// Whether it gets a view of control groups in which its own is the root.
    pub own_cgroups: bool,
    /// Whether a value of `oom_score_adj` below 0 is permitted.
    pub may_protect: bool,
}

/// The program with its arguments.
///
/// # Errors
/// [`RuntimeError::StartError`] when neither the pod nor the image names one.
fn program(plan: &Plan<'_>) -> Result<Vec<String>, RuntimeError> {
    let program = plan.image.program(&plan.spec.command, &plan.spec.args);
    if program.is_empty() {
        let message = format!(
            "image {:?} names no program: set command in the container",
            plan.spec.image
        );
        return Err(RuntimeError::StartError { message });
    }
    Ok(program)
}

/// The image's environment under the pod's. Of two entries with one name the later counts.
fn environment(plan: &Plan<'_>) -> Vec<String> {
    let mut defaults = vec![
        ("PATH".to_owned(), PATH.to_owned()),
        ("HOSTNAME".to_owned(), plan.hostname.to_owned()),
        ("HOME".to_owned(), plan.account.home.clone()),
    ];
    if plan.spec.tty {
        defaults.push(("TERM".to_owned(), "xterm".to_owned()));
    }
    let all = defaults.iter().chain(&plan.image.env).chain(&plan.spec.env);
    let mut order: Vec<&str> = Vec::new();
    let mut values: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, value) in all {
        if values.insert(name, value).is_none() {
            order.push(name);
        }
    }
    order
        .into_iter()
        .map(|name| format!("{name}={}", values[name]))
        .collect()
}

/// Makes the specification, and tells what was asked and is left out.
///
/// # Errors
/// [`RuntimeError::StartError`] for what cannot be.
pub(crate) fn write(plan: &Plan<'_>) -> Result<(Value, Vec<String>), RuntimeError> {
    let (spec, privileges) = (plan.spec, &plan.spec.privileges);
    let mut warnings = plan.capabilities.warnings();
    let mut oom_score = spec.oom_score_adj;
    if oom_score < 0 && !plan.may_protect {
        warnings.push(format!(
            "oom_score_adj of {oom_score} is left out: containerd may not lower it (CAP_SYS_RESOURCE)"
        ));
        oom_score = 0;
    }
    let directory = spec
        .working_dir
        .as_ref()
        .or(plan.image.working_dir.as_ref());
    let directory = directory.map_or(Path::new("/"), PathBuf::as_path);
    if !directory.is_absolute() {
        let message = format!("working directory {directory:?} does not begin with /");
        return Err(RuntimeError::StartError { message });
    }
    let process = json!({
        "terminal": spec.tty,
        "user": {
            "uid": plan.account.uid,
            "gid": plan.account.gid,
            "additionalGids": plan.account.groups,
            "umask": 0o22,
        },
        "args": program(plan)?,
        "env": environment(plan),
        "cwd": directory,
        "capabilities": plan.capabilities.sets(),
        "noNewPrivileges": privileges.no_new_privileges,
        // Without a value the program keeps the one of containerd's shim.
        "oomScoreAdj": oom_score,
    });
    let document = json!({
        "ociVersion": "1.0.2",
        "process": process,
        "root": { "path": "rootfs", "readonly": privileges.read_only_root },
        "mounts": plan.mounts,
        "linux": linux(plan),
    });
    Ok((document, warnings))
}

fn linux(plan: &Plan<'_>) -> Value {
    let privileged = plan.spec.privileges.privileged;
    // runc itself permits what every container needs, such as /dev/null.
    let mut rules = vec![json!({ "allow": privileged, "access": "rwm" })];
    rules.extend(plan.granted.iter().filter(|_| !privileged).map(|device| {
        json!({
            "allow": true, "type": device.kind, "access": device.access,
            "major": device.major, "minor": device.minor,
        })
    }));
    let mut linux = json!({
        "namespaces": namespaces(&plan.namespaces, plan.own_cgroups),
        "cgroupsPath": plan.cgroup,
        "resources": { "devices": rules },
        "rootfsPropagation": "rprivate",
    });
    if privileged {
        linux["devices"] = plan.devices.iter().map(Device::document).collect();
    } else {
        linux["maskedPaths"] = json!(MASKED);
        linux["readonlyPaths"] = json!(READ_ONLY);
    }
    if let Some(seccomp) = plan.seccomp.as_ref().filter(|_| !privileged) {
        linux["seccomp"] = seccomp.clone();
    }
    linux
}

fn namespaces(joined: &Namespaces, own_cgroups: bool) -> Vec<Value> {
    let shared = [
        ("network", &joined.network),
        ("ipc", &joined.ipc),
        ("uts", &joined.uts),
        ("pid", &joined.pid),
    ];
    let shared = shared
        .into_iter()
        .filter_map(|(kind, path)| Some(json!({ "type": kind, "path": path.as_ref()? })));
    let cgroup = own_cgroups.then(|| json!({ "type": "cgroup" }));
    std::iter::once(json!({ "type": "mount" }))
        .chain(cgroup)
        .chain(shared)
        .collect()
}

/// The process of a command beside the program: it is the container's own process with another
/// command line. `marker` is a variable by which it and its descendants are found.
pub(crate) fn exec_process(
    container: &Value,
    command: &[String],
    env: &[(String, String)],
    terminal: Option<(u16, u16)>,
    marker: &str,
) -> Value {
    let mut process = container["process"].clone();
    process["args"] = json!(command);
    process["terminal"] = json!(terminal.is_some());
    if let Some((columns, rows)) = terminal {
        process["consoleSize"] = json!({ "width": columns, "height": rows });
    }
    let mut variables: Vec<String> = process["env"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.as_str().map(str::to_owned))
        .filter(|entry| {
            let name = entry.split('=').next().unwrap_or_default();
            !env.iter().any(|(other, _)| other == name)
        })
        .collect();
    if terminal.is_some() && !variables.iter().any(|entry| entry.starts_with("TERM=")) {
        variables.push("TERM=xterm".to_owned());
    }
    variables.extend(env.iter().map(|(name, value)| format!("{name}={value}")));
    variables.push(marker.to_owned());
    process["env"] = json!(variables);
    process
}

#[cfg(test)]
mod tests;
