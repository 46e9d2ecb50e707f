//! The cluster on the machines: its start, the operator's commands, and the state that it must be in.

use crate::checks::Disruption;
use crate::clients::Clients;
use crate::journal::{self, now};
use crate::limits::{COMMAND_TIMEOUT, EVICTION_BYTES, MACHINES, PATIENCE, POLL_MAX, POLL_MIN};
use crate::machines::{CLIENTS, Machines, NAMES, asset};
use crate::oracle::Oracle;
use anyhow::{Context as _, Result, ensure};
use pontoon_campaign::check_released;
use pontoon_history::Moment;
use pontoon_history::outage::{self, History};
use pontoon_launcher::arguments;
use pontoon_nemesis::host::address;
use pontoon_release::internal::testing::{Publisher, wrapper};
use std::fs;
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct Cluster {
    pub(crate) machines: Machines,
    pub(crate) clients: Arc<Clients>,
    pub(crate) history: History,
    pub(crate) oracle: Oracle,
    /// Of the current step.
    pub(crate) disruption: Disruption,
    /// The machines trust its key.
    pub(crate) publisher: Publisher,
    /// What the site must answer.
    pub(crate) page: String,
    /// What all servers and agents must run.
    pub(crate) build: String,
    /// The id and the time of the last backup that a step made.
    pub(crate) backup: Option<(String, Range<Moment>)>,
    journal: journal::Reader,
    /// The steps, and the commands with their output.
    transcript: fs::File,
    serial: u32,
}

impl Cluster {
    /// Makes the machines, and starts nothing.
    pub(crate) fn new(parent: &Path, program: &Path) -> Result<Self> {
        let (machines, build) = (Machines::new(parent)?, "first".to_owned());
        let file = |name: &str| machines.directory().join(name);
        // Copies, so that a build during the run changes nothing.
        fs::copy(program, file("pontoon"))
            .with_context(|| format!("copy {}", program.display()))?;
        fs::copy(std::env::current_exe()?, file("chaos-year"))?;
        fs::copy(asset("database.py"), file("database.py"))?;
        fs::write(file("first-program"), wrapper(&file("pontoon"), &build))?;
        fs::write(file("journal"), "")?;
        fs::create_dir(file("backups"))?;
        let publisher = Publisher::generate();
        publisher.trust(&file("keys"))?;
        let nodes = NAMES.into_iter().take(MACHINES).map(str::to_owned);
        Ok(Self {
            clients: Arc::new(Clients::new(machines.path(NAMES[CLIENTS]))),
            oracle: Oracle::default(),
            history: History {
                paths: nodes.map(outage::Path::Ingress).collect(),
                singletons: vec!["db".to_owned(), "worker".to_owned()],
                ..History::default()
            },
            disruption: Disruption::default(),
            publisher,
            page: String::new(),
            build,
            backup: None,
            journal: journal::Reader::open(&file("journal"))?,
            transcript: fs::File::create(file("clients/log"))?,
            serial: 0,
            machines,
        })
    }

    /// Starts everything, and waits until it works.
    pub(crate) fn start(&mut self) -> Result<()> {
        self.machines.boot_registry()?;
        (0..MACHINES).try_for_each(|machine| self.join(machine))?;
        self.eventually("all machines have joined", |it| it.check_machines(0))?;
        self.pontoon(&format!("backup target {}", self.machines.path("backups")))?;
        self.apply("base.yaml", &[])?;
        self.deploy(0)?;
        let journal = journal::Writer::open(&self.machines.directory().join("journal"))?;
        self.clients.start(Arc::new(journal));
        self.settle(0)?;
        let (clients, journal) = (Arc::clone(&self.clients), self.machines.path("journal"));
        self.oracle
            .start(journal.as_ref(), move |words| clients.query(words))
    }

    /// Numbers images, releases and host names.
    pub(crate) fn next_serial(&mut self) -> u32 {
        self.serial += 1;
        self.serial
    }

    pub(crate) fn log(&self, text: &str) -> Result<()> {
        Ok(writeln!(&self.transcript, "{} {text}", now())?)
    }

    /// Runs a command, and meanwhile boots the machines that it shuts down. Returns all its output.
    pub(crate) fn attempt(&mut self, words: &str) -> Result<(ExitStatus, String)> {
        self.log(&format!("$ pontoon {words}"))?;
        let path = self.machines.path("output");
        let output = fs::File::create(&path)?;
        let mut command = self.clients.command(words, COMMAND_TIMEOUT);
        let mut child = command.stdout(output.try_clone()?).stderr(output).spawn()?;
        while child.try_wait()?.is_none() {
            for machine in 0..MACHINES {
                if self.machines.take_halted(machine) {
                    self.power_off(machine)?;
                    self.machines.boot(machine)?;
                }
            }
            std::thread::sleep(POLL_MIN);
        }
        let (status, text) = (child.wait()?, fs::read_to_string(&path)?);
        self.log(&format!("{status}\n{text}"))?;
        Ok((status, text))
    }

