//! A `pontoon proxy` in the network of a cluster's servers, and programs that are run beside
//! either.

use crate::{Output, PATIENCE, Servers, binary, client_program, must};
use nix::sys::signal::Signal;
use pontoon_launcher::{Daemon, finish, netns, set_user};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Runs programs in the servers' network with one kubeconfig; unlike [`Servers`] a clone of it may
/// go to another thread.
#[derive(Debug, Clone)]
pub struct Caller {
    network: PathBuf,
    home: PathBuf,
    kubeconfig: PathBuf,
}

impl Caller {
    /// With this kubeconfig.
    #[must_use]
    pub fn new(servers: &Servers, kubeconfig: PathBuf) -> Self {
        Self {
            network: servers.namespace().path(),
            home: servers.directory().to_owned(),
            kubeconfig,
        }
    }

    /// A program, ready to be started.
    #[must_use]
    pub fn command<A: AsRef<OsStr>>(
        &self,
        program: impl AsRef<OsStr>,
        arguments: impl IntoIterator<Item = A>,
    ) -> Command {
        let mut command = netns::command(&self.network, program);
        set_user(&mut command, &self.home, &self.kubeconfig)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a program to its end.
    #[must_use]
    pub fn run<A: AsRef<OsStr>>(
        &self,
        program: &str,
        arguments: impl IntoIterator<Item = A>,
    ) -> Output {
        must(finish(&mut self.command(program, arguments), ""))
    }

    /// Runs kubectl to its end.
    #[must_use]
    pub fn kubectl<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        must(finish(
            &mut self.command(client_program("kubectl"), arguments),
            "",
        ))
    }

    /// Runs the CLI to its end.
    #[must_use]
    pub fn pontoon<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        must(finish(&mut self.command(binary(), arguments), ""))
    }

    /// Starts kubectl, whose output goes to a file.
    #[must_use]
    pub fn follow<A: AsRef<OsStr>>(
        &self,
        arguments: impl IntoIterator<Item = A>,
        output: &Path,
    ) -> Following {
        let mut kubectl = self.command(client_program("kubectl"), arguments);
        Following(must(Daemon::spawn(&mut kubectl, output)))
    }
}

/// A program that goes on; killed when dropped.
#[derive(Debug)]
pub struct Following(pub(crate) Daemon);

impl Following {
    /// Everything it said so far, on both outputs, by lines.
    #[must_use]
    pub fn said(&self) -> Vec<String> {
        self.0.log().lines().map(str::to_owned).collect()
    }

    /// Whether it goes on.
    pub fn runs(&mut self) -> bool {
        self.0.is_running()
    }
}

/// A proxy; killed when dropped.
#[derive(Debug)]
pub struct ProxyProcess {
    daemon: Daemon,
    caller: Caller,
}

impl ProxyProcess {
    /// Starts a proxy with the kubeconfig of a server, and waits until it serves.
    #[must_use]
    pub fn start(servers: &Servers, via: u8) -> Self {
        Self::start_as(servers, servers.kubeconfig(via))
    }

    /// [`ProxyProcess::start`], with another kubeconfig.
    #[must_use]
    pub fn start_as(servers: &Servers, kubeconfig: PathBuf) -> Self {
        Self::start_program(servers, &binary(), kubeconfig)
    }

    /// [`ProxyProcess::start_as`], with another version of the program.
    #[doc(hidden)]
    #[must_use]
    pub fn start_program(servers: &Servers, program: &Path, kubeconfig: PathBuf) -> Self {
        let directory = servers.directory().join("proxy");
        let mut command =
            Caller::new(servers, kubeconfig).command(program, ["proxy", "--data-dir"]);
        let log = directory.with_extension("log");
        let mut daemon = must(Daemon::spawn(command.arg(&directory), log));
        must(daemon.await_words("Serving https://", PATIENCE));
        let caller = Caller::new(servers, directory.join("kubeconfig"));
        Self { daemon, caller }
    }

    /// What it wrote.
    #[must_use]
    pub fn log(&self) -> String {
        self.daemon.log()
    }

    /// Runs programs with the proxy's kubeconfig.
    #[must_use]
    pub fn caller(&self) -> Caller {
        self.caller.clone()
    }

    /// Asks it to end; gives its code.
    pub fn stop(&mut self) -> i32 {
        must(self.daemon.stop(Signal::SIGTERM, PATIENCE))
    }
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- proxy\n{}", self.log());
        }
    }
}
