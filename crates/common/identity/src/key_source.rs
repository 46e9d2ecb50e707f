//! The source of the key that wraps the keyring: a file, or a command that prints the key.

use crate::limits::{KEY_COMMAND_BYTES, KEY_COMMAND_POLL, KEY_COMMAND_TIMEOUT, KEY_FILE_BYTES};
use crate::seal::Secret;
use pontoon_types::internal::suggest;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Where a key comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// A file that nobody but its owner may read, with 32 bytes in base64 or hexadecimal.
    File(PathBuf),
    /// What a shell runs. It prints the key in the same form.
    Command(String),
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Command(command) => write!(f, "the command {command:?}"),
        }
    }
}

/// There is no key where one should be.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeySourceError {
    /// The file cannot be read.
    #[error("{} cannot be read", path.display())]
    Unreadable {
        /// Which file.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: io::Error,
    },
    /// Others may read the file.
    #[error(
        "{path} has mode {mode:04o}: other users could read the key; run: {command}",
        path = path.display(),
        command = suggest!("chmod 600 {}", path.display())
    )]
    Loose {
        /// Which file.
        path: PathBuf,
        /// Its permissions.
        mode: u32,
    },
    /// What was read is no key.
    #[error(
        "{0} gives no key: it must be 32 random bytes in base64 or hexadecimal, as `openssl rand -base64 32` prints them"
    )]
    NoKey(KeySource),
    /// The command cannot be run.
    #[error("the command {command:?} cannot be run")]
    NotRun {
        /// The command.
        command: String,
        /// What the system said.
        #[source]
        source: io::Error,
    },
    /// The command failed.
    #[error("the command {command:?} {what}{}", said(complaint))]
    Failed {
        /// The command.
        command: String,
        /// How it ended.
        what: String,
        /// What it wrote to its standard error.
        complaint: String,
    },
}

fn said(complaint: &str) -> String {
    match complaint.trim() {
        "" => ", and did not say why".into(),
        complaint => format!(", and said: {complaint}"),
    }
}

impl KeySource {
    /// Gets the key. May take as long as [`KEY_COMMAND_TIMEOUT`].
    ///
    /// # Errors
    /// [`KeySourceError`], which never repeats what may be part of a key.
    pub fn read(&self) -> Result<Secret, KeySourceError> {
        let text = match self {
            Self::File(path) => read_file(path)?,
            Self::Command(command) => run(command, KEY_COMMAND_TIMEOUT)?,
        };
        let text = std::str::from_utf8(&text).ok();
        text.and_then(Secret::parse)
            .ok_or_else(|| KeySourceError::NoKey(self.clone()))
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, KeySourceError> {
    let unreadable = |source| KeySourceError::Unreadable {
        path: path.to_owned(),
        source,
    };
    let file = File::open(path).map_err(unreadable)?;
    // Of the open file: nobody can exchange it in between.
    let mode = file.metadata().map_err(unreadable)?.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(KeySourceError::Loose {
            path: path.to_owned(),
            mode,
        });
    }
    let mut text = Vec::new();
    file.take(KEY_FILE_BYTES)
        .read_to_end(&mut text)
        .map_err(unreadable)?;
    Ok(text)
}

/// What a command prints to its standard output.
fn run(command: &str, limit: Duration) -> Result<Vec<u8>, KeySourceError> {
    let not_run = |source| KeySourceError::NotRun {
        command: command.to_owned(),
        source,
    };
    let mut child = Command::new("/bin/sh")
        .args(["-c", command])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        // A group of its own, so that what it started ends with it.
        .process_group(0)
        .spawn()
        .map_err(not_run)?;
    let output = collect(child.stdout.take());
    let complaint = collect(child.stderr.take());
    let ended = wait(&mut child, limit).map_err(not_run);
    // Whoever still holds the pipes would keep the readers waiting.
    end_group(&child);
    let _ = child.wait();
    let gathered = |reader: JoinHandle<Vec<u8>>| reader.join().unwrap_or_default();
    let (output, complaint) = (gathered(output), gathered(complaint));
    let what = match ended? {
        Some(status) if status.success() => return Ok(output),
        Some(status) => format!("failed ({status})"),
        None => format!("took longer than {} seconds and was ended", limit.as_secs()),
    };
    Err(KeySourceError::Failed {
        command: command.to_owned(),
        what,
        complaint: String::from_utf8_lossy(&complaint).into_owned(),
    })
}

/// Reads the beginning of a pipe, and the rest into nowhere so that nobody waits at it.
fn collect(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut text = Vec::new();
        if let Some(mut pipe) = pipe {
            let _ = pipe.by_ref().take(KEY_COMMAND_BYTES).read_to_end(&mut text);
            let _ = io::copy(&mut pipe, &mut io::sink());
        }
        text
    })
}

