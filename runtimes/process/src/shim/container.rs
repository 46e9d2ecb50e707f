//! A container of an image, and commands in it (docs/adr/0025).
//!
//! A child of the shim joins the layers, writes the OCI description, and enters what exists already:
//! control groups and the pod's namespaces. Its sibling runs libcontainer's init, which carries out
//! the description and ends in the program. Only the sibling is in the container's pid namespace.
//!
//! Invariant: neither can be traced or looked into by the container, unless that has
//! `CAP_SYS_PTRACE` (CVE-2016-9962).

use nix::mount::MsFlags;
use nix::sched::{CloneFlags, unshare};
use oci_spec::runtime::{Process, Spec};
use pontoon_runtime::Stage;
use pontoon_runtime::internal::ExecOverrides;
use pontoon_runtime::oci::mounts::{OF_KERNEL, make_declared};
use pontoon_runtime::oci::{self, ROOTFS};
use pontoon_runtime::runc::volumes::account;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

mod description;
mod groups;
mod library;
mod root;
mod volumes;

pub(super) use root::join_layers;

use super::child::Link;
use super::host::Command;
use super::{execute, hooks, mounts, namespaces};
use crate::layout::{self, ContainerDirectory, Durability};
use crate::plan::{FirstProcess, ImagePlan, LaunchPlan, ProcessIdentity, StartFailure, Step};
use crate::syscall;
use library::Init;

/// Starts the container's program, in a child of the shim.
pub(super) fn start(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    image: &ImagePlan,
    link: &Link,
) -> Result<(), StartFailure> {
    begin(plan)?;
    let shared = mounts::shared(plan)?;
    mounts::part().step("mount namespace")?;
    let mut description = describe(directory, plan, image)?;
    join_pod(plan)?;
    let users = namespaces::open_users(plan.users.as_ref())?;
    let volumes = volumes::take(&mut description, plan, users.as_ref(), shared)?;
    execute::own_streams(plan.on_node(process_of(&description)?.user().uid()));
    let mut init = Init::new(&directory.path().join("notify"))?;
    let mut root = directory.root().join(ROOTFS);
    if let Some(users) = &users {
        root = expose(&root).step("the image's root")?;
        namespaces::become_root_of(users).step("user namespace")?;
        unshare(CloneFlags::CLONE_NEWNS).step("mount namespace")?;
    }
    description::fit_to_node(&mut description, plan)?;
    if plan.isolation.pid && plan.first_process == FirstProcess::Program {
        unshare(CloneFlags::CLONE_NEWPID).step("pid namespace")?;
    }
    if matches!(plan.first_process, FirstProcess::Pod(_)) {
        link.send_mounts()?;
    }
    link.sibling(|| init.create(&description, &root, link))?;
    init.before_pivot(|| {
        volumes::attach(&root, volumes, plan, process_of(&description)?)?;
        if plan.options.edits.hooks.is_empty() {
            return Ok(());
        }
        let pid = link.pause()?;
        // Hooks rely on runc's working directory.
        std::env::set_current_dir(&root).step("the image's root")?;
        hooks::run(directory, plan, Stage::CreateContainer, pid).step("createContainer hook")
    })
}

/// Starts a command beside the container's program, in a child of the caller.
pub(super) fn exec(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    (program, joined): (&ProcessIdentity, Vec<File>),
    (command, overrides, marker): (Command, &ExecOverrides, &str),
    has_reaper: bool,
    link: &Link,
) -> Result<(), StartFailure> {
    let mut description = match layout::read_record(&directory.description()).step("config.json")? {
        Some(description) => description,
        None => description::of_running(directory, plan, program)?,
    };
    let own = overrides.applied_to(process_of(&description)?);
    let mut process =
        oci::exec_process(&own, &command.args, &command.env, command.terminal, marker);
    begin(plan)?;
    execute::own_streams(plan.on_node(process.user().uid()));
    description::fit_user(&mut process, plan)?;
    description.set_process(Some(process));
    let notify = format!("notify-{}", std::process::id());
    let mut init = Init::new(&directory.path().join(notify))?;
    let users = namespaces::open_users(plan.users.as_ref())?;
    namespaces::join(joined)?;
    if let Some(users) = &users {
        namespaces::become_root_of(users).step("user namespace")?;
    }
    link.sibling(|| init.enter(&description, has_reaper, link))
}

