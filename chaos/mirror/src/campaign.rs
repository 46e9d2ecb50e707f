//! Plays the faults in shuffled rounds of all kinds, and prints the results.

use crate::audit;
use crate::checker::Violation;
use crate::cluster::Cluster;
use crate::faults::{Fault, Inconclusive};
use crate::limits::{ATTEMPTS, AUDIT_PERIOD_FAULTS, BUG_FAULTS, NODES};
use crate::messages::Action;
use crate::options::Options;
use anyhow::{Context as _, Result, bail, ensure};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

struct Campaign {
    cluster: Cluster,
    /// Of each fault, by its kind.
    outages: BTreeMap<String, Vec<Duration>>,
    audits: usize,
    repeats: usize,
}

pub fn run(options: &Options) -> Result<()> {
    let seed = options.seed.unwrap_or_else(|| rand::random::<u32>().into());
    println!(
        "seed {seed}, {} replicas, logs in {}",
        options.copies,
        options.out.display()
    );
    let mut campaign = Campaign {
        cluster: Cluster::new(options, seed)?,
        outages: BTreeMap::new(),
        audits: 0,
        repeats: 0,
    };
    let result = campaign.play(options, StdRng::seed_from_u64(seed));
    campaign.print_summary();
    if result.is_err() {
        for node in 0..NODES {
            campaign
                .cluster
                .update(|it| it.request(node, &Action::Dump));
        }
        // What the guests log next may show the cause.
        std::thread::sleep(options.timing().expiry);
    }
    match (result, options.bug) {
        (Ok(()), None) => {
            println!("No acknowledged write was lost, and no two primaries acknowledged.")
        }
        (Ok(()), Some(bug)) => bail!("the checker did not find the bug {bug:?}"),
        (Err(error), Some(bug)) if error.is::<Violation>() => {
            println!("Found the bug {bug:?}: {error:#}")
        }
        (Err(error), _) => return Err(error),
    }
    Ok(())
}

impl Campaign {
    fn play(&mut self, options: &Options, mut random: StdRng) -> Result<()> {
        self.cluster.heal().context("the first start")?;
        let flushes = self.cluster.machines[0].disk_faults().counts().1;
        ensure!(flushes > 0, "the guests' flushes do not reach their disks");
        let mut kinds = options.chosen_kinds();
        let faults = options
            .faults
            .or(options.bug.map(|_| BUG_FAULTS))
            .unwrap_or(kinds.len());
        for number in 1..=faults {
            let turn = (number - 1) % kinds.len();
            if turn == 0 {
                kinds.shuffle(&mut random);
            }
            let kind = kinds[turn];
            // A repeated attempt must not change the later faults.
            let mut random = StdRng::seed_from_u64(random.random());
            let inject = |cluster: &mut Cluster| Fault::new(cluster, &mut random).inject(kind);
            let outage = self.step(&format!("{number:3} {kind}"), inject)?;
            self.outages
                .entry(kind.to_string())
                .or_default()
                .push(outage);
            if number % AUDIT_PERIOD_FAULTS == 0 || number == faults {
                self.step("    audit", audit::run)?;
                self.audits += 1;
            }
        }
        Ok(())
    }

    /// Leads from a healthy volume to a healthy volume, and returns the longest outage between.
    fn step(
        &mut self,
        title: &str,
        mut inject: impl FnMut(&mut Cluster) -> Result<String>,
    ) -> Result<Duration> {
        let context = || title.trim().to_owned();
        for _ in 0..ATTEMPTS {
            let since = Instant::now();
            self.cluster.update(|it| {
                it.log(&format!("==== {title}"));
                it.outage = Duration::ZERO;
            });
            let outcome = match inject(&mut self.cluster) {
                Err(error) if !error.is::<Inconclusive>() => return Err(error.context(context())),
                outcome => outcome,
            };
            self.cluster.heal().with_context(context)?;
            let outage = self.cluster.read(|it| it.outage);
            let (took, out) = (since.elapsed().as_secs_f64(), outage.as_secs_f64());
            print!("{title:30} {took:5.1} s, outage {out:4.1} s: ");
            match outcome {
                Ok(evidence) => {
                    println!("{evidence}");
                    return Ok(outage);
                }
                Err(reason) => println!("repeating, because {reason}"),
            }
            self.repeats += 1;
        }
        bail!("{}: all {ATTEMPTS} attempts were inconclusive", context())
    }

    fn print_summary(&mut self) {
        println!("\n{:26} count  median outage  longest", "fault");
        for (kind, outages) in &mut self.outages {
            outages.sort();
            let count = outages.len();
            let [median, longest] = [count / 2, count - 1].map(|it| outages[it].as_secs_f64());
            println!("{kind:26} {count:5} {median:12.1} s {longest:6.1} s");
        }
        self.cluster.read(|state| {
            println!(
                "{} faults and {} repeats in {} s; {} acknowledged writes, {} IO errors, {} terms, \
                 {} audits, {} scrubs; power cuts undid {} unflushed writes",
                self.outages.values().map(Vec::len).sum::<usize>(),
                self.repeats,
                state.started.elapsed().as_secs(),
                state.checker.acknowledged(),
                state.io_errors,
                state.checker.checked_terms(),
                self.audits,
                state.scrubs.len(),
                self.cluster.undone_writes,
            );
        });
    }
}
