//! Programs that run to their end, such as clients.

use crate::Error;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// What a program answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// Its exit code; 128 and the signal's number when a signal ended it.
    pub code: i32,
    /// What it wrote.
    pub stdout: String,
    /// What it complained about.
    pub stderr: String,
    /// What was run.
    pub command: String,
}

impl Output {
    /// Standard output of a program that has to succeed.
    ///
    /// # Panics
    /// When it did not.
    #[track_caller]
    #[must_use]
    pub fn ok(self) -> String {
        assert_eq!(
            self.code, 0,
            "{}\nstdout: {}\nstderr: {}",
            self.command, self.stdout, self.stderr
        );
        self.stdout
    }

    /// The complaint of a program that has to fail.
    ///
    /// # Panics
    /// When it succeeded.
    #[track_caller]
    #[must_use]
    pub fn failed(self) -> String {
        assert_ne!(
            self.code, 0,
            "{} succeeded\nstdout: {}",
            self.command, self.stdout
        );
        self.stderr
    }
}

/// Gives a client a home and a kubeconfig, and none of the settings of whoever runs it.
pub fn set_user<'a>(command: &'a mut Command, home: &Path, kubeconfig: &Path) -> &'a mut Command {
    command
        .env("HOME", home)
        .env("KUBECONFIG", kubeconfig)
        .env("NO_PROXY", "*")
        .env_remove("XDG_DATA_HOME")
}

/// Runs a program that must succeed, and returns its standard output.
///
/// # Errors
/// With what it complained about.
pub fn run(command: &mut Command) -> Result<String, Error> {
    let output = command.output().map_err(cannot_start(command))?;
    if !output.status.success() {
        return Err(Error::Failed {
            command: format!("{command:?}"),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a program to its end with `input` as its standard input.
///
/// # Errors
/// When it cannot be started.
pub fn finish(command: &mut Command, input: &str) -> Result<Output, Error> {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.stdin(Stdio::piped()).spawn();
    let mut child = child.map_err(cannot_start(command))?;
    let mut stdin = child.stdin.take().expect("it was piped");
    let output = std::thread::scope(|scope| {
        // A program that does not read its input to the end has its reasons.
        scope.spawn(move || drop(stdin.write_all(input.as_bytes())));
        child.wait_with_output()
    })?;
    Ok(Output {
        code: code(output.status),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        command: format!("{command:?}"),
    })
}

pub(crate) fn cannot_start(command: &Command) -> impl FnOnce(std::io::Error) -> Error {
    move |source| Error::Start {
        command: format!("{command:?}"),
        source,
    }
}

pub(crate) fn code(status: ExitStatus) -> i32 {
    let by_signal = || 128 + status.signal().unwrap_or(0);
    status.code().unwrap_or_else(by_signal)
}
