//! `pontoon dev --detach` runs the same command as a child, and prints its banner or its error.
//!
//! The child stays in the terminal's process group until it is ready, so Ctrl-C ends both.

use super::directory::{LOCK, LOG};
use crate::config::Config;
use crate::limits::DEV_START_TIMEOUT;
use crate::{lock, wiring};
use anyhow::{Context as _, bail};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};

/// The hidden flag of the child.
pub(super) const CHILD: &str = "detached-child";

/// The byte that ends the child's banner.
const READY: u8 = 0;

/// Returns when the cluster is ready.
pub(super) fn start(config: &Config) -> anyhow::Result<()> {
    let data_dir = wiring::make_data_dir(&config.data_dir)?;
    let path = data_dir.join(LOG);
    // The log of a cluster that runs must stay.
    let lock = lock::take(&data_dir, LOCK)?;
    let log = File::options()
        .create(true)
        .append(true)
        .mode(pontoon_files::PRIVATE)
        .open(&path);
    let log = log.with_context(|| format!("{} cannot be written", path.display()))?;
    log.set_len(0)?;
    drop(lock);
    let mut child = Command::new(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .arg(format!("--{CHILD}"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log)
        .spawn()
        .context("the cluster's process cannot be started")?;
    let mut output = BufReader::new(child.stdout.take().expect("stdout is a pipe"));
    let (sender, banner) = mpsc::sync_channel(1);
    std::thread::spawn(move || {
        let mut banner = Vec::new();
        if output.read_until(READY, &mut banner).is_ok() && banner.pop() == Some(READY) {
            let _ = sender.send(banner);
        }
    });
    let why = match banner.recv_timeout(DEV_START_TIMEOUT) {
        Ok(banner) => return Ok(io::stdout().write_all(&banner)?),
        Err(RecvTimeoutError::Disconnected) => child.wait()?.to_string(),
        Err(RecvTimeoutError::Timeout) => {
            child.kill()?;
            child.wait()?;
            format!("not ready after {DEV_START_TIMEOUT:?}; `pontoon dev stop` ends what it left")
        }
    };
    io::copy(&mut File::open(&path)?, &mut io::stderr())?;
    bail!("the cluster has not started ({why})")
}

/// In the child: leaves the terminal, lets the parent return, and prints to the log from then on.
pub(super) fn release_parent() -> io::Result<()> {
    nix::unistd::setsid()?;
    io::stdout().flush()?;
    let mut parent = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    nix::unistd::dup2_stdout(io::stderr())?;
    parent.write_all(&[READY])
}
