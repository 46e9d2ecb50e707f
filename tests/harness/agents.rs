//! `pontoon agent` processes in the network of a cluster's servers.

use crate::netns::NetworkNamespace;
use crate::{PATIENCE, Servers, binary, mounts_below, must};
use nix::sys::signal::Signal;
use pontoon_launcher::{Daemon, arguments, leftovers};
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// One agent, killed when dropped.
#[derive(Debug)]
pub struct AgentProcess {
    name: String,
    directory: PathBuf,
    daemon: Daemon,
    program: PathBuf,
}

impl AgentProcess {
    /// One that does not run yet.
    #[must_use]
    pub fn new(servers: &Servers, name: &str) -> Self {
        let directory = servers.directory().join(format!("agent-{name}"));
        Self {
            name: name.to_owned(),
            daemon: Daemon::new(directory.join("run.log")),
            directory,
            program: binary(),
        }
    }

    /// Chooses the program of its next starts.
    pub fn install(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Starts an agent with its own data directory and `more` flags, and waits until it says that
    /// it has joined.
    #[must_use]
    pub fn start(servers: &Servers, name: &str, more: &[&str]) -> Self {
        Self::start_on(servers.namespace(), servers, name, more)
    }

    /// The same on a machine of its own.
    #[must_use]
    pub fn start_on(
        machine: &NetworkNamespace,
        servers: &Servers,
        name: &str,
        more: &[&str],
    ) -> Self {
        let mut agent = Self::new(servers, name);
        agent.run_on(machine, more);
        agent
    }

    /// Starts it again on what it has.
    pub fn run(&mut self, servers: &Servers, more: &[&str]) {
        self.run_on(servers.namespace(), more);
    }

    /// Starts it again on what it has, in the network of a machine.
    pub fn run_on(&mut self, machine: &NetworkNamespace, more: &[&str]) {
        self.launch_on(machine, more);
        must(self.daemon.await_words(" joined", PATIENCE));
    }

    /// The same without waiting for anything: no server may be there.
    pub fn launch_on(&mut self, machine: &NetworkNamespace, more: &[&str]) {
        fs::create_dir_all(&self.directory).expect("the directory is ours");
        let mut command = machine.command(&self.program);
        command
            .args(arguments::agent(&self.name, &self.data_dir(), more))
            .env_remove("PONTOON_TOKEN")
            .env("PONTOON_CONTAINER_LOGS", self.container_logs())
            .env("PONTOON_KUBELET_DIR", self.kubelet_dir())
            .env("RUST_LOG", crate::log_filter("info"));
        crate::launch(&mut self.daemon, &mut command);
    }

    /// Runs a sleeping pod with the name of the node, which must have no other pod. Returns the
    /// pod's network namespace and its address, once it is ready.
    #[must_use]
    pub fn run_pod(&self, servers: &Servers) -> (PathBuf, IpAddr) {
        let name = &self.name;
        let pod = serde_json::json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"nodeName": name, "containers": [{"name": "main", "image": "host", "command": ["sleep", "3600"]}]},
        });
        let pontoon =
            |words: &str, input: &str| servers.call(1, binary(), words.split(' '), input).ok();
        pontoon("apply -f -", &pod.to_string());
        let wait = format!("wait --for=condition=Ready pod/{name} --timeout=120s");
        pontoon(&wait, "");
        let address = pontoon(&format!("get pod {name} -o=jsonpath={{.status.podIP}}"), "");
        let address = address.trim().parse().expect("a ready pod has an address");
        let mut mounts = mounts_below(&self.data_dir()).into_iter();
        let network = mounts.find(|mount| mount.contains("/netns/"));
        (network.expect("the pod has a network").into(), address)
    }

    /// Asks it to end; gives its code.
    #[track_caller]
    pub fn stop(&mut self) -> i32 {
        self.stop_by(Signal::SIGTERM)
    }

    /// The same with another signal.
    #[track_caller]
    pub fn stop_by(&mut self, signal: Signal) -> i32 {
        must(self.daemon.stop(signal, PATIENCE))
    }

    /// Kills it with a signal that it cannot catch.
    pub fn kill(&mut self) {
        self.daemon.kill();
    }

    /// What its present or last run wrote.
    #[must_use]
    pub fn log(&self) -> String {
        self.daemon.log()
    }

    /// Where it keeps what it knows.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// What it has in the place of /var/log.
    #[must_use]
    pub fn container_logs(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// What it has in the place of /var/lib/kubelet.
    #[must_use]
    pub fn kubelet_dir(&self) -> PathBuf {
        self.directory.join("kubelet")
    }

    /// Every file below its data directory.
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        let folders = leftovers::directories(&self.data_dir());
        let entries = folders.iter().flat_map(fs::read_dir).flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        paths.filter(|path| !path.is_dir()).collect()
    }
}

impl Drop for AgentProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- agent {}\n{}", self.name, self.log());
        }
    }
}
