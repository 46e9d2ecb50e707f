//! Machines: a network namespace, a disk and a clock each, with one program on it. Two more ports
//! of the switch are for those who talk to them: clients, and nodes that run pods.

use crate::disk::{Cut, Disk};
use crate::ground::Ground;
use crate::limits::END_PATIENCE;
use crate::memory::MemoryCap;
use crate::switch::Switch;
use anyhow::{Context as _, Result, bail};
use nix::sys::signal::Signal;
use pontoon_launcher::{Daemon, netns, procfs};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where Debian's `faketime` has the library that tells programs another time.
pub(crate) const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";

/// Several machines on one switch, and ports for those who talk to them.
///
/// Fields are dropped in this order: programs, disks, switch, and what they stand on.
#[derive(Debug)]
pub struct Machines {
    machines: Vec<Machine>,
    switch: Switch,
    clients: String,
    nodes: String,
    ground: Ground,
}

/// One machine.
#[derive(Debug)]
pub struct Machine {
    /// Its log has the output of all runs since the machine was made.
    #[doc(hidden)]
    pub program: Daemon,
    disk: Disk,
    namespace: String,
    memory: Option<MemoryCap>,
    /// What `FAKETIME` is for the next start: `+3600s`, `+0 x2`; empty for the true time.
    pub clock: String,
    /// Whether the program's own monotonic clock is wrong too: needed for another rate.
    pub monotonic_too: bool,
}

impl Machines {
    /// Makes `count` machines below `parent`. Nothing runs on them.
    ///
    /// # Errors
    /// When namespaces, devices or file systems cannot be made: that takes root.
    pub fn new(parent: &Path, label: &str, count: usize, seed: u64) -> Result<Self> {
        let ground = Ground::new(parent, label)?;
        let clients = ground.namespace("clients")?;
        let mut namespaces = Vec::new();
        for number in 0..count {
            namespaces.push(ground.namespace(&number.to_string())?);
        }
        let nodes = ground.namespace("nodes")?;
        // Clients and nodes have the last ports, so that a machine's number is its port.
        let mut ports = namespaces.clone();
        ports.extend([clients.clone(), nodes.clone()]);
        let switch = Switch::new(&ports, seed)?;
        let mut machines = Vec::new();
        for (number, namespace) in namespaces.into_iter().enumerate() {
            let place = ground.directory().join(format!("disk-{number}"));
            machines.push(Machine {
                program: Daemon::new(ground.directory().join(format!("server-{number}.log"))),
                disk: Disk::new(&place, seed.wrapping_mul(31).wrapping_add(number as u64))?,
                namespace,
                memory: None,
                clock: String::new(),
                monotonic_too: false,
            });
        }
        Ok(Self {
            machines,
            switch,
            clients,
            nodes,
            ground,
        })
    }

    /// Gives each machine so much memory, from its program's next start on.
    ///
    /// # Errors
    /// When the cgroups cannot be made.
    #[doc(hidden)]
    pub fn cap_memory(&mut self, bytes: u64) -> Result<()> {
        for (number, machine) in self.machines.iter_mut().enumerate() {
            let notes = self.ground.directory().join(format!("memory-{number}"));
            machine.memory = Some(MemoryCap::new(&notes, &machine.namespace, bytes)?);
        }
        Ok(())
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> usize {
        self.machines.len()
    }

    /// The address of a machine.
    #[must_use]
    pub fn address(&self, number: usize) -> String {
        format!("10.77.0.{}", number + 1)
    }

    /// The switch between them. Clients have the port after the last machine's, nodes the one after
    /// that.
    #[must_use]
    pub fn switch(&self) -> &Switch {
        &self.switch
    }

    /// The nodes' port on the switch.
    #[must_use]
    pub fn nodes_port(&self) -> usize {
        self.machines.len() + 1
    }

    /// `program`, to be run where nodes are. It ends with the thread that starts it.
    #[must_use]
    pub fn at_nodes(&self, program: &Path) -> Command {
        let mut command = inside(&self.nodes);
        command.arg(program);
        command
    }

    /// One of them.
    #[must_use]
    pub fn machine(&self, number: usize) -> &Machine {
        &self.machines[number]
    }

    /// One of them, to do something to it.
    pub fn machine_mut(&mut self, number: usize) -> &mut Machine {
        &mut self.machines[number]
    }

    /// The directory of the run: logs and disks.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.ground.directory()
    }