fn begin(plan: &LaunchPlan) -> Result<(), StartFailure> {
    execute::join_container(plan)?;
    nix::sys::prctl::set_dumpable(false).step("dumpable")?;
    syscall::leave_keyring().step("session keyring")
}

fn process_of(description: &Spec) -> Result<&Process, StartFailure> {
    let process = description.process().as_ref();
    process.ok_or_else(|| StartFailure::preparation("config.json", "it has no process"))
}

/// Joins the layers, and writes the description. The bundle becomes the working directory.
fn describe(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    image: &ImagePlan,
) -> Result<Spec, StartFailure> {
    let mut flags = MsFlags::empty();
    let has_guard = plan.limits_devices || plan.spec.privileges.privileged;
    flags.set(MsFlags::MS_NODEV, !has_guard);
    let layers = (&image.layers[..], image.scratch, plan.kept_layer.as_ref());
    join_layers(&directory.root(), layers, plan.users.as_ref(), flags).step("the image's root")?;
    let root = Path::new(ROOTFS);
    for name in OF_KERNEL {
        // libcontainer makes the links of /dev by paths of the node. A link in the place of /proc
        // would lead the masks astray (CVE-2023-28642).
        if fs::symlink_metadata(root.join(&name[1..])).is_ok_and(|found| !found.is_dir()) {
            let what = format!("{name} of the image");
            return Err(StartFailure::preparation(what, "it must be a directory"));
        }
    }
    let opened = File::open(root).step("the image's root")?;
    let account = account(&opened.into(), &plan.spec, &image.user)?;
    let declared = make_declared(root, &image.volumes, &plan.spec.mounts).step("VOLUME")?;
    if let Some(users) = &plan.users {
        hand_over(&declared, users.first).step("VOLUME")?;
    }
    let mut description = description::of(directory, plan, &account, declared)?;
    if let Some(root) = description.root_mut() {
        // Hooks look for it from the directory of config.json.
        root.set_path(directory.root().join(ROOTFS));
    }
    layout::write_record(
        &directory.description(),
        &description,
        Durability::UntilReboot,
    )
    .step("config.json")?;
    Ok(description)
}

/// Gives the directories that the node's root has made in the container to the container's root.
fn hand_over(made: &[PathBuf], root_user: u32) -> std::io::Result<()> {
    for path in made.iter().flat_map(|path| path.ancestors()) {
        let path = Path::new(ROOTFS).join(path.strip_prefix("/").unwrap_or(path));
        if fs::symlink_metadata(&path)?.uid() == 0 {
            lchown(path, Some(root_user), Some(root_user))?;
        }
    }
    Ok(())
}

/// Joins the namespaces that the pod's containers share.
fn join_pod(plan: &LaunchPlan) -> Result<(), StartFailure> {
    let ipc = plan.ipc.as_ref().map(|ipc| &ipc.namespace);
    for path in plan.netns.iter().chain(ipc) {
        namespaces::join([File::open(path).step(path.display())?])?;
    }
    match &plan.first_process {
        FirstProcess::Pod(first) if plan.isolation.pid => {
            namespaces::join(namespaces::of(first, &["pid"])?)
        }
        _ => Ok(()),
    }
}

/// Shows the root where every user can reach it, in this mount namespace only. The state directory
/// is closed to the users of a pod.
fn expose(root: &Path) -> Result<PathBuf, nix::Error> {
    let (tree, open) = (syscall::clone_tree(root)?, Path::new("/tmp"));
    syscall::attach_tree(tree.as_fd(), open)?;
    nix::unistd::chdir("/")?;
    Ok(open.to_owned())
}
