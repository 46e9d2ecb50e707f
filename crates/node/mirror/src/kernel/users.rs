//! The containers that have a volume, found by their mounts. It needs no agent and no runtime.

use super::read;
use rustix::io::Errno;
use rustix::mount::UnmountFlags;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::HashSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;
use std::{fs, io};

const PROCESSES: &str = "/proc";
const OWN_MOUNTS: &str = "/proc/self/mountinfo";

/// A line of `mountinfo`, with its escapes (proc(5)).
struct Mount<'a> {
    root: &'a [u8],
    point: &'a [u8],
}

/// Sends SIGKILL to all users of an array in sysfs. One that waits for the volume stays, but never
/// runs its program again. An error does not save the other processes; the first one is the result.
pub(super) fn kill(array: &Path) -> io::Result<()> {
    let number = || read(&array.join("dev"));
    let (device, mut killed, mut result) = (number()?, HashSet::new(), Ok(()));
    // A process may fork before it is reached.
    loop {
        let before = killed.len();
        for user in users(Path::new(PROCESSES), &device)? {
            let outcome = match user {
                Ok(pid) if killed.insert(pid) => {
                    // Once the array is gone, another volume may have its number.
                    number()?;
                    match kill_process(pid, Signal::KILL) {
                        Err(Errno::SRCH) => Ok(()),
                        outcome => outcome.map_err(|error| of_process(pid, &error.into())),
                    }
                }
                other => other.map(drop),
            };
            result = result.and(outcome);
        }
        if killed.len() == before {
            return result;
        }
    }
}

/// In doubt it has one.
pub(super) fn has_any(array: &Path) -> bool {
    let users =
        read(&array.join("dev")).and_then(|it| Ok(users(Path::new(PROCESSES), &it)?.count()));
    users.ok() != Some(0)
}

fn users(processes: &Path, device: &str) -> io::Result<impl Iterator<Item = io::Result<Pid>>> {
    let own = fs::read(OWN_MOUNTS)?;
    let judge = move |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        let name = entry.file_name();
        let Some(pid) = name.to_str().and_then(|it| Pid::from_raw(it.parse().ok()?)) else {
            return Ok(None);
        };
        let table = mounts_of(&entry.path()).map_err(|error| of_process(pid, &error))?;
        Ok(is_user(&table, &own, device).then_some(pid))
    };
    let judged = fs::read_dir(processes)?.map(judge);
    Ok(judged.filter_map(Result::transpose))
}

fn of_process(pid: Pid, error: &io::Error) -> io::Error {
    io::Error::other(format!("process {}: {error}", pid.as_raw_nonzero()))
}

/// Removing a mount point also ends the copies of its mount in other namespaces.
pub(super) fn unmount(device: &str) -> io::Result<()> {
    for mount in mounts(&fs::read(OWN_MOUNTS)?, device).rev() {
        let point = unescape(mount.point);
        match rustix::mount::unmount(&*point, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
            Ok(()) => drop(fs::remove_dir(&point)),
            // The agent was faster.
            Err(Errno::INVAL | Errno::NOENT) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Empty for a process that has ended. Its first thread may end before the others.
fn mounts_of(process: &Path) -> io::Result<Vec<u8>> {
    let has_ended = |error: &io::Error| {
        matches!(
            Errno::from_io_error(error),
            Some(Errno::NOENT | Errno::SRCH | Errno::INVAL)
        )
    };
    let threads = match fs::read_dir(process.join("task")) {
        Err(error) if has_ended(&error) => return Ok(Vec::new()),
        threads => threads?,
    };
    let mut tables = threads.map(|thread| fs::read(thread?.path().join("mountinfo")));
    let table = tables.find(|it| !it.as_ref().is_err_and(has_ended));
    table.unwrap_or(Ok(Vec::new()))
}

/// A container has a directory of the volume at a path of its own. Others, such as sandboxed
/// services and monitoring pods, only see the node's mounts, perhaps below a prefix.
fn is_user(table: &[u8], own: &[u8], device: &str) -> bool {
    mounts(table, device).any(|mount| {
        mount.root != b"/" && !mounts(own, device).any(|it| mount.point.ends_with(it.point))
    })
}

fn mounts<'a>(table: &'a [u8], device: &str) -> impl DoubleEndedIterator<Item = Mount<'a>> {
    table.split(|it| *it == b'\n').filter_map(move |line| {
        let mut fields = line.split(|it| *it == b' ').skip(2);
        let (number, root, point) = (fields.next()?, fields.next()?, fields.next()?);
        (number == device.as_bytes()).then_some(Mount { root, point })
    })
}

fn unescape(field: &[u8]) -> OsString {
    let mut parts = field.split(|it| *it == b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for (octal, rest) in parts.filter_map(|it| it.split_at_checked(3)) {
        path.push(octal.iter().fold(0, |byte, digit| byte << 3 | digit & 7));
        path.extend(rest);
    }
    OsString::from_vec(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_with_a_mount_of_its_own_is_a_user() {
        let own = "1 0 9:7 / /agent/v/mount rw\n2 0 9:7 /data/sub /agent/pins/0 rw\n";
        let uses = |table: &str| is_user(table.as_bytes(), own.as_bytes(), "9:7");
        assert!(uses("3 0 9:7 /data /var/lib/postgresql rw"));
        assert!(uses(&format!("{own}3 0 9:7 /data/sub /0 rw")));
        assert!(!uses(own));
        assert!(!uses(&own.replace("/agent", "/host/agent")));
        assert!(!uses("3 0 9:70 /data /var/lib/postgresql rw"));
    }

    #[test]
    fn a_process_that_cannot_be_read_hides_no_other() -> io::Result<()> {
        let processes = tempfile::tempdir()?;
        for pid in 1..=9 {
            let thread = processes.path().join(format!("{pid}/task/{pid}"));
            fs::create_dir_all(&thread)?;
            match pid % 3 {
                0 => fs::create_dir(thread.join("mountinfo"))?,
                _ => fs::write(thread.join("mountinfo"), "3 0 9:7 /data /db rw")?,
            }
        }
        let (found, failed): (Vec<_>, Vec<_>) =
            users(processes.path(), "9:7")?.partition(Result::is_ok);
        assert_eq!((found.len(), failed.len()), (6, 3));
        Ok(())
    }

    #[test]
    fn a_mount_point_may_have_spaces_and_backslashes() {
        assert_eq!(unescape(br"/my\040disk/a\134040"), r"/my disk/a\040");
    }
}
