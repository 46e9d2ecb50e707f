//! Gives a restored file its owner, mode and times.
//!
//! The order matters. A write or a change of owner clears set-user-ID and capabilities, and a mode
//! can forbid setting extended attributes.

use crate::node::permissions;
use rustic_core::repofile::Node;
use rustix::fs::{AtFlags, Gid, Mode, Timespec, Timestamps, Uid, XattrFlags};
use std::ffi::OsStr;
use std::fs::File;
use std::io;

pub(super) fn set(file: &File, node: &Node) -> io::Result<()> {
    let (user, group) = owner(node);
    rustix::fs::fchown(file, user, group)?;
    for attribute in &node.meta.extended_attributes {
        let (name, value) = (&attribute.name, attribute.value.as_deref());
        rustix::fs::fsetxattr(file, name, value.unwrap_or_default(), XattrFlags::empty())
            .map_err(|error| io::Error::other(format!("extended attribute {name}: {error}")))?;
    }
    rustix::fs::fchmod(file, Mode::from_raw_mode(permissions(node)))?;
    Ok(rustix::fs::futimens(file, &times(node))?)
}

/// For links, pipes and devices, which are not opened.
pub(super) fn set_by_name(parent: &File, name: &OsStr, node: &Node) -> io::Result<()> {
    let ((user, group), itself) = (owner(node), AtFlags::SYMLINK_NOFOLLOW);
    rustix::fs::chownat(parent, name, user, group, itself)?;
    if !node.is_symlink() {
        let mode = Mode::from_raw_mode(permissions(node));
        rustix::fs::chmodat(parent, name, mode, AtFlags::empty())?;
    }
    Ok(rustix::fs::utimensat(parent, name, &times(node), itself)?)
}

fn owner(node: &Node) -> (Option<Uid>, Option<Gid>) {
    let valid = |id: Option<u32>| id.filter(|id| *id != u32::MAX);
    let (user, group) = (valid(node.meta.uid), valid(node.meta.gid));
    (user.map(Uid::from_raw), group.map(Gid::from_raw))
}

fn times(node: &Node) -> Timestamps {
    let nanoseconds = node.meta.mtime.unwrap_or_default().as_nanosecond();
    let time = Timespec {
        tv_sec: nanoseconds.div_euclid(1_000_000_000) as _,
        tv_nsec: nanoseconds.rem_euclid(1_000_000_000) as _,
    };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
