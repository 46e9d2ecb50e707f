//! One server and real nodes on a switch, with the workloads and their clients.

use crate::journal::{self, between, now};
use crate::limits::{CALM, FAULT, LOOK, NODES, PATIENCE, QUERY_TIMEOUT, REQUEST_PERIOD};
use crate::oracle::Oracle;
use crate::programs::ask;
use crate::workloads::{SINGLETONS, manifest};
use anyhow::{Context as _, Result, bail, ensure};
use pontoon_campaign::first_panic;
use pontoon_history::outage::{Diagnosis, History, Path};
use pontoon_launcher::arguments::{self, Mode};
use pontoon_launcher::run;
use pontoon_nemesis::host::{Host, Rack, address};
use pontoon_nemesis::{ground::Ground, switch::Switch};
use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The port of the switch after those of the nodes. The clients have the next one.
const SERVER: usize = NODES;

/// Fields are dropped in this order: machines, the switch, and what they stand on.
pub(crate) struct Cluster {
    /// The nodes and then the server, each at its port of the switch.
    pub(crate) hosts: Vec<Host>,
    pub(crate) switch: Switch,
    pub(crate) ground: Ground,
    pub(crate) history: History,
    pub(crate) oracle: Oracle,
    pub(crate) fault_duration: Duration,
    program: PathBuf,
    journal: journal::Reader,
    /// The nodes' addresses, for the client outside. It ends when they are dropped.
    addresses: Arc<[AtomicU32; NODES]>,
}

impl Cluster {
    /// Makes the machines. The calling thread is in the clients' network from then on.
    pub(crate) fn new(parent: &std::path::Path, program: PathBuf) -> Result<Self> {
        let nodes: Vec<String> = (1..=NODES).map(|number| format!("n{number}")).collect();
        let names = nodes
            .iter()
            .map(String::as_str)
            .chain(["server", "clients"]);
        let mut rack = Rack::new(parent, "nodes", &Vec::from_iter(names))?;
        rack.hosts.truncate(SERVER + 1);
        let paths = nodes.iter();
        let paths = paths.flat_map(|it| [Path::Service(it.clone()), Path::Ingress(it.clone())]);
        let journal = rack.ground.directory().join("journal");
        fs::write(&journal, "")?;
        Ok(Self {
            oracle: Oracle::default(),
            fault_duration: FAULT,
            history: History {
                paths: paths.collect(),
                singletons: SINGLETONS.map(str::to_owned).into(),
                ..History::default()
            },
            program,
            journal: journal::Reader::open(&journal)?,
            addresses: Arc::new(std::array::from_fn(|at| address(at).to_bits().into())),
            hosts: rack.hosts,
            switch: rack.switch,
            ground: rack.ground,
        })
    }

    /// Starts the server and the nodes, and waits until they are ready.
    pub(crate) fn join(&mut self) -> Result<()> {
        let data = self.hosts[SERVER].file("data");
        let listen = format!("{}:6443", address(SERVER));
        let words = arguments::serve(Mode::Server, &data, &listen, &[]);
        self.hosts[SERVER].boot(&self.program, &words)?;
        for node in 0..NODES {
            let create = arguments::create_token("agent");
            let token = self.eventually("the server answers", |it| it.pontoon(&create))?;
            fs::write(self.hosts[node].file("token"), token)?;
            self.boot(node)?;
        }
        for node in 1..=NODES {
            let wait = ["wait", "--for=condition=Ready", &format!("node/n{node}")];
            self.eventually("the nodes are ready", |it| it.pontoon(&wait))?;
        }
        Ok(())
    }

    pub(crate) fn apply(&self, manifest: &serde_json::Value) -> Result<()> {
        let file = self.ground.directory().join("all.json");
        fs::write(&file, manifest.to_string())?;
        self.pontoon(&["apply", "-f", &file.to_string_lossy()])
            .map(drop)
    }

    /// Starts everything, and waits until it works.
    pub(crate) fn start(&mut self) -> Result<()> {
        self.join()?;
        let journal = self.ground.directory().join("journal");
        self.apply(&manifest(&std::env::current_exe()?, &journal))?;
        let journal = Arc::new(journal::Writer::open(&journal)?);
        let addresses = Arc::downgrade(&self.addresses);
        std::thread::spawn(move || {
            while let Some(addresses) = addresses.upgrade() {
                for (node, address) in addresses.iter().enumerate() {
                    let address = Ipv4Addr::from(address.load(Ordering::Relaxed));
                    let path = Path::Ingress(format!("n{}", node + 1));
                    ask(&journal, path, address.to_string());
                }
                std::thread::sleep(REQUEST_PERIOD);
            }
        });
        self.settle()?;
        self.hosts.iter().try_for_each(Host::note_control_groups)
    }

    pub(crate) fn start_oracle(&self) -> Result<()> {
        let (cli, journal) = (self.command(&[]), self.ground.directory().join("journal"));
        self.oracle.start(&journal, move |words| {
            let mut command = Command::new("timeout");
            command.arg(QUERY_TIMEOUT.as_secs().to_string());
            command.arg(cli.get_program()).args(cli.get_args());
            Ok(run(command.args(words.split(' ')))?)
        })
    }

