//! The servers under test.

use crate::limits::{
    BURST_CLIENTS, HISTORY_SECONDS, LARGE_DEADLINE, LOOK, NODES, PROBE_DEADLINE, SNAPSHOT_ENTRIES,
    START_PATIENCE,
};
use anyhow::{Context as _, Result, anyhow};
use futures::StreamExt as _;
use pontoon_client::messages::StatusResponse;
use pontoon_client::{Client, ClientError};
use pontoon_identity::Kubeconfig;
use pontoon_launcher::arguments::{self, Mode};
use pontoon_launcher::{Daemon, retry, run, tail};
use pontoon_nemesis::machines::Machines;
use pontoon_workloads::Servers;
use pontoon_workloads::objects::{self, body, options, target};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// What servers log: what an operator would want to see of them.
const LOG_FILTER: &str = "info,openraft=warn";

/// Servers on machines, found as one cluster, and hollow nodes.
pub(crate) struct Cluster {
    /// The process that plays the nodes. It is dropped before what it stands on.
    pub(crate) nodes: Daemon,
    readers: Vec<Reader>,
    pub(crate) machines: Machines,
    program: PathBuf,
    kubeconfig: PathBuf,
    runtime: tokio::runtime::Runtime,
    /// Member ids by machine.
    pub(crate) members: BTreeMap<usize, u64>,
    probes: u64,
}

