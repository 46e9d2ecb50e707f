//! The kernel's devices of a primary. Everything here blocks, unless it says otherwise.
//!
//! The devices are named after the replica's directory, so a process finds what the last has left.

mod array;
mod freeze;
mod loop_device;
mod nbd;
mod users;

pub(crate) use array::Array;

use crate::limits::{KERNEL_BUSY_WAIT, KERNEL_POLL};
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Instant;
use std::{fs, thread};

const BLOCK_DEVICES: &str = "/sys/block";

/// The replica that devices belong to.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    image: PathBuf,
    /// The backend of its NBD devices, and the start of its arrays' names.
    tag: String,
}

impl Owner {
    pub(crate) fn of(directory: &Path) -> Self {
        let path = directory.as_os_str().as_encoded_bytes();
        let hash = ring::digest::digest(&ring::digest::SHA256, path);
        // With a term, the name of an array has at most 31 bytes.
        let digits = hash.as_ref()[..6].iter().map(|byte| format!("{byte:02x}"));
        Self {
            image: directory.join(crate::image::NAME),
            tag: format!("md_{}", String::from_iter(digits)),
        }
    }
}

/// Loads the kernel modules that a primary needs.
///
/// # Errors
/// It says which one is missing.
pub fn check_support() -> io::Result<()> {
    for module in ["loop", "nbd", "raid1"] {
        // A module that is built in may have no directory, and `modprobe` succeeds for it.
        if !Path::new("/sys/module").join(module).exists() {
            run(Command::new("modprobe").arg(module)).map_err(|error| {
                let message = format!("the kernel module {module} cannot be loaded: {error}");
                io::Error::new(ErrorKind::Unsupported, message)
            })?;
        }
    }
    Ok(())
}

/// Kills the volume's users, fails its requests, and removes its devices. Nobody may answer the
/// legs any more. Repeat it until it succeeds: killed processes take a moment to end.
pub(crate) fn dismantle(owner: &Owner) -> io::Result<()> {
    let arrays = devices(&owner.tag)?;
    for array in &arrays {
        let number = read(&array.join("dev"))?;
        users::kill(array)?;
        fail_requests(owner, array, || {
            array::release_writes(array)?;
            drop(freeze::thaw(&device_file(array)));
            users::unmount(&number)
        })?;
        write(&array.join("md/array_state"), "clear")?;
    }
    if arrays.is_empty() {
        nbd::disconnect_all(owner)?;
    }
    loop_device::detach_all(&owner.image)
}

/// Runs `work` while the array fails every write. Failing a member needs md's lock, whose holder
/// may wait for a leg or for `resume`. So each of the three has a thread.
fn fail_requests(
    owner: &Owner,
    array: &Path,
    work: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || {
            while !is_done.load(SeqCst) {
                array::resume(array);
                thread::sleep(KERNEL_POLL);
            }
        })?;
        let failing = thread::Builder::new().spawn_scoped(scope, || array::fail_members(array));
        let worked = failing.and_then(|failing| {
            // A container that has started since the kill must not write before its flush is lost.
            let began = Instant::now();
            while !failing.is_finished() && began.elapsed() < KERNEL_BUSY_WAIT {
                thread::sleep(KERNEL_POLL);
            }
            nbd::disconnect_all(owner)?;
            drop(failing.join());
            work()
        });
        is_done.store(true, SeqCst);
        worked
    })
}

/// The entries of a directory whose names begin like this.
fn entries(directory: &Path, prefix: &str) -> io::Result<Vec<PathBuf>> {
    let all = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    let named = all
        .iter()
        .filter(|it| it.file_name().to_string_lossy().starts_with(prefix));
    Ok(named.map(fs::DirEntry::path).collect())
}

fn devices(prefix: &str) -> io::Result<Vec<PathBuf>> {
    entries(Path::new(BLOCK_DEVICES), prefix)
}

fn device_file(device: &Path) -> PathBuf {
    Path::new("/dev").join(device.file_name().unwrap_or_default())
}

fn attribute(device: &str, name: &str) -> PathBuf {
    [BLOCK_DEVICES, device, name].iter().collect()
}

fn read(attribute: &Path) -> io::Result<String> {
    let text = fs::read_to_string(attribute).map_err(naming(attribute))?;
    Ok(text.trim().to_owned())
}

fn write(attribute: &Path, value: impl Display) -> io::Result<()> {
    fs::write(attribute, value.to_string()).map_err(naming(attribute))
}

fn naming(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn run(command: &mut Command) -> io::Result<String> {
    let output = command.env("LC_ALL", "C").stdin(Stdio::null()).output();
    let output = output.map_err(naming(Path::new(command.get_program())))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if !output.status.success() {
        return Err(io::Error::other(text(&output.stderr)));
    }
    Ok(text(&output.stdout))
}
