//! The mounts of a description that show files of the node.
//!
//! They are attached after libcontainer has made /dev. libcontainer would attach them before that,
//! and then make the links and devices of /dev by path, in a volume that another container can
//! change or that is the node's own /dev. It also knows neither the propagation of single mounts nor
//! mounts with other owners.
//!
//! Every place is found by `pathrs`, so no link leads out of the root (CVE-2021-30465).

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{SFlag, fstat};
use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, fstatfs};
use oci_spec::runtime::{Mount, Process, Spec};
use pathrs::flags::OpenFlags;
use pathrs::{Handle, Root};
use pontoon_runtime::oci::ROOTFS;
use pontoon_runtime::oci::mounts::bind;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::groups;
use crate::plan::{LaunchPlan, StartFailure, Step};
use crate::shim::mounts::Shared;
use crate::syscall::{self, Restriction};

/// A bind mount of the description.
pub(super) struct Volume {
    mount: Mount,
    /// The copy of its source, if that cannot be made later. The kernel lists mounts in the order in
    /// which they were copied, and some programs expect inner ones last.
    tree: Option<OwnedFd>,
}

/// Takes them out of the description. The caller has the agent's rights, and the bundle as its
/// working directory.
pub(super) fn take(
    description: &mut Spec,
    plan: &LaunchPlan,
    users: Option<&File>,
    mut shared: Shared,
) -> Result<Vec<Volume>, StartFailure> {
    let (mut left, mut volumes) = (Vec::new(), Vec::new());
    for mount in description.mounts_mut().take().into_iter().flatten() {
        let at = mount.destination().clone();
        let what = format_args!("volume at {}", at.display());
        let place = PathBuf::from(format!("volume-{}", volumes.len()));
        let mount = match mount.typ().as_deref() {
            Some("bind") => mount,
            Some("overlay") => {
                join(&mount, &place).step(what)?;
                bind(place, &at, "ro")
            }
            Some("tmpfs") if plan.options.tmpfs.contains_key(&at) && at != Path::new("/dev") => {
                make_tmpfs(&mount, &place, plan).step(what)?;
                bind(place, &at, &format!("rprivate,{}", plan.options.tmpfs[&at]))
            }
            Some("cgroup") if !Path::new(groups::ROOT).is_dir() => continue,
            Some("cgroup") if !groups::is_unified() => {
                groups::show(&place, &plan.cgroups).step(groups::ROOT)?;
                let access = if has(&mount, "ro") { "ro" } else { "rw" };
                bind(place, &at, &format!("rprivate,{access}"))
            }
            _ => {
                left.push(mount);
                continue;
            }
        };
        let copy = has(&mount, "rshared").then(|| shared.remove(&at)).flatten();
        let is_last_chance = copy.is_some() || users.is_some();
        let tree = is_last_chance.then(|| detach(&mount, copy, plan, users));
        let tree = tree.transpose().step(what)?;
        volumes.push(Volume { tree, mount });
    }
    description.set_mounts(Some(left));
    Ok(volumes)
}

fn has(mount: &Mount, option: &str) -> bool {
    mount.options().iter().flatten().any(|one| one == option)
}

/// Mounts a tmpfs with the options that have values. As with runc, its default mode is that of the
/// directory that it covers.
fn make_tmpfs(tmpfs: &Mount, place: &Path, plan: &LaunchPlan) -> io::Result<()> {
    fs::create_dir(place)?;
    let covered = fs::symlink_metadata(safe_path::scoped_join(ROOTFS, tmpfs.destination())?);
    let mode = covered.map_or(0o1777, |it| it.permissions().mode() & 0o7777);
    let mut words = vec![format!("mode={mode:o}")];
    words.extend(
        plan.users
            .iter()
            .map(|it| format!("uid={0},gid={0}", it.first)),
    );
    for option in tmpfs.options().iter().flatten() {
        match option.split_once('=') {
            Some((name @ ("uid" | "gid"), id)) => {
                let id = id.parse::<u32>().map_err(io::Error::other)?;
                words.push(format!("{name}={}", plan.on_node(id)));
            }
            Some(_) => words.push(option.clone()),
            None => {}
        }
    }
    let (kind, words) = (Some("tmpfs"), words.join(","));
    Ok(mount(
        kind,
        place,
        kind,
        MsFlags::MS_NODEV,
        Some(words.as_str()),
    )?)
}

/// Mounts a read-only overlay.
fn join(overlay: &Mount, place: &Path) -> io::Result<()> {
    fs::create_dir(place)?;
    let layers = overlay.options().iter().flatten().next();
    let (kind, layers) = (Some("overlay"), layers.map(String::as_str));
    mount(kind, place, kind, MsFlags::MS_RDONLY, layers).map_err(|errno| match errno {
        // One layer lies in another: the volume contains the agent's data directory.
        Errno::ELOOP => io::Error::other(
            "it is read-only and lacks the mount point of a volume inside it; make that on the node",
        ),
        other => other.into(),
    })
}

