//! Limits of getrlimit(2) for the programs of a container. All functions block.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use oci_spec::runtime::{Capability, PosixRlimit, PosixRlimitBuilder, PosixRlimitType};
use std::{fs, io};

use crate::oci::capabilities::CapabilitySet;

/// The limit with a name such as `nofile`, lowered to what this node can give.
///
/// # Errors
/// When no resource has the name.
pub fn within_node(name: &str, soft: u64, hard: u64) -> io::Result<PosixRlimit> {
    let kind = format!("RLIMIT_{}", name.to_uppercase()).parse::<PosixRlimitType>();
    let kind = kind.map_err(|_| io::Error::other("no such resource"))?;
    let most = ceiling(kind)?;
    let limit = PosixRlimitBuilder::default().typ(kind).soft(soft.min(most));
    limit.hard(hard.min(most)).build().map_err(io::Error::other)
}

/// Adds this process's limit of open files, unless `limits` has one. A container of a daemon would
/// otherwise inherit the daemon's, which is 1,024 with the unit of containerd 2.
pub(crate) fn add_open_files(limits: &mut Vec<PosixRlimit>) {
    let kind = PosixRlimitType::RlimitNofile;
    if limits.iter().all(|it| it.typ() != kind)
        && let Ok((soft, hard)) = getrlimit(resource(kind))
    {
        let limit = PosixRlimitBuilder::default().typ(kind).soft(soft);
        limits.extend(limit.hard(hard).build().ok());
    }
}

/// Raises this process's hard limits, so that [`set`] needs no privilege later. It lowers nothing:
/// the steps before the program need files and memory of their own.
///
/// # Errors
/// What the kernel says.
pub fn prepare(limits: &[PosixRlimit]) -> nix::Result<()> {
    limits.iter().try_for_each(|it| {
        let (soft, hard) = getrlimit(resource(it.typ()))?;
        setrlimit(resource(it.typ()), soft, hard.max(it.hard()))
    })
}

/// Gives this process the limits.
///
/// # Errors
/// What the kernel says.
pub fn set(limits: &[PosixRlimit]) -> nix::Result<()> {
    limits
        .iter()
        .try_for_each(|it| setrlimit(resource(it.typ()), it.soft(), it.hard()))
}

fn ceiling(kind: PosixRlimitType) -> io::Result<u64> {
    // The capability counts only in the first user namespace, which has all ids.
    let map = fs::read_to_string("/proc/self/uid_map").ok();
    let may_raise = map.is_none_or(|it| it.contains("4294967295"))
        && CapabilitySet::of_process("self").is_some_and(|it| it.has(Capability::SysResource));
    if !may_raise {
        return Ok(getrlimit(resource(kind))?.1);
    }
    if kind != PosixRlimitType::RlimitNofile {
        return Ok(u64::MAX);
    }
    let most = fs::read_to_string("/proc/sys/fs/nr_open")?;
    most.trim().parse::<u64>().map_err(io::Error::other)
}

fn resource(kind: PosixRlimitType) -> Resource {
    match kind {
        PosixRlimitType::RlimitAs => Resource::RLIMIT_AS,
        PosixRlimitType::RlimitCore => Resource::RLIMIT_CORE,
        PosixRlimitType::RlimitCpu => Resource::RLIMIT_CPU,
        PosixRlimitType::RlimitData => Resource::RLIMIT_DATA,
        PosixRlimitType::RlimitFsize => Resource::RLIMIT_FSIZE,
        PosixRlimitType::RlimitLocks => Resource::RLIMIT_LOCKS,
        PosixRlimitType::RlimitMemlock => Resource::RLIMIT_MEMLOCK,
        PosixRlimitType::RlimitMsgqueue => Resource::RLIMIT_MSGQUEUE,
        PosixRlimitType::RlimitNice => Resource::RLIMIT_NICE,
        PosixRlimitType::RlimitNofile => Resource::RLIMIT_NOFILE,
        PosixRlimitType::RlimitNproc => Resource::RLIMIT_NPROC,
        PosixRlimitType::RlimitRss => Resource::RLIMIT_RSS,
        PosixRlimitType::RlimitRtprio => Resource::RLIMIT_RTPRIO,
        PosixRlimitType::RlimitRttime => Resource::RLIMIT_RTTIME,
        PosixRlimitType::RlimitSigpending => Resource::RLIMIT_SIGPENDING,
        PosixRlimitType::RlimitStack => Resource::RLIMIT_STACK,
    }
}