    /// The same for a command that must succeed.
    pub(crate) fn pontoon(&mut self, words: &str) -> Result<()> {
        let (status, text) = self.attempt(words)?;
        ensure!(status.success(), "`pontoon {words}`: {status}\n{text}");
        Ok(())
    }

    pub(crate) fn apply(&mut self, manifest: &str, variables: &[(&str, &str)]) -> Result<()> {
        let directory = self.machines.directory().display().to_string();
        let mut text = fs::read_to_string(asset(manifest))?.replace("$RUN", &directory);
        for &(name, value) in variables {
            text = text.replace(name, value);
        }
        fs::write(self.machines.path(manifest), text)?;
        self.pontoon(&format!("apply -f {manifest}"))
    }

    /// Servers renew their kubeconfigs, and nobody renews a copy.
    pub(crate) fn copy_kubeconfig(&self, machine: usize) -> Result<()> {
        let text = self.machines.control(machine, &["kubeconfig"])?;
        self.machines.set(CLIENTS, "kubeconfig", &text)
    }

    /// Returns when the disk can be mounted again.
    pub(crate) fn power_off(&mut self, machine: usize) -> Result<()> {
        self.machines.cut_power(machine)?;
        let name = NAMES[machine].to_owned();
        self.disruption.power_offs.push((name.clone(), now()));
        self.disruption.causes.push(("Node", name));
        let disk = self.machines.hosts[machine].file("disk");
        self.eventually("the kernel releases the disk", |_| check_released(&disk))
    }

    pub(crate) fn read_journal(&mut self) -> Result<()> {
        self.history
            .diagnoses
            .append(&mut self.clients.records().diagnoses);
        self.journal.read(&mut self.history)
    }

    pub(crate) fn eventually<T>(
        &mut self,
        what: &str,
        mut test: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.log(&format!("wait until {what}"))?;
        let since = Instant::now();
        loop {
            for host in &mut self.machines.hosts {
                ensure!(!host.has_crashed(), "{} ended by itself", host.name());
            }
            self.read_journal()?;
            match test(self) {
                Err(_) if since.elapsed() < PATIENCE => {
                    std::thread::sleep((since.elapsed() / 8).clamp(POLL_MIN, POLL_MAX));
                }
                last => return last.with_context(|| format!("{what}: not within {PATIENCE:?}")),
            }
        }
    }

    /// Copies the logs, the journal and the answers of `why`. Returns the lines about panics.
    pub(crate) fn keep(&mut self, folder: &Path) -> Result<Vec<String>> {
        fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
        for (file, words) in [
            ("why.txt", "why"),
            ("status.txt", "cluster status"),
            ("objects.yaml", "get nodes,pods,pvc,pv,cronjobs -o yaml"),
            ("events.txt", "get events -A"),
        ] {
            let text = self.clients.query(words);
            fs::write(
                folder.join(file),
                text.unwrap_or_else(|it| format!("{it:#}")),
            )?;
        }
        let panics = self.machines.keep_logs(folder)?;
        fs::copy(self.machines.path("journal"), folder.join("journal"))?;
        self.read_journal()?;
        let mut reports = fs::File::create(folder.join("why.log"))?;
        for it in &self.history.diagnoses {
            writeln!(reports, "{} {}", it.from, it.text)?;
        }
        Ok(panics)
    }

    fn join(&mut self, machine: usize) -> Result<()> {
        let first = format!("https://{}:6443", address(0));
        let server = match machine {
            0 => String::new(),
            _ => format!("--join {first} --token {}", self.token("server", 0)?),
        };
        self.machines.set(machine, "server.flags", &server)?;
        self.machines.set(machine, "updater.flags", "")?;
        self.machines.boot(machine)?;
        let token = self.token("agent", machine)?;
        let eviction = format!("--eviction-hard nodefs.available<{EVICTION_BYTES}");
        let agent = format!("--server {first} --token {token} {eviction}");
        self.machines.set(machine, "agent.flags", &agent)
    }

    fn token(&mut self, role: &str, machine: usize) -> Result<String> {
        let create = arguments::create_token(role).join(" ");
        self.eventually("the server answers", |it| {
            it.copy_kubeconfig(machine)?;
            Ok(it.clients.query(&create)?.trim().to_owned())
        })
    }
}
