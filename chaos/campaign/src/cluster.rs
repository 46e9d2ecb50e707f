//! The servers under test.

use crate::limits::{
    BURST_CLIENTS, HISTORY_SECONDS, LOOK, NODES, PROBE_DEADLINE, SNAPSHOT_ENTRIES, START_PATIENCE,
};
use anyhow::{Context as _, Result, anyhow};
use futures::StreamExt as _;
use pontoon_client::messages::StatusResponse;
use pontoon_identity::Kubeconfig;
use pontoon_nemesis::machines::Machines;
use pontoon_workloads::Servers;
use pontoon_workloads::objects::{body, options, target};
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// What servers log: what an operator would want to see of them.
const LOG_FILTER: &str = "info,openraft=warn";

/// Servers on machines, found as one cluster, and hollow nodes.
pub(crate) struct Cluster {
    /// Dropped before what it stands on.
    nodes: Nodes,
    readers: Readers,
    pub(crate) machines: Machines,
    program: PathBuf,
    kubeconfig: PathBuf,
    runtime: tokio::runtime::Runtime,
    /// Member ids by machine.
    pub(crate) members: BTreeMap<usize, u64>,
    probes: u64,
}

/// The process that plays the nodes; ended when dropped.
#[derive(Default)]
struct Nodes {
    process: Option<Child>,
    starts: usize,
}

