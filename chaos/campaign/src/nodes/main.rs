//! Injects faults into the machines of real nodes, while clients use their pods.
//!
//! The seed chooses the faults, their nodes and their forms. A run fails in these cases:
//! - the verdict of [`pontoon_history::outage`] or of the [`oracle`] is not "valid";
//! - a fault found nothing to break, or a requested kind was never injected;
//! - a program ended by itself or panicked;
//! - the cluster did not become whole after a fault.

mod bench;
mod cluster;
mod disks;
mod faults;
mod journal;
mod limits;
mod oracle;
mod programs;
mod workloads;

use anyhow::{Context as _, Result};
use clap::Parser;
use cluster::Cluster;
use journal::{between, now};
use pontoon_campaign::{Places, conclude, exit_code};
use pontoon_history::Verdict;
use pontoon_history::outage::{History, Kind};
use rand::{SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Breaks the machines of nodes, and checks that nothing stays broken in silence. It needs root.
#[derive(Debug, Parser)]
struct Arguments {
    /// No fault begins later than this. Each takes about half a minute.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// How long each fault lasts. From 40 on, outages are long enough for the oracle.
    #[arg(long, default_value_t = limits::FAULT.as_secs())]
    fault_seconds: u64,
    /// What chooses the faults [default: a random one].
    #[arg(long)]
    seed: Option<u64>,
    /// The kinds of fault [default: all].
    #[arg(long, value_delimiter = ',', value_parser = kind)]
    faults: Vec<Kind>,
    /// Each kind at least once is demanded unless this is given.
    #[arg(long)]
    some: bool,
    #[command(flatten)]
    places: Places,
    #[command(subcommand)]
    instead: Option<Instead>,
}

#[derive(Debug, clap::Subcommand)]
enum Instead {
    /// Measures an overload and power cuts, and prints the figures as JSON.
    Bench {
        /// How many power cuts.
        #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u8).range(1..))]
        cuts: u8,
        /// How long all cores are overloaded.
        #[arg(long, default_value_t = 300)]
        overload_seconds: u64,
    },
    /// Fills and cuts the disks under volumes, and checks the writes that were acknowledged.
    Disks,
    #[command(hide = true)]
    WriteVolume { volume: PathBuf, journal: PathBuf },
    #[command(subcommand, hide = true)]
    Pod(programs::Program),
}

fn kind(name: &str) -> Result<Kind, String> {
    let found = Kind::ALL.into_iter().find(|it| it.to_string() == name);
    found.ok_or_else(|| format!("choose from {}", listed(&Kind::ALL)))
}

fn listed(kinds: &[Kind]) -> String {
    let names: Vec<String> = kinds.iter().map(Kind::to_string).collect();
    names.join(",")
}

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    let passed = match arguments.instead.take() {
        None => campaign(&arguments),
        Some(Instead::Disks) => break_disks(&arguments),
        Some(Instead::WriteVolume { volume, journal }) => {
            disks::writer::run(&volume, &journal).map(|()| true)
        }
        Some(Instead::Pod(program)) => program.run().map(|()| true),
        Some(Instead::Bench {
            cuts,
            overload_seconds,
        }) => measure(&arguments, cuts.into(), overload_seconds).map(|()| true),
    };
    exit_code(passed)
}

fn machines(arguments: &Arguments) -> Result<Cluster> {
    let places = &arguments.places;
    Cluster::new(&places.ground, places.program()?).context("make the machines")
}

fn measure(arguments: &Arguments, cuts: usize, overload_seconds: u64) -> Result<()> {
    let mut cluster = machines(arguments)?;
    let overload = Duration::from_secs(overload_seconds);
    let figures = (cluster.start()).and_then(|()| bench::measure(&mut cluster, cuts, overload));
    cluster.keep(&arguments.places.out.join("nodes-bench"))?;
    println!("{}", figures?);
    Ok(())
}

