//! /dev of a container of an image: the usual devices, terminals of its own, and shared memory.
//!
//! Devices are the node's, shown one by one: a user namespace permits nothing else.

use nix::mount::{MsFlags, mount};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::cover::Shown;
use crate::limits::SHARED_MEMORY_BYTES;
use crate::syscall;

/// What every program can count on (OCI runtime specification, "Default Devices").
const USUAL: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];

/// What a container has of its own, also one that sees all devices.
const OWN: [&str; 10] = [
    "pts", "ptmx", "shm", "mqueue", "console", "fd", "stdin", "stdout", "stderr", "log",
];

/// Devices of the node, opened while it can be seen.
pub(super) struct Devices {
    usual: Vec<(&'static str, OwnedFd)>,
    all: Vec<Shown>,
    console: Option<OwnedFd>,
    memory: Option<OwnedFd>,
}

impl Devices {
    /// `terminal` is the program's, which it finds as /dev/console. `memory` is the pod's /dev/shm.
    pub(super) fn open(
        privileged: bool,
        terminal: Option<&Path>,
        memory: Option<&Path>,
    ) -> io::Result<Self> {
        let mut devices = Self {
            usual: Vec::new(),
            all: Vec::new(),
            memory: memory.map(syscall::clone_tree).transpose()?,
            console: terminal.map(syscall::clone_tree).transpose()?,
        };
        if privileged {
            devices.all = Shown::all(Path::new("/dev"))?;
            let is_own = |shown: &Shown| OWN.iter().any(|own| shown.name == Path::new(own));
            devices.all.retain(|shown| !is_own(shown));
            return Ok(devices);
        }
        for name in USUAL {
            match syscall::clone_tree(&Path::new("/dev").join(name)) {
                Ok(tree) => devices.usual.push((name, tree)),
                // A node that is itself a container may have fewer.
                Err(nix::Error::ENOENT) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(devices)
    }

    /// Puts them into place below the present root.
    pub(super) fn show(self) -> io::Result<()> {
        let dev = Path::new("/dev");
        fs::create_dir_all(dev)?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        own("tmpfs", dev, flags, "mode=755,size=1m")?;
        for (name, tree) in self.usual {
            attach(&tree, &dev.join(name))?;
        }
        for shown in self.all {
            shown.attach(dev)?;
        }
        if let Some(console) = &self.console {
            attach(console, &dev.join("console"))?;
        }
        for (name, target) in [
            ("fd", "/proc/self/fd"),
            ("stdin", "/proc/self/fd/0"),
            ("stdout", "/proc/self/fd/1"),
            ("stderr", "/proc/self/fd/2"),
            ("ptmx", "pts/ptmx"),
        ] {
            symlink(target, dev.join(name))?;
        }
        mount_own(dev, self.memory)
    }
}

fn attach(tree: &OwnedFd, target: &PathBuf) -> io::Result<()> {
    File::create_new(target)?;
    Ok(syscall::attach_tree(tree.as_fd(), target)?)
}

/// Terminals, shared memory and message queues.
fn mount_own(dev: &Path, shared: Option<OwnedFd>) -> io::Result<()> {
    let (terminals, memory, queues) = (dev.join("pts"), dev.join("shm"), dev.join("mqueue"));
    for directory in [&terminals, &memory, &queues] {
        fs::create_dir(directory)?;
    }
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    let options = "newinstance,ptmxmode=0666,mode=0620";
    // Group 5 is `tty` everywhere. A user namespace of one user does not have it.
    own("devpts", &terminals, flags, &format!("{options},gid=5"))
        .or_else(|_| own("devpts", &terminals, flags, options))?;
    let flags = flags | MsFlags::MS_NODEV;
    let options = format!("mode=1777,size={SHARED_MEMORY_BYTES}");
    match shared {
        Some(tree) => syscall::attach_tree(tree.as_fd(), &memory)?,
        None => own("tmpfs", &memory, flags, &options)?,
    }
    // A kernel without POSIX message queues has nothing to show.
    match own("mqueue", &queues, flags, "") {
        Err(error) if error.raw_os_error() != Some(nix::libc::ENODEV) => Err(error),
        _ => Ok(()),
    }
}

fn own(kind: &str, at: &Path, flags: MsFlags, options: &str) -> io::Result<()> {
    let options = Some(options).filter(|options| !options.is_empty());
    Ok(mount(Some(kind), at, Some(kind), flags, options)?)
}
