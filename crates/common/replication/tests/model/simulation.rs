//! Long seeded schedules with many faults.
//!
//! A uniform choice of steps spends all faults at once, and never leaves a machine behind for a
//! whole failover. So faults are rare here, and machines stall for long stretches.

use crate::control::Control;
use crate::faults::Kind::*;
use crate::faults::{Budget, Kind};
use crate::shared::fingerprint;
use crate::world::{Step, World};
use std::collections::HashSet;

const SEEDS: u64 = 60;
const STEPS: usize = 400;
/// Each may happen seven times in a run.
const KINDS: [Kind; 12] = [
    Write, Checkpoint, PowerCut, Disconnect, DiskFault, Timeout, Freeze, Delay, Stop, Place,
    Delete, Seal,
];

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = fingerprint(self.0);
        (self.0 >> 32) as usize % bound
    }
}

/// Returns the number of steps.
fn simulate(seed: u64, once: Kind) -> usize {
    let mut random = Random(fingerprint((seed, once as u8)));
    let mut world = World::new(2 + (seed % 2) as u8);
    let mut kinds = KINDS.to_vec();
    kinds.retain(|it| *it == Write || random.below(3) != 0);
    let mut kinds = kinds.repeat(7);
    world.budget = Budget::new(&[&kinds[..], &[once]].concat());
    kinds.extend([once; 3]);
    let (mut trace, mut known) = (Vec::new(), HashSet::new());
    let (mut stalled, mut keeps_io) = (usize::MAX, false);
    for turn in 1..=STEPS {
        if random.below(25) == 0 {
            (stalled, keeps_io) = (random.below(5), random.below(2) == 0);
        }
        let mut steps = world.steps();
        steps.retain(|step| match step {
            Step::Control(Control::LateReport | Control::LateConfig) => random.below(8) == 0,
            Step::Io(..) if keeps_io => true,
            _ => !step.needs(stalled),
        });
        if steps.is_empty() || random.below(10) == 0 {
            steps.clear();
            let kind = kinds[random.below(kinds.len())];
            world.faults_of(kind, &mut |it| steps.push(Step::Fault(it)));
        }
        if !steps.is_empty() {
            let step = steps[random.below(steps.len())];
            world.apply(step);
            trace.push(step);
            assert_eq!(world.violation(), None, "seed {seed}: {trace:?}\n{world:?}");
        }
        if turn % 100 == 0 {
            assert!(
                world.recovers(&mut known),
                "seed {seed} does not recover: {trace:?}\n{world:?}"
            );
        }
    }
    trace.len()
}

fn simulate_all(once: Kind) {
    let seeds = SEEDS * 10_u64.pow(crate::depth().into());
    let steps: usize = (0..seeds).map(|seed| simulate(seed, once)).sum();
    println!("{seeds} seeds, {steps} steps");
}

#[test]
fn many_faults_and_an_older_disk_keep_the_guarantees() {
    simulate_all(Rollback);
}

#[test]
fn many_faults_and_a_restore_lose_no_write() {
    simulate_all(Restore);
}
