//! When to end.

use anyhow::Context as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::LazyLock;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Whether this program was started to outlive its terminal, as `nohup` does it: with SIGHUP ignored. It is asked before a handler takes
/// the place of that.
static OUTLIVES_TERMINAL: LazyLock<bool> = LazyLock::new(|| {
    let status = std::fs::read_to_string("/proc/self/status");
    status.is_ok_and(|status| ignores_hang_up(&status))
});

/// Reads `SigIgn` of proc(5): a bit for each signal, from the lowest on. SIGHUP is the first.
fn ignores_hang_up(status: &str) -> bool {
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored
        .and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok())
        .is_some_and(|bits| bits & 1 == 1)
}

/// Requests to end, counted from [`Requests::heed`] on: SIGINT (Ctrl-C), SIGTERM and SIGHUP (the terminal went). None is missed between two
/// waits.
#[derive(Debug, Clone)]
pub(crate) struct Requests(watch::Receiver<u32>);

impl Requests {
    /// Takes the signals from the system, whose answer is to end the process where it stands.
    pub(crate) fn heed() -> anyhow::Result<Self> {
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        if !*OUTLIVES_TERMINAL {
            kinds.push(SignalKind::hangup());
        }
        let (count, counted) = watch::channel(0_u32);
        for kind in kinds {
            let mut signals = signal(kind).context("signals cannot be waited for")?;
            let count = count.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    count.send_modify(|count| *count += 1);
                }
            });
        }
        Ok(Self(counted))
    }

    /// Waits until there was one.
    pub(crate) async fn first(&self) {
        self.reach(1).await;
    }

    /// Waits until there was a second one: somebody does not want to wait.
    pub(crate) async fn second(&self) {
        self.reach(2).await;
    }

    async fn reach(&self, count: u32) {
        let mut counted = self.0.clone();
        // The sender lives as long as the runtime.
        if counted.wait_for(|so_far| *so_far >= count).await.is_err() {
            std::future::pending().await
        }
    }
}

/// Replaces this process by the same command. Returns only when that fails.
pub(crate) fn start_again() -> std::io::Error {
    // The path keeps the name of the process. The kernel's link works when the file was replaced.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let mut words = std::env::args_os();
    Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()))
        .arg0(words.next().unwrap_or_default())
        .args(words)
        .exec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_under_nohup_is_known_by_its_first_ignored_signal() {
        assert!(ignores_hang_up(
            "Name:\tpontoon\nSigIgn:\t0000000000001001\nSigCgt:\t0\n"
        ));
        assert!(!ignores_hang_up(
            "SigIgn:\t0000000000001000\nSigCgt:\t0000000000000001\n"
        ));
    }
}
