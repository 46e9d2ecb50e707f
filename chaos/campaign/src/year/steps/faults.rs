//! Steps about the machines: their power, disks, names, clocks and firewalls.

use crate::cluster::Cluster;
use crate::limits::{DAY_SECONDS, MACHINES, MAX_AGE_SECONDS, REQUEST_TIMEOUT};
use crate::machines::{CLONE, NAMES};
use anyhow::{Result, ensure};
use pontoon_campaign::has_condition;
use pontoon_identity::lifetime;
use pontoon_nemesis::host::address;
use serde_json::Value;
use std::fs;
use std::net::{SocketAddr, TcpStream};

/// As `ufw deny 5432` does it.
const DENIAL: &str = "table inet filter { chain input { \
    type filter hook input priority 0; tcp dport 5432 drop; }; }";

/// From the error about an expired CA.
const CLOCK_REFUSAL: &str = "or this machine's clock is ahead";

impl Cluster {
    pub(super) fn reboot(&mut self, machine: usize) -> Result<String> {
        self.shut_down(machine)?;
        self.machines.boot(machine)?;
        Ok(NAMES[machine].to_owned())
    }

    pub(super) fn cut_one(&mut self, machine: usize) -> Result<String> {
        self.crash(machine)?;
        self.await_service_without(machine)?;
        self.machines.boot(machine)?;
        Ok(NAMES[machine].to_owned())
    }

    pub(super) fn cut_all(&mut self) -> Result<String> {
        (0..MACHINES).try_for_each(|machine| self.crash(machine))?;
        (0..MACHINES).try_for_each(|machine| self.machines.boot(machine))?;
        Ok("all".to_owned())
    }

    pub(super) fn rename(&mut self, machine: usize) -> Result<String> {
        let name = format!("host-{}", self.next_serial());
        self.machines.set(machine, "hostname", &name)?;
        Ok(format!("{} as {name}", self.reboot(machine)?))
    }

    /// It spares the database's machine, whose disk has the only copy of the newest rows.
    pub(super) fn roll_back(&mut self, mut machine: usize) -> Result<String> {
        if machine == self.database_machine()? {
            machine = (machine + 1) % MACHINES;
        }
        let snapshot = self.machines.path("snapshot");
        self.snapshot_disk(machine, &snapshot)?;
        // The rollout needs writes, and changes the pods that the snapshot has.
        self.deploy(0)?;
        self.power_off(machine)?;
        fs::rename(snapshot, self.machines.hosts[machine].file("disk"))?;
        self.machines.boot(machine)?;
        self.settle(machine)?;
        // The quorum then depends on the server that went back.
        let other = self.cut_one((machine + 1) % MACHINES)?;
        Ok(format!("{}, then {other} off", NAMES[machine]))
    }

    pub(super) fn fail_disk(&mut self, machine: usize) -> Result<String> {
        let node = NAMES[machine].to_owned();
        self.disruption.causes.push(("Node", node.clone()));
        self.machines.control(machine, &["fail-disk"])?;
        self.await_condition(machine, "DiskUnwritable", true)?;
        self.await_finding()?;
        self.await_service_without(machine)?;
        self.power_off(machine)?;
        self.machines.boot(machine)?;
        Ok(node)
    }

    /// Starts the agent on a copy of the disk of the database's machine.
    pub(super) fn start_clone(&mut self) -> Result<String> {
        let original = self.database_machine()?;
        self.await_condition(original, "Cloned", false)?;
        let disk = self.machines.path("clone/disk");
        self.snapshot_disk(original, &disk)?;
        let machines = &mut self.machines;
        for name in ["hostname", "agent.flags"] {
            fs::copy(
                machines.hosts[original].file(name),
                machines.hosts[CLONE].file(name),
            )?;
        }
        let root = machines.hosts[original].file("root");
        machines.set(CLONE, "original", &root.to_string_lossy())?;
        machines.boot(CLONE)?;
        self.await_condition(original, "Cloned", true)?;
        self.settle(original)?;
        self.power_off(CLONE)?;
        // The condition outlasts the clone by three minutes.
        self.machines.advance(200)?;
        Ok(NAMES[original].to_owned())
    }

    pub(super) fn pass_month(&mut self, machine: usize) -> Result<String> {
        let before = self.eventually("the CronJob is read", |it| it.last_cron_run())?;
        let passed = self.pass_days(30)?;
        self.await_cron_run(machine, &before)?;
        Ok(passed)
    }

    pub(super) fn stay_off(&mut self, first: usize, days: i64) -> Result<String> {
        let before = self.eventually("the CronJob is read", |it| it.last_cron_run())?;
        (0..MACHINES).try_for_each(|machine| self.power_off(machine))?;
        let passed = self.pass_days(days)?;
        (0..MACHINES).try_for_each(|it| self.machines.boot((first + it) % MACHINES))?;
        self.await_cron_run(first, &before)?;
        Ok(passed)
    }

