//! The machines on their switch: power, disks and clocks. `year/machine.sh` runs inside each.

use crate::limits::{DISK_BYTES, MACHINES};
use anyhow::Result;
use pontoon_campaign::first_panic;
use pontoon_launcher::run;
use pontoon_nemesis::host::{Host, Rack, address};
use pontoon_nemesis::{ground::Ground, switch::Switch};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// By port of the switch.
pub(crate) const NAMES: [&str; MACHINES + 3] = ["n1", "n2", "n3", "clone", "registry", "clients"];
pub(crate) const CLONE: usize = MACHINES;
pub(crate) const REGISTRY: usize = MACHINES + 1;
pub(crate) const CLIENTS: usize = MACHINES + 2;

pub(crate) const MACHINE_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/year/machine.sh");

/// Fields are dropped in this order: machines, the switch, and what they stand on.
pub(crate) struct Machines {
    pub(crate) hosts: Vec<Host>,
    _switch: Switch,
    ground: Ground,
    /// How many seconds a correct clock is ahead of the real one.
    pub(crate) age: i64,
}

pub(crate) fn registry() -> String {
    format!("{}:5000", address(REGISTRY))
}

/// A script or manifest. They are read at run time, so changing one needs no build.
pub(crate) fn asset(name: &str) -> PathBuf {
    Path::new(MACHINE_SCRIPT).with_file_name(name)
}

impl Machines {
    /// All are off. The calling thread is in the clients' network from then on.
    pub(crate) fn new(parent: &Path) -> Result<Self> {
        let rack = Rack::new(parent, "year", &NAMES)?;
        let mut machines = Self {
            hosts: rack.hosts,
            _switch: rack.switch,
            ground: rack.ground,
            age: 0,
        };
        machines.advance(0)?;
        for host in &machines.hosts[..MACHINES] {
            fs::write(host.file("hostname"), host.name())?;
            fs::File::create(host.file("disk"))?.set_len(DISK_BYTES)?;
            run(Command::new("mkfs.ext4")
                .args(["-q", "-m0", "-Jsize=8"])
                .arg(host.file("disk")))?;
        }
        Ok(machines)
    }

    /// The directory of the run, which all machines see.
    pub(crate) fn directory(&self) -> &Path {
        self.ground.directory()
    }

    /// A file in that directory, as an argument.
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory().join(name).display().to_string()
    }

    /// Replaces a file of a machine in one step.
    pub(crate) fn set(&self, machine: usize, name: &str, text: &str) -> Result<()> {
        let host = &self.hosts[machine];
        fs::write(host.file("next"), format!("{text}\n"))?;
        Ok(fs::rename(host.file("next"), host.file(name))?)
    }

    /// Makes a clock wrong by so many seconds. Programs follow within a second.
    pub(crate) fn set_clock(&self, machine: usize, error: i64) -> Result<()> {
        self.set(machine, "offset", &format!("{:+}", self.age + error))
    }

    /// Moves all clocks forward.
    pub(crate) fn advance(&mut self, seconds: i64) -> Result<()> {
        self.age += seconds;
        (0..NAMES.len()).try_for_each(|machine| self.set_clock(machine, 0))
    }

    /// Runs a verb of `machine.sh` on a machine.
    pub(crate) fn control(&self, machine: usize, verb: &[&str]) -> Result<String> {
        let home = self.path(NAMES[machine]);
        // The machine's /proc has a `self` only for processes of its pid namespace.
        let mut words = vec![
            "nsenter",
            "--pid=/proc/1/ns/pid",
            MACHINE_SCRIPT,
            home.as_str(),
        ];
        words.extend_from_slice(verb);
        self.hosts[machine].enter(&words)
    }

    pub(crate) fn boot(&mut self, machine: usize) -> Result<()> {
        let words = [self.path(NAMES[machine]), "boot".to_owned(), registry()];
        self.hosts[machine].boot(Path::new(MACHINE_SCRIPT), &words)
    }

    pub(crate) fn boot_registry(&mut self) -> Result<()> {
        let config = json!({
            "version": "0.1", "log": {"level": "error"}, "http": {"addr": registry()},
            "storage": {"filesystem": {"rootdirectory": self.path("registry/data")}},
        });
        self.set(REGISTRY, "config", &config.to_string())?;
        let words = ["serve".to_owned(), self.path("registry/config")];
        self.hosts[REGISTRY].boot(Path::new("docker-registry"), &words)
    }

    pub(crate) fn cut_power(&mut self, machine: usize) -> Result<()> {
        self.hosts[machine].cut_power(&self.ground)
    }

    /// Whether a machine has finished an orderly shutdown since the last call.
    pub(crate) fn take_halted(&self, machine: usize) -> bool {
        fs::remove_file(self.hosts[machine].file("halted")).is_ok()
    }

    /// Copies the logs. Returns the lines about panics.
    pub(crate) fn keep_logs(&self, folder: &Path) -> Result<Vec<String>> {
        let mut panics = Vec::new();
        for host in &self.hosts {
            for file in ["log", "server.log", "agent.log", "updater.log"] {
                let Ok(log) = fs::read(host.file(file)) else {
                    continue;
                };
                let name = format!("{}.{file}", host.name());
                fs::write(folder.join(&name), &log)?;
                panics.extend(first_panic(&name, &log));
            }
        }
        Ok(panics)
    }
}
