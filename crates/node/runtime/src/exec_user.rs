//! Another user and directory for a command than those of the container's program.
//!
//! A container can change its /etc/passwd at any time. So a name is resolved once, the caller judges
//! the numbers, and a runtime gets only those.

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::statfs::{PROC_SUPER_MAGIC, SYSFS_MAGIC, fstatfs};
use oci_spec::runtime::Process;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use crate::RuntimeError;
use crate::limits::ACCOUNTS_BYTES;
use crate::runc::account::{Account, Accounts};

/// Goes with an [`ExecSpec`](crate::ExecSpec). The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecOverrides {
    /// Only a container of an image can have another.
    pub user: Option<ExecUser>,
    /// An absolute path.
    pub working_dir: Option<PathBuf>,
}

/// Who runs a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecUser {
    /// The user.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// The groups of /etc/group that list the user.
    pub memberships: Vec<u32>,
    /// The groups that the pod gives all its users.
    pub pod_groups: Vec<u32>,
    files: AccountFiles,
}

/// The texts of /etc/passwd and /etc/group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountFiles {
    users: String,
    groups: String,
}

impl AccountFiles {
    /// Reads them below the root of an image or of a running container. Blocks.
    ///
    /// # Errors
    /// When one is there and cannot be read.
    pub fn read(root: &Path) -> io::Result<Self> {
        let root = File::open(root)?;
        Ok(Self {
            users: read_plain(&root, "/etc/passwd")?,
            groups: read_plain(&root, "/etc/group")?,
        })
    }

    /// The ids of groups.
    ///
    /// # Errors
    /// A sentence with an unknown name.
    pub fn gids(&self, names: &[String]) -> Result<Vec<u32>, String> {
        let accounts = names.iter().map(|name| self.account(&format!(":{name}")));
        accounts.map(|found| found.map(|it| it.gid)).collect()
    }

    /// Resolves `USER[:GROUP]`. As in Docker, a named group replaces the user's own.
    ///
    /// # Errors
    /// A sentence with an unknown name.
    pub fn user(self, name: &str) -> Result<ExecUser, String> {
        let mut account = self.account(name)?;
        if name.trim_end_matches(':').contains(':') {
            account.groups.clear();
        }
        Ok(ExecUser {
            uid: account.uid,
            gid: account.gid,
            memberships: account.groups,
            pod_groups: Vec::new(),
            files: self,
        })
    }

    fn account(&self, name: &str) -> Result<Account, String> {
        let Self { users, groups } = self;
        Accounts { users, groups }.resolve(None, name)
    }

    fn home_variable(&self, uid: u32) -> Option<String> {
        Some(format!(
            "HOME={}",
            self.account(&uid.to_string()).ok()?.home
        ))
    }
}

impl ExecOverrides {
    /// The container's own process with these changes. Its capabilities and filters stay.
    #[must_use]
    pub fn applied_to(&self, container: &Process) -> Process {
        let mut process = container.clone();
        if let Some(directory) = &self.working_dir {
            process.set_cwd(directory.clone());
        }
        let Some(user) = &self.user else {
            return process;
        };
        // A HOME that the image or the pod has chosen stays.
        let homes = [container.user().uid(), user.uid].map(|it| user.files.home_variable(it));
        if let [Some(old), Some(new)] = &homes {
            let env = container.env().iter().flatten();
            let env = env.map(|it| if it == old { new } else { it });
            process.set_env(Some(env.cloned().collect()));
        }
        let mut groups = [&[user.gid][..], &user.memberships[..], &user.pod_groups[..]].concat();
        groups.sort_unstable();
        groups.dedup();
        process
            .user_mut()
            .set_uid(user.uid)
            .set_gid(user.gid)
            .set_additional_gids(Some(groups));
        process
    }

    pub(crate) fn unsupported(handler: &str) -> RuntimeError {
        let what =
            format!("the {handler} runtime cannot change the user or directory of a command");
        RuntimeError::Unsupported { what }
    }
}

/// A container must not make the agent open a device or a file of the kernel. Those count as empty.
fn read_plain(root: &File, path: &str) -> io::Result<String> {
    let how = OpenHow::new()
        .flags(OFlag::O_PATH | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
    let handle = match openat2(root, path, how) {
        Err(nix::Error::ENOENT | nix::Error::ENOTDIR) => return Ok(String::new()),
        opened => File::from(opened?),
    };
    let kind = fstatfs(&handle)?.filesystem_type();
    let mut bytes = Vec::new();
    if handle.metadata()?.is_file() && ![PROC_SUPER_MAGIC, SYSFS_MAGIC].contains(&kind) {
        let file = File::open(format!("/proc/self/fd/{}", handle.as_raw_fd()))?;
        file.take(ACCOUNTS_BYTES).read_to_end(&mut bytes)?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_user_gets_the_groups_and_the_home_that_docker_gives() {
        let files = AccountFiles {
            users: "root:x:0:0::/root:\nweb:x:33:34::/www:\n".to_owned(),
            groups: "video:x:44:\nlog:x:4:web\n".to_owned(),
        };
        for (name, before, after, groups) in [
            ("web", "HOME=/root", "HOME=/www", vec![4, 34]),
            ("web:video", "HOME=/chosen", "HOME=/chosen", vec![44]),
            ("77", "HOME=/root", "HOME=/", vec![0]),
        ] {
            let mut own = Process::default();
            own.set_env(Some(vec![before.to_owned()]));
            let overrides = ExecOverrides {
                user: Some(files.clone().user(name).unwrap()),
                working_dir: None,
            };
            let process = overrides.applied_to(&own);
            assert_eq!(process.env(), &Some(vec![after.to_owned()]));
            assert_eq!(process.user().additional_gids(), &Some(groups));
        }
    }
}
