//! Profiles of permitted system calls: from Docker's format to that of the OCI.
//!
//! `seccomp.json` is the profile for `RuntimeDefault`. It permits what Linux has except the calls that
//! Docker's documentation names as withheld (docs.docker.com, "Seccomp security profiles for Docker"),
//! which need a capability or are never permitted.

use libseccomp::error::SeccompError;
use libseccomp::{ScmpAction, ScmpFilterContext, ScmpSyscall};
use oci_spec::runtime::{
    Arch, LinuxSeccomp, LinuxSeccompAction, LinuxSeccompArg, LinuxSeccompFilterFlag, LinuxSyscall,
};
use serde::Deserialize;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::capabilities::CapabilitySet;
use crate::limits::SECCOMP_PROFILE_BYTES;
use crate::{Privileges, RuntimeError, Seccomp};

const DEFAULT: &str = include_str!("seccomp.json");

/// What rules call this architecture, and the programs that it runs: those of 64 and of 32 bits.
#[cfg(target_arch = "aarch64")]
const ARCHITECTURE: (&str, [Arch; 2]) = ("arm64", [Arch::ScmpArchAarch64, Arch::ScmpArchArm]);
#[cfg(not(target_arch = "aarch64"))]
const ARCHITECTURE: (&str, [Arch; 2]) = ("amd64", [Arch::ScmpArchX86_64, Arch::ScmpArchX86]);

// Go's programs write null for an empty list, so every list is optional.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    default_action: LinuxSeccompAction,
    default_errno_ret: Option<u32>,
    flags: Option<Vec<LinuxSeccompFilterFlag>>,
    syscalls: Option<Vec<Rule>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    names: Option<Vec<String>>,
    name: Option<String>,
    action: LinuxSeccompAction,
    errno_ret: Option<u32>,
    args: Option<Vec<LinuxSeccompArg>>,
    includes: Option<Condition>,
    excludes: Option<Condition>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Condition {
    #[serde(default)]
    caps: Vec<String>,
    #[serde(default)]
    arches: Vec<String>,
    min_kernel: Option<String>,
}

/// The profile of a container that holds these capabilities; `None` where it has none.
///
/// # Errors
/// [`RuntimeError::NotPermitted`] when its file is missing or cannot be enforced.
pub fn load(
    privileges: &Privileges,
    held: CapabilitySet,
) -> Result<Option<LinuxSeccomp>, RuntimeError> {
    let profile = match &privileges.seccomp {
        _ if privileges.privileged => return Ok(None),
        Seccomp::Unconfined => return Ok(None),
        Seccomp::RuntimeDefault => parse(DEFAULT).expect("a test reads the default profile"),
        Seccomp::Profile(path) => parse(&read(path)?).map_err(|why| refused(path, why))?,
    };
    Ok(Some(translate(profile, held, &kernel())))
}

/// The text of a profile on the node, for a daemon that translates it itself.
///
/// # Errors
/// As [`load`].
pub fn read_valid(path: &Path) -> Result<String, RuntimeError> {
    let text = read(path)?;
    parse(&text).map_err(|why| refused(path, why))?;
    Ok(text)
}

fn read(path: &Path) -> Result<String, RuntimeError> {
    let read = || {
        let found = fs::metadata(path)?;
        if !found.is_file() || found.len() > SECCOMP_PROFILE_BYTES {
            let why = format!("not a file of at most {SECCOMP_PROFILE_BYTES} bytes");
            return Err(io::Error::other(why));
        }
        let mut text = String::new();
        File::open(path)?.read_to_string(&mut text)?;
        Ok(text.trim_start_matches('\u{feff}').to_owned())
    };
    read().map_err(|error| refused(path, error))
}

fn refused(path: &Path, why: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::NotPermitted {
        message: format!("seccomp profile {}: {why}", path.display()),
    }
}

fn parse(text: &str) -> Result<Profile, String> {
    let profile: Profile = serde_json::from_str(text)
        .map_err(|error| format!("it is not in Docker's format: {error}"))?;
    let actions = profile.syscalls.iter().flatten().map(|rule| rule.action);
    let mut actions = actions.chain([profile.default_action]);
    if actions.any(|action| action == LinuxSeccompAction::ScmpActNotify) {
        return Err("SCMP_ACT_NOTIFY is not supported".to_owned());
    }
    Ok(profile)
}

fn kernel() -> Vec<u32> {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    version(&release)
}

/// The first two numbers of a version.
fn version(text: &str) -> Vec<u32> {
    let numbers = text.split(|c: char| !c.is_ascii_digit());
    numbers
        .take(2)
        .filter_map(|part| part.parse().ok())
        .collect()
}

