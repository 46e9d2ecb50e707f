//! A cluster of several real servers on addresses of one namespace's loopback, and the clients that
//! talk to it.

use crate::netns::NetworkNamespace;
use crate::{Caller, Output, PATIENCE, binary, client_program, must, old_binary};
use nix::sys::signal::Signal;
use pontoon_fixtures::eventually;
use pontoon_launcher::arguments::{self, Mode};
use pontoon_launcher::{Daemon, finish, leftovers, netns};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// Servers by the number that a story gives them, which is not their member's id. Number 2 is at
/// 127.0.1.2.
#[derive(Debug)]
pub struct Servers {
    namespace: NetworkNamespace,
    directory: tempfile::TempDir,
    /// Also those that do not run.
    daemons: BTreeMap<u8, Daemon>,
    installed: Option<PathBuf>,
    /// Where servers listen that machines of other namespaces reach.
    addresses: BTreeMap<u8, String>,
    /// The namespaces of servers that have a machine of their own.
    machines: BTreeMap<u8, PathBuf>,
}

impl Default for Servers {
    fn default() -> Self {
        Self::new()
    }
}

impl Servers {
    /// A place for servers. Nothing is started.
    #[must_use]
    pub fn new() -> Self {
        Self {
            namespace: NetworkNamespace::new(),
            directory: crate::temporary_directory(),
            daemons: BTreeMap::new(),
            installed: None,
            addresses: BTreeMap::new(),
            machines: BTreeMap::new(),
        }
    }

    /// Founds a cluster with server 1, and joins it with as many others as make `count`; each is
    /// ready.
    #[must_use]
    pub fn of(count: u8) -> Self {
        let mut servers = Self::new();
        servers.start(1, &[]);
        for number in 2..=count {
            servers.join(number);
        }
        servers
    }

    /// Where a server's API is.
    #[must_use]
    pub fn url(number: u8) -> String {
        format!("https://127.0.1.{number}:6443")
    }

    /// The servers' network.
    #[must_use]
    pub fn namespace(&self) -> &NetworkNamespace {
        &self.namespace
    }

    /// Where everything of the cluster lies, and a place for a story's own files.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// A server's data directory.
    #[must_use]
    pub fn data_dir(&self, number: u8) -> PathBuf {
        self.directory.path().join(format!("server-{number}"))
    }

    /// Starts a server on its directory, with more flags, and waits until it says that it serves.
    pub fn start(&mut self, number: u8, more: &[&str]) {
        self.launch(number, more);
        let server = self.daemon(number);
        must(server.await_words(" serves https://", PATIENCE));
    }

    /// Starts a server at an address of the servers' namespace that other machines reach.
    pub fn start_at(&mut self, number: u8, address: &str) {
        self.addresses.insert(number, address.to_owned());
        self.start(number, &[]);
    }

    /// Has a server run on a machine of its own from its next start on.
    pub fn place(&mut self, number: u8, machine: &NetworkNamespace, address: &str) {
        self.addresses.insert(number, address.to_owned());
        self.machines.insert(number, machine.path());
    }

    /// Joins with a fresh token of the cluster of server 1, or of whichever runs.
    pub fn join(&mut self, number: u8) {
        let via = *self.running().first().expect("a server runs");
        let token = self.token(via, "server");
        self.start(number, &["--join", &Self::url(via), "--token", &token]);
    }

    /// Chooses the program with which servers start from now on.
    pub fn install(&mut self, program: &Path) {
        self.installed = Some(program.to_owned());
    }

    /// Chooses where in the servers' own namespace a server listens.
    pub fn listen(&mut self, number: u8, address: &str) {
        self.addresses.insert(number, address.to_owned());
    }

    /// A fresh token.
    #[must_use]
    pub fn token(&self, via: u8, role: &str) -> String {
        let made = self.pontoon(via, arguments::create_token(role));
        made.ok().trim().to_owned()
    }

    /// Starts a server and waits for nothing.
    pub fn launch(&mut self, number: u8, more: &[&str]) {
        let is_first_run = self.daemon(number).runs() == 0;
        let usual = if is_first_run { old_binary } else { binary };
        let program = self.installed.clone().unwrap_or_else(usual);
        let address = self.addresses.get(&number).cloned();
        let address = address.unwrap_or_else(|| format!("127.0.1.{number}:6443"));
        let machine = self.machines.get(&number).cloned();
        let mut command =
            netns::command(&machine.unwrap_or_else(|| self.namespace.path()), program);
        let data = self.data_dir(number);
        command.args(arguments::serve(Mode::Server, &data, &address, more));
        command.env("RUST_LOG", crate::log_filter("info,openraft=warn"));
        crate::launch(self.daemon(number), &mut command);
    }

