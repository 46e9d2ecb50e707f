//! One backup under one fault. To add a fault, put it into [`Fault::MIX`] and [`back_up`].

use super::stage::{Stage, finish};
use crate::membership::voters;
use nix::sys::statvfs::statvfs;
use pontoon_tests::Output;
use rand::{RngExt as _, rngs::SmallRng};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    #[default]
    None,
    FullDisk,
    S3Errors,
    AgentKilled,
    AgentKilledInFsFreeze,
    AgentKilledInCgroupFreeze,
    LeaderKilled,
}

/// A running `pontoon backup now --wait`.
type Backup = JoinHandle<Output>;

impl Fault {
    /// The faults of ten backups.
    pub(super) const MIX: [Self; 10] = [
        Self::None,
        Self::FullDisk,
        Self::S3Errors,
        Self::AgentKilled,
        Self::AgentKilledInFsFreeze,
        Self::AgentKilledInCgroupFreeze,
        Self::LeaderKilled,
        Self::None,
        Self::FullDisk,
        Self::None,
    ];

    /// A backup must outlast a failing target.
    pub(super) const fn may_fail_a_backup(self) -> bool {
        !matches!(self, Self::None | Self::S3Errors)
    }
}

/// Makes a backup, and ends the fault. Gives the fault that has hit it: a kill can come too late.
pub(super) fn back_up(stage: &mut Stage, planned: Fault, random: &mut SmallRng) -> (Fault, Output) {
    let delay = stage
        .usual_backup_time
        .mul_f64(random.random_range(0.1..0.9));
    match planned {
        Fault::None => {
            let began = Instant::now();
            let output = begin(stage).join().unwrap();
            stage.usual_backup_time = began.elapsed();
            (planned, output)
        }
        Fault::FullDisk => (
            planned,
            with_full_disk(stage, random.random_range(24..64_u64) << 20),
        ),
        Fault::S3Errors => with_s3_errors(stage, random.random_range(0..u64::MAX)),
        Fault::LeaderKilled => with_killed_leader(stage, delay),
        Fault::AgentKilled => {
            let backup = begin(stage);
            sleep(delay);
            kill_agent(stage, backup, planned)
        }
        Fault::AgentKilledInFsFreeze | Fault::AgentKilledInCgroupFreeze => {
            let backup = begin(stage);
            while !backup.is_finished() && !freezes(stage).contains(&planned) {
                sleep(Duration::from_millis(2));
            }
            // The agent records a freeze just before it begins.
            sleep(Duration::from_millis(random.random_range(5..25)));
            kill_agent(stage, backup, planned)
        }
    }
}

fn begin(stage: &Stage) -> Backup {
    let command = stage.command("backup now --wait");
    std::thread::spawn(move || finish(command))
}

fn with_full_disk(stage: &Stage, free_bytes: u64) -> Output {
    let disk = stage.agent.data_dir();
    let (usage, filler) = (statvfs(&disk).unwrap(), disk.join("filler"));
    let bytes = usage.blocks_available() * usage.fragment_size() - free_bytes;
    let mut fill = Command::new("fallocate");
    fill.arg(format!("--length={bytes}")).arg(&filler);
    let _ = finish(fill).ok();
    let output = begin(stage).join().unwrap();
    fs::remove_file(filler).unwrap();
    output
}

fn with_s3_errors(stage: &Stage, seed: u64) -> (Fault, Output) {
    let _ = fs::remove_file(stage.path("s3/injected"));
    fs::write(stage.path("s3/seed"), seed.to_string()).unwrap();
    let output = begin(stage).join().unwrap();
    fs::remove_file(stage.path("s3/seed")).unwrap();
    match stage.path("s3/injected").exists() {
        true => (Fault::S3Errors, output),
        false => (Fault::None, output),
    }
}

fn with_killed_leader(stage: &mut Stage, delay: Duration) -> (Fault, Output) {
    let leader = stage.servers.await_leader(1);
    let backup = begin(stage);
    sleep(delay);
    if backup.is_finished() {
        return (Fault::None, backup.join().unwrap());
    }
    stage.servers.kill(leader);
    let output = backup.join().unwrap();
    stage.servers.start(leader, &[]);
    voters(&stage.servers, leader, 3);
    (Fault::LeaderKilled, output)
}

fn kill_agent(stage: &mut Stage, backup: Backup, planned: Fault) -> (Fault, Output) {
    if backup.is_finished() {
        return (Fault::None, backup.join().unwrap());
    }
    stage.agent.kill();
    let fault = match freezes(stage).contains(&planned) {
        true => planned,
        false => Fault::AgentKilled,
    };
    // The writers must go on without the help of the next agent.
    stage.await_commits();
    stage.restart_agent();
    (fault, backup.join().unwrap())
}

/// What a kill of the agent would be now. The agent keeps a link to each thing that it freezes.
fn freezes(stage: &Stage) -> Vec<Fault> {
    let backups = entries(&stage.agent.data_dir().join("agent/backups"));
    let files = backups.iter().flat_map(|it| entries(it));
    let fault = |target: PathBuf| match target.starts_with("/sys") {
        true => Fault::AgentKilledInCgroupFreeze,
        false => Fault::AgentKilledInFsFreeze,
    };
    files
        .filter_map(|it| fs::read_link(it).ok())
        .map(fault)
        .collect()
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|it| it.path()).collect()
}
