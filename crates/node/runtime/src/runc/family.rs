//! Ending a command with everything that it has started.
//!
//! A command of `exec` is in the same control group as its container, and what it leaves behind
//! becomes the child of another process. So it carries a variable of its own, which its descendants
//! inherit. A descendant that clears its environment is found by its parent.

use crate::cgroup::Group;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;

/// Rounds of killing before giving up. Each ends one generation.
const ROUNDS: usize = 1000;

/// The name of the variable.
const MARKER: &str = "PONTOON_EXEC";

/// The variable for one command.
pub fn marker(exec: &str) -> String {
    format!("{MARKER}={exec}")
}

/// `PF_KTHREAD` among the flags of a process.
const KERNEL_THREAD: u64 = 0x0020_0000;

/// One process of a container.
#[derive(Debug)]
struct Member {
    pid: i32,
    parent: i32,
    /// `None` while it executes another program or ends: its environment cannot be read then.
    marked: Option<bool>,
    /// Signals sent through it reach exactly this process.
    handle: Option<OwnedFd>,
}

impl Member {
    /// `None` when it has ended.
    fn read(pid: i32, marker: &str) -> Option<Self> {
        // Opened first: if the number goes to another process meanwhile, the handle is dead.
        let handle = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // By their numbers in proc_pid_stat(5). The name before them may have spaces.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        if fields.first() == Some(&"Z") {
            return None;
        }
        // The kernel sets the address of the code after it has laid out the environment.
        let length = (field(26)? != 0).then_some(field(51)?.saturating_sub(field(50)?));
        let marked = match fs::read(format!("/proc/{pid}/environ")) {
            _ if field(9)? & KERNEL_THREAD != 0 => Some(false),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Some(false),
            read => is_marked(&read.unwrap_or_default(), length, marker),
        };
        Some(Self {
            pid,
            parent: field(4)?.try_into().ok()?,
            marked,
            handle: Some(handle),
        })
    }
}

/// The marker is known to be absent only from an environment that was read in its whole `length`.
fn is_marked(environment: &[u8], length: Option<u64>, marker: &str) -> Option<bool> {
    let mut entries = environment.split(|byte| *byte == 0);
    let found = entries.any(|entry| entry == marker.as_bytes());
    (found || length == Some(environment.len() as u64)).then_some(found)
}

/// The marked processes and what descends from them.
fn family(members: &[Member]) -> BTreeSet<i32> {
    let marked = members.iter().filter(|member| member.marked == Some(true));
    let mut found: BTreeSet<i32> = marked.map(|member| member.pid).collect();
    loop {
        let before = found.len();
        let children = members
            .iter()
            .filter(|member| found.contains(&member.parent));
        let children: Vec<i32> = children.map(|member| member.pid).collect();
        found.extend(children);
        if found.len() == before {
            return found;
        }
    }
}

/// Ends all of a command's family. It may take milliseconds, so it is not called where that matters.
pub fn end(group: &Group, marker: &str) {
    end_among(|| group.members(), marker);
}

/// As [`end`], among the processes that `candidates` lists anew for each round.
pub fn end_among(mut candidates: impl FnMut() -> Vec<i32>, marker: &str) {
    let mut ended = BTreeSet::new();
    for _ in 0..ROUNDS {
        let (mut members, mut is_certain) = (Vec::new(), true);
        for pid in candidates() {
            match Member::read(pid, marker) {
                Some(member) => members.push(member),
                // It may have left a child that is not in this list.
                None => is_certain &= !ended.insert(pid),
            }
        }
        is_certain &= members.iter().all(|member| member.marked.is_some());
        let family = family(&members);
        if family.is_empty() && is_certain {
            return;
        }
        for member in members.iter().filter(|member| family.contains(&member.pid)) {
            if let Some(handle) = &member.handle {
                // It may end by itself before the signal arrives.
                let _ = pidfd_send_signal(handle, Signal::KILL);
            }
        }
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    tracing::warn!("a command forks faster than it dies; some of it may be left");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descendants_without_the_mark_belong_to_the_family_and_neighbours_do_not() {
        let member = |pid, parent, marked| Member {
            pid,
            parent,
            marked: Some(marked),
            handle: None,
        };
        let members = [
            member(10, 1, false),
            member(20, 1, true),
            member(22, 21, false),
            member(21, 20, false),
            member(30, 10, false),
            member(40, 1, true),
        ];
        assert_eq!(family(&members), BTreeSet::from([20, 21, 22, 40]));
        assert_eq!(family(&members[..1]), BTreeSet::new());
    }

    #[test]
    fn a_process_that_executes_one_program_after_another_is_never_missed() {
        use std::os::unix::process::ExitStatusExt;
        let script = r#"[ -e "$1" ] && exec sh -c "$0" "$0" "$1""#;
        for round in 0..200 {
            let marker = marker(&format!("test-{}-{round}", std::process::id()));
            let (name, value) = marker.split_once('=').expect("a variable");
            let alive = tempfile::NamedTempFile::new().expect("a file");
            let mut command = std::process::Command::new("sh");
            command.args(["-c", script, script]).arg(alive.path());
            let mut child = command.env(name, value).spawn().expect("a shell");
            let pid = i32::try_from(child.id()).expect("a pid");
            end_among(|| vec![pid], &marker);
            drop(alive);
            let status = child.wait().expect("it ends");
            assert_eq!(status.signal(), Some(9), "round {round}");
        }
    }

    #[test]
    fn a_part_of_an_environment_does_not_show_that_the_marker_is_absent() {
        assert_eq!(is_marked(b"A=1\0M=1\0", Some(8), "M=1"), Some(true));
        assert_eq!(is_marked(b"A=1\0M=2\0", Some(8), "M=1"), Some(false));
        assert_eq!(is_marked(b"", Some(0), "M=1"), Some(false));
        assert_eq!(is_marked(b"A=1\0", Some(8), "M=1"), None);
        assert_eq!(is_marked(b"", None, "M=1"), None);
    }
}
