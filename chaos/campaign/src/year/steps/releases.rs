//! Steps that go through the machines' updaters.
//!
//! A release holds a script that runs the program under test, and names its build in the environment.

use crate::cluster::Cluster;
use crate::limits::MACHINES;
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
    /// With `reboot`, that machine reboots before the upgrade is finished.
    pub(super) fn upgrade(&mut self, reboot: Option<usize>) -> Result<String> {
        self.install()?;
        if let Some(machine) = reboot {
            self.run_plan(&format!("cluster reboot {}", NAMES[machine]))?;
        }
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
        self.run_plan("cluster reboot")?;
        let order = self.disruption.power_offs.iter().map(|it| it.0.as_str());
        let mut nodes: Vec<&str> = order.collect();
        let order = nodes.join(" ");
        nodes.sort_unstable();
        ensure!(nodes == NAMES[..MACHINES], "these rebooted: {order}");
        Ok(order)
    }

    fn install(&mut self) -> Result<()> {
        let build = format!("b{}", self.next_serial());
        self.write_release(&build)?;
        self.run_plan(&format!("cluster upgrade {FILE}"))?;
        self.build = build;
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

    fn run_plan(&mut self, words: &str) -> Result<()> {
        self.await_plan(words)?;
        self.pontoon(words)
    }

    fn await_plan(&mut self, words: &str) -> Result<()> {
        let preview = format!("{words} --dry-run");
        self.eventually("the preview has no obstacle", |it| it.pontoon(&preview))
    }
}
