//! Those who use the cluster during all steps: a visitor, two writers, and an operator who asks `why`.

use crate::checks::Writes;
use crate::journal::{self, now};
use crate::limits::{CLIENT_PERIOD, MACHINES, QUERY_TIMEOUT, REQUEST_PERIOD};
use crate::machines::{MACHINE_SCRIPT, NAMES};
use crate::programs::{ask, get};
use anyhow::{Context as _, Result};
use pontoon_history::Verdict;
use pontoon_history::outage::{Diagnosis, Path};
use pontoon_launcher::run;
use pontoon_nemesis::host::address;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub(crate) struct Clients {
    /// The directory with their clock and kubeconfig.
    home: String,
    next_write: AtomicU64,
    records: Mutex<Records>,
}

#[derive(Default)]
pub(crate) struct Records {
    pub(crate) database: Writes,
    pub(crate) api: Writes,
    pub(crate) diagnoses: Vec<Diagnosis>,
}

impl Clients {
    pub(crate) fn new(home: String) -> Self {
        Self {
            home,
            next_write: AtomicU64::new(0),
            records: Mutex::default(),
        }
    }

    /// They run until the process ends. A write that fails promises nothing, so it is not recorded.
    pub(crate) fn start(self: &Arc<Self>, journal: Arc<journal::Writer>) {
        self.repeat(REQUEST_PERIOD, move |_| {
            for (machine, name) in NAMES.into_iter().enumerate().take(MACHINES) {
                let path = Path::Ingress(name.to_owned());
                ask(&journal, path, address(machine).to_string());
            }
        });
        self.repeat(REQUEST_PERIOD, |it| drop(it.write_database()));
        self.repeat(CLIENT_PERIOD, |it| drop(it.write_api()));
        self.repeat(CLIENT_PERIOD, |it| drop(it.diagnose()));
    }

    pub(crate) fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The program under test, as the administrator. It runs in the directory of the run, so no
    /// word needs a space.
    pub(crate) fn command(&self, words: &str, timeout: Duration) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--verbose", "--foreground", "--kill-after=1"]);
        command.arg(timeout.as_secs().to_string());
        command.args([MACHINE_SCRIPT, self.home.as_str(), "client"]);
        command.args(words.split_whitespace()).stdin(Stdio::null());
        command.current_dir(format!("{}/..", self.home));
        command
    }

    /// Runs a command that waits for nothing.
    pub(crate) fn query(&self, words: &str) -> Result<String> {
        Ok(run(&mut self.command(words, QUERY_TIMEOUT))?)
    }

    pub(crate) fn json(&self, words: &str) -> Result<Value> {
        let text = self.query(&format!("{words} -o json"))?;
        serde_json::from_str(&text).with_context(|| format!("`{words}` printed {text}"))
    }

    /// Runs `pontoon why`, and records its answer or its error.
    pub(crate) fn diagnose(&self) -> String {
        let from = now();
        let report = self.json("why");
        let text = report.map_or_else(|error| format!("{error:#}"), |it| it.to_string());
        self.records().diagnoses.push(Diagnosis {
            from,
            to: now(),
            text: text.clone(),
        });
        text
    }

    /// Returns the machine that runs the database.
    pub(crate) fn write_database(&self) -> Result<usize> {
        let (number, sent) = (self.next_write.fetch_add(1, Ordering::Relaxed), now());
        let gateway = address(usize::try_from(number)? % MACHINES);
        let place = get(&gateway.to_string(), &format!("/db/{number}"))?;
        self.records().database.acknowledge(number, sent..now());
        let machine = NAMES.into_iter().position(|name| place.ends_with(name));
        machine.with_context(|| format!("the database runs as {place}"))
    }

    pub(crate) fn write_api(&self) -> Result<()> {
        let (number, sent) = (self.next_write.fetch_add(1, Ordering::Relaxed), now());
        self.query(&format!("create configmap w{number} -n writes"))?;
        self.records().api.acknowledge(number, sent..now());
        Ok(())
    }

    /// Reads the database through this machine's gateway, and the API.
    pub(crate) fn check_writes(&self, machine: usize) -> Result<Verdict> {
        let database = self.records().database.clone();
        let api = self.records().api.clone();
        let host = address(machine).to_string();
        let rows = get(&host, "/db").context("read the database")?;
        let names = self.query("get configmaps -n writes -o name")?;
        let verdict = database.check("the database", &numbers(&rows, ""));
        Ok(verdict.and(api.check("the API", &numbers(&names, "configmap/w"))))
    }

    fn repeat(self: &Arc<Self>, period: Duration, act: impl Fn(&Self) + Send + 'static) {
        let clients = Arc::clone(self);
        std::thread::spawn(move || {
            loop {
                act(&clients);
                std::thread::sleep(period);
            }
        });
    }
}

fn numbers(text: &str, prefix: &str) -> BTreeSet<u64> {
    let words = text.split_whitespace();
    words
        .filter_map(|it| it.strip_prefix(prefix)?.parse().ok())
        .collect()
}
