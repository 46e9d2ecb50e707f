//! What a container's file system consists of besides its image.

use oci_spec::runtime::Mount as OciMount;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{ROOTFS, Surroundings};
use crate::runc::volumes::{self, Shown};
use crate::{ContainerSpec, Mount, RuntimeError, StartOptions};

/// Where the kernel's own file systems are mounted.
pub const OF_KERNEL: [&str; 3] = ["/proc", "/sys", "/dev"];

/// A mount of a file system. `options` are separated by commas.
#[must_use]
pub fn file_system(kind: &str, at: impl Into<PathBuf>, options: &str) -> OciMount {
    let mut mount = OciMount::default();
    mount
        .set_destination(at.into())
        .set_typ(Some(kind.to_owned()))
        .set_source(Some(PathBuf::from(kind)))
        .set_options(Some(options.split(',').map(str::to_owned).collect()));
    mount
}

/// A mount of a file or a directory, with the mounts below it.
#[must_use]
pub fn bind(source: impl Into<PathBuf>, at: impl Into<PathBuf>, options: &str) -> OciMount {
    let mut mount = file_system("bind", at, &format!("rbind,{options}"));
    mount.set_source(Some(source.into()));
    mount
}

/// All mounts, in the order in which they are made.
pub(super) fn all(
    spec: &ContainerSpec,
    options: &StartOptions,
    around: &Surroundings,
) -> Result<Vec<OciMount>, RuntimeError> {
    const INERT: &str = "nosuid,noexec,nodev";
    let access = access(!spec.privileges.privileged);
    let terminals = "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620,gid=5";
    let mut all = vec![
        file_system("proc", "/proc", INERT),
        file_system("tmpfs", "/dev", "nosuid,strictatime,mode=755,size=65536k"),
        file_system("devpts", "/dev/pts", terminals),
        file_system("mqueue", "/dev/mqueue", INERT),
        file_system("sysfs", "/sys", &format!("{INERT},{access}")),
        file_system(
            "cgroup",
            "/sys/fs/cgroup",
            &format!("{INERT},relatime,{access}"),
        ),
        bind(&around.shared_memory, "/dev/shm", "rprivate,rw"),
    ];
    // Before the pod's volumes. Those can be changed meanwhile, so no source may lead through one.
    all.extend(around.declared.iter().map(|path| {
        let inside = path.strip_prefix("/").unwrap_or(path);
        bind(Path::new(ROOTFS).join(inside), path, "rprivate,rw")
    }));
    // The pod's own files come first, so that a volume at the same path covers them.
    let volumes: Vec<Mount> = around.files.iter().chain(&spec.mounts).cloned().collect();
    let arranged = volumes::arrange(&volumes, &around.rooms)?;
    all.extend(arranged.iter().map(|shown| volume(shown, options)));
    Ok(all)
}

fn access(read_only: bool) -> &'static str {
    if read_only { "ro" } else { "rw" }
}

fn volume(shown: &Shown<'_>, options: &StartOptions) -> OciMount {
    let (volume, at) = (shown.volume, &shown.volume.container_path);
    if let Some(words) = options.tmpfs.get(at) {
        return file_system("tmpfs", at, words);
    }
    if let Some(layers) = &shown.overlay {
        let mut mount = file_system("overlay", at, "ro");
        // The paths of layers may have commas.
        mount.set_options(Some(vec![layers.clone(), "ro".to_owned()]));
        return mount;
    }
    let propagation = options.propagation.get(at);
    let propagation = propagation.map_or("rprivate", |way| way.option());
    let mut words = format!("{propagation},{}", access(volume.read_only));
    if volume.read_only && options.recursive_read_only.contains(at) {
        words.push_str(",rro");
    }
    bind(&volume.host_path, at, &words)
}

/// Makes the directories that an image declares with `VOLUME`, in a root in which nothing runs yet.
/// Returns their paths without links, outer ones first.
///
/// Each is then mounted on itself, so it can be written also in a read-only root. It keeps the
/// image's files, and what is written there counts for the container's writable layer. A volume of
/// the pod at or above the path takes its place.
///
/// # Errors
/// When the root cannot be written.
pub fn make_declared(
    root: &Path,
    declared: &[PathBuf],
    volumes: &[Mount],
) -> io::Result<Vec<PathBuf>> {
    let taken = volumes.iter().map(|volume| &*volume.container_path);
    let taken: Vec<&Path> = taken.chain(OF_KERNEL.map(Path::new)).collect();
    let mut made = Vec::new();
    for path in declared {
        // A link of the image must not lead to the node's files (CVE-2022-23648).
        let Ok(inside) = safe_path::scoped_resolve(root, path) else {
            continue;
        };
        let at = Path::new("/").join(&inside);
        if at.parent().is_none() || taken.iter().any(|taken| at.starts_with(taken)) {
            continue;
        }
        let mut directories = fs::DirBuilder::new();
        match directories
            .recursive(true)
            .mode(0o755)
            .create(root.join(inside))
        {
            Ok(()) => made.push(at),
            Err(error) if is_file_in_the_way(&error) => {}
            Err(error) => return Err(error),
        }
    }
    made.sort();
    made.dedup();
    Ok(made)
}

fn is_file_in_the_way(error: &io::Error) -> bool {
    use io::ErrorKind::{AlreadyExists, NotADirectory};
    matches!(error.kind(), AlreadyExists | NotADirectory)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn declared_volumes_stay_in_the_root_and_give_way_to_the_pods() {
        let outside = tempfile::tempdir().unwrap();
        let root = outside.path().join("root");
        fs::create_dir(&root).unwrap();
        fs::write(root.join("file"), "").unwrap();
        symlink("../../../out", root.join("up")).unwrap();
        symlink("/proc/sys", root.join("settings")).unwrap();
        symlink("loop", root.join("loop")).unwrap();
        let claim = Mount {
            host_path: PathBuf::new(),
            container_path: "/var/lib/db".into(),
            read_only: false,
        };
        let declared = [
            "/data/",
            "data",
            "/up",
            "/settings",
            "/file",
            "/file/below",
            "/loop",
            "/",
            "/..",
            "/var/lib/db/data",
        ];
        let made = make_declared(&root, &declared.map(PathBuf::from), &[claim]).unwrap();
        assert_eq!(made, ["/data", "/out"].map(PathBuf::from));
        assert!(root.join("out").is_dir() && !outside.path().join("out").exists());
    }
}