fn campaign(arguments: &Arguments) -> Result<bool> {
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let mut kinds = match arguments.faults.is_empty() {
        true => Kind::ALL.to_vec(),
        false => arguments.faults.clone(),
    };
    let (seconds, faults) = (arguments.seconds, listed(&kinds));
    println!("--seconds {seconds} --seed {seed} --faults {faults}");
    let mut cluster = machines(arguments)?;
    cluster.fault_duration = Duration::from_secs(arguments.fault_seconds);
    let ended = inject(&mut cluster, &kinds, seed, Duration::from_secs(seconds));
    cluster.read_journal()?;
    let folder = arguments.places.out.join(format!("nodes-seed-{seed}"));
    let mut failures = cluster.keep(&folder)?;
    failures.extend(ended.err().map(|error| format!("{error:#}")));
    let history = &cluster.history;
    kinds.retain(|kind| history.faults.iter().all(|it| it.kind != *kind));
    if !kinds.is_empty() && !arguments.some {
        failures.push(format!("never injected: {}", listed(&kinds)));
    }
    let summary = cluster.oracle.summary(history);
    println!("{summary}");
    let verdict = history.check().and(summary.verdict());
    println!(
        "{} faults, {} requests, {} answers of `why`, {} processes of singletons: {verdict}",
        history.faults.len(),
        history.requests.len(),
        history.diagnoses.len(),
        history.processes.len()
    );
    Ok(judge(&verdict, &failures, &folder))
}

fn break_disks(arguments: &Arguments) -> Result<bool> {
    let (seconds, seed) = (
        arguments.seconds,
        arguments.seed.unwrap_or_else(rand::random),
    );
    println!("--seconds {seconds} --seed {seed} disks");
    let (mut cluster, mut volumes) = (machines(arguments)?, disks::Volumes::default());
    let ended = volumes.inject(&mut cluster, seed, Duration::from_secs(seconds));
    cluster.diagnose();
    let folder = arguments.places.out.join(format!("disks-seed-{seed}"));
    let mut failures = cluster.keep(&folder)?;
    failures.extend(ended.err().map(|error| format!("{error:#}")));
    let verdict = volumes.check(&cluster, &folder)?;
    println!("{verdict}");
    Ok(judge(&verdict, &failures, &folder))
}

fn judge(verdict: &Verdict, failures: &[String], folder: &Path) -> bool {
    failures.iter().for_each(|it| println!("FAILED: {it}"));
    conclude(verdict.is_valid() && failures.is_empty(), folder)
}

/// Each round has every kind once, in an order of its own.
fn inject(cluster: &mut Cluster, kinds: &[Kind], seed: u64, time: Duration) -> Result<()> {
    if kinds.contains(&Kind::Clock) {
        let mut nodes = cluster.hosts[..limits::NODES].iter();
        nodes.try_for_each(|node| node.set_clock(0))?;
    }
    cluster.start()?;
    cluster.start_oracle()?;
    let (mut random, since) = (SmallRng::seed_from_u64(seed), Instant::now());
    loop {
        let mut round = kinds.to_vec();
        round.shuffle(&mut random);
        for kind in round {
            if since.elapsed() >= time {
                return Ok(());
            }
            let plan = faults::Plan::draw(kind, &mut random);
            let story = faults::run(cluster, plan).with_context(|| format!("inject {kind}"))?;
            let settled = cluster.settle();
            tell(&cluster.history, &story);
            settled?;
        }
    }
}

/// Prints what came of the last fault.
fn tell(history: &History, story: &str) {
    let Some(fault) = history.faults.last() else {
        return;
    };
    let after = |moment: Option<_>| match moment {
        Some(moment) => format!("{:.1} s", between(fault.from, moment).as_secs_f64()),
        None => "-".to_owned(),
    };
    println!(
        "{} {:<8} {}: last failed request {}, named {}, next fault {}; {story}",
        fault.from,
        fault.kind,
        fault.node,
        after(history.last_failure(fault).map(|it| it.at)),
        after(history.first_named(fault)),
        after(Some(now())),
    );
}
