//! What Docker is told of a container (Engine API, "Create a container"). Pure.

use pontoon_runtime::cgroup::{quota_micros, shares};
use pontoon_runtime::runc::account::Account;
use pontoon_runtime::runc::volumes::Shown;
use pontoon_runtime::{
    AppArmor, ContainerSpec, Device, ProcessScope, SandboxId, SandboxSpec, StartOptions,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

use crate::daemon::Facts;
use crate::limits::KEPT_LOG_BYTES;
use crate::pause;

/// The label that says which node owns a container.
pub(crate) const OWNER: &str = "pontoon.instance";

/// A pause container is killed for memory after all programs of pods: kubelet's value.
const PAUSE_OOM_SCORE: i32 = -998;

/// Everything that a container is made of.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub instance: &'a str,
    pub pod: &'a SandboxSpec,
    /// The name of the pod's pause container.
    pub pause: &'a str,
    pub spec: &'a ContainerSpec,
    pub options: &'a StartOptions,
    /// Docker's id of the image.
    pub image: &'a str,
    pub program: &'a [String],
    /// `None` leaves the image's user to Docker.
    pub account: Option<Account>,
    pub volumes: Vec<Shown<'a>>,
    pub devices: Vec<Device>,
    /// `unconfined`, or a profile in JSON; `None` is Docker's own profile.
    pub seccomp: Option<String>,
    pub oom_score_adj: i32,
}

/// The pause container of a pod. It has no rights.
/// `holder` is the sandbox of another pod whose network it shares.
pub(crate) fn sandbox(
    instance: &str,
    pod: &SandboxSpec,
    facts: &Facts,
    holder: Option<&SandboxId>,
) -> Value {
    let (network, hostname) = match (holder, &pod.netns) {
        // Docker refuses a host name here, and gives that of the other container.
        (Some(holder), _) => (format!("container:{holder}"), ""),
        (None, Some(_)) => ("none".to_owned(), &*pod.hostname),
        (None, None) => ("host".to_owned(), &*pod.hostname),
    };
    // It still gets a namespace with loopback. The hook is a quarter of a pod's start.
    let has_own_files = pod.hosts.is_some() && pod.resolv_conf.is_some();
    let skips_hook = facts.has_network_hook && network == "none" && has_own_files;
    // A filter takes much of the time of its start. It needs one only where containers see it: one
    // that may trace could make its calls through it.
    let is_hidden = pod.processes != ProcessScope::Pod;
    let unfiltered = is_hidden.then_some("seccomp=unconfined");
    let security: Vec<&str> = unfiltered
        .into_iter()
        .chain(["no-new-privileges"])
        .collect();
    json!({
        "Image": pause::IMAGE,
        "Entrypoint": ["/pause"],
        "User": "65534:65534",
        "Hostname": hostname,
        "NetworkDisabled": skips_hook,
        "Labels": labels(instance, pod, "POD"),
        "HostConfig": {
            "NetworkMode": network,
            "IpcMode": "shareable",
            "Init": false,
            "CapDrop": ["ALL"],
            "ReadonlyRootfs": true,
            "SecurityOpt": security,
            "LogConfig": {"Type": "none"},
            "OomScoreAdj": if facts.may_protect { PAUSE_OOM_SCORE } else { 0 },
        },
    })
}

/// A container that is never started. Docker shows the files of an image only through a container.
pub(crate) fn for_reading(instance: &str, image: &str) -> Value {
    json!({
        "Image": image,
        "Entrypoint": ["/none"],
        "Labels": {OWNER: instance},
        "HostConfig": {"NetworkMode": "none"},
    })
}

pub(crate) fn container(plan: &Plan<'_>) -> Value {
    let spec = plan.spec;
    let env: BTreeMap<_, _> = spec.env.iter().cloned().collect();
    let env = env.iter().map(|(name, value)| format!("{name}={value}"));
    let user = |account: &Account| format!("{}:{}", account.uid, account.gid);
    json!({
        "Image": plan.image,
        // With an entry point, Docker adds no arguments of the image.
        "Entrypoint": plan.program,
        "Env": env.collect::<Vec<_>>(),
        "WorkingDir": spec.working_dir.as_ref().map(|path| path.to_string_lossy()),
        "User": plan.account.as_ref().map(user),
        "Tty": spec.tty,
        "OpenStdin": spec.stdin,
        "StdinOnce": spec.stdin_once,
        // Probes belong to the agent.
        "Healthcheck": {"Test": ["NONE"]},
        "Labels": labels(plan.instance, plan.pod, &spec.name),
        "HostConfig": host(plan),
    })
}

