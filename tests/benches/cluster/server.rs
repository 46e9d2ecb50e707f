//! The binary under test as a process, from its start to its end.

use crate::rest::Rest;
use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use pontoon_client::{Client, Transport};
use pontoon_identity::Kubeconfig;
use pontoon_launcher::{Daemon, arguments, tail};
use std::{
    fs,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;

pub use arguments::Mode;

/// Between two looks at whether it is ready: short against what is measured.
const LOOK: Duration = Duration::from_millis(2);

/// A binary without optimisation, on a busy machine, is ready within this.
const READY_TIMEOUT: Duration = Duration::from_secs(90);

/// For pods' grace and the store's last flush.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// For the first local backup, also under valgrind.
const BACKUP_TIMEOUT: Duration = Duration::from_mins(3);

pub const ANY_PORT: &str = "127.0.0.1:0";

/// Clients connect from 127.0.0.1, and could take a port there while its server is down.
pub const PEERS: [&str; 2] = ["--peer-listen", "127.0.0.2:0"];

/// Where data lies: in the target directory, that is, on a disk and not in memory.
pub fn scratch() -> PathBuf {
    let this = std::env::current_exe().expect("a running program has a path");
    this.with_file_name("tmp")
}

/// The binary that was built beside this one, or the one that `PONTOON` names.
pub fn binary() -> Result<PathBuf> {
    if let Some(named) = std::env::var_os("PONTOON") {
        return Ok(named.into());
    }
    built("pontoon")
}

/// A program that was built beside this one.
pub fn built(name: &str) -> Result<PathBuf> {
    let binary = std::env::current_exe()?.with_file_name(name);
    ensure!(
        binary.exists(),
        "{} is missing: build it first",
        binary.display()
    );
    Ok(binary)
}

/// A directory for one cluster's data, gone when dropped.
pub fn directory() -> Result<Arc<TempDir>> {
    fs::create_dir_all(scratch())?;
    Ok(Arc::new(TempDir::with_prefix_in("bench-", scratch())?))
}

/// A cluster that answers. Dropped without [`Server::stop`] it is killed, and may leave pods.
#[derive(Debug)]
pub struct Server {
    daemon: Daemon,
    pub kubeconfig: Kubeconfig,
    /// From before the process existed until its API said that it was ready.
    pub ready: Duration,
    started: Instant,
    directory: Arc<TempDir>,
}

impl Server {
    /// Starts one in a fresh directory, and waits until its API is ready.
    pub async fn start(mode: Mode) -> Result<Self> {
        Self::start_in(&directory()?, mode, &[]).await
    }

    /// The same in any directory, and with more arguments.
    pub async fn start_in(directory: &Arc<TempDir>, mode: Mode, more: &[&str]) -> Result<Self> {
        Self::start_command(Command::new(binary()?), mode, directory, ANY_PORT, more).await
    }

    /// Starts a killed server again, at its address.
    pub async fn restart(&mut self) -> Result<()> {
        let address = self.kubeconfig.server.replace("https://", "");
        let command = Command::new(binary()?);
        *self =
            Self::start_command(command, Mode::Server, &self.directory, &address, &PEERS).await?;
        Ok(())
    }

    /// Starts a command whose last word is the program.
    pub async fn start_command(
        mut command: Command,
        mode: Mode,
        directory: &Arc<TempDir>,
        address: &str,
        more: &[&str],
    ) -> Result<Self> {
        let data = directory.path().join("data");
        let path = arguments::kubeconfig(&data);
        // One of an earlier start names a port that is gone.
        let _ = fs::remove_file(&path);
        command.args(arguments::serve(mode, &data, address, more));
        let started = Instant::now();
        let mut daemon = Daemon::spawn(command.process_group(0), directory.path().join("log"))?;
        let read = || Ok(Kubeconfig::read(&path, None)?);
        Ok(Self {
            kubeconfig: wait_ready(&mut daemon, LOOK, read).await?,
            ready: started.elapsed(),
            daemon,
            started,
            directory: Arc::clone(directory),
        })
    }

    pub fn pid(&self) -> u32 {
        self.daemon.pid().expect("a killed server is not measured")
    }

    /// The directory of its log and its data directory.
    pub fn home(&self) -> &Path {
        self.directory.path()
    }

    /// The CLI, as the administrator.
    pub fn client(&self) -> Result<Command> {
        let mut command = Command::new(binary()?);
        command.env(
            "KUBECONFIG",
            arguments::kubeconfig(&self.home().join("data")),
        );
        Ok(command)
    }

    /// Runs the CLI in [`Server::home`], with words that hold no spaces.
    pub fn pontoon(&self, words: &str) -> Result<String> {
        let mut command = self.client()?;
        command.args(words.split(' ')).current_dir(self.home());
        Ok(pontoon_launcher::run(&mut command)?)
    }

    /// Waits for the local backup that a new server makes after a minute. The next one comes an hour
    /// later, so a load of seconds would pay for far more than its share.
    pub async fn wait_for_backup(&self) -> Result<()> {
        let backups = self.home().join("data/backups");
        let written = async {
            while !fs::read_dir(&backups).is_ok_and(|mut files| files.next().is_some()) {
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        };
        let waited = tokio::time::timeout(BACKUP_TIMEOUT, written).await;
        waited.context("the server made no local backup")
    }

    /// Since before the process existed.
    pub fn age(&self) -> Duration {
        self.started.elapsed()
    }

    pub async fn rest(&self) -> Result<Rest> {
        Rest::connect(&self.kubeconfig).await
    }

    /// A gRPC client with a connection of its own.
    pub fn grpc(&self) -> Result<Client> {
        grpc(&self.kubeconfig)
    }

    /// Ends it without a word, as a crash does.
    pub fn kill(&mut self) {
        self.daemon.kill();
    }

    /// Ends it as Ctrl-C does, with its pods.
    pub fn stop(mut self) -> Result<()> {
        self.daemon.stop(Signal::SIGINT, STOP_TIMEOUT)?;
        Ok(())
    }
}

/// A gRPC client with a connection of its own.
pub fn grpc(kubeconfig: &Kubeconfig) -> Result<Client> {
    Ok(Client::new(&Transport::from_kubeconfig(
        kubeconfig,
        "pontoon-bench",
    )?))
}

/// Asks an API server again and again until it says that it is ready.
pub async fn wait_ready(
    daemon: &mut Daemon,
    pause: Duration,
    kubeconfig: impl Fn() -> Result<Kubeconfig>,
) -> Result<Kubeconfig> {
    let started = Instant::now();
    loop {
        daemon.check()?;
        let asked = async {
            let kubeconfig = kubeconfig()?;
            Rest::connect(&kubeconfig).await?.get("/readyz").await?;
            anyhow::Ok(kubeconfig)
        };
        let answer = asked.await;
        if answer.is_ok() || started.elapsed() > READY_TIMEOUT {
            let log = || tail(&daemon.log(), 5);
            return answer
                .with_context(|| format!("not ready within {READY_TIMEOUT:?}: {}", log()));
        }
        tokio::time::sleep(pause).await;
    }
}
