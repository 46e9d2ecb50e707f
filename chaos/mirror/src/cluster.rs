//! The three machines, and the steps that faults are made of.

use crate::hub::{Hub, State};
use crate::leader::Policy;
use crate::limits::{BALLAST_BYTES, NODES, PATIENCE, PROOF_WRITES, WRITE_PERIOD};
use crate::machine::Machine;
use crate::messages::Action;
use crate::network;
use crate::options::Options;
use crate::records::{self, Write};
use crate::setup::{MKFS, NAMES, SCRATCH, Setup, execute};
use anyhow::{Context as _, Result, anyhow, bail, ensure};

use pontoon_mirror::internal::Timing;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub struct Cluster {
    pub machines: Vec<Machine>,
    pub timing: Timing,
    /// The unflushed writes that all power cuts have undone.
    pub undone_writes: u64,
    /// The static data beside the ballast.
    pub data_bytes: u64,
    hub: Arc<Hub>,
    patience: Duration,
}

impl Cluster {
    /// The machines are off, and the first has the volume as a plain image.
    pub fn new(options: &Options, seed: u64) -> Result<Self> {
        fs::create_dir_all(&options.out)?;
        Setup::write(options)?;
        network::create()?;
        let source = make_source(options)?;
        let mut machines = Vec::new();
        for node in 0..NODES {
            let machine = Machine::new(node, seed.wrapping_add(node as u64), &options.out)?;
            machine.format((node == 0).then_some(&source))?;
            machines.push(machine);
        }
        // All files are in memory.
        fs::remove_dir_all(source)?;
        Ok(Self {
            machines,
            timing: options.timing(),
            undone_writes: 0,
            hub: Hub::start(State::new(options)?)?,
            data_bytes: options.data_bytes(),
            // The first start copies the data twice.
            patience: PATIENCE * options.slowdown + Duration::from_secs(options.data),
        })
    }

    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.hub.state.lock())
    }

    pub fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        self.hub.update(change)
    }

    /// Any wait ends with an error as soon as the checker finds a violation.
    pub fn wait(&self, what: &str, mut holds: impl FnMut(&State) -> bool) -> Result<()> {
        let since = Instant::now();
        let mut state = self.hub.state.lock();
        state.log(&format!("waiting for {what}"));
        loop {
            if let Some(violation) = &state.violation {
                return Err(violation.clone().into());
            }
            if holds(&state) {
                return Ok(());
            }
            if let Some(node) = self.machines.iter().position(Machine::has_crashed) {
                bail!("the kernel of {} has crashed", NAMES[node]);
            }
            ensure!(
                since.elapsed() < self.patience,
                "waited {:?} for {what}",
                self.patience
            );
            self.hub.changed.wait_for(&mut state, WRITE_PERIOD);
        }
    }

    /// Lets a fault last.
    pub fn hold(&self, time: Duration) -> Result<()> {
        let since = Instant::now();
        self.wait("time to pass", |_| since.elapsed() >= time)
    }

    pub fn wait_for_writes(&self) -> Result<()> {
        let goal = self.read(|it| it.checker.acknowledged()) + PROOF_WRITES;
        self.wait("writes", |it| it.checker.acknowledged() >= goal)
    }

    /// Waits until the volume writes without a node. Tells whether it can: a drop under load may
    /// have left that node with the only current replica.
    pub fn wait_for_drop(&self, node: usize) -> Result<bool> {
        let what = format!("the drop of {}", NAMES[node]);
        self.wait(&what, |it| {
            !it.is_current(node) || it.config().current.len() == 1
        })?;
        if self.read(|it| it.is_current(node)) {
            return Ok(false);
        }
        self.wait_for_writes().map(|()| true)
    }

    pub fn act(&self, node: usize, action: &Action) -> Result<u64> {
        let what = format!("{action:?} on {}", NAMES[node]);
        self.wait("the node's init", |it| it.request(node, action))?;
        self.wait(&what, |it| it.nodes[node].result.is_some())?;
        let result = self.update(|it| it.nodes[node].result.take());
        result
            .context("no result")?
            .map_err(|error| anyhow!("{what}: {error}"))
    }

    /// Cuts the power of all these nodes at once. Returns how many unflushed writes are undone.
    pub fn cut_power(&mut self, nodes: &[usize]) -> Result<u64> {
        for &node in nodes {
            self.machines[node].halt()?;
        }
        self.update(|state| nodes.iter().for_each(|it| state.power_off(*it)));
        let cuts = nodes.iter().map(|it| self.machines[*it].cut_power());
        let undone = cuts.sum::<Result<u64>>()?;
        self.undone_writes += undone;
        Ok(undone)
    }

    /// Boots each machine that is off and should have a replica.
    pub fn boot(&mut self) -> Result<()> {
        for node in self.read(State::replicas) {
            if !self.machines[node].is_on() {
                let boot = self.read(|it| it.nodes[node].boot);
                self.machines[node].boot(boot)?;
            }
        }
        Ok(())
    }

    /// Cuts a node from the others and from the leader.
    pub fn isolate(&self, node: usize) -> Result<()> {
        self.update(|it| it.nodes[node].is_cut_from_leader = true);
        network::cut((0..NODES).flat_map(|other| [(node, other), (other, node)]))
    }

    /// The node cannot fence. If it is the primary, its writer may outlive the term.
    pub fn excuse(&self, node: usize) {
        self.update(|it| {
            if it.primary() == node {
                it.checker.excuse(it.config().term.0);
            }
        });
    }

    /// Ends partitions and power cuts, and waits for writes with full redundancy.
    pub fn heal(&mut self) -> Result<()> {
        network::heal()?;
        self.boot()?;
        self.update(|state| {
            state.leader.policy = Policy::default();
            state
                .nodes
                .iter_mut()
                .for_each(|it| it.is_cut_from_leader = false);
        });
        let mut unhealthy_until = self.read(|it| it.checker.acknowledged());
        self.wait("writes with all replicas current", |it| {
            if !it.is_healthy() {
                unhealthy_until = it.checker.acknowledged();
            }
            it.checker.acknowledged() >= unhealthy_until + PROOF_WRITES
        })
    }
}

/// Returns a directory with the files of the first node's disk.
fn make_source(options: &Options) -> Result<String> {
    let (files, disk) = (format!("{SCRATCH}/files"), format!("{SCRATCH}/source"));
    records::create(&Path::new(&files).join("data"))?;
    fs::write(format!("{files}/ballast"), Write(0).encode(BALLAST_BYTES))?;
    let mut data = File::open("/dev/urandom")?.take(options.data_bytes());
    std::io::copy(&mut data, &mut File::create(format!("{files}/static"))?)?;
    fs::create_dir_all(format!("{disk}/replica"))?;
    let image = format!("{disk}/replica/image");
    File::create(&image)?.set_len(options.volume_bytes())?;
    execute(&format!("{MKFS} -d {files} {image}"))?;
    fs::remove_dir_all(files)?;
    Ok(disk)
}
