//! Steps that go through the machines' updaters.
//!
//! A release holds a script that runs the program under test, and names its build in the environment.

use crate::cluster::Cluster;
use crate::limits::{MACHINES, TRIAL_SECONDS};
use crate::machines::NAMES;
use anyhow::{Result, ensure};
use pontoon_release::internal::testing::{Publisher, wrapper};
use std::fs;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const FILE: &str = "next.release";

#[derive(Debug, Clone, Copy)]
pub(super) enum Defect {
    Truncated,
    WrongKey,
    Older,
    WrongArchitecture,
    Crashes,
}

pub(super) const DEFECTS: [Defect; 5] = [
    Defect::Truncated,
    Defect::WrongKey,
    Defect::Older,
    Defect::WrongArchitecture,
    Defect::Crashes,
];

impl Cluster {
    pub(super) fn upgrade(&mut self) -> Result<String> {
        self.install()?;
        self.pontoon("cluster upgrade --finish")?;
        Ok(self.build.clone())
    }

    pub(super) fn upgrade_and_undo(&mut self) -> Result<String> {
        let before = self.build.clone();
        self.install()?;
        self.pontoon("cluster upgrade --undo")?;
        self.build = before;
        Ok(format!("back to {}", self.build))
    }

    /// A machine loses power as soon as it runs the new release.
    pub(super) fn upgrade_with_power_cut(&mut self, machine: usize) -> Result<String> {
        self.begin_upgrade("--detach")?;
        self.eventually("the machine runs the release", |it| {
            let builds = it.machines.control(machine, &["builds"])?;
            ensure!(builds.lines().any(|build| build == it.build), "{builds}");
            Ok(())
        })?;
        self.crash(machine)?;
        self.machines.boot(machine)?;
        // The power cut is a new fault, which may stop the run.
        let went_on = self.attempt("cluster upgrade --attach")?.0.success();
        if !went_on {
            self.pontoon("cluster upgrade --resume")?;
        }
        self.pontoon("cluster upgrade --finish")?;
        let outcome = if went_on { "went on" } else { "was resumed" };
        Ok(format!("{}; the run {outcome}", NAMES[machine]))
    }

    /// It passes all checks, so the first machine must return to the old build by itself.
    pub(super) fn install_crashing_release(&mut self) -> Result<String> {
        let (real, mark) = (self.machines.path("pontoon"), self.machines.path("crashed"));
        let crash = format!("[ $1 = server ] && touch {mark} && exit 1");
        let program = format!("#!/bin/sh\n{crash}\nexec {real} \"$@\"\n");
        let release = self.publisher.release(VERSION, program.as_bytes());
        fs::write(self.machines.path(FILE), release)?;
        let upgrade = format!("cluster upgrade {FILE} --no-backup --timeout {TRIAL_SECONDS}s");
        self.await_plan(&upgrade)?;
        let (status, text) = self.attempt(&upgrade)?;
        ensure!(status.code() == Some(1), "{status}\n{text}");
        ensure!(fs::remove_file(mark).is_ok(), "no machine ran it:\n{text}");
        self.eventually("the old build is back", |it| it.check_machines(0))?;
        self.pontoon("cluster upgrade --cancel")?;
        Ok(format!("back to {}", self.build))
    }

    pub(super) fn offer_bad_release(&mut self, defect: Defect) -> Result<String> {
        // A good release would be taken, so the defect is the reason for the refusal.
        let program = self.write_release("bad")?;
        self.await_plan(&format!("cluster upgrade {FILE}"))?;
        let publisher = &self.publisher;
        let release = match defect {
            Defect::Truncated => {
                let mut release = publisher.release(VERSION, &program);
                release.truncate(release.len() / 2);
                release
            }
            Defect::WrongKey => Publisher::generate().release(VERSION, &program),
            Defect::Older => publisher.release("0.1.0", &program),
            Defect::WrongArchitecture => publisher.release_for("riscv64", VERSION, &program),
            Defect::Crashes => publisher.release(VERSION, b"#!/bin/sh\nexit 1\n"),
        };
        fs::write(self.machines.path(FILE), release)?;
        let (status, text) = self.attempt(&format!("cluster upgrade {FILE}"))?;
        ensure!(status.code() == Some(1), "{defect:?}: {status}\n{text}");
        // Only machines find these, so a run has begun.
        if matches!(defect, Defect::WrongKey | Defect::Crashes) {
            self.pontoon("cluster upgrade --cancel")?;
        }
        Ok(format!("{defect:?}"))
    }

    pub(super) fn reboot_all(&mut self) -> Result<String> {
        self.await_plan("cluster reboot")?;
        self.pontoon("cluster reboot")?;
        let order = self.disruption.power_offs.iter().map(|it| it.0.as_str());
        let mut nodes: Vec<&str> = order.collect();
        let order = nodes.join(" ");
        nodes.sort_unstable();
        ensure!(nodes == NAMES[..MACHINES], "these rebooted: {order}");
        Ok(order)
    }

    fn begin_upgrade(&mut self, flags: &str) -> Result<()> {
        self.build = format!("b{}", self.next_serial());
        self.write_release(&self.build)?;
        self.await_plan(&format!("cluster upgrade {FILE}"))?;
        self.pontoon(&format!("cluster upgrade {FILE} {flags}"))
    }

    fn install(&mut self) -> Result<()> {
        self.begin_upgrade("")?;
        self.eventually("all machines run the release", |it| it.check_machines(0))
    }

    /// Returns its program.
    fn write_release(&self, build: &str) -> Result<Vec<u8>> {
        let program = wrapper(&self.machines.directory().join("pontoon"), build);
        let release = self
            .publisher
            .release(&format!("{VERSION}+{build}"), &program);
        fs::write(self.machines.path(FILE), release)?;
        Ok(program)
    }

    fn await_plan(&mut self, words: &str) -> Result<()> {
        let preview = format!("{words} --dry-run");
        self.eventually("the preview has no obstacle", |it| it.pontoon(&preview))
    }
}