fn host(plan: &Plan<'_>) -> Value {
    let (limits, privileges) = (&plan.spec.limits, &plan.spec.privileges);
    let pause = format!("container:{}", plan.pause);
    let target = plan
        .options
        .target
        .as_ref()
        .map(|id| format!("container:{id}"));
    let processes = match plan.pod.processes {
        ProcessScope::Container => target.as_deref().unwrap_or_default(),
        ProcessScope::Pod => &pause,
        ProcessScope::Node => "host",
    };
    let seccomp = plan.seccomp.iter().map(|text| format!("seccomp={text}"));
    let apparmor = match &plan.options.apparmor {
        AppArmor::Profile(name) => Some(format!("apparmor={name}")),
        AppArmor::Unconfined => Some("apparmor=unconfined".to_owned()),
        // Docker has a default profile of its own.
        _ => None,
    };
    let lasting = privileges
        .no_new_privileges
        .then(|| "no-new-privileges".to_owned());
    let groups = plan.account.iter().flat_map(|account| &account.groups);
    let rule = |d: &Device| format!("{} {}:{} {}", d.kind, d.major, d.minor, d.access);
    // Docker refuses two mounts at one path. The later one counts.
    let mounts: BTreeMap<_, _> = plan
        .volumes
        .iter()
        .filter(|shown| {
            !plan
                .options
                .tmpfs
                .contains_key(&shown.volume.container_path)
        })
        .map(|shown| (&shown.volume.container_path, mount(shown, plan.options)))
        .collect();
    json!({
        "NetworkMode": pause,
        "IpcMode": if plan.options.host_ipc { "host" } else { &pause },
        "PidMode": processes,
        "Init": false,
        "Mounts": mounts.values().collect::<Vec<_>>(),
        "Tmpfs": tmpfs(plan.options),
        "Ulimits": ulimits(plan.options),
        "GroupAdd": groups.map(u32::to_string).collect::<Vec<_>>(),
        "Privileged": privileges.privileged,
        "CapAdd": privileges.added,
        "CapDrop": privileges.dropped,
        "ReadonlyRootfs": privileges.read_only_root,
        "SecurityOpt": seccomp.chain(apparmor).chain(lasting).collect::<Vec<_>>(),
        "DeviceCgroupRules": plan.devices.iter().map(rule).collect::<Vec<_>>(),
        "Memory": limits.memory_limit_bytes,
        "MemorySwap": limits.memory_limit_bytes,
        "CpuShares": shares(limits.cpu_request_millis.unwrap_or(0)),
        "CpuQuota": limits.cpu_limit_millis.map(quota_micros),
        // Docker has no group for the pod as a whole.
        "PidsLimit": limits.pids_limit.or(plan.pod.limits.pids_limit),
        "OomScoreAdj": plan.oom_score_adj,
        // The default driver, json-file, changes bytes that are not UTF-8.
        "LogConfig": {
            "Type": "local",
            "Config": {"max-size": KEPT_LOG_BYTES.to_string(), "max-file": "2", "compress": "false"},
        },
    })
}

/// Docker begins with `noexec,nosuid`, and the last of two opposite options counts.
fn tmpfs(options: &StartOptions) -> BTreeMap<String, String> {
    let all = options.tmpfs.iter();
    all.map(|(at, words)| (at.display().to_string(), format!("exec,suid,{words}")))
        .collect()
}

fn ulimits(options: &StartOptions) -> Vec<Value> {
    let all = options.ulimits.iter().map(|it| {
        let name = it.typ().to_string().replace("RLIMIT_", "").to_lowercase();
        json!({"Name": name, "Soft": it.soft().cast_signed(), "Hard": it.hard().cast_signed()})
    });
    all.collect()
}

fn mount(shown: &Shown<'_>, options: &StartOptions) -> Value {
    let volume = shown.volume;
    let target = volume.container_path.to_string_lossy();
    let propagation = options.propagation.get(&volume.container_path);
    match &shown.overlay {
        None => json!({
            "Type": "bind",
            "Source": volume.host_path.to_string_lossy(),
            "Target": target,
            "ReadOnly": volume.read_only,
            "BindOptions": propagation.map(|way| json!({"Propagation": way.option()})),
        }),
        // An anonymous volume: Docker mounts it, and removes it with the container.
        Some(layers) => json!({
            "Type": "volume",
            "Target": target,
            "VolumeOptions": {"NoCopy": true, "DriverConfig": {
                "Name": "local",
                "Options": {"type": "overlay", "device": "overlay", "o": format!("ro,{layers}")},
            }},
        }),
    }
}

/// Monitoring tools know the labels that kubelet sets.
fn labels(instance: &str, pod: &SandboxSpec, container: &str) -> Value {
    json!({
        OWNER: instance,
        "io.kubernetes.pod.namespace": pod.pod.namespace,
        "io.kubernetes.pod.name": pod.pod.name,
        "io.kubernetes.pod.uid": pod.pod.uid,
        "io.kubernetes.container.name": container,
    })
}