fn translate(profile: Profile, held: CapabilitySet, kernel: &[u32]) -> LinuxSeccomp {
    let held = held.names();
    let has = |name: &String| {
        held.iter()
            .any(|held| name.strip_prefix("CAP_") == Some(held))
    };
    let here = |name: &String| name == ARCHITECTURE.0;
    let new_enough = |condition: &Condition| {
        let least = condition.min_kernel.as_deref().map(version);
        least.map(|least| kernel >= least.as_slice())
    };
    let translated = |rule: Rule| {
        let includes = rule.includes.unwrap_or_default();
        let excludes = rule.excludes.unwrap_or_default();
        let applies = includes.caps.iter().all(has)
            && (includes.arches.is_empty() || includes.arches.iter().any(here))
            && new_enough(&includes) != Some(false)
            && !excludes.caps.iter().any(has)
            && !excludes.arches.iter().any(here)
            && new_enough(&excludes) != Some(true);
        let mut call = LinuxSyscall::default();
        call.set_names(rule.names.into_iter().flatten().chain(rule.name).collect())
            .set_action(rule.action)
            .set_errno_ret(rule.errno_ret)
            .set_args(rule.args.filter(|args| !args.is_empty()));
        applies.then_some(call)
    };
    let rules = profile.syscalls.into_iter().flatten();
    let mut seccomp = LinuxSeccomp::default();
    seccomp
        .set_default_action(profile.default_action)
        .set_default_errno_ret(profile.default_errno_ret)
        .set_architectures(Some(ARCHITECTURE.1.to_vec()))
        .set_flags(profile.flags)
        .set_syscalls(Some(rules.filter_map(translated).collect()));
    seccomp
}

/// Leaves the calling process only the system calls with which it reaps children and waits.
///
/// The first process of a pid namespace does this. A container that may trace it then gains nothing
/// by that, whatever the container's own profile is.
///
/// # Errors
/// When the kernel has no seccomp.
pub fn confine_reaper() -> io::Result<()> {
    const CALLS: [&str; 10] = [
        "wait4",
        "rt_sigprocmask",
        "rt_sigtimedwait",
        "restart_syscall",
        "poll",
        "ppoll",
        "read",
        "write",
        "close",
        "exit_group",
    ];
    let confine = || -> Result<(), SeccompError> {
        let mut filter = ScmpFilterContext::new(ScmpAction::Errno(nix::libc::EPERM))?;
        for name in CALLS {
            filter.add_rule(ScmpAction::Allow, ScmpSyscall::from_name(name)?)?;
        }
        filter.load()
    };
    confine().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::oci::capabilities;
    use oci_spec::runtime::LinuxSeccompOperator;

    fn rules_for<'a>(profile: &'a LinuxSeccomp, call: &str) -> Vec<&'a LinuxSyscall> {
        let rules = profile.syscalls().iter().flatten();
        let names = |rule: &&LinuxSyscall| rule.names().iter().any(|name| name == call);
        rules.filter(names).collect()
    }

    fn loaded(seccomp: Seccomp, added: &[&str]) -> Result<LinuxSeccomp, RuntimeError> {
        let privileges = Privileges {
            added: added.iter().map(|name| (*name).to_owned()).collect(),
            seccomp,
            ..Privileges::default()
        };
        let held = capabilities::wanted(&privileges).unwrap();
        load(&privileges, held).map(Option::unwrap)
    }

    #[test]
    fn the_default_profile_follows_the_capabilities() {
        let usual = loaded(Seccomp::RuntimeDefault, &[]).unwrap();
        assert_eq!(usual.default_action(), LinuxSeccompAction::ScmpActErrno);
        for permitted in ["openat", "adjtimex", "process_vm_readv"] {
            assert_eq!(rules_for(&usual, permitted).len(), 1, "{permitted}");
        }
        for withheld in ["mount", "kexec_load", "keyctl", "bpf", "io_uring_setup"] {
            assert!(rules_for(&usual, withheld).is_empty(), "{withheld}");
        }
        assert_eq!(rules_for(&usual, "clone3")[0].errno_ret(), Some(38));
        let flags = rules_for(&usual, "clone")[0].args().as_ref().unwrap()[0];
        assert_eq!(flags.op(), LinuxSeccompOperator::ScmpCmpMaskedEq);
        let admin = loaded(Seccomp::RuntimeDefault, &["SYS_ADMIN"]).unwrap();
        assert_eq!(rules_for(&admin, "mount").len(), 1);
        assert_eq!(*rules_for(&admin, "clone")[0].args(), None);
    }

    #[test]
    fn a_profile_of_the_node_is_read_and_one_that_cannot_be_enforced_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.json");
        let read = || loaded(Seccomp::Profile(path.clone()), &[]);
        let refusal = || match read() {
            Err(RuntimeError::NotPermitted { message }) if message.contains("audit") => message,
            other => panic!("{other:?}"),
        };
        assert!(refusal().contains("No such file"));
        let saved = "\u{feff}{\"defaultAction\": \"SCMP_ACT_LOG\",\r\n\"syscalls\": null}\r\n";
        fs::write(&path, saved).unwrap();
        assert_eq!(
            read().unwrap().default_action(),
            LinuxSeccompAction::ScmpActLog
        );
        for (text, why) in [
            ("", "Docker's format"),
            ("{}", "defaultAction"),
            (r#"{"defaultAction": "SCMP_ACT_DENY"}"#, "SCMP_ACT_DENY"),
            (r#"{"defaultAction": "SCMP_ACT_NOTIFY"}"#, "not supported"),
        ] {
            fs::write(&path, text).unwrap();
            assert!(refusal().contains(why), "{text}: {}", refusal());
        }
    }

    #[test]
    fn kernels_are_compared_by_number() {
        assert!(version("6.18.44-fc") > version("6.9"));
        assert_eq!(version("4.8"), [4, 8]);
    }
}
