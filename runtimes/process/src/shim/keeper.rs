//! The process above a command of `exec`, in the container's pid namespace.
//!
//! It is a subreaper: everything that the command starts stays below it, whatever session it is in,
//! until the keeper ends. It ends with the command's exit code when nothing is left below it, or
//! when the command has ended and nobody waits for output any longer. What still runs then stays in
//! the container, as a server that was started by hand should.

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::family;
use super::orders::{Heard, Orders};

/// Exit code when the command's own is not known.
const UNKNOWN: u8 = 255;

pub(super) struct Keeper {
    pub command: Pid,
    pub orders: Orders,
    /// Whether the container's supervisor adopts the processes that are left. If not, they are
    /// killed.
    pub can_leave: bool,
}

impl Keeper {
    /// Waits for the command and what it started; returns the command's exit code.
    pub(super) fn run(mut self) -> u8 {
        let mut code = None;
        let mut told = Heard::default();
        loop {
            let alone = self.reap(&mut code);
            if alone || (code.is_some() && told.leave && self.can_leave && !told.end) {
                return code.unwrap_or(UNKNOWN);
            }
            if told.end || (code.is_some() && told.leave) {
                self.kill_all(code.is_none());
            }
            let heard = self.orders.wait();
            told.end |= heard.end;
            told.leave |= heard.leave;
        }
    }

    /// Reaps every child that has ended. True when there is no other.
    fn reap(&self, code: &mut Option<u8>) -> bool {
        loop {
            let (pid, ended) = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, ended)) => (pid, ended as u8),
                Ok(WaitStatus::Signaled(pid, signal, _)) => (pid, 128 + signal as i32 as u8),
                Ok(WaitStatus::StillAlive) => return false,
                Err(Errno::ECHILD) => return true,
                Ok(_) | Err(_) => continue,
            };
            if pid == self.command {
                *code = Some(ended);
            }
        }
    }

    fn kill_all(&self, command_runs: bool) {
        if !family::kill_children() && command_runs {
            // It is not reaped yet, so the number is still its own.
            let _ = kill(self.command, Signal::SIGKILL);
        }
    }
}
