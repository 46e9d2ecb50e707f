//! Mounts on the node that volumes need. All functions block.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use pontoon_types::internal::suggest;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::ipc::{in_own_thread, is_mounted};
use crate::records;

const NONE: Option<&str> = None;

/// Makes sure that mounts below a path can travel between the node and containers. Under systemd
/// they can. Elsewhere the path becomes a shared mount, and stays one.
///
/// # Errors
/// Without the right to mount, and where that would change or hide other mounts of the node.
pub fn share(path: &Path) -> io::Result<()> {
    static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _turn = TURN.lock();
    let (path, all) = (path.canonicalize()?, listed()?);
    let around = all.iter().filter(|(point, _)| path.starts_with(point));
    let around = around.max_by_key(|(point, _)| point.as_os_str().len());
    let (point, is_shared) = around.ok_or(io::ErrorKind::NotFound)?;
    if *is_shared {
        return Ok(());
    }
    if all
        .iter()
        .any(|(other, _)| other.starts_with(&path) && *other != path)
    {
        let point = point.display();
        return Err(io::Error::other(format!(
            "{point} is not a shared mount; run `{command}` on the node",
            command = suggest!("mount --make-rshared {}", point)
        )));
    }
    if *point != path {
        mount(Some(&path), &path, NONE, MsFlags::MS_BIND, NONE)?;
    }
    Ok(mount(NONE, &path, NONE, MsFlags::MS_SHARED, NONE)?)
}

/// The mount points at and below a directory, in the kernel's order.
///
/// # Errors
/// When the kernel's list cannot be read.
pub fn below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let Ok(directory) = directory.canonicalize() else {
        return Ok(Vec::new());
    };
    let points = listed()?.into_iter().map(|(point, _)| point);
    Ok(points
        .filter(|point| point.starts_with(&directory))
        .collect())
}

/// The upper directory of the overlay that is the root of a process.
#[doc(hidden)]
#[must_use]
pub fn upper_directory(pid: i32) -> Option<PathBuf> {
    let mounts = fs::read_to_string(format!("/proc/{pid}/mountinfo")).ok()?;
    let root = mounts
        .lines()
        .find(|line| line.split(' ').nth(4) == Some("/"))?;
    let upper = root
        .split(',')
        .find_map(|option| option.strip_prefix("upperdir="))?;
    Some(PathBuf::from(upper.replace("\\040", " "))).filter(|path| path.is_absolute())
}

/// Each mount point, and whether it is shared (proc_pid_mountinfo(5)).
fn listed() -> io::Result<Vec<(PathBuf, bool)>> {
    let read = |line: &str| {
        let mut fields = line.split(' ').take_while(|field| *field != "-");
        let point = fields
            .nth(4)?
            .replace("\\040", " ")
            .replace("\\011", "\t")
            .replace("\\012", "\n")
            .replace("\\134", "\\");
        Some((
            point.into(),
            fields.any(|field| field.starts_with("shared:")),
        ))
    };
    let bytes = fs::read("/proc/self/mountinfo")?;
    Ok(String::from_utf8_lossy(&bytes)
        .lines()
        .filter_map(read)
        .collect())
}

/// The directory in which a runtime keeps one image volume.
#[derive(Clone, Debug)]
pub struct ImageVolume {
    /// The volume's name.
    pub name: String,
    /// The runtime may add files of its own here.
    pub directory: PathBuf,
}

impl ImageVolume {
    /// Makes or finds it in a sandbox's directory of volumes.
    ///
    /// # Errors
    /// When the name is not a file name, or the disk fails.
    pub fn make(volumes: &Path, name: &str) -> io::Result<Self> {
        if !records::is_file_name(name) {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let (name, directory) = (name.to_owned(), volumes.join(name));
        records::make_private_directory(&directory)?;
        Ok(Self { name, directory })
    }

    /// All of a sandbox.
    #[must_use]
    pub fn all(volumes: &Path) -> Vec<Self> {
        let entries = fs::read_dir(volumes).into_iter().flatten().flatten();
        entries
            .map(|entry| Self {
                name: entry.file_name().to_string_lossy().into_owned(),
                directory: entry.path(),
            })
            .collect()
    }

    /// Where the image's files are.
    #[must_use]
    pub fn root(&self) -> PathBuf {
        self.directory.join("root")
    }

    /// Whether [`ImageVolume::mount`] has happened.
    #[must_use]
    pub fn is_mounted(&self) -> bool {
        is_mounted(&self.root())
    }

    /// Joins layers, the highest first. `more` is appended to the options of the overlay.
    ///
    /// # Errors
    /// Those of the kernel.
    pub fn mount(&self, layers: &[PathBuf], more: &str) -> io::Result<()> {
        let (root, links) = (
            std::path::absolute(self.root())?,
            self.directory.join("layers"),
        );
        if links.exists() {
            fs::remove_dir_all(&links)?;
        }
        // An overlay needs two layers, and the highest says who may enter it.
        for directory in [&root, &links.join("top"), &links.join("bottom")] {
            fs::create_dir_all(directory)?;
            fs::set_permissions(directory, fs::Permissions::from_mode(0o755))?;
        }
        // All options must fit into a page, so layers get short names.
        let mut names = String::new();
        for (number, layer) in layers.iter().enumerate() {
            symlink(layer, links.join(number.to_string()))?;
            names += &format!("{number}:");
        }
        let options = format!("lowerdir=top:{names}bottom{more}");
        let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        in_own_thread(|| {
            unshare(CloneFlags::CLONE_FS)?;
            std::env::set_current_dir(&links)?;
            Ok(mount(
                Some("overlay"),
                &root,
                Some("overlay"),
                flags,
                Some(&*options),
            )?)
        })
    }

    /// Unmounts all of a sandbox.
    pub fn release_all(volumes: &Path) {
        for volume in Self::all(volumes) {
            // What is not mounted needs no unmounting.
            let _ = umount2(&volume.root(), MntFlags::MNT_DETACH);
        }
    }
}
