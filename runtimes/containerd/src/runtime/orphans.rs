//! Shims that containerd has forgotten.
//!
//! containerd gives up a call when its caller dies. If the call made or deleted a task, the shim may
//! live on with its logger. The next task of the same id would get that shim, and no log.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::time::Instant;

use crate::limits::{KILL_WAIT, ORPHAN_PAUSE, ORPHAN_WAIT};

/// What a process does for a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Shim,
    /// runc, or a program that starts a shim or cleans up after one. It ends by itself.
    Step,
}

/// Ends the shim of a container that has no task, once no step is on its way. This blocks.
pub(super) fn end(namespace: &str, id: &str) {
    let begun = Instant::now();
    while begun.elapsed() < KILL_WAIT {
        let found = processes(namespace, id);
        if found.is_empty() {
            return;
        }
        if begun.elapsed() > ORPHAN_WAIT && found.iter().all(|(_, part)| *part == Part::Shim) {
            for (shim, _) in found {
                tracing::info!(container = id, "a shim without a task is ended");
                // It may end by itself before the signal arrives.
                let _ = kill(shim, Signal::SIGKILL);
            }
        }
        std::thread::sleep(ORPHAN_PAUSE);
    }
    tracing::warn!(
        container = id,
        "containerd still works on a task that it has given up"
    );
}

fn processes(namespace: &str, id: &str) -> Vec<(Pid, Part)> {
    let all = fs::read_dir("/proc").into_iter().flatten().flatten();
    all.filter_map(|process| {
        let pid = process.file_name().to_str()?.parse().ok()?;
        // Reading the command line of a process that hangs in the kernel may block; its name not.
        let name = fs::read_to_string(process.path().join("comm")).ok()?;
        matches!(name.trim(), "containerd-shim" | "runc").then_some(())?;
        let line = fs::read_to_string(process.path().join("cmdline")).ok()?;
        Some((Pid::from_raw(pid), part(&line, namespace, id)?))
    })
    .collect()
}

fn part(line: &str, namespace: &str, id: &str) -> Option<Part> {
    let words: Vec<&str> = line.split_terminator('\0').collect();
    let has = |pair: [&str; 2]| words.windows(2).any(|found| found == pair);
    let is_step = matches!(words.last(), Some(&("start" | "delete")));
    if has(["-namespace", namespace]) && has(["-id", id]) && !is_step {
        return Some(Part::Shim);
    }
    (words.contains(&id) && line.contains(namespace)).then_some(Part::Step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_containers_own_shim_is_one() {
        for (line, expected) in [
            ("shim -namespace ours -id a1 -address /s ", Some(Part::Shim)),
            ("shim -namespace ours -id a1 delete ", Some(Part::Step)),
            ("runc --root /run/ours create a1 ", Some(Part::Step)),
            ("shim -namespace ours -id a12 -address /s ", None),
            ("shim -namespace moby -id a1 -address /s ", None),
        ] {
            assert_eq!(
                part(&line.replace(' ', "\0"), "ours", "a1"),
                expected,
                "{line}"
            );
        }
    }
}
