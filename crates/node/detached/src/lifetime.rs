//! The process's end: it obeys one agent after the other, until it is replaced or removed.

use crate::limits::ORPHAN_PERIOD_MILLIS;
use crate::{CONTROL, Channel, NEXT, RUN};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities, set_no_new_privs};
use std::ffi::CStr;
use std::os::fd::AsFd as _;
use std::os::unix::{fs::MetadataExt as _, net::UnixListener};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// What a process that a [`crate::Home`] has started knows of its agents.
#[derive(Debug)]
pub struct Lifetime {
    listener: UnixListener,
    /// The inode of the listener's file.
    own: u64,
    agent: Channel,
}

impl Lifetime {
    /// Leaves the agent's terminal, takes a name, and gives up all capabilities but `kept`. Call it
    /// before any thread exists.
    ///
    /// # Errors
    /// No agent has started this process.
    pub fn begin(name: &CStr, kept: CapabilitySet) -> io::Result<Self> {
        nix::unistd::setsid()?;
        rustix::thread::set_name(name)?;
        let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
        // With a lower limit, the process takes fewer connections.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
        let mut sets = capabilities(None)?;
        sets.permitted &= kept;
        sets.effective = sets.permitted;
        sets.inheritable = CapabilitySet::empty();
        set_capabilities(None, sets)?;
        set_no_new_privs(true)?;
        let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
        Ok(Self {
            own: fs::metadata(NEXT)?.ino(),
            agent: Channel(listener.accept()?.0),
            listener,
        })
    }

    /// The agent that started the process.
    pub const fn agent(&mut self) -> &mut Channel {
        &mut self.agent
    }

    /// Calls `obey` again and again, with the next agent after each error. Returns when the process
    /// is no longer wanted.
    pub fn serve(&mut self, mut obey: impl FnMut(&mut Channel) -> io::Result<()>) {
        while obey(&mut self.agent).is_ok() {}
        // Other errors, such as a lack of memory, are no reason to stop serving.
        while fs::metadata(CONTROL).map_or_else(
            |error| error.kind() != io::ErrorKind::NotFound,
            |file| file.ino() == self.own,
        ) {
            let mut waiting = [PollFd::new(self.listener.as_fd(), PollFlags::POLLIN)];
            if poll(&mut waiting, ORPHAN_PERIOD_MILLIS) != Ok(1) {
                continue;
            }
            match self.listener.accept() {
                Ok((stream, _)) => {
                    self.agent = Channel(stream);
                    while obey(&mut self.agent).is_ok() {}
                }
                Err(_) => thread::sleep(Duration::from_millis(ORPHAN_PERIOD_MILLIS.into())),
            }
        }
    }

    /// Asks `is_done` after each `pause`, for at most `timeout`, and not at all once the process is
    /// told to end at once. The process must exit next.
    pub fn drain(self, (pause, timeout): (Duration, Duration), mut is_done: impl FnMut() -> bool) {
        let end = Instant::now() + timeout;
        while Path::new(RUN).exists() && Instant::now() < end {
            thread::sleep(pause);
            if is_done() {
                break;
            }
        }
        // The agent takes the end of this connection for the end of the process.
        std::mem::forget(self.agent);
    }
}
