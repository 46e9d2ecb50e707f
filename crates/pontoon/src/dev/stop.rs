//! `pontoon dev stop` and `pontoon dev reset`. Neither needs the store, so both work on a cluster
//! that cannot start. They must run before any thread exists.

use super::directory::{self, HOLDER, LOCK, Run};
use crate::config::Config;
use crate::limits::{DEV_KILL_AFTER, DEV_LOOK_PERIOD, DEV_STOP_TIMEOUT};
use crate::node::{Ground, leftovers};
use crate::{HOLD, lock, myself, wiring};
use anyhow::{Context as _, ensure};
use nix::unistd::geteuid;
use pontoon_network::rootless::{self, EnterError};
use rustix::process::{Signal, pidfd_send_signal};
use std::fs::{self, File};
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

pub(super) fn stop(config: Config) -> anyhow::Result<()> {
    if let Some(data_dir) = find(&config.data_dir)? {
        end(config, &data_dir)?;
        println!("The cluster in {} is stopped.", data_dir.display());
    }
    Ok(())
}

pub(super) fn reset(config: Config, is_confirmed: bool) -> anyhow::Result<()> {
    let Some(data_dir) = find(&config.data_dir)? else {
        return Ok(());
    };
    directory::check_owned(&data_dir)?;
    if !is_confirmed {
        ensure!(
            io::stdin().is_terminal(),
            "without a terminal, confirm with --yes that all data is to be deleted"
        );
        eprint!(
            "Delete all objects, volumes, images and backups in {}? [y/N] ",
            data_dir.display()
        );
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        ensure!(
            matches!(answer.trim(), "y" | "Y" | "yes"),
            "nothing is deleted"
        );
    }
    let _lock = end(config, &data_dir)?;
    // A process that has cleared the node is in its user namespace already.
    if !geteuid().is_root() {
        match rootless::enter_users(&myself(HOLD)) {
            Ok(_) | Err(EnterError::Forbidden { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    directory::empty(&data_dir)?;
    println!("The cluster in {} is deleted.", data_dir.display());
    Ok(())
}

/// The directory's full path, or `None` where there is nothing to do.
fn find(given: &Path) -> anyhow::Result<Option<PathBuf>> {
    let shown = given.display();
    let data = match directory::data(given) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.with_context(|| format!("{shown} cannot be read"))?,
    };
    let Ok(lock) = fs::metadata(given.join(LOCK)) else {
        ensure!(
            data.is_empty(),
            "{shown} is not the directory of a dev cluster"
        );
        println!("There is no cluster in {shown}.");
        return Ok(None);
    };
    ensure!(
        !given.join("agent.lock").exists(),
        "{shown} is the directory of an agent"
    );
    ensure!(
        lock.uid() == geteuid().as_raw(),
        "the cluster in {shown} belongs to user {}: run this command as that user",
        lock.uid()
    );
    Ok(Some(given.canonicalize()?))
}

/// Ends all that runs, and returns the directory's lock.
fn end(mut config: Config, data_dir: &Path) -> anyhow::Result<File> {
    let lock = end_process(data_dir)?;
    let run = Run::read(data_dir);
    if let Some(run) = &run {
        config.pod_cidr.clone_from(&run.pod_cidr);
        config.service_cidr.clone_from(&run.service_cidr);
    }
    if run.as_ref().is_none_or(|run| !run.cleared) {
        let mut ground = Ground::of_dev(&config)?;
        super::range::recall(&mut ground, data_dir);
        let place = super::enter(&data_dir.join(HOLDER))?;
        wiring::runtime()?.block_on(Box::pin(leftovers::end(&ground, data_dir, place)))?;
        rootless::dissolve(&data_dir.join(HOLDER))?;
    }
    leftovers::unmount(data_dir)?;
    if let Some(run) = run {
        run.finish(data_dir);
    }
    Ok(lock)
}

fn end_process(data_dir: &Path) -> anyhow::Result<File> {
    let (began, mut sent) = (Instant::now(), None);
    loop {
        if let Some(lock) = lock::try_take(data_dir, LOCK)? {
            return Ok(lock);
        }
        ensure!(
            began.elapsed() < DEV_STOP_TIMEOUT,
            "{} is still in use. End a `pontoon dev` of an older version with Ctrl-C",
            data_dir.display()
        );
        let due = if began.elapsed() < DEV_KILL_AFTER {
            Signal::TERM
        } else {
            Signal::KILL
        };
        // A second SIGTERM would take the pods' grace period away.
        if sent != Some(due)
            && let Some(process) = Run::read(data_dir).and_then(|run| run.process())
        {
            match pidfd_send_signal(process, due) {
                Ok(()) | Err(rustix::io::Errno::SRCH) => sent = Some(due),
                Err(error) => return Err(error).context("`pontoon dev` cannot be told to end"),
            }
        }
        std::thread::sleep(DEV_LOOK_PERIOD);
    }
}