    pub(crate) fn boot(&mut self, node: usize) -> Result<()> {
        let host = &mut self.hosts[node];
        let server = format!("--server=https://{}:6443", address(SERVER));
        let token = format!("--token-file={}", host.file("token").display());
        let mut words = arguments::agent(host.name(), &host.file("data"), &[&server, &token]);
        words.extend(arguments::node_directories(&host.file("")));
        let disk = host.file(crate::disks::DISK);
        if !disk.exists() {
            return host.boot(&self.program, &words);
        }
        // Only the machine has the mount, so a power cut ends it.
        let script = r#"mount -o loop "$0" "$1"; shift; exec "$@""#;
        let paths = [&disk, &host.file("data"), &self.program].map(|it| it.display().to_string());
        let shell = ["-ec", script].map(str::to_owned);
        host.boot("sh".as_ref(), &[&shell[..], &paths, &words].concat())
    }

    /// Gives a node another address. The client outside learns it at once.
    pub(crate) fn move_node(&mut self, node: usize, address: Ipv4Addr) -> Result<()> {
        self.addresses[node].store(address.to_bits(), Ordering::Relaxed);
        self.hosts[node].set_address(address)
    }

    /// The program under test, as the administrator. It ends with the calling thread.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]);
        command.arg(&self.program).args(words).arg("--kubeconfig");
        command.arg(arguments::kubeconfig(&self.hosts[SERVER].file("data")));
        command
    }

    pub(crate) fn pontoon(&self, words: &[&str]) -> Result<String> {
        Ok(run(&mut self.command(words))?)
    }

    /// Runs `pontoon why`, and records its answer or its error.
    pub(crate) fn diagnose(&mut self) -> String {
        let from = now();
        let said = self.pontoon(&["why"]);
        let (text, to) = (said.unwrap_or_else(|error| format!("{error:#}")), now());
        self.history.diagnoses.push(Diagnosis {
            from,
            to,
            text: text.clone(),
        });
        text
    }

    pub(crate) fn read_journal(&mut self) -> Result<()> {
        self.journal.read(&mut self.history)
    }

    /// Waits until the cluster is whole, so that nothing of one fault is counted for the next.
    pub(crate) fn settle(&mut self) -> Result<()> {
        let since = Instant::now();
        self.eventually("the cluster is whole", |cluster| {
            ensure!(since.elapsed() >= CALM, "it is too early to say");
            let pods = cluster.answering()?;
            let said = cluster.diagnose();
            ensure!(said.starts_with("No fault was found"), "`why` says: {said}");
            cluster.spread(&pods)
        })
    }

    /// The web servers that answer, if clients and singletons have been well for a while.
    fn answering(&mut self) -> Result<BTreeSet<String>> {
        self.read_journal()?;
        let (history, now) = (&self.history, now());
        let mut pods = BTreeSet::new();
        for path in &history.paths {
            let recent = history.requests.iter();
            let recent = recent.filter(|it| it.path == *path && between(it.at, now) < CALM);
            let outcomes: Result<Vec<_>, _> = recent.map(|it| it.outcome.clone()).collect();
            match outcomes {
                Ok(answers) if answers.is_empty() => bail!("nobody asks {path}"),
                Ok(answers) => pods.extend(answers),
                Err(error) => bail!("a request to {path} failed: {error}"),
            }
        }
        for name in SINGLETONS {
            let mut own = history.processes.iter().filter(|it| it.workload == name);
            let runs = own.any(|it| between(it.to, now) < LOOK);
            ensure!(runs, "{name} has no process");
        }
        ensure!(pods.len() == NODES, "the web servers are {pods:?}");
        Ok(pods)
    }

    /// Moves a web server if a node has two, so that each fault meets one.
    fn spread(&self, pods: &BTreeSet<String>) -> Result<()> {
        let mut nodes = BTreeSet::new();
        for (pod, node) in pods.iter().filter_map(|it| it.split_once('@')) {
            if !nodes.insert(node) {
                self.pontoon(&["delete", "pod", pod, "--wait=false", "--ignore-not-found"])?;
                bail!("{node} has two web servers");
            }
        }
        Ok(())
    }

    pub(crate) fn eventually<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let since = Instant::now();
        loop {
            for host in &mut self.hosts {
                ensure!(!host.has_crashed(), "{} ended by itself", host.name());
            }
            match look(self) {
                Err(_) if since.elapsed() < PATIENCE => std::thread::sleep(LOOK),
                last => return last.with_context(|| format!("{what}: not within {PATIENCE:?}")),
            }
        }
    }

    /// Copies the logs, the journal and the answers of `why`. Returns the lines about panics.
    pub(crate) fn keep(&self, folder: &std::path::Path) -> Result<Vec<String>> {
        fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
        let journal = self.ground.directory().join("journal");
        fs::copy(journal, folder.join("journal"))?;
        let said = self.history.diagnoses.iter();
        let said = said.map(|it| format!("# {} to {}\n{}\n", it.from, it.to, it.text));
        fs::write(folder.join("why.txt"), said.collect::<String>())?;
        let mut panics = Vec::new();
        for host in &self.hosts {
            let log = fs::read(host.file("log")).unwrap_or_default();
            fs::write(folder.join(format!("{}.log", host.name())), &log)?;
            panics.extend(first_panic(host.name(), &log));
        }
        Ok(panics)
    }
}
