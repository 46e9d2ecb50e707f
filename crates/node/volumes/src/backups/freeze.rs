//! Stops the writes to a file system for a limited time.
//!
//! The kernel never thaws by itself. So a small process of its own freezes, and it thaws when its
//! input ends or its time is over. That also happens when the agent is killed or hangs.

use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// It ends with 0 only if the file system was frozen until the input ended.
const WARDEN: &str = r#"
trap '' HUP INT PIPE QUIT TERM
fsfreeze --freeze "$1" || exit 3
echo frozen
timeout -s KILL "$2" cat >/dev/null 2>&1
late=$?
fsfreeze --unfreeze "$1" || exit 4
[ "$late" = 0 ] || exit 5
"#;
const NOT_FROZEN: i32 = 3;
const LATE: i32 = 5;

/// While this lives and its time lasts, writers wait.
#[derive(Debug)]
pub(super) struct Freeze {
    pub(super) warden: Child,
    mount_point: PathBuf,
    is_over: bool,
}

impl Freeze {
    /// Returns when the writes that had begun are on the disk. The time counts from then.
    pub(super) fn begin(mount_point: &Path, limit: Duration) -> io::Result<Self> {
        let mut warden = Command::new("sh")
            .args(["-c", WARDEN, "freeze"])
            .arg(mount_point)
            // To `timeout`, zero means no limit.
            .arg(limit.as_secs_f64().max(0.001).to_string())
            .env("LC_ALL", "C")
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let said = warden.stdout.take().map(BufReader::new);
        let mut freeze = Self {
            warden,
            mount_point: mount_point.to_owned(),
            is_over: false,
        };
        match said.and_then(|said| said.lines().next()) {
            Some(Ok(_)) => Ok(freeze),
            _ => Err(freeze.thaw().err().unwrap_or(io::ErrorKind::Other.into())),
        }
    }

    /// Thaws. It fails if writers may have gone on before.
    pub(super) fn end(mut self) -> io::Result<()> {
        self.thaw()
    }

    fn thaw(&mut self) -> io::Result<()> {
        self.is_over = true;
        // This closes its input first.
        let code = self.warden.wait().ok().and_then(|status| status.code());
        match code {
            Some(0) => return Ok(()),
            Some(LATE) => return Err(io::ErrorKind::TimedOut.into()),
            // Somebody else may have frozen it, such as a pod's command before the backup.
            Some(NOT_FROZEN) => {}
            _ => thaw(&self.mount_point),
        }
        let mut text = String::new();
        if let Some(mut errors) = self.warden.stderr.take() {
            errors.read_to_string(&mut text)?;
        }
        Err(io::Error::other(match text.trim() {
            "" => "the process that froze it was killed".to_owned(),
            text => text.replace('\n', "; "),
        }))
    }
}

impl Drop for Freeze {
    fn drop(&mut self) {
        if !self.is_over {
            let _ = self.thaw();
        }
    }
}

/// Thaws a file system that may be frozen.
pub(super) fn thaw(mount_point: &Path) {
    // It fails for one that is not.
    let _ = Command::new("fsfreeze")
        .arg("--unfreeze")
        .arg(mount_point)
        .output();
}