    /// One boot with a clock that is wrong by so many days, and then one with the right time.
    pub(super) fn boot_with_clock(&mut self, machine: usize, days: i64) -> Result<String> {
        self.power_off(machine)?;
        self.machines.set_clock(machine, days * DAY_SECONDS)?;
        let refusals = self.clock_refusals(machine)?;
        self.machines.boot(machine)?;
        if self.machines.age + days * DAY_SECONDS > i64::try_from(lifetime::AUTHORITY.as_secs())? {
            self.eventually("the server exits and names the clock", |it| {
                ensure!(it.clock_refusals(machine)? > refusals, "its log does not");
                Ok(())
            })?;
        } else {
            self.await_port(machine, 6443, true)?;
        }
        self.await_finding()?;
        self.await_service_without(machine)?;
        self.power_off(machine)?;
        self.machines.set_clock(machine, 0)?;
        self.machines.boot(machine)?;
        Ok(format!("{} by {days} days", NAMES[machine]))
    }

    pub(super) fn deny_port(&mut self, machine: usize) -> Result<String> {
        self.await_port(machine, 5432, true)?;
        self.machines.hosts[machine].run(&["nft", DENIAL])?;
        self.await_port(machine, 5432, false)?;
        self.machines.hosts[machine].run(&["nft", "delete table inet filter"])?;
        self.await_port(machine, 5432, true)?;
        Ok(NAMES[machine].to_owned())
    }

    /// A power cut that loses what was not synced.
    pub(super) fn crash(&mut self, machine: usize) -> Result<()> {
        // No peer may hear how the programs react to the dead disk.
        self.machines.hosts[machine].run(&["ip", "link", "set", "eth0", "down"])?;
        self.machines.control(machine, &["drop-unsynced"])?;
        self.power_off(machine)
    }

    fn shut_down(&mut self, machine: usize) -> Result<()> {
        self.machines.control(machine, &["halt"])?;
        self.eventually("the machine has shut down", |it| {
            ensure!(it.machines.take_halted(machine), "its programs still run");
            Ok(())
        })?;
        self.power_off(machine)
    }

    /// The copy freezes the disk. On a busy machine that lasts until the node counts as down.
    fn snapshot_disk(&mut self, machine: usize, path: &str) -> Result<()> {
        self.machines.control(machine, &["snapshot", path])?;
        self.settle(machine)
    }

    /// How often the server did not start because its clock was past the cluster CA's expiry.
    fn clock_refusals(&self, machine: usize) -> Result<usize> {
        let log = fs::read(self.machines.hosts[machine].file("server.log"))?;
        Ok(String::from_utf8_lossy(&log).matches(CLOCK_REFUSAL).count())
    }

    fn pass_days(&mut self, days: i64) -> Result<String> {
        let days = days
            .min((MAX_AGE_SECONDS - self.machines.age) / DAY_SECONDS)
            .max(1);
        self.machines.advance(days * DAY_SECONDS)?;
        Ok(format!("{days} days"))
    }

    fn last_cron_run(&self) -> Result<Value> {
        Ok(self.clients.json("get cronjob report")?["status"]["lastScheduleTime"].clone())
    }

    /// This also shows that the leader has the new date.
    fn await_cron_run(&mut self, machine: usize, before: &Value) -> Result<()> {
        self.eventually("the daily CronJob runs", |it| {
            it.copy_kubeconfig(machine)?;
            // Its timer does not jump with the clock, and would take up to 30 seconds.
            let wake = format!(
                "annotate cronjob report --overwrite wake={}",
                it.next_serial()
            );
            it.clients.query(&wake)?;
            ensure!(it.last_cron_run()? != *before, "it last ran at {before}");
            Ok(())
        })
    }

    fn await_condition(&mut self, machine: usize, kind: &str, holds: bool) -> Result<()> {
        let name = NAMES[machine];
        self.eventually(&format!("{kind} of {name} is {holds}"), |it| {
            let node = it.clients.json(&format!("get node {name}"))?;
            ensure!(
                has_condition(&node, kind) == holds,
                "{}",
                node["status"]["conditions"]
            );
            Ok(())
        })
    }

    fn await_port(&mut self, machine: usize, port: u16, is_open: bool) -> Result<()> {
        let target = SocketAddr::from((address(machine), port));
        let state = if is_open { "open" } else { "closed" };
        self.eventually(&format!("{target} is {state}"), |_| {
            let connection = TcpStream::connect_timeout(&target, REQUEST_TIMEOUT);
            ensure!(connection.is_ok() == is_open, "{connection:?}");
            Ok(())
        })
    }
}
