//! Signals as images name them (`SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`), and who expects them.

use nix::libc;
use nix::sys::signal::Signal;
use std::fs;
use std::str::FromStr;

use crate::limits::{ATTEMPT_PAUSE, REST_ATTEMPTS};

/// What asks a program to end when its image says nothing.
pub const TERM: i32 = libc::SIGTERM;

/// What no program can refuse.
pub const KILL: i32 = libc::SIGKILL;

/// The number of a signal; `None` when there is none of that name.
pub fn number(name: &str) -> Option<i32> {
    let name = name.to_ascii_uppercase();
    if let Ok(number) = name.parse() {
        return (1..=libc::SIGRTMAX()).contains(&number).then_some(number);
    }
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    let name = match name {
        "CLD" => "CHLD",
        "IOT" => "ABRT",
        "POLL" => "IO",
        other => other,
    };
    let real_time = |rest: &str, from: i32| {
        let offset: i32 = if rest.is_empty() {
            0
        } else {
            rest.parse().ok()?
        };
        let number = from + offset;
        (libc::SIGRTMIN()..=libc::SIGRTMAX())
            .contains(&number)
            .then_some(number)
    };
    if let Some(rest) = name.strip_prefix("RTMIN") {
        return real_time(rest, libc::SIGRTMIN());
    }
    if let Some(rest) = name.strip_prefix("RTMAX") {
        return real_time(rest, libc::SIGRTMAX());
    }
    Signal::from_str(&format!("SIG{name}"))
        .ok()
        .map(|signal| signal as i32)
}

/// Whether a process catches, ignores, blocks or waits for a signal. The kernel drops every other
/// signal for the first process of a pid namespace. This may block for a fifth of a second.
pub fn is_expected(pid: i32, signal: i32) -> bool {
    let read = |name| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
    for _ in 0..REST_ATTEMPTS {
        let call = read("syscall");
        // Inits such as tini wait in sigtimedwait(2), and meanwhile no set shows their signals.
        let waits = call.starts_with(&format!("{} ", libc::SYS_rt_sigtimedwait));
        if waits || handled(&read("status")) >> (signal - 1) & 1 == 1 {
            return true;
        }
        if !call.starts_with("running") && call == read("syscall") {
            break;
        }
        std::thread::sleep(ATTEMPT_PAUSE);
    }
    false
}

/// The signals that a proc_pid_status(5) shows as caught, ignored or blocked.
fn handled(status: &str) -> u64 {
    let sets = status.lines().filter_map(|line| {
        let (name, set) = line.split_once(':')?;
        let is_set = matches!(name, "SigBlk" | "SigIgn" | "SigCgt");
        is_set.then(|| u64::from_str_radix(set.trim(), 16).ok())?
    });
    sets.fold(0, |all, set| all | set)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_in_sigwait_expects_its_signal() {
        use nix::sys::{pthread, signal::SigSet};
        let (tell, told) = std::sync::mpsc::channel();
        let waiter = std::thread::spawn(move || {
            let set = SigSet::from(Signal::SIGUSR2);
            set.thread_block().expect("a mask is set");
            let own = (nix::unistd::gettid().as_raw(), pthread::pthread_self());
            tell.send(own).expect("the test listens");
            set.wait()
        });
        let (id, thread) = told.recv().expect("the thread runs");
        let status = || fs::read_to_string(format!("/proc/{id}/status")).expect("it runs");
        while handled(&status()) >> (libc::SIGUSR2 - 1) & 1 == 1 {
            std::thread::yield_now();
        }
        assert!(is_expected(id, libc::SIGUSR2));
        assert!(!is_expected(nix::unistd::gettid().as_raw(), libc::SIGUSR2));
        pthread::pthread_kill(thread, Signal::SIGUSR2).expect("it waits");
        assert_eq!(waiter.join().ok(), Some(Ok(Signal::SIGUSR2)));
    }

    #[test]
    fn every_way_to_write_a_signal_is_read() {
        for (name, expected) in [
            ("SIGQUIT", Some(3)),
            ("quit", Some(3)),
            ("15", Some(15)),
            ("SIGRTMIN+3", Some(libc::SIGRTMIN() + 3)),
            ("SIGRTMAX-1", Some(libc::SIGRTMAX() - 1)),
            ("SIGRTMIN-1", None),
            ("99", None),
            ("SIGNOTHING", None),
        ] {
            assert_eq!(number(name), expected, "{name}");
        }
    }
}
