//! The agent's end: it starts, finds, replaces and ends a process.

use crate::limits::CONTROL_TIMEOUT;
use crate::{CONTROL, Channel, NEXT, RUN};
use serde::{Serialize, de::IgnoredAny};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// This program, even if its file was replaced.
const PROGRAM: &str = "/proc/self/exe";

/// The directory of one process. Its methods block. Dropping it leaves the process running.
#[derive(Debug)]
pub struct Home {
    directory: PathBuf,
    subcommand: &'static str,
}

impl Home {
    /// Starts nothing yet. With `subcommand`, this program must call [`crate::Lifetime::begin`].
    #[must_use]
    pub const fn new(directory: PathBuf, subcommand: &'static str) -> Self {
        Self {
            directory,
            subcommand,
        }
    }

    /// All that a running process cannot change: its program, its network namespace and `settings`.
    ///
    /// # Errors
    /// `/proc` cannot be read.
    pub fn identity(settings: &impl Serialize) -> io::Result<String> {
        let program = fs::metadata(PROGRAM)?;
        let file = (program.dev(), program.ino());
        Ok(serde_json::to_string(&(file, network()?, settings))?)
    }

    /// Whether the process of an identity is in the caller's network namespace.
    #[must_use]
    pub fn shares_network(identity: &str) -> bool {
        let parts = serde_json::from_str::<(IgnoredAny, u64, IgnoredAny)>(identity);
        parts.is_ok_and(|(_, theirs, _)| network().is_ok_and(|ours| ours == theirs))
    }

    /// Connects to the process that serves, if one runs.
    ///
    /// # Errors
    /// Its socket cannot be used.
    pub fn find(&self) -> io::Result<Option<Channel>> {
        match self.connect(CONTROL) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::ConnectionRefused
                ) =>
            {
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// Starts a process beside the one that serves. It ends with its channel, unless
    /// [`Home::promote`] is called first.
    ///
    /// # Errors
    /// Its files cannot be made, or it cannot be started.
    pub fn start(&self) -> io::Result<Channel> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.directory.join(RUN))?;
        unless_missing(fs::remove_file(self.directory.join(NEXT)))?;
        let listener = self.at(NEXT, UnixListener::bind)?;
        let channel = self.connect(NEXT)?;
        let errors = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join("error.log"))?;
        let mut child = Command::new(PROGRAM)
            .arg0("pontoon")
            .arg(self.subcommand)
            // For people who read the list of processes.
            .arg(&self.directory)
            .current_dir(&self.directory)
            // The agent's environment can hold a join token.
            .env_clear()
            .envs(
                std::env::vars_os()
                    .filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"PONTOON_")),
            )
            .stdin(OwnedFd::from(listener))
            .stdout(Stdio::null())
            .stderr(errors)
            .spawn()?;
        std::thread::Builder::new().spawn(move || child.wait())?;
        Ok(channel)
    }

    /// Makes the process that was started last the one that serves. Its predecessor finds that out
    /// when its channel is dropped.
    ///
    /// # Errors
    /// Its socket cannot be renamed.
    pub fn promote(&self) -> io::Result<()> {
        fs::rename(self.directory.join(NEXT), self.directory.join(CONTROL))
    }

    /// Has the process drain and end, once its channel is dropped.
    ///
    /// # Errors
    /// Its socket cannot be removed.
    pub fn dismiss(&self) -> io::Result<()> {
        unless_missing(fs::remove_file(self.directory.join(CONTROL)))
    }

    /// Ends the process at once, and waits for that. A caller that has a channel must pass it.
    ///
    /// # Errors
    /// Its files cannot be removed, or it does not end.
    pub fn stop(&self, channel: Option<Channel>) -> io::Result<()> {
        let channel = channel.or_else(|| self.connect(CONTROL).ok());
        unless_missing(fs::remove_dir_all(self.directory.join(RUN)))?;
        if let Some(Channel(mut stream)) = channel {
            stream.shutdown(Shutdown::Write)?;
            match io::copy(&mut stream, &mut io::sink()) {
                // It has ended before it took this connection.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
                copied => _ = copied?,
            }
        }
        Ok(())
    }

    fn connect(&self, name: &str) -> io::Result<Channel> {
        let channel = Channel(self.at(name, UnixStream::connect)?);
        channel.set_timeout(CONTROL_TIMEOUT)?;
        Ok(channel)
    }

    /// The path of a socket has at most 107 bytes, and the directory's may be longer.
    fn at<T>(&self, name: &str, open: fn(String) -> io::Result<T>) -> io::Result<T> {
        let directory = File::open(&self.directory)?;
        open(format!("/proc/self/fd/{}/{name}", directory.as_raw_fd()))
    }
}

fn network() -> io::Result<u64> {
    Ok(fs::metadata("/proc/self/ns/net")?.ino())
}

fn unless_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