    /// Puts the calling thread where clients are; sockets that it makes from then on are theirs.
    ///
    /// # Errors
    /// Without root.
    pub fn enter_clients(&self) -> Result<()> {
        netns::enter(&netns::file(&self.clients)).context("enter the clients' network namespace")
    }

    /// Cuts the power of these machines at one moment: programs end, and what was not synced is
    /// lost or torn.
    ///
    /// # Errors
    /// When a file system cannot be brought back.
    pub fn cut_power(&mut self, numbers: &[usize]) -> Result<Cut> {
        for number in numbers {
            self.machines[*number].disk.freeze();
        }
        for number in numbers {
            self.machines[*number].kill()?;
        }
        let mut total = Cut::default();
        for number in numbers {
            let cut = self.machines[*number].disk.lose_unsynced()?;
            total.lost += cut.lost;
            total.torn += cut.torn;
        }
        Ok(total)
    }
}

/// A command that enters a network namespace. What it starts ends with the thread that started it,
/// so that nothing outlives a killed run.
pub(crate) fn inside(namespace: &str) -> Command {
    let mut command = netns::command(&netns::file(namespace), "setpriv");
    command.args(["--pdeathsig", "KILL", "--"]);
    command
}

/// Whether a process has loaded [`FAKETIME`].
pub(crate) fn has_another_clock(process: u32) -> bool {
    procfs::read(process, "maps").contains(FAKETIME)
}

impl Machine {
    /// The directory that a program's data belongs in: on the disk that can be spoilt.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.disk.mount_point().join("data")
    }

    /// Its disk.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Gives it another disk, an empty one. No program may use it.
    ///
    /// # Errors
    /// When it cannot be unmounted, emptied or mounted.
    pub fn exchange_disk(&mut self) -> Result<()> {
        self.disk.exchange()
    }

    /// Forgets what the kernel keeps of its disk's files, after they were changed underneath. No
    /// program may use it.
    ///
    /// # Errors
    /// When it cannot be unmounted or mounted.
    pub fn remount_disk(&mut self) -> Result<()> {
        self.disk.remount()
    }

    /// Starts `program`, which must not run already.
    ///
    /// # Errors
    /// When it cannot be started, or one runs.
    pub fn start(&mut self, program: &Path, arguments: &[String]) -> Result<()> {
        let mut command = inside(&self.namespace);
        if let Some(memory) = &self.memory {
            memory.enter(&mut command);
        }
        if !self.clock.is_empty() {
            if !Path::new(FAKETIME).exists() {
                bail!("{FAKETIME} is not there: install Debian's package faketime");
            }
            let monotonic = if self.monotonic_too { "0" } else { "1" };
            command.args([
                "env",
                &format!("LD_PRELOAD={FAKETIME}"),
                &format!("FAKETIME={}", self.clock),
                &format!("FAKETIME_DONT_FAKE_MONOTONIC={monotonic}"),
                &format!("DONT_FAKE_MONOTONIC={monotonic}"),
            ]);
        }
        Ok(self.program.start(command.arg(program).args(arguments))?)
    }

    /// Ends the program with SIGKILL and waits until it is gone.
    ///
    /// # Errors
    /// When it does not end: it hangs in the kernel.
    pub fn kill(&mut self) -> Result<()> {
        if self.program.pid().is_some() {
            self.program.stop(Signal::SIGKILL, END_PATIENCE)?;
        }
        Ok(())
    }

    /// How often the kernel has killed its program at the limit of [`Machines::cap_memory`].
    #[doc(hidden)]
    #[must_use]
    pub fn oom_kills(&self) -> u64 {
        self.memory.as_ref().map_or(0, MemoryCap::oom_kills)
    }

    /// Stops the program where it is.
    pub fn pause(&self) {
        self.program.signal(Signal::SIGSTOP);
    }

    /// Lets it go on.
    pub fn resume(&self) {
        self.program.signal(Signal::SIGCONT);
    }

    /// Whether the program is stopped where it is.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        let stat = self.program.pid().and_then(procfs::stat);
        stat.is_some_and(|fields| fields[0] == "T")
    }

    /// Whether the program has the library that tells it another time.
    #[must_use]
    pub fn has_another_clock(&self) -> bool {
        self.program.pid().is_some_and(has_another_clock)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}
