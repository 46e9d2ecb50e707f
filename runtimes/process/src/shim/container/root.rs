//! The root of a container of an image: its layers under a part of its own to write in.

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use pontoon_runtime::internal::KeptLayer;
use pontoon_runtime::oci::ROOTFS;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use crate::plan::{Scratch, Users};
use crate::procfs;
use crate::syscall::{self, Restriction};

/// Makes `bundle` the working directory, and joins the layers at [`ROOTFS`] in it. The caller has a
/// mount namespace of its own.
///
/// All options of an overlay must fit into a page. So layers have short names here, which also keeps
/// their own out of the kernel's syntax.
pub(in crate::shim) fn join_layers(
    bundle: &Path,
    (layers, scratch, kept): (&[PathBuf], Scratch, Option<&KeptLayer>),
    users: Option<&Users>,
    flags: MsFlags,
) -> io::Result<()> {
    fs::create_dir_all(bundle)?;
    if scratch == Scratch::Memory {
        let none = MsFlags::empty();
        mount(Some("tmpfs"), bundle, Some("tmpfs"), none, None::<&str>)?;
    }
    std::env::set_current_dir(bundle)?;
    fs::create_dir(ROOTFS)?;
    if let Some(kept) = kept {
        symlink(&kept.upper, "upper")?;
        symlink(&kept.work, "work")?;
    } else {
        fs::create_dir("upper")?;
        fs::create_dir("work")?;
        // The root of the upper part is the container's.
        fs::set_permissions("upper", fs::Permissions::from_mode(0o755))?;
        let owner = users.map(|users| users.first);
        chown("upper", owner, owner)?;
    }
    for (number, layer) in layers.iter().enumerate() {
        show_layer(layer, Path::new(&number.to_string()), users)?;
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
    if kept.is_some() {
        // An index would tie the layer to the inodes of the image, which may be pulled again.
        options.push_str(",index=off");
    }
    let mounted = mount(
        Some("overlay"),
        ROOTFS,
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

/// Gives a layer its short name. In a pod with its own users, the files belong to those.
fn show_layer(layer: &Path, name: &Path, users: Option<&Users>) -> io::Result<()> {
    if !layer.is_dir() {
        let message = format!("its layer {} is not there", layer.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, message));
    }
    let Some(users) = users else {
        return symlink(layer, name);
    };
    let (tree, users) = (syscall::clone_tree(layer)?, File::open(&users.namespace)?);
    syscall::restrict(tree.as_fd(), Restriction::OwnersOf(users.as_fd()))?;
    fs::create_dir(name)?;
    Ok(syscall::attach_tree(tree.as_fd(), name)?)
}
