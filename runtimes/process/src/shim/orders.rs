//! How the processes of an `exec` are told what to do: by signal, or by the end of the process that
//! gives the orders.

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use std::os::fd::{AsFd, OwnedFd};

/// Kill the command and everything that it started.
pub(crate) const END: Signal = Signal::SIGTERM;

/// Nobody waits for output any longer: once the command has ended, leave alone what it left
/// running.
pub(crate) const LEAVE: Signal = Signal::SIGHUP;

/// What was heard since the last time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Heard {
    pub end: bool,
    pub leave: bool,
}

/// The orders for one process.
pub(super) struct Orders {
    signals: SignalFd,
    /// Readable once the process that gives the orders has ended; `None` after that.
    giver: Option<OwnedFd>,
}

/// The signals that [`Orders`] reads. Blocked before the first fork, so that none is missed.
fn signals() -> SigSet {
    SigSet::from_iter([END, LEAVE, Signal::SIGCHLD])
}

/// Keeps the orders until somebody reads them.
pub(super) fn block() -> Result<(), Errno> {
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&signals()), None)
}

impl Orders {
    pub(super) fn from(giver: OwnedFd) -> Result<Self, Errno> {
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        Ok(Self {
            signals: SignalFd::with_flags(&signals(), flags)?,
            giver: Some(giver),
        })
    }

    /// Sleeps until there is an order or a child has changed.
    pub(super) fn wait(&mut self) -> Heard {
        let mut heard = Heard::default();
        let mut fds = vec![PollFd::new(self.signals.as_fd(), PollFlags::POLLIN)];
        let giver = self.giver.as_ref();
        fds.extend(giver.map(|giver| PollFd::new(giver.as_fd(), PollFlags::POLLIN)));
        if poll(&mut fds, PollTimeout::NONE).is_err() {
            return heard; // EINTR: the caller looks at its children and comes back.
        }
        let gone = fds.get(1).and_then(PollFd::any).unwrap_or(false);
        drop(fds);
        if gone {
            self.giver = None;
            heard.end = true;
        }
        while let Ok(Some(info)) = self.signals.read_signal() {
            match Signal::try_from(info.ssi_signo as i32) {
                Ok(END) => heard.end = true,
                Ok(LEAVE) => heard.leave = true,
                _ => {}
            }
        }
        heard
    }
}
