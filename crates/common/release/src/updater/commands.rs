//! Runs root's commands under a time limit.

use crate::limits::{COMMAND_POLL_INTERVAL, OUTPUT_BYTES, PIPE_BYTES};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

#[derive(Debug, thiserror::Error)]
pub(super) enum CommandError {
    #[error("the command cannot be run: {0}")]
    Io(#[from] io::Error),
    #[error("the command was killed after {0} s")]
    TimedOut(u64),
    #[error("{0}, output: {1:?}")]
    Failed(ExitStatus, String),
}

/// Returns the end of what the command has printed.
pub(super) fn run(
    script: &str,
    variable: Option<(&str, &Path)>,
    timeout: Duration,
) -> Result<String, CommandError> {
    // A daemon that the command starts may keep the pipe open, so nothing waits for its end.
    let (mut reader, writer) = io::pipe()?;
    fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).map_err(io::Error::from)?;
    let mut child = Command::new("/bin/sh")
        .args(["-c", script])
        .envs(variable)
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .process_group(0)
        .spawn()?;
    let began = Instant::now();
    let (mut output, mut buffer) = (Vec::new(), vec![0; PIPE_BYTES]);
    loop {
        let status = child.try_wait()?;
        let count = reader.read(&mut buffer).unwrap_or(0);
        output.extend_from_slice(&buffer[..count]);
        output.drain(..output.len().saturating_sub(OUTPUT_BYTES));
        if let Some(status) = status {
            let output = String::from_utf8_lossy(&output).trim().to_owned();
            return if status.success() {
                Ok(output)
            } else {
                Err(CommandError::Failed(status, output))
            };
        }
        if began.elapsed() >= timeout {
            killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL)
                .map_err(io::Error::from)?;
            child.wait()?;
            return Err(CommandError::TimedOut(timeout.as_secs()));
        }
        std::thread::sleep(COMMAND_POLL_INTERVAL);
    }
}
