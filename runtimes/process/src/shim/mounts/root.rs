//! The root of a container of an image: its layers under a part of its own to write in, and around
//! them what the kernel gives.
//!
//! The namespace changes to the layers first, and everything else is put in place from inside. So a
//! path of the image, whatever links it has, cannot lead to a file of the node. What is needed of
//! the node is opened before.
//!
//! Invariant: when this returns, no mount of the node is left in the namespace but volumes, and the
//! files that the pod shall have.

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use std::fs;
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::devices::Devices;
use super::kernel::Kernel;
use super::{Access, Source, View};
use crate::layout::ContainerDirectory;
use crate::plan::{ImagePlan, LaunchPlan, Scratch, StartFailure};
use crate::procfs;

/// Where covers are made, below the root of the image. It is gone when the program starts.
const STAGE: &str = "/.pontoon-stage";

pub(super) fn prepare(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    image: &ImagePlan,
    terminal: Option<&Path>,
    shown: Vec<Source<'_>>,
) -> Result<(), StartFailure> {
    let failed = |what: &'static str| move |e: io::Error| StartFailure::preparation(what, e);
    let privileged = plan.spec.privileges.privileged;
    let memory = plan.ipc.as_ref().map(|ipc| &*ipc.memory);
    let memory = memory.or(plan.options.host_ipc.then_some(Path::new("/dev/shm")));
    let devices = Devices::open(privileged, terminal, memory).map_err(failed("/dev"))?;
    let kernel = Kernel::open(plan).map_err(failed("/proc and /sys"))?;
    let restrictions = restrictions(privileged);
    enter_layers(
        &directory.root(),
        &image.layers,
        image.scratch,
        restrictions,
    )
    .map_err(failed("the image's root"))?;
    // pivot_root(2): with both paths "." the old root lies on top of the new one. It stays there
    // for a while, because in a user namespace the kernel mounts /proc and /sys only beside others.
    nix::unistd::pivot_root(".", ".").map_err(|e| failed("the image's root")(e.into()))?;
    kernel.show().map_err(failed("/proc and /sys"))?;
    devices.show().map_err(failed("/dev"))?;
    if !privileged {
        kernel.protect().map_err(failed("/proc and /sys"))?;
    }
    umount2(".", MntFlags::MNT_DETACH).map_err(|e| failed("the node's root")(e.into()))?;
    std::env::set_current_dir("/").map_err(failed("the image's root"))?;
    let mut view = View::new(PathBuf::from(STAGE));
    view.volumes.push((PathBuf::from("/"), Access::Writable));
    view.fill(shown, plan)?;
    if Path::new(STAGE).exists() {
        fs::remove_dir(STAGE).map_err(failed(STAGE))?;
    }
    if plan.spec.privileges.read_only_root {
        let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        let flags = flags | restrictions;
        mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)
            .map_err(|e| failed("read-only root")(e.into()))?;
    }
    Ok(())
}

/// Device files of an image, and those that a program makes, do nothing. What it may use is in
/// /dev.
fn restrictions(privileged: bool) -> MsFlags {
    match privileged {
        true => MsFlags::empty(),
        false => MsFlags::MS_NODEV,
    }
}

/// Joins the layers to one file system and makes its root the working directory.
pub(in crate::shim) fn enter_layers(
    place: &Path,
    layers: &[PathBuf],
    scratch: Scratch,
    flags: MsFlags,
) -> io::Result<()> {
    fs::create_dir_all(place)?;
    if scratch == Scratch::Memory {
        let none = MsFlags::empty();
        mount(Some("tmpfs"), place, Some("tmpfs"), none, None::<&str>)?;
    }
    std::env::set_current_dir(place)?;
    join(layers, flags)?;
    std::env::set_current_dir("root")
}

/// Mounts an overlay at `root` in the working directory.
///
/// All its options must fit into a page. So layers have short names here, which also keeps their
/// own out of the kernel's syntax.
fn join(layers: &[PathBuf], flags: MsFlags) -> io::Result<()> {
    for name in ["upper", "work", "root"] {
        fs::create_dir(name)?;
    }
    // The root of the upper part is the container's.
    fs::set_permissions("upper", fs::Permissions::from_mode(0o755))?;
    for (number, layer) in layers.iter().enumerate() {
        if !layer.is_dir() {
            let message = format!("its layer {} is not there", layer.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        symlink(layer, number.to_string())?;
    }
    if layers.is_empty() {
        fs::create_dir("0")?;
    }
    let names = (0..layers.len().max(1)).rev().map(|n| n.to_string());
    let names: Vec<String> = names.collect();
    let mut options = format!("lowerdir={},upperdir=upper,workdir=work", names.join(":"));
    if !procfs::in_first_user_namespace() {
        options.push_str(",userxattr");
    }
    let mounted = mount(
        Some("overlay"),
        "root",
        Some("overlay"),
        flags,
        Some(options.as_str()),
    );
    mounted.map_err(|errno| match errno {
        Errno::ENODEV => io::Error::new(
            io::ErrorKind::Unsupported,
            "the kernel has no overlayfs; load its module: modprobe overlay",
        ),
        errno => errno.into(),
    })
}
