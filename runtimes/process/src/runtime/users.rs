//! The users of a pod with `hostUsers: false`: a range of the node's ids that no other pod has.
//!
//! Only the writable layers of the pod's containers keep these ids. Images and volumes are shown
//! through id-mapped mounts. So the range is free again when the sandbox is gone.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::{fs, io};

use super::watch;
use crate::layout::{self, Durability, SandboxDirectory};
use crate::limits::{POD_ID_RANGE, POD_IDS};
use crate::plan::Users;

/// Chooses the range of a new sandbox, and makes its namespaces. Blocks.
pub(super) fn make(shim_command: &[OsString], directory: &SandboxDirectory) -> io::Result<()> {
    // What an interrupted attempt has left.
    directory.release();
    reserve(directory)?;
    let mut command = watch::shim_command(shim_command, "users");
    let command = command.as_std_mut().arg(directory.path());
    let output = command.stdin(Stdio::null()).output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim(),
        )),
    }
}

/// The users of a sandbox that has its own.
pub(super) fn of(directory: &SandboxDirectory) -> io::Result<Option<Users>> {
    layout::read_record(&directory.users())
}

/// The network namespace of a sandbox that has its own users.
pub(super) fn network_of(directory: &SandboxDirectory) -> Option<PathBuf> {
    directory
        .users()
        .exists()
        .then(|| directory.network_namespace())
}

/// False for a sandbox into whose own network namespace the agent has not moved the pod.
pub(super) fn has_network(directory: &SandboxDirectory, netns: Option<&Path>) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    network_of(directory).is_none_or(|own| identity(&own) == netns.and_then(identity))
}

fn reserve(directory: &SandboxDirectory) -> io::Result<()> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let mut taken = BTreeSet::new();
    for sandbox in fs::read_dir(directory.path().parent().unwrap_or(directory.path()))? {
        let users = of(&SandboxDirectory::new(sandbox?.path()))?;
        taken.extend(users.map(|users| users.first));
    }
    // From a random one on, so that several agents of one machine rarely choose the same.
    let start = RandomState::new().hash_one(directory.path()) as usize;
    let first = first_free(&taken, start).ok_or_else(|| io::Error::other("no ids are left"))?;
    let users = Users {
        first,
        namespace: directory.user_namespace(),
    };
    layout::write_record(&directory.users(), &users, Durability::UntilReboot)
}

fn first_free(taken: &BTreeSet<u32>, start: usize) -> Option<u32> {
    let all = POD_ID_RANGE.step_by(POD_IDS as usize);
    let count = all.len();
    let mut around = all.cycle().skip(start % count).take(count);
    around.find(|first| !taken.contains(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_range_is_given_once() {
        let mut taken = BTreeSet::new();
        while let Some(first) = first_free(&taken, 4000 + taken.len()) {
            assert!(POD_ID_RANGE.contains(&(first + POD_IDS - 1)) && taken.insert(first));
        }
        assert_eq!(taken.len(), 4094);
        taken.remove(&POD_ID_RANGE.start);
        assert_eq!(first_free(&taken, 1), Some(POD_ID_RANGE.start));
    }
}
