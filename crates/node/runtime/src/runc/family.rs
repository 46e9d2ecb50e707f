//! Ending a command with everything that it has started.
//!
//! A command of `exec` is in the same control group as its container, and what it leaves behind
//! becomes the child of another process. So it carries a variable of its own, which its descendants
//! inherit. A descendant that clears its environment is found by its parent.

use crate::cgroup::Group;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::BTreeSet;
use std::fs;
use std::os::fd::OwnedFd;

/// Rounds of killing before giving up. Each ends one generation.
const ROUNDS: usize = 1000;

/// The name of the variable.
const MARKER: &str = "PONTOON_EXEC";

/// The variable for one command.
pub fn marker(exec: &str) -> String {
    format!("{MARKER}={exec}")
}

/// One process of a container.
#[derive(Debug)]
struct Member {
    pid: i32,
    parent: i32,
    marked: bool,
    /// Signals sent through it reach exactly this process.
    handle: Option<OwnedFd>,
}

impl Member {
    fn read(pid: i32, marker: &str) -> Option<Self> {
        // Opened first: if the number goes to another process meanwhile, the handle is dead.
        let handle = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        if fields.next()? == "Z" {
            return None;
        }
        Some(Self {
            pid,
            parent: fields.next()?.parse().ok()?,
            marked: environment
                .split(|byte| *byte == 0)
                .any(|entry| entry == marker.as_bytes()),
            handle: Some(handle),
        })
    }
}

/// The marked processes and what descends from them.
fn family(members: &[Member]) -> BTreeSet<i32> {
    let marked = members.iter().filter(|member| member.marked);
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
pub fn end_among(candidates: impl Fn() -> Vec<i32>, marker: &str) {
    for _ in 0..ROUNDS {
        let members: Vec<Member> = candidates()
            .into_iter()
            .filter_map(|pid| Member::read(pid, marker))
            .collect();
        let family = family(&members);
        if family.is_empty() {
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
            marked,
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
}
