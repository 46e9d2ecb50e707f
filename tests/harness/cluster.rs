//! A cluster of the real binary, and the clients that talk to it.

use crate::netns::NetworkNamespace;
use crate::{PATIENCE, binary, client_program, eventually_succeeds, must, root};
use nix::sys::signal::Signal;
use pontoon_fixtures::eventually;
use pontoon_launcher::arguments::{self, Mode};
use pontoon_launcher::{Daemon, Output, finish, leftovers, read_log, set_user, tail};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

/// Who runs the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum User {
    /// Root: the node's own network namespace is used.
    Root,
    /// `nobody`: the cluster makes namespaces of its own.
    Ordinary,
}

/// The id of the ordinary user, Debian's `nobody`.
const NOBODY: u32 = 65_534;

/// `pontoon dev`, running or not, with its directory.
#[derive(Debug)]
pub struct Cluster {
    namespace: NetworkNamespace,
    user: User,
    directory: tempfile::TempDir,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    machine: Option<String>,
    dev: Daemon,
}

impl Cluster {
    /// Makes a place for a cluster, and starts nothing.
    #[must_use]
    pub fn new(user: User, arguments: &[&str]) -> Self {
        let directory = crate::temporary_directory();
        let cluster = Self {
            namespace: NetworkNamespace::new(),
            user,
            dev: Daemon::new(directory.path().join("dev.log")),
            directory,
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
            variables: Vec::new(),
            machine: None,
        };
        fs::create_dir(cluster.home()).expect("the directory is ours");
        if user == User::Ordinary {
            for path in [cluster.directory().to_owned(), cluster.home()] {
                std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY))
                    .expect("root may give files away");
            }
        }
        cluster
    }

    /// A cluster of one node named `node-1`, whose API answers and whose node is ready.
    #[must_use]
    pub fn start() -> Self {
        Self::start_as(User::Root)
    }

    /// More settings for `pontoon dev`, such as are known only once the cluster's network is there.
    pub fn add_arguments(&mut self, more: &[&str]) {
        self.arguments
            .extend(more.iter().map(|word| (*word).to_owned()));
    }

    /// Sets an environment variable for the next runs of `pontoon dev`.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Root runs this shell script before each program of an ordinary user, in a mount namespace of
    /// that program's own. So the script can mount other files over those of the machine.
    pub fn set_machine(&mut self, script: &str) {
        self.machine = Some(format!("{script}\nexec \"$0\" \"$@\""));
    }

    /// [`Cluster::start`], run by `user`.
    #[must_use]
    pub fn start_as(user: User) -> Self {
        let mut cluster = Self::new(user, &[]);
        cluster.run();
        cluster.wait_for_node();
        cluster
    }

    /// Starts `pontoon dev` on the cluster's directory and waits until its API says that it is ready.
    pub fn run(&mut self) {
        let before = SystemTime::now();
        self.launch();
        let path = self.kubeconfig();
        eventually("pontoon dev writes its kubeconfig", || {
            must(self.dev.check());
            let written = fs::metadata(&path)
                .and_then(|metadata| metadata.modified())
                .map_err(|error| error.to_string())?;
            // File times have the kernel's tick as their grain, a few milliseconds.
            if written + Duration::from_millis(20) < before {
                Err("an old kubeconfig".to_owned())
            } else {
                Ok(())
            }
        });
        eventually_succeeds("the API is ready", || {
            must(self.dev.check());
            self.kubectl(["get", "--raw", "/readyz"])
        });
    }

    /// Starts `pontoon dev` and waits for nothing.
    pub fn launch(&mut self) {
        let mut command = self.dev_command(&[]);
        crate::launch(&mut self.dev, &mut command);
    }

    /// `pontoon dev` with the cluster's settings and `more`.
    #[must_use]
    pub fn dev_command(&self, more: &[&str]) -> Command {
        let (data, node) = (self.data_dir(), ["--node-name", "node-1"]);
        let mut command = self.command(binary());
        command.args(arguments::serve(Mode::Dev, &data, "127.0.0.1:0", &node));
        command.args(&self.arguments).args(more);
        command.envs(self.variables.iter().cloned());
        command.env("RUST_LOG", crate::log_filter("info,openraft=warn"));
        command
    }

    /// A program as the cluster's user, in its network, with its kubeconfig.
    #[must_use]
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let (kubectl, pontoon) = (client_program("kubectl"), binary());
        let [clients, product] =
            [&kubectl, &pontoon].map(|it| it.parent().expect("a program lies in a folder"));
        let mut command = match self.user {
            User::Root => self.namespace.command(program),
            User::Ordinary => {
                let as_nobody = root().join("tests/harness/as-nobody.sh");
                let mut command = match &self.machine {
                    None => self.namespace.command(as_nobody),
                    Some(script) => {
                        let mut command = self.namespace.command("unshare");
                        command
                            .args(["--mount", "sh", "-ec", script])
                            .arg(as_nobody);
                        command
                    }
                };
                command.arg(root()).arg(clients.join("..")).arg(product);
                command.arg("--").arg(program);
                command
            }
        };
        let path = std::env::var("PATH").unwrap_or_default();
        let (bin, product) = (clients.display(), product.display());
        set_user(&mut command, &self.home(), &self.kubeconfig())
            .env("PATH", format!("{bin}:{product}:{path}"))
            .current_dir(self.home());
        command
    }

    /// Runs a program to its end with `input` as its standard input.
    #[must_use]
    pub fn call<A: AsRef<OsStr>>(
        &self,
        program: impl AsRef<OsStr>,
        arguments: impl IntoIterator<Item = A>,
        input: &str,
    ) -> Output {
        must(finish(self.command(program).args(arguments), input))
    }

    /// Runs `kubectl`.
    #[must_use]
    pub fn kubectl<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        self.call(client_program("kubectl"), arguments, "")
    }

    /// Runs `kubectl apply` on a manifest, which has to succeed.
    #[track_caller]
    pub fn apply(&self, manifest: &str) -> String {
        self.call(client_program("kubectl"), ["apply", "-f", "-"], manifest)
            .ok()
    }

    /// Runs the CLI.
    #[must_use]
    pub fn pontoon<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Output {
        self.call(binary(), arguments, "")
    }

    /// Runs a program inside a pod's first container.
    #[must_use]
    pub fn exec(&self, pod: &str, words: &[&str]) -> Output {
        self.pontoon(["exec", pod, "--"].iter().chain(words))
    }

    /// Runs a file of `testdata/` with the clients' Python.
    #[must_use]
    pub fn python(&self, script: &Path, arguments: &[&str]) -> Output {
        let script = script.to_str().expect("the repository's path is text");
        self.call(
            client_program("python3"),
            [script].iter().chain(arguments),
            "",
        )
    }

    /// Waits until the node is ready.
    #[track_caller]
    pub fn wait_for_node(&self) {
        let wait = "wait --for=condition=Ready node/node-1 --timeout=10s";
        eventually_succeeds("the node is ready", || self.kubectl(wait.split(' ')));
    }

    /// Waits until a `kubectl wait --for` condition holds.
    #[track_caller]
    pub fn wait(&self, condition: &str, what: &str) {
        let seconds = format!("--timeout={}s", PATIENCE.as_secs());
        let answer = self.kubectl(["wait", "--for", condition, what, &seconds]);
        if answer.code != 0 {
            let described = self.kubectl(["describe", what]).stdout;
            panic!("{what} is not {condition}: {}\n{described}", answer.stderr);
        }
    }

    /// Sends a signal to `pontoon dev`.
    pub fn signal(&self, signal: Signal) {
        self.dev.signal(signal);
    }

    /// Sends a signal and waits for the end; answers the exit code.
    #[track_caller]
    pub fn stop(&mut self, signal: Signal) -> i32 {
        must(self.dev.stop(signal, PATIENCE))
    }

    /// Kills `pontoon dev` with a signal that it cannot catch.
    pub fn kill(&mut self) {
        self.dev.kill();
    }

    /// Does what a restart of the machine does: every process ends, and the kernel has nothing of the cluster any more. Its directory stays.
    pub fn restart_machine(&mut self) {
        self.kill();
        leftovers::remove_all(self.directory(), self.namespace.inode());
        self.namespace = NetworkNamespace::new();
    }

    /// What the running or last `pontoon dev` wrote.
    #[must_use]
    pub fn log(&self) -> String {
        self.dev.log()
    }

    /// The cluster's network.
    #[must_use]
    pub fn namespace(&self) -> &NetworkNamespace {
        &self.namespace
    }

    /// The process id of `pontoon dev`.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.dev.pid()
    }

    /// Where everything of this cluster lies.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// What `--data-dir` says.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.directory().join("data")
    }

    /// The file that clients use.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        arguments::kubeconfig(&self.data_dir())
    }

    /// The clients' home, and a place for a story's own files.
    #[must_use]
    pub fn home(&self) -> PathBuf {
        self.directory().join("home")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let before = self.dev.rotated_log(self.dev.runs().saturating_sub(1));
            for log in [read_log(&before), self.log()] {
                eprintln!("--- pontoon dev\n{}", tail(&log, 80));
            }
            if let Some(keep) = std::env::var_os("PONTOON_TEST_KEEP") {
                let _ = Command::new("cp")
                    .arg("-r")
                    .arg(self.directory.path())
                    .arg(keep)
                    .output();
            }
        }
        // It ends its pods when it is asked to end.
        let _ = self.dev.stop(Signal::SIGTERM, Duration::from_secs(10));
        leftovers::remove_all(self.directory(), self.namespace.inode());
    }
}
