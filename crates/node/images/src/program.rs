//! Runs a program that knows logins, with limits on its time and its output.

use rustix::process::{Pid, Signal, kill_process_group};
use std::io;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::time::timeout;

use crate::limits::CREDENTIAL_BYTES;

/// The process group of a program that has not ended. It is killed when this is dropped.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // It may have ended by itself.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Gives a program its input, and waits for its end.
///
/// # Errors
/// What went wrong, as the end of a sentence about the program.
pub async fn run(mut command: Command, input: &[u8], limit: Duration) -> Result<Output, String> {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0);
    let child = command.spawn();
    let mut child = child.map_err(|error| format!("cannot be started: {error}"))?;
    let pid = child.id().and_then(|id| i32::try_from(id).ok());
    let mut group = Group(pid.and_then(Pid::from_raw));
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let write = async {
        if let Some(mut stdin) = stdin {
            // A program may answer without reading.
            let _ = stdin.write_all(input).await;
        }
        Ok(())
    };
    let ended = async {
        let ((), stdout, stderr) = tokio::try_join!(write, read(stdout), read(stderr))?;
        let status = child.wait().await?;
        io::Result::Ok(Output {
            status,
            stdout,
            stderr,
        })
    };
    let output = timeout(limit, ended).await;
    let output = output.map_err(|_| format!("did not end within {limit:?}"))?;
    let output: Output = output.map_err(|error| format!("failed: {error}"))?;
    group.0 = None;
    Ok(output)
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut bytes: Vec<u8> = Vec::new();
    if let Some(pipe) = pipe {
        let mut limited = pipe.take(CREDENTIAL_BYTES + 1);
        limited.read_to_end(&mut bytes).await?;
    }
    if bytes.len() as u64 > CREDENTIAL_BYTES {
        let message = format!("it wrote more than {CREDENTIAL_BYTES} bytes");
        return Err(io::Error::other(message));
    }
    Ok(bytes)
}

/// Writes a shell script. Another process writes it: a file that this one has open for writing
/// while another test forks could not be executed.
#[cfg(test)]
pub fn write_script(file: &std::path::Path, script: &str) {
    let written = std::process::Command::new("sh")
        .args([
            "-c",
            r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#,
        ])
        .arg(file)
        .arg(script)
        .status();
    assert!(written.expect("a shell").success());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_hangs_or_floods_is_given_up() {
        for (script, milliseconds, cause) in [
            ("sleep 1000", 50, "did not end within 50ms"),
            ("yes", 60_000, "wrote more than"),
            ("yes >&2", 60_000, "wrote more than"),
        ] {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            let limit = Duration::from_millis(milliseconds);
            let error = run(command, b"", limit).await.expect_err(script);
            assert!(error.contains(cause), "{error}");
        }
    }
}