/// Copies the source of a bind mount, unless there is a `copy`, and restricts it.
fn detach(
    mount: &Mount,
    copy: Option<OwnedFd>,
    plan: &LaunchPlan,
    users: Option<&File>,
) -> io::Result<OwnedFd> {
    let source = mount.source().as_deref().unwrap_or(Path::new(""));
    let tree = copy.map_or_else(|| syscall::clone_tree(source), Ok)?;
    let restrict = |restriction| syscall::restrict(tree.as_fd(), restriction);
    for (option, restriction) in [
        ("ro", Restriction::ReadOnly),
        ("rprivate", Restriction::Private),
        ("nosuid", Restriction::NoSetId),
        ("noexec", Restriction::NoExecution),
    ] {
        if has(mount, option) {
            restrict(restriction)?;
        }
    }
    // A second guard behind the control group. The node's own devices are there to be opened.
    let is_of_dev = source.starts_with("/dev") && !source.starts_with("/dev/shm");
    let gives_devices = is_of_dev && (plan.limits_devices || !source.is_dir());
    if !gives_devices && !plan.spec.privileges.privileged {
        restrict(Restriction::NoDevices)?;
    }
    // What lies in the bundle and the pod's shared memory have the pod's owners already. The kernel
    // cannot give others to devices and overlays, whose files then belong to nobody.
    let is_own = source.is_relative() || plan.ipc.as_ref().is_some_and(|it| it.memory == source);
    if let Some(users) = users.filter(|_| !is_own && !is_of_dev)
        && fstatfs(&tree)?.filesystem_type() != OVERLAYFS_SUPER_MAGIC
    {
        restrict(Restriction::OwnersOf(users.as_fd())).map_err(|errno| {
            let why = "hostUsers: false needs a file system with id-mapped mounts";
            io::Error::other(format!("{why} ({})", errno.desc()))
        })?;
    }
    Ok(tree)
}

/// Completes /dev, attaches the volumes in their order, and makes the working directory.
pub(super) fn attach(
    path: &Path,
    volumes: Vec<Volume>,
    plan: &LaunchPlan,
    process: &Process,
) -> Result<(), StartFailure> {
    complete_dev(&path.join("dev"), process).step("/dev")?;
    let root = Root::open(path).step("the image's root")?;
    for Volume { mount, tree } in volumes {
        let what = format!("volume at {}", mount.destination().display());
        let tree = tree.map_or_else(|| detach(&mount, None, plan, None), Ok);
        attach_one(path, &root, mount, &tree.step(&what)?).step(what)?;
    }
    let what = format_args!("working directory {}", process.cwd().display());
    let inside = safe_path::scoped_resolve(path, process.cwd()).step(what)?;
    // What is wrong with one that exists is told when the program enters it.
    find_or_make(&root, &inside, true).map(drop).step(what)
}

/// Gives two links the names that they have with runc. No volume is there yet.
fn complete_dev(dev: &Path, process: &Process) -> io::Result<()> {
    if dev.join("kcore").is_symlink() {
        fs::rename(dev.join("kcore"), dev.join("core"))?;
    }
    match process.terminal() {
        // The program's terminal is the first that is made.
        Some(true) => symlink("pts/0", dev.join("console")),
        _ => Ok(()),
    }
}

fn attach_one(path: &Path, root: &Root, mut mount: Mount, tree: &OwnedFd) -> io::Result<()> {
    // Only a guess, which also follows links to what does not exist yet. `pathrs` has the last word.
    let inside = safe_path::scoped_resolve(path, mount.destination())?;
    if inside.as_os_str().is_empty() {
        return Err(io::Error::other("it would cover the container's root"));
    }
    // A volume must not stand in for files of the kernel (CVE-2019-16884).
    mount.set_destination(Path::new("/").join(&inside));
    let judge = libcontainer::rootfs::Mount::new();
    let judged = judge.check_proc_mount(path, &path.join(&inside), &mount, Some(tree.as_fd()));
    judged.map_err(|error| io::Error::other(error.to_string()))?;
    let is_directory = is_directory(tree)?;
    let place = find_or_make(root, &inside, is_directory)?;
    match (is_directory, self::is_directory(&place)?) {
        (true, false) => Err(io::Error::other("a directory cannot be shown over a file")),
        (false, true) => Err(io::Error::other("a file cannot be shown over a directory")),
        _ => Ok(syscall::attach_tree_on(tree.as_fd(), place.as_fd())?),
    }
}

fn is_directory(file: impl AsFd) -> io::Result<bool> {
    Ok(fstat(file)?.st_mode & SFlag::S_IFMT.bits() == SFlag::S_IFDIR.bits())
}

fn find_or_make(root: &Root, inside: &Path, is_directory: bool) -> io::Result<Handle> {
    let inside = &Path::new("/").join(inside);
    let make = || {
        let directory = Permissions::from_mode(0o755);
        if is_directory {
            return root.mkdir_all(inside, &directory);
        }
        root.mkdir_all(inside.parent().unwrap_or(inside), &directory)?;
        let made = root.create_file(inside, OpenFlags::O_EXCL, &Permissions::from_mode(0o644));
        // Another container may have made it in a shared volume meanwhile.
        root.resolve(inside)
            .map_err(|error| made.err().unwrap_or(error))
    };
    let found = root.resolve(inside).or_else(|_| make());
    found.map_err(|error| match error.kind() {
        pathrs::error::ErrorKind::OsError(Some(errno)) => io::Error::from_raw_os_error(errno),
        _ => io::Error::other(error),
    })
}
