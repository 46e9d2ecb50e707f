//! The kernel's capabilities (capabilities(7)), and which of them a container has.

use oci_spec::runtime::{Capabilities, Capability, LinuxCapabilities};
use std::fmt::Display;
use std::fs;

use crate::{Privileges, RuntimeError};

/// All of them, in the order of their numbers.
const ALL: [Capability; 41] = {
    use Capability::*;
    [
        Chown,
        DacOverride,
        DacReadSearch,
        Fowner,
        Fsetid,
        Kill,
        Setgid,
        Setuid,
        Setpcap,
        LinuxImmutable,
        NetBindService,
        NetBroadcast,
        NetAdmin,
        NetRaw,
        IpcLock,
        IpcOwner,
        SysModule,
        SysRawio,
        SysChroot,
        SysPtrace,
        SysPacct,
        SysAdmin,
        SysBoot,
        SysNice,
        SysResource,
        SysTime,
        SysTtyConfig,
        Mknod,
        Lease,
        AuditWrite,
        AuditControl,
        Setfcap,
        MacOverride,
        MacAdmin,
        Syslog,
        WakeAlarm,
        BlockSuspend,
        AuditRead,
        Perfmon,
        Bpf,
        CheckpointRestore,
    ]
};

/// Those that a container has when its pod says nothing: Docker's and containerd's set.
const USUAL: [Capability; 14] = {
    use Capability::*;
    [
        AuditWrite,
        Chown,
        DacOverride,
        Fowner,
        Fsetid,
        Kill,
        Mknod,
        NetBindService,
        NetRaw,
        Setfcap,
        Setgid,
        Setpcap,
        Setuid,
        SysChroot,
    ]
};

/// A set of capabilities: one bit for each number, as in `/proc/PID/status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CapabilitySet(u64);

impl CapabilitySet {
    /// No capability.
    pub const NONE: Self = Self(0);

    /// Every capability.
    pub const ALL: Self = Self((1 << ALL.len()) - 1);

    /// The set of these.
    #[must_use]
    pub fn of(capabilities: &[Capability]) -> Self {
        let numbers = (0..).zip(ALL).filter(|(_, one)| capabilities.contains(one));
        Self(numbers.fold(0, |bits, (number, _)| bits | 1 << number))
    }

    /// Those with the numbers from 0 to `last`: all of a kernel with this `cap_last_cap`.
    #[must_use]
    pub fn up_to(last: u32) -> Self {
        Self(u64::MAX >> 63_u32.saturating_sub(last)).within(Self::ALL)
    }

    /// What a process may pass on: `CapBnd` of proc_pid_status(5). `process` is its number, or
    /// `self`. `None` when it is gone.
    #[must_use]
    pub fn of_process(process: impl Display) -> Option<Self> {
        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
        Some(Self(u64::from_str_radix(line?.trim(), 16).ok()?).within(Self::ALL))
    }

    /// The bits, as the kernel takes them.
    #[must_use]
    pub fn bits(self) -> u64 {
        self.0
    }

    /// Whether it has this one.
    #[must_use]
    pub fn has(self, capability: Capability) -> bool {
        self.within(Self::of(&[capability])) != Self::NONE
    }

