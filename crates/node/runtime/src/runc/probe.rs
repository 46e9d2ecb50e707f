//! What containers of runc are isolated by on this node.

use crate::cgroup::Cgroups;
use crate::oci::apparmor;
use crate::{Capabilities, Capability, Protection, Support};

/// Probes the node. `roots` says what gives containers their root file systems.
pub fn capabilities(cgroups: &Cgroups, roots: &str) -> Capabilities {
    let namespace = "runc gives containers namespaces";
    let always = [
        Capability::NetworkNamespace,
        Capability::MountNamespace,
        Capability::PidNamespace,
        Capability::UtsNamespace,
    ];
    let mut entries: Vec<(Capability, Support)> = always
        .into_iter()
        .map(|capability| (capability, Support::Yes(namespace.to_owned())))
        .collect();
    let others = [
        (Capability::RootFilesystem, roots),
        (Capability::KillDescendants, "the end of the pid namespace"),
        (Capability::RunAsUser, "runc"),
    ];
    entries.extend(others.map(|(capability, means)| (capability, Support::Yes(means.to_owned()))));
    let limits = [
        (Capability::MemoryLimit, "memory", "memory limits"),
        (Capability::CpuLimit, "cpu", "cpu limits"),
        (Capability::PidsLimit, "pids", "limits of processes"),
    ];
    let mut counted = true;
    for (capability, controller, what) in limits {
        let support = match cgroups.probe(controller) {
            None => Support::Yes(format!("the {controller} cgroup")),
            Some(why) => {
                counted &= capability == Capability::PidsLimit;
                Support::No(format!("{what} are not enforced: {why}"))
            }
        };
        entries.push((capability, support));
    }
    let stats = match counted {
        true => Support::Yes("cgroups".to_owned()),
        false => Support::No("usage is not measured: cgroups are missing".to_owned()),
    };
    entries.push((Capability::Stats, stats));
    Capabilities::new(entries).with(Protection::AppArmor, apparmor::support())
}
