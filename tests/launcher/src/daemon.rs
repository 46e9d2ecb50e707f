//! A program that runs in the background and writes to a log.

use crate::command::{cannot_start, code};
use crate::{Error, retry};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// Between two checks of whether a process has ended. A check is one system call.
const END_POLL: Duration = Duration::from_millis(2);

/// Between two reads of a log.
const LOG_POLL: Duration = Duration::from_millis(20);

/// The end of a log that an error shows.
const ERROR_LINES: usize = 80;

/// One program, over all its runs. It is killed when dropped.
#[derive(Debug)]
pub struct Daemon {
    log: PathBuf,
    /// It stays after its end, until [`Daemon::kill`] or [`Daemon::await_end`].
    child: Option<Child>,
    status: Option<ExitStatus>,
    runs: u32,
}

impl Daemon {
    /// Where its output goes.
    #[must_use]
    pub fn log_path(&self) -> &Path {
        &self.log
    }

    /// One that does not run yet. Errors call it by the path of its log.
    #[must_use]
    pub const fn new(log: PathBuf) -> Self {
        Self {
            log,
            child: None,
            status: None,
            runs: 0,
        }
    }

    /// Starts one with an empty log.
    ///
    /// # Errors
    /// When the log cannot be written, or the program cannot be started.
    pub fn spawn(command: &mut Command, log: impl Into<PathBuf>) -> Result<Self, Error> {
        let mut daemon = Self::new(log.into());
        File::create(&daemon.log)?;
        daemon.start(command)?;
        Ok(daemon)
    }

    /// Starts another run, which appends both its outputs to the log.
    ///
    /// # Errors
    /// As [`Daemon::spawn`], and while it runs.
    pub fn start(&mut self, command: &mut Command) -> Result<(), Error> {
        if self.is_running() {
            return Err(Error::AlreadyRunning { name: self.name() });
        }
        let log = File::options().create(true).append(true).open(&self.log)?;
        command.stdout(log.try_clone()?).stderr(log);
        let child = command.stdin(Stdio::null()).spawn();
        self.child = Some(child.map_err(cannot_start(command))?);
        self.status = None;
        self.runs += 1;
        Ok(())
    }

    /// Renames the log to [`Daemon::rotated_log`], so that the next run has a file of its own.
    pub fn rotate_log(&self) {
        // There is none before the first run.
        let _ = fs::rename(&self.log, self.rotated_log(self.runs));
    }

    /// Where the log of an earlier run is. The first run is 1.
    #[must_use]
    pub fn rotated_log(&self, run: u32) -> PathBuf {
        self.log.with_extension(format!("{run}.log"))
    }

    /// What is in the log.
    #[must_use]
    pub fn log(&self) -> String {
        read_log(&self.log)
    }

    /// How often it was started.
    #[must_use]
    pub const fn runs(&self) -> u32 {
        self.runs
    }

    /// Its process id, from a start until [`Daemon::kill`] or [`Daemon::await_end`].
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// How it ended by itself, if it did.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.status = self.child.as_mut()?.try_wait().ok()?;
        self.status
    }

    /// Whether it runs, paused or not.
    pub fn is_running(&mut self) -> bool {
        self.child.is_some() && self.ended().is_none()
    }

    /// Checks that it has not ended by itself.
    ///
    /// # Errors
    /// With the end of its log.
    pub fn check(&mut self) -> Result<(), Error> {
        let Some(status) = self.ended() else {
            return Ok(());
        };
        let (name, log) = (self.name(), tail(&self.log(), ERROR_LINES));
        Err(Error::Ended { name, status, log })
    }

    /// Waits until its log has these words.
    ///
    /// # Errors
    /// When it has ended, or after `patience`.
    pub fn await_words(&mut self, words: &str, patience: Duration) -> Result<(), Error> {
        // The log is read first, so that a program that says the words and ends does not pass.
        let look = || match (self.log().contains(words), self.check()) {
            (_, Err(ended)) => Ok(Err(ended)),
            (true, Ok(())) => Ok(Ok(())),
            (false, Ok(())) => Err(()),
        };
        let outcome = retry(patience, LOG_POLL, look);
        outcome.map_err(|()| self.timeout(format!("say {words:?}"), patience))?
    }

    /// Sends a signal, if it runs.
    pub fn signal(&self, signal: Signal) {
        // The id of a process that was reaped may belong to another.
        if let (Some(pid), None) = (self.pid(), self.status) {
            let _ = kill(Pid::from_raw(pid.cast_signed()), signal);
        }
    }

    /// Waits for its end, and returns its code as [`Output`](crate::Output) has it.
    ///
    /// # Errors
    /// When it was not started, or after `patience`. It is then killed without a wait, because it
    /// may hang in the kernel.
    pub fn await_end(&mut self, patience: Duration) -> Result<i32, Error> {
        let Some(mut child) = self.child.take() else {
            return Err(Error::NotRunning { name: self.name() });
        };
        let ended = retry(patience, END_POLL, || {
            child.try_wait().transpose().ok_or(())
        });
        let _ = child.kill();
        let status = ended.map_err(|()| self.timeout("end".to_owned(), patience))?;
        Ok(code(status?))
    }

    /// Sends a signal, and waits for the end.
    ///
    /// # Errors
    /// As [`Daemon::await_end`].
    pub fn stop(&mut self, signal: Signal, patience: Duration) -> Result<i32, Error> {
        self.signal(signal);
        self.await_end(patience)
    }

    /// Ends it as a crash does. This does not poll, so it may be part of a measured time.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    fn name(&self) -> String {
        self.log.with_extension("").display().to_string()
    }

    fn timeout(&self, expected: String, patience: Duration) -> Error {
        let (name, log) = (self.name(), tail(&self.log(), ERROR_LINES));
        Error::Timeout {
            name,
            expected,
            patience,
            log,
        }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A log that may be missing, or end in the middle of a character.
#[must_use]
pub fn read_log(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The last lines of a log.
#[must_use]
pub fn tail(log: &str, count: usize) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}
