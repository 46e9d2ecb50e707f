//! A `pontoon proxy` in the network of a cluster's servers, and programs that are run beside
//! either.

use crate::cluster::{code, finish};
use crate::{Output, Servers, binary, client_program, eventually};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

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
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={}", self.network.display()))
            .arg("--")
            .arg(program)
            .args(arguments)
            .env("HOME", &self.home)
            .env("KUBECONFIG", &self.kubeconfig)
            .env("NO_PROXY", "*")
            .env_remove("XDG_DATA_HOME")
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
        finish(self.command(program, arguments), "")
    }

    /// Runs kubectl to its end.
    #[must_use]
    pub fn kubectl<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        finish(self.command(client_program("kubectl"), arguments), "")
    }

    /// Runs the CLI to its end.
    #[must_use]
    pub fn pontoon<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        finish(self.command(binary(), arguments), "")
    }

    /// Starts kubectl, whose output goes to a file.
    #[must_use]
    pub fn follow<A: AsRef<OsStr>>(
        &self,
        arguments: impl IntoIterator<Item = A>,
        output: &Path,
    ) -> Following {
        let file = File::create(output).expect("the directory is ours");
        let error = file.try_clone().expect("a descriptor can be copied");
        let child = self
            .command(client_program("kubectl"), arguments)
            .stdin(Stdio::null())
            .stdout(file)
            .stderr(error)
            .spawn()
            .expect("nsenter is there");
        Following {
            child,
            output: output.to_owned(),
        }
    }
}

/// A program that goes on; killed when dropped.
#[derive(Debug)]
pub struct Following {
    child: Child,
    output: PathBuf,
}

impl Following {
    /// Everything it said so far, on both outputs, by lines.
    #[must_use]
    pub fn said(&self) -> Vec<String> {
        let text = fs::read_to_string(&self.output).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Whether it goes on.
    pub fn runs(&mut self) -> bool {
        self.child.try_wait().expect("it is our child").is_none()
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A proxy; killed when dropped.
#[derive(Debug)]
pub struct ProxyProcess {
    child: Child,
    caller: Caller,
    log: PathBuf,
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
        let directory = servers.directory().join("proxy");
        let log = servers.directory().join("proxy.log");
        let file = File::create(&log).expect("the directory is ours");
        let error = file.try_clone().expect("a descriptor can be copied");
        let data_dir = directory.to_str().expect("the path is text");
        let child = Caller::new(servers, kubeconfig)
            .command(binary(), ["proxy", "--data-dir", data_dir])
            .stdin(Stdio::null())
            .stdout(file)
            .stderr(error)
            .spawn()
            .expect("nsenter is there");
        let proxy = Self {
            child,
            caller: Caller::new(servers, directory.join("kubeconfig")),
            log,
        };
        eventually("the proxy serves", || {
            let log = proxy.log();
            log.contains("Serving https://").then_some(()).ok_or(log)
        });
        proxy
    }

    /// What it wrote.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Runs programs with the proxy's kubeconfig.
    #[must_use]
    pub fn caller(&self) -> Caller {
        self.caller.clone()
    }

    /// Asks it to end; gives its code.
    pub fn stop(&mut self) -> i32 {
        let pid = i32::try_from(self.child.id()).expect("a pid fits");
        kill(Pid::from_raw(pid), Signal::SIGTERM).expect("it is our child and not reaped");
        code(self.child.wait().expect("it is our child"))
    }
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("--- proxy\n{}", self.log());
        }
    }
}