/// One who follows objects and does not read what it is told; ended when dropped.
struct Reader(Child);

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Cluster {
    /// Starts `count` servers and waits until all of them are members. The calling thread is in the
    /// clients' network from then on. Each server has `memory_bytes`, unless that is zero.
    pub(crate) fn found(
        ground: &Path,
        count: usize,
        seed: u64,
        program: PathBuf,
        memory_bytes: u64,
    ) -> Result<Self> {
        let mut machines = Machines::new(ground, "campaign", count, seed)?;
        if memory_bytes > 0 {
            let capped = machines.cap_memory(memory_bytes);
            capped.context("limit the servers' memory; --memory-mib 0 runs without a limit")?;
        }
        machines.enter_clients()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let kubeconfig = arguments::kubeconfig(machines.directory());
        let mut cluster = Self {
            nodes: Daemon::new(machines.directory().join("nodes.log")),
            readers: Vec::new(),
            machines,
            program,
            kubeconfig,
            runtime,
            members: BTreeMap::new(),
            probes: 0,
        };
        cluster.start(0)?;
        let written = arguments::kubeconfig(&cluster.machines.machine(0).data());
        cluster.eventually("the first server answers", |cluster| {
            fs::copy(&written, &cluster.kubeconfig).map_err(|error| error.to_string())?;
            cluster.status(0)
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
        if self.nodes.pid().is_some() {
            return Ok(());
        }
        let (home, servers) = (self.machines.directory(), self.urls().join(","));
        let mut command = self.machines.at_nodes(&self.program);
        command.args(arguments::hollow_nodes(home, NODES as usize, &servers));
        Ok(self.nodes.start(&mut command)?)
    }

    /// Whether the nodes have said so as often as they were started.
    fn nodes_have_joined(&self) -> Result<(), String> {
        let told = self.nodes.log();
        if told.matches("have joined").count() >= self.nodes.runs() as usize {
            return Ok(());
        }
        let last = told.lines().next_back().unwrap_or_default();
        Err(format!("the nodes have not joined: {last}"))
    }

    /// A fresh token.
    fn token(&mut self, role: &str) -> Result<String> {
        let told = self.administer(&arguments::create_token(role))?;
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

    fn urls(&self) -> Vec<String> {
        (0..self.machines.count())
            .map(|number| self.url(number))
            .collect()
    }

    /// Every server, for clients.
    pub(crate) fn servers(&self) -> Result<Servers> {
        let kubeconfig = Kubeconfig::read(&self.kubeconfig, None)?;
        Ok(Servers::new(kubeconfig, self.urls()))
    }

    /// Starts a server on what its machine has.
    pub(crate) fn start(&mut self, number: usize) -> Result<()> {
        self.start_with(number, &[])
    }

    fn start_with(&mut self, number: usize, more: &[&str]) -> Result<()> {
        let listen = format!("{}:6443", self.machines.address(number));
        let machine = self.machines.machine_mut(number);
        let mut words = arguments::serve(Mode::Server, &machine.data(), &listen, more);
        words.push(format!("--snapshot-entries={SNAPSHOT_ENTRIES}"));
        words.push(format!("--history-seconds={HISTORY_SECONDS}"));
        words.push(format!("--log-filter={LOG_FILTER}"));
        machine.start(&self.program, &words)
    }

    /// Makes an empty machine a member, by way of a server that answers.
    pub(crate) fn join(&mut self, number: usize) -> Result<()> {
        let token = self.token("server")?;
        let via = self.answering(number)?;
        self.start_with(number, &["--join", &self.url(via), "--token", &token])?;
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
        let status = self.eventually("a server says who is a member", |it| it.status(via))?;
        for member in status.members.iter().filter(|member| member.api == url) {
            self.administer_but(number, &["cluster", "remove", &member.id.to_string()])?;
        }
        Ok(())
    }

    /// A server other than `but` that answers.
    fn answering(&mut self, but: usize) -> Result<usize> {
        self.eventually("a server answers", |cluster| {
            let mut why = String::new();
            for number in (0..cluster.machines.count()).filter(|number| *number != but) {
                match cluster.status(number) {
                    Ok(status) if status.leader_id != 0 => return Ok(number),
                    Ok(_) => why = "nobody leads".to_owned(),
                    Err(error) => why = error,
                }
            }
            // Of a cluster of one there is no other.
            (cluster.machines.count() == 1).then_some(0).ok_or(why)
        })
    }

    fn learn_member(&mut self, number: usize) -> Result<()> {
        let what = format!("server {number} says who it is");
        let status = self.eventually(&what, |cluster| cluster.status(number))?;
        self.members.insert(number, status.answered_by);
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
            _ => arguments::kubeconfig(&self.machines.machine(via).data()),
        };
        let mut command = Command::new(&self.program);
        command.args(words).arg("--kubeconfig").arg(kubeconfig);
        self.eventually(&format!("pontoon {}", words.join(" ")), |_| {
            run(&mut command).map_err(|error| error.to_string())
        })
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
            let reader = command.spawn().context("start a reader")?;
            self.readers.push(Reader(reader));
        }
        Ok(())
    }

    /// How many of them are there.
    pub(crate) fn readers(&mut self) -> usize {
        let states = self.readers.iter_mut().map(|reader| reader.0.try_wait());
        states.filter(|state| matches!(state, Ok(None))).count()
    }

    pub(crate) fn end_readers(&mut self) {
        self.readers.clear();
    }

    /// The newest term that any server knows.
    pub(crate) fn term(&self) -> Option<u64> {
        let said = (0..self.machines.count()).filter_map(|number| self.status(number).ok());
        said.map(|status| status.term).max()
    }

    /// What a server says of the cluster.
    pub(crate) fn status(&self, number: usize) -> Result<StatusResponse, String> {
        let answer = self.probe(number, async |client| client.status().await)?;
        answer.map_err(|error| error.to_string())
    }

    /// Makes one call to one server, and returns its answer if one comes in time.
    fn probe<T>(
        &self,
        number: usize,
        call: impl AsyncFnOnce(Client) -> Result<T, ClientError>,
    ) -> Result<Result<T, ClientError>, String> {
        let _inside = self.runtime.enter();
        let client = self.servers().and_then(|servers| servers.client(number));
        let client = client.map_err(|error| format!("{error:#}"))?;
        let answer =
            tokio::time::timeout(PROBE_DEADLINE, call(client.with_deadline(PROBE_DEADLINE)));
        let answer = self.runtime.block_on(answer);
        answer.map_err(|_| format!("server {number} does not answer"))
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
        let since = Instant::now();
        while since.elapsed() < patience {
            self.probes += 1;
            let number = usize::try_from(self.probes).unwrap_or(0) % self.machines.count();
            let text = self.probes.to_string();
            let objects = vec![body("default", "probe", "probe", &text, None)];
            let write = async |client: Client| client.apply(objects, "default", options()).await;
            if matches!(self.probe(number, write), Ok(Ok(_))) {
                return Some(since.elapsed());
            }
            std::thread::sleep(LOOK);
        }
        None
    }

    /// Writes `count` times through one server, several at once; gives how many were acknowledged.
    pub(crate) fn burst(&mut self, number: usize, count: u64) -> Result<usize> {
        let _inside = self.runtime.enter();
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

    /// Writes so many objects with this text through one server, in one transaction.
    pub(crate) fn write_large(&self, number: usize, text: &str, parts: u64) -> Result<()> {
        let _inside = self.runtime.enter();
        let client = self
            .servers()?
            .client(number)?
            .with_deadline(LARGE_DEADLINE);
        let part = |part| body("default", &format!("large-{part}"), "large", text, None);
        let write = client.apply((0..parts).map(part).collect(), "default", options());
        self.runtime.block_on(write)?;
        Ok(())
    }

    /// Whether the last [`Cluster::write_large`] that was committed had this text.
    pub(crate) fn holds_large(&self, number: usize, text: &str) -> bool {
        let get = async |client: Client| client.get(target("default", "large-0"), 0).await;
        matches!(self.probe(number, get), Ok(Ok(object)) if objects::text(&object) == text)
    }

    /// Names each server that the kernel has killed at its memory limit. Its end alone could pass
    /// for the effect of a fault.
    pub(crate) fn oom_kills(&self) -> Vec<String> {
        let killed = (0..self.machines.count()).filter_map(|number| {
            let kills = self.machines.machine(number).oom_kills();
            (kills > 0).then(|| format!("server {number} was OOM-killed {kills} times"))
        });
        killed.collect()
    }

    /// Whether a server answers a linearizable read.
    pub(crate) fn reads(&self, number: usize) -> Result<(), String> {
        let get = async |client: Client| client.get(target("default", "probe"), 0).await;
        match self.probe(number, get)? {
            Err(error) if !error.is_not_found() => Err(format!("server {number}: {error}")),
            _ => Ok(()),
        }
    }

    /// Whether every server answers a linearizable read (all have caught up and read what is
    /// current), and the nodes are there.
    pub(crate) fn all_caught_up(&self) -> Result<(), String> {
        (0..self.machines.count()).try_for_each(|number| self.reads(number))?;
        self.nodes_have_joined()
    }

    /// Asks until it holds, for [`START_PATIENCE`].
    pub(crate) fn eventually<T>(
        &self,
        what: &str,
        mut probe: impl FnMut(&Self) -> Result<T, String>,
    ) -> Result<T> {
        retry(START_PATIENCE, LOOK, || probe(self)).map_err(|why| {
            anyhow!(
                "{what}: not within {START_PATIENCE:?}: {why}\n{}",
                self.log_ends()
            )
        })
    }

    /// What a server wrote since the run began.
    pub(crate) fn log(&self, number: usize) -> String {
        self.machines.machine(number).program.log()
    }

    /// The logs of everything that runs, by name.
    fn logs(&self) -> Vec<(String, String)> {
        let mut logs: Vec<(String, String)> = (0..self.machines.count())
            .map(|number| (format!("server-{number}"), self.log(number)))
            .collect();
        logs.push(("nodes".to_owned(), self.nodes.log()));
        logs
    }

    /// The last lines of each log.
    pub(crate) fn log_ends(&self) -> String {
        let end = |(name, log): (String, String)| {
            format!("{name}:\n  {}\n", tail(&log, 6).replace('\n', "\n  "))
        };
        self.logs().into_iter().map(end).collect()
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