impl Nodes {
    fn kill(&mut self) {
        if let Some(mut child) = self.process.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Those who follow objects and do not read what they are told; ended when dropped.
#[derive(Default)]
struct Readers(Vec<Child>);

impl Readers {
    fn end(&mut self) {
        for mut reader in self.0.drain(..) {
            let _ = reader.kill();
            let _ = reader.wait();
        }
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.end();
    }
}

impl Cluster {
    /// Starts `count` servers and waits until all of them are members. The calling thread is in the
    /// clients' network from then on.
    pub(crate) fn found(ground: &Path, count: usize, seed: u64, program: PathBuf) -> Result<Self> {
        let machines = Machines::new(ground, "campaign", count, seed)?;
        machines.enter_clients()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let kubeconfig = machines.directory().join("admin.kubeconfig");
        let mut cluster = Self {
            nodes: Nodes::default(),
            readers: Readers::default(),
            machines,
            program,
            kubeconfig,
            runtime,
            members: BTreeMap::new(),
            probes: 0,
        };
        cluster.start(0)?;
        let written = cluster.machines.machine(0).data().join("admin.kubeconfig");
        cluster.eventually("the first server answers", |cluster| {
            fs::copy(&written, &cluster.kubeconfig).map_err(|error| error.to_string())?;
            cluster.status(0).map(|_| ())
        })?;
        for number in 1..count {
            cluster.join(number)?;
        }
        for number in 0..count {
            cluster.learn_member(number)?;
        }
        let mut tokens = String::new();
        for _ in 0..NODES {
            tokens.push_str(&cluster.token("agent")?);
            tokens.push('\n');
        }
        fs::write(cluster.machines.directory().join("tokens"), tokens)?;
        cluster.start_nodes()?;
        cluster.eventually("the nodes join", |cluster| cluster.nodes_have_joined())?;
        Ok(cluster)
    }

    /// Starts hollow nodes unless they run.
    pub(crate) fn start_nodes(&mut self) -> Result<()> {
        if self.nodes.process.is_some() {
            return Ok(());
        }
        let directory = self.machines.directory();
        let urls: Vec<String> = (0..self.machines.count())
            .map(|number| self.url(number))
            .collect();
        let output = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.nodes_log())?;
        let mut command = self.machines.at_nodes(&self.program);
        command
            .args(["agent", "--runtime", "hollow", "--node-name", "node"])
            .args(["--nodes", &NODES.to_string(), "--server", &urls.join(",")])
            .arg("--token-file")
            .arg(directory.join("tokens"))
            .arg("--data-dir")
            .arg(directory.join("nodes"))
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        self.nodes.process = Some(command.spawn().context("start the nodes")?);
        self.nodes.starts += 1;
        Ok(())
    }

    fn nodes_log(&self) -> PathBuf {
        self.machines.directory().join("nodes.log")
    }

    /// Whether the nodes have said so as often as they were started.
    fn nodes_have_joined(&self) -> Result<(), String> {
        let told = fs::read_to_string(self.nodes_log()).unwrap_or_default();
        if told.matches("have joined").count() >= self.nodes.starts {
            return Ok(());
        }
        let last = told.lines().next_back().unwrap_or_default();
        Err(format!("the nodes have not joined: {last}"))
    }

    /// Ends the nodes with everything on them.
    pub(crate) fn kill_nodes(&mut self) {
        self.nodes.kill();
    }

    /// Whether the nodes do not run.
    pub(crate) fn nodes_are_gone(&self) -> bool {
        self.nodes.process.is_none()
    }

    /// A fresh token.
    fn token(&mut self, role: &str) -> Result<String> {
        let told = self.administer(&["cluster", "token", "create", "--role", role])?;
        let token = told
            .split_whitespace()
            .find(|word| word.starts_with("pontoon."));
        Ok(token
            .with_context(|| format!("no token in {told:?}"))?
            .to_owned())
    }

    fn url(&self, number: usize) -> String {
        format!("https://{}:6443", self.machines.address(number))
    }

    /// Every server, for clients.
    pub(crate) fn servers(&self) -> Result<Servers> {
        let kubeconfig = Kubeconfig::read(&self.kubeconfig, None)?;
        let urls = (0..self.machines.count()).map(|number| self.url(number));
        Ok(Servers::new(kubeconfig, urls.collect()))
    }

    /// Starts a server on what its machine has.
    pub(crate) fn start(&mut self, number: usize) -> Result<()> {
        self.start_with(number, &[])
    }

    fn start_with(&mut self, number: usize, more: &[String]) -> Result<()> {
        let data = self.machines.machine(number).data();
        let listen = format!("{}:6443", self.machines.address(number));
        let mut arguments = vec![
            "server".to_owned(),
            "--data-dir".to_owned(),
            data.display().to_string(),
        ];
        arguments.extend(["--listen".to_owned(), listen]);
        arguments.extend([
            "--snapshot-entries".to_owned(),
            SNAPSHOT_ENTRIES.to_string(),
        ]);
        arguments.extend(["--history-seconds".to_owned(), HISTORY_SECONDS.to_string()]);
        arguments.extend(["--log-filter".to_owned(), LOG_FILTER.to_owned()]);
        arguments.extend_from_slice(more);
        let program = self.program.clone();
        self.machines
            .machine_mut(number)
            .start(&program, &arguments)
    }

    /// Makes an empty machine a member, by way of a server that answers.
    pub(crate) fn join(&mut self, number: usize) -> Result<()> {
        let token = self.token("server")?;
        let via = self.answering(number)?;
        let join = [
            "--join".to_owned(),
            self.url(via),
            "--token".to_owned(),
            token,
        ];
        self.start_with(number, &join)?;
        self.votes(number)
    }

    /// Waits until a server votes, and learns which member it is.
    pub(crate) fn votes(&mut self, number: usize) -> Result<()> {
        self.eventually(&format!("server {number} votes"), |cluster| {
            let own = cluster.status(number)?;
            let voter = own
                .members
                .iter()
                .any(|member| member.id == own.answered_by && member.voter);
            voter
                .then_some(())
                .ok_or_else(|| format!("{:?}", own.members))
        })?;
        self.learn_member(number)
    }

    /// Takes a member out for good, and has a new one with another disk take its place.
    pub(crate) fn replace(&mut self, number: usize) -> Result<()> {
        self.remove_members(number)?;
        self.machines.machine_mut(number).kill()?;
        // One that was damaged may have had itself replaced meanwhile: nobody stays behind who
        // votes and is not there.
        self.remove_members(number)?;
        self.machines.machine_mut(number).exchange_disk()?;
        self.join(number)
    }

    /// Removes every member that is, or was, on a machine.
    fn remove_members(&mut self, number: usize) -> Result<()> {
        let (url, via) = (self.url(number), self.answering(number)?);
        let mut ids = Vec::new();
        self.eventually("a server says who is a member", |cluster| {
            let members = cluster.status(via)?.members;
            let own = members.iter().filter(|member| member.api == url);
            ids = own.map(|member| member.id).collect();
            Ok(())
        })?;
        for id in ids {
            self.administer_but(number, &["cluster", "remove", &id.to_string()])?;
        }
        Ok(())
    }

    /// A server other than `but` that answers.
    fn answering(&mut self, but: usize) -> Result<usize> {
        let mut found = 0;
        self.eventually("a server answers", |cluster| {
            let mut why = String::new();
            for number in (0..cluster.machines.count()).filter(|number| *number != but) {
                match cluster.status(number) {
                    Ok(status) if status.leader_id != 0 => {
                        found = number;
                        return Ok(());
                    }
                    Ok(_) => why = "nobody leads".to_owned(),
                    Err(error) => why = error,
                }
            }
            // Of a cluster of one there is no other.
            if cluster.machines.count() == 1 {
                Ok(())
            } else {
                Err(why)
            }
        })?;
        Ok(found)
    }

    fn learn_member(&mut self, number: usize) -> Result<()> {
        let mut id = 0;
        self.eventually(&format!("server {number} says who it is"), |cluster| {
            id = cluster.status(number)?.answered_by;
            Ok(())
        })?;
        self.members.insert(number, id);
        Ok(())
    }

    /// Runs a verb of the program as the administrator, which is safe to repeat, until it succeeds;
    /// gives what it wrote.
    pub(crate) fn administer(&mut self, words: &[&str]) -> Result<String> {
        self.administer_but(usize::MAX, words)
    }

    /// The same by way of a server other than `but`.
    fn administer_but(&mut self, but: usize, words: &[&str]) -> Result<String> {
        let via = match self.members.is_empty() {
            true => 0,
            false => self.answering(but)?,
        };
        let kubeconfig = match via {
            0 => self.kubeconfig.clone(),
            _ => self.machines.machine(via).data().join("admin.kubeconfig"),
        };
        let mut told = String::new();
        self.eventually(&format!("pontoon {}", words.join(" ")), |cluster| {
            let output = Command::new(&cluster.program)
                .args(words)
                .arg("--kubeconfig")
                .arg(&kubeconfig)
                .output()
                .map_err(|error| error.to_string())?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr).into_owned());
            }
            told = String::from_utf8_lossy(&output.stdout).into_owned();
            Ok(())
        })?;
        Ok(told)
    }

    /// Starts clients that follow all ConfigMaps and read nothing of it: their pipes fill, and then
    /// their connections.
    pub(crate) fn start_readers(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            let mut command = Command::new(&self.program);
            command
                .args(["get", "configmaps", "-A", "--watch", "-o", "json"])
                .arg("--kubeconfig")
                .arg(&self.kubeconfig)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::null());
            self.readers
                .0
                .push(command.spawn().context("start a reader")?);
        }
        Ok(())
    }

    /// How many of them are there.
    pub(crate) fn readers(&mut self) -> usize {
        let states = self.readers.0.iter_mut().map(Child::try_wait);
        states.filter(|state| matches!(state, Ok(None))).count()
    }

    pub(crate) fn end_readers(&mut self) {
        self.readers.end();
    }

    /// The newest term that any server knows.
    pub(crate) fn term(&self) -> Option<u64> {
        let said = (0..self.machines.count()).filter_map(|number| self.status(number).ok());
        said.map(|status| status.term).max()
    }

    /// What a server says of the cluster.
    pub(crate) fn status(&self, number: usize) -> Result<StatusResponse, String> {
        let handle = self.runtime.handle().clone();
        let _inside = handle.enter();
        let servers = self.servers().map_err(|error| format!("{error:#}"))?;
        let client = servers
            .client(number)
            .map_err(|error| format!("{error:#}"))?;
        let client = client.with_deadline(PROBE_DEADLINE);
        let asked = async { tokio::time::timeout(PROBE_DEADLINE, client.status()).await };
        match self.runtime.block_on(asked) {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err("no answer in time".to_owned()),
        }
    }

    /// The machine whose server leads, as far as any says.
    pub(crate) fn leader(&self) -> Option<usize> {
        let said = (0..self.machines.count()).filter_map(|number| self.status(number).ok());
        let newest = said.max_by_key(|status| status.term)?;
        self.members
            .iter()
            .find(|(_, id)| **id == newest.leader_id)
            .map(|(number, _)| *number)
    }

    /// Writes through the servers in turn until one acknowledges; gives the time that took.
    pub(crate) fn recover(&mut self, patience: Duration) -> Option<Duration> {
        let handle = self.runtime.handle().clone();
        let _inside = handle.enter();
        let since = Instant::now();
        let servers = self.servers().ok()?;
        while since.elapsed() < patience {
            self.probes += 1;
            let number = usize::try_from(self.probes).unwrap_or(0) % self.machines.count();
            let Ok(client) = servers.client(number) else {
                continue;
            };
            let client = client.with_deadline(PROBE_DEADLINE);
            let text = self.probes.to_string();
            let write = async {
                let objects = vec![body("default", "probe", "probe", &text, None)];
                tokio::time::timeout(PROBE_DEADLINE, client.apply(objects, "default", options()))
                    .await
            };
            if matches!(self.runtime.block_on(write), Ok(Ok(_))) {
                return Some(since.elapsed());
            }
            std::thread::sleep(LOOK);
        }
        None
    }

    /// Writes `count` times through one server, several at once; gives how many were acknowledged.
    pub(crate) fn burst(&mut self, number: usize, count: u64) -> Result<usize> {
        let handle = self.runtime.handle().clone();
        let _inside = handle.enter();
        let client = self.servers()?.client(number)?;
        let write = |turn: u64| {
            let client = client.clone();
            async move {
                let name = format!("storm-{}", turn % BURST_CLIENTS);
                let objects = vec![body("default", &name, "storm", &turn.to_string(), None)];
                client.apply(objects, "default", options()).await.is_ok()
            }
        };
        let writes = futures::stream::iter(0..count)
            .map(write)
            .buffer_unordered(usize::try_from(BURST_CLIENTS)?)
            .filter(|done| std::future::ready(*done))
            .count();
        Ok(self.runtime.block_on(writes))
    }

    /// Whether a server answers a linearizable read.
    pub(crate) fn reads(&self, number: usize) -> Result<(), String> {
        let handle = self.runtime.handle().clone();
        let _inside = handle.enter();
        let servers = self.servers().map_err(|error| format!("{error:#}"))?;
        let client = servers
            .client(number)
            .map_err(|error| format!("{error:#}"))?;
        let client = client.with_deadline(PROBE_DEADLINE);
        let get = async {
            tokio::time::timeout(PROBE_DEADLINE, client.get(target("default", "probe"), 0)).await
        };
        match self.runtime.block_on(get) {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) if error.is_not_found() => Ok(()),
            Ok(Err(error)) => Err(format!("server {number}: {error}")),
            Err(_) => Err(format!("server {number} does not answer")),
        }
    }

    /// Whether every server answers a linearizable read (all have caught up and read what is
    /// current), and the nodes are there.
    pub(crate) fn all_caught_up(&self) -> Result<(), String> {
        (0..self.machines.count()).try_for_each(|number| self.reads(number))?;
        self.nodes_have_joined()
    }

    /// Asks until it holds, for [`START_PATIENCE`].
    pub(crate) fn eventually(
        &mut self,
        what: &str,
        mut probe: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<()> {
        let since = Instant::now();
        loop {
            match probe(self) {
                Ok(()) => return Ok(()),
                Err(why) if since.elapsed() > START_PATIENCE => {
                    return Err(anyhow!(
                        "{what}: not within {START_PATIENCE:?}: {why}\n{}",
                        self.log_ends()
                    ));
                }
                Err(_) => std::thread::sleep(LOOK),
            }
        }
    }

    /// What a server wrote since the run began.
    pub(crate) fn log(&self, number: usize) -> String {
        self.log_from(number, 0)
    }

    /// What a server wrote behind so many bytes.
    pub(crate) fn log_from(&self, number: usize, start: u64) -> String {
        let mut bytes = Vec::new();
        if let Ok(mut file) = fs::File::open(self.machines.machine(number).log())
            && file.seek(SeekFrom::Start(start)).is_ok()
        {
            let _ = file.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// How much a server has written, in bytes.
    pub(crate) fn log_length(&self, number: usize) -> u64 {
        fs::metadata(self.machines.machine(number).log()).map_or(0, |found| found.len())
    }

    /// The logs of everything that runs, by name.
    fn logs(&self) -> Vec<(String, String)> {
        let mut logs: Vec<(String, String)> = (0..self.machines.count())
            .map(|number| (format!("server-{number}"), self.log(number)))
            .collect();
        let nodes = fs::read_to_string(self.nodes_log());
        logs.push(("nodes".to_owned(), nodes.unwrap_or_default()));
        logs
    }

    /// The last lines of each log.
    pub(crate) fn log_ends(&self) -> String {
        let mut text = String::new();
        for (name, log) in self.logs() {
            let lines: Vec<&str> = log.lines().collect();
            text.push_str(&format!(
                "{name}:\n  {}\n",
                lines[lines.len().saturating_sub(6)..].join("\n  ")
            ));
        }
        text
    }

    /// Lines of logs that tell of a panic.
    pub(crate) fn panics(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (name, log) in self.logs() {
            let lines: Vec<&str> = log.lines().collect();
            for (at, line) in lines
                .iter()
                .enumerate()
                .filter(|(_, line)| line.contains("panicked at"))
            {
                let next = lines.get(at + 1).copied().unwrap_or_default();
                found.push(format!("{name}: {line} {next}"));
            }
        }
        found.sort();
        found.dedup();
        found.truncate(20);
        found
    }

    /// Keeps the logs.
    pub(crate) fn keep_logs(&self, folder: &Path) -> Result<()> {
        for (name, log) in self.logs() {
            fs::write(folder.join(format!("{name}.log")), log)?;
        }
        Ok(())
    }
}
