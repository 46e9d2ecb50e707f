//! Takes faults back, and brings a server that cannot be trusted any more out of the cluster and
//! another in.

use super::{Kind, There};
use crate::cluster::Cluster;
use crate::limits::{DAMAGED_PATIENCE, LOOK};
use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::time::Instant;

/// What was found when a fault was taken back.
#[derive(Debug, Default)]
pub(crate) struct Healed {
    /// The servers that had ended by themselves.
    pub(crate) ended: Vec<usize>,
    /// What became of a damaged server, in words.
    pub(crate) note: String,
    /// What must not have been.
    pub(crate) failures: Vec<String>,
}

impl Cluster {
    /// Takes back everything, and starts what does not run.
    pub(crate) fn heal(&mut self, faults: &[There], random: &mut StdRng) -> Result<Healed> {
        self.machines.switch().heal();
        self.end_readers();
        let mut healed = Healed::default();
        for fault in faults.iter().filter(|fault| fault.kind.is_damage()) {
            for number in &fault.injected.hit {
                self.give_up(*number, &mut healed)?;
            }
        }
        let of_disk = faults
            .iter()
            .any(|fault| matches!(fault.kind, Kind::WriteError | Kind::SyncError));
        for number in 0..self.machines.count() {
            let machine = self.machines.machine_mut(number);
            machine.disk().wishes().heal();
            machine.resume();
            if machine.program.ended().is_some() {
                healed.ended.push(number);
            }
            let wrong_clock = !std::mem::take(&mut machine.clock).is_empty();
            machine.monotonic_too = false;
            if wrong_clock {
                machine.kill()?;
            }
            if machine.program.is_running() {
                continue;
            }
            machine.kill()?;
            // After an error of the disk people turn the machine off and on.
            if of_disk && random.random_ratio(1, 2) {
                self.machines.cut_power(&[number])?;
            }
            self.start(number)?;
        }
        self.start_nodes()?;
        Ok(healed)
    }

    /// Starts what has ended by itself, as a supervisor does: an error of its disk may end a server
    /// a while after it was taken back.
    pub(crate) fn restart_ended(&mut self) -> Result<()> {
        for number in 0..self.machines.count() {
            let machine = self.machines.machine_mut(number);
            if machine.program.ended().is_some() {
                machine.kill()?;
                self.start(number)?;
            }
        }
        Ok(())
    }

    /// Looks what a damaged server does. Unless it had itself replaced, another takes its place:
    /// damage that nothing has read yet stays where it is, and two such servers would be more than
    /// a cluster of three can lose.
    fn give_up(&mut self, number: usize, healed: &mut Healed) -> Result<()> {
        let member = self.members.get(&number).copied();
        let since = Instant::now();
        let mut serves = None;
        while serves.is_none() && since.elapsed() < DAMAGED_PATIENCE {
            if self.machines.machine_mut(number).program.ended().is_some() {
                break;
            }
            if self.reads(number).is_ok() {
                serves = self.status(number).ok().map(|status| status.answered_by);
            }
            std::thread::sleep(LOOK);
        }
        if serves.is_some() && serves != member {
            self.votes(number)?;
            healed.note = format!("it came back by itself as member {:?}", serves.unwrap_or(0));
            return Ok(());
        }
        let last = self.log(number);
        let last = last.lines().rev().find(|line| !line.trim().is_empty());
        let last: String = last.unwrap_or_default().chars().take(300).collect();
        if self.machines.machine_mut(number).program.ended().is_some() {
            healed.note = format!("it refused: {last}");
            if last.is_empty() {
                let why = format!("damaged server {number} ended without a word");
                healed.failures.push(why);
            }
        } else if serves.is_some() {
            healed.note = "it served on".to_owned();
        } else {
            healed.note = format!("it runs and serves nothing: {last}");
        }
        healed.note.push_str("; another took its place");
        self.replace(number)
    }
}