    /// What both sets have.
    #[must_use]
    pub fn within(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// What this set has and the other has not.
    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// The names as pods write them, such as `NET_ADMIN`.
    #[must_use]
    pub fn names(self) -> Vec<String> {
        self.members().map(|one| one.to_string()).collect()
    }

    fn members(self) -> impl Iterator<Item = Capability> {
        let held = (0..).zip(ALL).filter(move |(n, _)| self.0 & 1 << n != 0);
        held.map(|(_, capability)| capability)
    }

    /// The sets of a process. The inheritable and ambient ones are empty, so a user other than root
    /// has only what the file of its program gives it (CVE-2022-29162).
    pub(super) fn sets(self) -> LinuxCapabilities {
        let held = || Some(self.members().collect::<Capabilities>());
        let mut sets = LinuxCapabilities::default();
        sets.set_bounding(held())
            .set_effective(held())
            .set_permitted(held())
            .set_inheritable(Some(Capabilities::new()))
            .set_ambient(Some(Capabilities::new()));
        sets
    }
}

/// What a container of an image asks for.
///
/// # Errors
/// [`RuntimeError::StartError`] for a name that Linux does not know.
pub fn wanted(privileges: &Privileges) -> Result<CapabilitySet, RuntimeError> {
    wanted_above(CapabilitySet::of(&USUAL), privileges)
}

/// What a container asks for that has `usual` when its pod says nothing.
///
/// # Errors
/// As [`wanted`].
pub fn wanted_above(
    usual: CapabilitySet,
    privileges: &Privileges,
) -> Result<CapabilitySet, RuntimeError> {
    let added = named("add", &privileges.added)?;
    let dropped = named("drop", &privileges.dropped)?;
    let has_all = |names: &[String]| names.iter().any(|name| is_all(name));
    let base = match (has_all(&privileges.dropped), has_all(&privileges.added)) {
        _ if privileges.privileged => return Ok(CapabilitySet::ALL),
        (true, _) => CapabilitySet::NONE,
        (false, true) => CapabilitySet::ALL,
        (false, false) => usual,
    };
    Ok(CapabilitySet(base.without(dropped).0 | added.0))
}

/// The capabilities in `securityContext.capabilities.FIELD`, without `ALL`.
///
/// # Errors
/// As [`wanted`].
pub fn named(field: &str, names: &[String]) -> Result<CapabilitySet, RuntimeError> {
    let parse = |name: &String| {
        plain(name).parse().map_err(|_| RuntimeError::StartError {
            message: format!(
                "capabilities.{field}: {name:?} is not a capability; write a name such as NET_ADMIN, or ALL"
            ),
        })
    };
    let names = names.iter().filter(|name| !is_all(name));
    let parsed: Result<Vec<Capability>, _> = names.map(parse).collect();
    Ok(CapabilitySet::of(&parsed?))
}

fn is_all(name: &str) -> bool {
    plain(name) == "ALL"
}

fn plain(name: &str) -> String {
    let upper = name.to_ascii_uppercase();
    upper.strip_prefix("CAP_").unwrap_or(&upper).to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn choose(added: &[&str], dropped: &[&str]) -> Result<CapabilitySet, RuntimeError> {
        wanted(&Privileges {
            added: added.iter().map(|name| (*name).to_owned()).collect(),
            dropped: dropped.iter().map(|name| (*name).to_owned()).collect(),
            ..Privileges::default()
        })
    }

    #[test]
    fn the_usual_ones_have_the_bits_that_docker_shows() {
        assert_eq!(choose(&[], &[]).unwrap().bits(), 0xa804_25fb);
        assert_eq!(CapabilitySet::ALL.bits(), 0x1ff_ffff_ffff);
    }

    #[test]
    fn a_pod_adds_to_the_usual_ones_and_drops_from_them() {
        let names = |added, dropped| choose(added, dropped).unwrap().names();
        assert!(names(&["NET_ADMIN"], &[]).contains(&"NET_ADMIN".to_owned()));
        assert!(!names(&[], &["cap_chown"]).contains(&"CHOWN".to_owned()));
        assert_eq!(names(&[], &["ALL"]), [""; 0]);
        assert_eq!(names(&["ALL"], &["all"]), [""; 0]);
        assert_eq!(names(&["KILL"], &["ALL", "KILL"]), ["KILL"]);
        assert_eq!(names(&["ALL"], &["SYS_ADMIN"]).len(), ALL.len() - 1);
    }

    #[test]
    fn an_unknown_name_is_refused_with_its_field() {
        let error = choose(&["NET_ADMINISTRATOR"], &[]).unwrap_err();
        assert!(error.to_string().contains("capabilities.add"), "{error}");
    }
}
