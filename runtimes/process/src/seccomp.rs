//! Installs a seccomp profile in the calling process.

use libseccomp::ScmpSyscall;
use nix::libc::{self, sock_filter};
use oci_spec::runtime::{
    LinuxSeccomp, LinuxSeccompAction, LinuxSeccompArgBuilder, LinuxSeccompOperator, LinuxSyscall,
};

use crate::plan::StartFailure;
use crate::syscall;

/// From here on a system call has one number on all architectures (Linux 5.1).
const FIRST_COMMON_CALL: u32 = 424;

/// The numbers from here on are those of ARM's private calls and of x32.
const FIRST_PRIVATE_CALL: u32 = 1024;

/// The caller has `CAP_SYS_ADMIN` or cannot gain privileges.
pub(crate) fn install(profile: &LinuxSeccomp) -> Result<(), StartFailure> {
    let unknown = first_unknown_call(profile);
    libcontainer::seccomp::initialize_seccomp(&swap_masks(profile))
        .map_err(|error| StartFailure::caused("seccompProfile", &error))?;
    match unknown {
        // Of two filters that answer with an error, the later one counts.
        Some(first) => syscall::filter_calls(&mut unimplemented_from(first))
            .map_err(|errno| StartFailure::preparation("seccompProfile", errno.desc())),
        None => Ok(()),
    }
}

/// In a profile, `value` is the mask of `SCMP_CMP_MASKED_EQ` and `valueTwo` is the result. libcontainer
/// 0.7 reads them the other way round, and would permit `clone` with every flag.
fn swap_masks(profile: &LinuxSeccomp) -> LinuxSeccomp {
    let swap = |mut rule: LinuxSyscall| {
        let mut args = rule.args().clone();
        let all = args.iter_mut().flatten();
        for arg in all.filter(|arg| arg.op() == LinuxSeccompOperator::ScmpCmpMaskedEq) {
            let (mask, result) = (arg.value(), arg.value_two().unwrap_or(0));
            let same = LinuxSeccompArgBuilder::default()
                .index(arg.index())
                .op(arg.op());
            let built = same.value(result).value_two(mask).build();
            *arg = built.expect("every field is set");
        }
        rule.set_args(args);
        rule
    };
    let (mut swapped, rules) = (profile.clone(), profile.syscalls().clone());
    swapped.set_syscalls(rules.map(|rules| rules.into_iter().map(swap).collect()));
    swapped
}

/// The number of the first call that is newer than an allow list.
///
/// A C library tries a new call first, and falls back to an old one only after `ENOSYS`. So such
/// calls get that error and not the profile's own, as with runc.
fn first_unknown_call(profile: &LinuxSeccomp) -> Option<u32> {
    let rules = || profile.syscalls().iter().flatten();
    let permits_second_filter = |rule: &LinuxSyscall| {
        let is_plain = rule.action() == LinuxSeccompAction::ScmpActAllow && rule.args().is_none();
        is_plain && rule.names().iter().any(|name| name == "seccomp")
    };
    let refuses = profile.default_action() == LinuxSeccompAction::ScmpActErrno;
    if !refuses || !rules().any(permits_second_filter) {
        return None;
    }
    let numbers = rules().flat_map(LinuxSyscall::names).filter_map(|name| {
        let number = u32::try_from(i32::from(ScmpSyscall::from_name(name).ok()?)).ok()?;
        (number < FIRST_PRIVATE_CALL).then_some(number + 1)
    });
    numbers.chain([FIRST_COMMON_CALL]).max()
}

/// A classic BPF program over `seccomp_data`, whose first word is the number of the call.
fn unimplemented_from(first: u32) -> [sock_filter; 5] {
    let step = |code: u32, k, jt, jf| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let (at_least, answer) = (libc::BPF_JMP | libc::BPF_JGE, libc::BPF_RET);
    [
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, 0),
        step(at_least, first, 0, 2),
        step(at_least, FIRST_PRIVATE_CALL, 1, 0),
        step(answer, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32, 0, 0),
        step(answer, libc::SECCOMP_RET_ALLOW, 0, 0),
    ]
}
