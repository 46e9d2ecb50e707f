//! Who a program runs as: the pod's choice, or the image's.

use nix::errno::Errno;
use nix::sys::stat::fstat;
use nix::unistd::{Gid, Uid};
use pontoon_runtime::RunAs;
use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::account::{self, Account};
use crate::plan::{Identity, StartFailure};

/// Takes on the user with the groups that the pod and the container's own files give it; returns
/// its home.
pub(super) fn become_user(identity: &Identity) -> Result<String, StartFailure> {
    let own = nix::unistd::geteuid();
    let of_image = match (&identity.run_as, &identity.image_user) {
        (None, Some(user)) => Some(named_by_image(user)?),
        (Some(pod), user) if pod.uid == RunAs::IMAGE_USER => {
            let image = named_by_image(user.as_deref().unwrap_or(&own.to_string()))?;
            Some(RunAs {
                uid: image.uid,
                gid: pod.gid.or(image.gid),
                ..pod.clone()
            })
        }
        _ => None,
    };
    let asked = of_image.as_ref().or(identity.run_as.as_ref());
    let uid = asked.map_or(own, |run_as| Uid::from_raw(run_as.uid));
    let mut account = Account::of(uid.as_raw(), Path::new("/"));
    if asked.is_some_and(|run_as| run_as.strict) {
        account.groups.clear();
    }
    let Some(run_as) = asked else {
        // As the agent's own user the program runs in any case. Only root can take other groups.
        let _ = nix::unistd::setgroups(&groups_of(own_group(), &account, &[]));
        return Ok(account.home);
    };
    let gid = Gid::from_raw(run_as.gid.unwrap_or(account.gid));
    let failed = |e: Errno| {
        let way_out = match of_image {
            Some(_) => "run the agent as root, or set runAsUser: 0 in the pod",
            None => "run the agent as root",
        };
        StartFailure::preparation(
            format!("user {uid}, group {gid}"),
            format!("{}; {way_out}", e.desc()),
        )
    };
    own_streams(uid);
    let already = nix::unistd::getuid() == uid && (run_as.gid.is_none() || own_group() == gid);
    match nix::unistd::setgroups(&groups_of(gid, &account, &run_as.groups)) {
        // Groups that are missing are told as a warning of the container.
        Err(_) if already => return Ok(account.home),
        changed => changed.map_err(failed)?,
    }
    nix::unistd::setresgid(gid, gid, gid).map_err(failed)?;
    nix::unistd::setresuid(uid, uid, uid).map_err(failed)?;
    Ok(account.home)
}

/// The user of an image's `USER[:GROUP]`. Names are those of its own files.
fn named_by_image(text: &str) -> Result<RunAs, StartFailure> {
    let (user, group) = match text.split_once(':') {
        Some((user, group)) => (user, Some(group)),
        None => (text, None),
    };
    let find = |name: &str, file: &str| {
        account::number_of(name, Path::new("/"), file).ok_or_else(|| {
            let what = format!("the image's user {text:?}");
            StartFailure::preparation(what, format!("{name:?} is not in its /{file}"))
        })
    };
    Ok(RunAs {
        uid: match user {
            "" => 0,
            user => find(user, account::USERS)?,
        },
        gid: group
            .filter(|group| !group.is_empty())
            .map(|group| find(group, account::GROUPS))
            .transpose()?,
        groups: Vec::new(),
        strict: false,
    })
}

fn own_group() -> Gid {
    nix::unistd::getgid()
}

/// The primary group, those of the container's /etc/group, and those of the pod, each once: what
/// containerd gives.
fn groups_of(primary: Gid, account: &Account, more: &[u32]) -> Vec<Gid> {
    let mut groups = vec![primary];
    for group in account.groups.iter().chain(more).copied() {
        let group = Gid::from_raw(group);
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    groups
}

/// Makes a user the owner of the standard streams. A program that opens /dev/stdout opens the pipe
/// or terminal behind it again, and the kernel then checks the owner.
fn own_streams(uid: Uid) {
    let null = fs::metadata("/dev/null").map(|null| null.rdev()).ok();
    let (stdin, stdout, stderr) = (io::stdin(), io::stdout(), io::stderr());
    for stream in [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()] {
        let is_null = fstat(stream).is_ok_and(|found| Some(found.st_rdev) == null);
        if !is_null {
            // A user namespace that lacks this user refuses it. Then /dev/stdout cannot be opened.
            let _ = nix::unistd::fchown(stream, Some(uid), None);
        }
    }
}
