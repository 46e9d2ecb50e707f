//! What /proc says about processes. A process that is gone has empty files.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

/// All processes but this one.
pub fn others() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| *pid != std::process::id())
}

/// A file of a process, such as `status`.
#[must_use]
pub fn read(pid: u32, file: &str) -> String {
    crate::read_log(format!("/proc/{pid}/{file}").as_ref())
}

/// The fields of `stat` after the name, which may hold anything. The first is the state, field 3 of proc(5).
#[must_use]
pub fn stat(pid: u32) -> Option<Vec<String>> {
    let stat = read(pid, "stat");
    let (_, fields) = stat.rsplit_once(')')?;
    Some(fields.split_whitespace().map(str::to_owned).collect())
}

/// The number in a line such as `VmRSS: 2048 kB`, by the name before the colon.
#[must_use]
pub fn number(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines();
    let line = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Whether a process is in the network namespace with this inode.
#[must_use]
pub fn is_in_network(pid: u32, inode: u64) -> bool {
    fs::metadata(format!("/proc/{pid}/ns/net")).is_ok_and(|found| found.ino() == inode)
}