fn wait(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let begun = Instant::now();
    while begun.elapsed() < limit {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        std::thread::sleep(KEY_COMMAND_POLL);
    }
    Ok(None)
}

fn end_group(child: &Child) {
    let group = i32::try_from(child.id())
        .ok()
        .and_then(rustix::process::Pid::from_raw);
    if let Some(group) = group {
        // None is left when the command has ended in order.
        let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;

    fn file(content: &str, mode: u32) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        (directory, path)
    }

    fn refusal(source: KeySource) -> String {
        source.read().unwrap_err().to_string()
    }

    #[test]
    fn a_file_that_others_may_read_is_refused_with_the_fix() {
        let secret = Secret::generate().unwrap();
        for mode in [0o600, 0o400] {
            let (_held, path) = file(&format!("{}\n", secret.reveal()), mode);
            assert_eq!(KeySource::File(path).read().unwrap(), secret);
        }
        for mode in [0o640, 0o604, 0o660, 0o644] {
            let (_held, path) = file(&secret.reveal(), mode);
            let error = refusal(KeySource::File(path.clone()));
            assert!(
                error.contains(&format!("mode {mode:04o}"))
                    && error.ends_with(&format!("chmod 600 {}", path.display())),
                "{error}"
            );
        }
    }

    #[test]
    fn a_file_without_a_key_says_how_to_make_one_and_repeats_nothing() {
        let (_held, path) = file("hunter2", 0o600);
        let error = refusal(KeySource::File(path));
        assert!(
            error.contains("openssl rand -base64 32") && !error.contains("hunter2"),
            "{error}"
        );
        let missing = KeySource::File("/nonexistent/key".into());
        assert!(refusal(missing).contains("/nonexistent/key"));
    }

    #[test]
    fn a_command_prints_the_key() {
        let secret = Secret::generate().unwrap();
        let command = format!("echo noise >&2; echo {}", secret.reveal());
        assert_eq!(KeySource::Command(command).read().unwrap(), secret);
    }

    #[test]
    fn a_command_that_fails_is_quoted_with_what_it_said() {
        let command = KeySource::Command("echo the vault is shut >&2; exit 3".into());
        let error = refusal(command);
        assert!(
            error.contains("exit status: 3") && error.ends_with("and said: the vault is shut"),
            "{error}"
        );
        let mute = KeySource::Command("exit 1".into());
        assert!(refusal(mute).contains("did not say why"));
        let much = KeySource::Command("yes; true".replace("yes", "yes | head -c 100000"));
        assert!(matches!(much.read(), Err(KeySourceError::NoKey(_))));
    }

    #[test]
    fn a_command_that_hangs_is_ended_with_what_it_started() {
        let begun = Instant::now();
        let error = run("sleep 600 & sleep 600", Duration::from_millis(200)).unwrap_err();
        assert!(error.to_string().contains("was ended"), "{error}");
        assert!(begun.elapsed() < Duration::from_secs(60));
    }
}