    /// The code with which a server has ended, if it has.
    pub fn end_of(&mut self, number: u8) -> Option<i32> {
        self.daemon(number).ended().map(|_| self.ended(number))
    }

    /// Waits until a server ends by itself; gives its code.
    #[track_caller]
    pub fn ended(&mut self, number: u8) -> i32 {
        must(self.daemon(number).await_end(PATIENCE))
    }

    /// Kills a server with a signal that it cannot catch.
    pub fn kill(&mut self, number: u8) {
        self.daemon(number).kill();
    }

    /// Sends a signal to a server.
    pub fn signal(&self, number: u8, signal: Signal) {
        assert!(self.running().contains(&number), "server {number} is off");
        self.daemons[&number].signal(signal);
    }

    /// Asks a server to end; gives its code.
    #[track_caller]
    pub fn stop(&mut self, number: u8) -> i32 {
        self.signal(number, Signal::SIGTERM);
        self.ended(number)
    }

    /// The numbers of those that run.
    #[must_use]
    pub fn running(&self) -> Vec<u8> {
        let started = self.daemons.iter().filter(|(_, it)| it.pid().is_some());
        started.map(|(number, _)| *number).collect()
    }

    /// What the running or last server of this number wrote.
    #[must_use]
    pub fn log(&self, number: u8) -> String {
        self.daemons
            .get(&number)
            .map_or_else(String::new, Daemon::log)
    }

    fn daemon(&mut self, number: u8) -> &mut Daemon {
        let log = self.data_dir(number).with_extension("log");
        self.daemons.entry(number).or_insert(Daemon::new(log))
    }

    /// The kubeconfig that a server wrote.
    #[must_use]
    pub fn kubeconfig(&self, number: u8) -> PathBuf {
        arguments::kubeconfig(&self.data_dir(number))
    }

    /// Runs a program to its end, with the kubeconfig of a server.
    #[must_use]
    pub fn call<A: AsRef<OsStr>>(
        &self,
        via: u8,
        program: impl AsRef<OsStr>,
        arguments: impl IntoIterator<Item = A>,
        input: &str,
    ) -> Output {
        let caller = Caller::new(self, self.kubeconfig(via));
        must(finish(&mut caller.command(program, arguments), input))
    }

    /// Runs the CLI with the kubeconfig of a server.
    #[must_use]
    pub fn pontoon<A: AsRef<OsStr>>(
        &self,
        via: u8,
        arguments: impl IntoIterator<Item = A>,
    ) -> Output {
        self.call(via, binary(), arguments, "")
    }

    /// Runs kubectl with the kubeconfig of a server, which it asks alone.
    #[must_use]
    pub fn kubectl<A: AsRef<OsStr>>(
        &self,
        via: u8,
        arguments: impl IntoIterator<Item = A>,
    ) -> Output {
        self.call(via, client_program("kubectl"), arguments, "")
    }

    /// What `pontoon cluster status` says of the cluster, asked of a server.
    #[must_use]
    pub fn status(&self, via: u8) -> serde_json::Value {
        let text = self
            .pontoon(via, ["cluster", "status", "-o", "json"])
            .stdout;
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// The number of the server that leads: its API's address tells.
    #[must_use]
    pub fn leader(&self, via: u8) -> Option<u8> {
        let status = self.status(via);
        let leader = status["leader"].as_u64().filter(|leader| *leader != 0)?;
        let members = status["members"].as_array()?;
        let member = members.iter().find(|member| member["id"] == leader)?;
        let host = member["api"].as_str()?.strip_suffix(":6443")?;
        host.rsplit('.').next()?.parse().ok()
    }

    /// As [`Self::leader`], but waits for the end of an election.
    #[must_use]
    pub fn await_leader(&self, via: u8) -> u8 {
        eventually("a server leads", || self.leader(via))
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for (number, server) in &mut self.daemons {
            server.kill();
            if std::thread::panicking() {
                eprintln!("--- server {number}\n{}", server.log());
            }
        }
        // Pods of agents in this network outlive them.
        leftovers::remove_all(self.directory(), self.namespace.inode());
    }
}
