//! The OCI description of a container, and what of it this node cannot give.

use oci_spec::runtime::{Capability, LinuxNamespaceType, Mount as OciMount, Process, Spec};
use pontoon_runtime::oci::capabilities::CapabilitySet;
use pontoon_runtime::oci::{self, Surroundings, mounts};
use pontoon_runtime::runc::account::Account;
use pontoon_runtime::runc::volumes::account;
use pontoon_runtime::{Mount, sysctls};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::layout::ContainerDirectory;
use crate::limits::POD_IDS;
use crate::plan::{LaunchPlan, ProcessIdentity, StartFailure, Step};
use crate::{procfs, syscall};

/// The group of terminals, in the options of /dev/pts.
const TTY: (u32, &str) = (5, "gid=5");

/// Describes the container of a plan. The caller joins the namespaces that exist.
pub(super) fn of(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    account: &Account,
    declared: Vec<PathBuf>,
) -> Result<Spec, StartFailure> {
    let mut around = Surroundings::new(&plan.hostname, available(plan), directory.rooms());
    let own = [LinuxNamespaceType::Cgroup].into_iter();
    let own = own.chain(plan.isolation.uts.then_some(LinuxNamespaceType::Uts));
    around.namespaces = own.map(|kind| (kind, None)).collect();
    if let Some(ipc) = &plan.ipc {
        around.shared_memory.clone_from(&ipc.memory);
    }
    around.files = own_files(plan);
    around.declared = declared;
    around.apparmor.clone_from(&plan.apparmor);
    let mut description = oci::describe(&plan.spec, &plan.options, account, &around)?;
    // The agent sets all other kernel parameters.
    let asked = plan
        .options
        .sysctls
        .iter()
        .filter(|(name, _)| sysctls::is_of_own_users(name));
    let asked = asked.map(|(name, value)| (sysctls::dotted(name), value.clone()));
    if let (Some(linux), Some(_)) = (description.linux_mut(), &plan.users) {
        linux.set_sysctl(Some(asked.collect()));
    }
    Ok(description)
}

/// Describes a container whose shim is of a version that wrote no description. It is good for
/// commands, which need no mounts.
pub(super) fn of_running(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    program: &ProcessIdentity,
) -> Result<Spec, StartFailure> {
    let mut plan = plan.clone();
    plan.spec.mounts.clear();
    let root = File::open(format!("/proc/{}/root", program.pid)).step("the container's root")?;
    let user = plan.image.as_ref().map_or("", |image| &image.user);
    let account = account(&root.into(), &plan.spec, user)?;
    of(directory, &plan, &account, Vec::new())
}

/// The capabilities that the container can get.
fn available(plan: &LaunchPlan) -> CapabilitySet {
    if plan.users.is_some() {
        let known = fs::read_to_string("/proc/sys/kernel/cap_last_cap").unwrap_or_default();
        return CapabilitySet::up_to(known.trim().parse().unwrap_or(u32::MAX));
    }
    let own = CapabilitySet::of_process("self").unwrap_or(CapabilitySet::ALL);
    let has_guard = plan.limits_devices || plan.spec.privileges.privileged;
    if has_guard || !procfs::in_first_user_namespace() {
        return own;
    }
    // A device file in the container's /dev would work. All its other mounts are `nodev`.
    own.without(CapabilitySet::of(&[Capability::Mknod]))
}

/// The pod's files in /etc. Where it has none, the node's fit better than an image's.
fn own_files(plan: &LaunchPlan) -> Vec<Mount> {
    let files = [
        (&plan.resolv_conf, "/etc/resolv.conf"),
        (&plan.hosts, "/etc/hosts"),
        (&plan.hostname_file, "/etc/hostname"),
    ];
    let mount = |(own, at): (&Option<PathBuf>, &str)| {
        let host_path = own.clone().unwrap_or_else(|| PathBuf::from(at));
        host_path.is_file().then(|| Mount {
            host_path,
            container_path: PathBuf::from(at),
            read_only: own.is_none() || plan.spec.privileges.read_only_root,
        })
    };
    files.into_iter().filter_map(mount).collect()
}

/// Replaces what the kernel refuses here, most of all to an agent without root. The caller is in the
/// container's user and network namespaces.
pub(super) fn fit_to_node(description: &mut Spec, plan: &LaunchPlan) -> Result<(), StartFailure> {
    let is_root = procfs::in_first_user_namespace();
    let of_node = |path: &str, access| Some(mounts::bind(path, path, access));
    let fit = |mut mount: OciMount| match mount.typ().as_deref() {
        // The kernel shows a file system of a namespace only to the namespace's owner.
        Some("proc") if !is_root && !plan.isolation.pid => of_node("/proc", "rw"),
        Some("sysfs") if !is_root && !syscall::can_mount(c"sysfs") => of_node(
            "/sys",
            if plan.spec.privileges.privileged {
                "rw"
            } else {
                "rro"
            },
        ),
        Some("mqueue") if !syscall::can_mount(c"mqueue") => None,
        Some("devpts") if !procfs::has_id("gid_map", TTY.0) => {
            mount
                .options_mut()
                .as_mut()?
                .retain(|option| option != TTY.1);
            Some(mount)
        }
        _ => Some(mount),
    };
    let all = description.mounts_mut().take().into_iter().flatten();
    description.set_mounts(Some(all.filter_map(fit).collect()));
    let mut process = description.process_mut().iter_mut();
    process.try_for_each(|process| fit_user(process, plan))
}

/// Leaves out the supplementary groups that do not exist here. They are told as a warning.
///
/// # Errors
/// When the user or its primary group does not exist here.
pub(super) fn fit_user(process: &mut Process, plan: &LaunchPlan) -> Result<(), StartFailure> {
    let exists = |map: &str, id: u32| match plan.users {
        Some(_) => id < POD_IDS,
        None => procfs::has_id(map, id),
    };
    let user = process.user_mut();
    let (uid, gid) = (user.uid(), user.gid());
    if !exists("uid_map", uid) || !exists("gid_map", gid) {
        let why = match plan.users {
            Some(_) => format!("a pod with hostUsers: false has only the ids below {POD_IDS}"),
            None => {
                "the agent's user namespace has no such id; run the agent as root, or give its \
                     user subordinate ids"
                    .to_owned()
            }
        };
        return Err(StartFailure::preparation(
            format!("user {uid}, group {gid}"),
            why,
        ));
    }
    let denied = fs::read(Path::new("/proc/self/setgroups")).is_ok_and(|it| it == b"deny\n");
    if let Some(groups) = user.additional_gids_mut() {
        groups.retain(|group| !denied && exists("gid_map", *group));
    }
    Ok(())
}
