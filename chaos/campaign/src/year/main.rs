//! Plays the events of years on three machines that are each server and node.
//!
//! The seed chooses the steps, their machines and their forms. A run fails in these cases:
//! - an invariant of [`checks`] does not hold after a step;
//! - `pontoon why` reports no fault during a long outage ([`oracle`]);
//! - a command fails, or the cluster does not come back by itself;
//! - a program panicked, or `pontoon why` still finds a fault at the end.

mod checks;
mod clients;
mod cluster;
mod health;
#[path = "../nodes/journal.rs"]
mod journal;
mod limits;
mod machines;
#[path = "../nodes/oracle.rs"]
mod oracle;
#[path = "../nodes/programs.rs"]
mod programs;
mod steps;

use anyhow::{Context as _, Result, ensure};
use checks::Disruption;
use clap::{Parser, ValueEnum as _};
use cluster::Cluster;
use pontoon_campaign::{Places, conclude, exit_code};
use std::process::ExitCode;
use std::time::Instant;
use steps::{Kind, Step};

/// Mixes deploys, backups, upgrades and faults of machines while months pass. It needs root.
#[derive(Debug, Parser)]
struct Arguments {
    /// What chooses the steps [default: a random one].
    #[arg(long)]
    seed: Option<u64>,
    /// How many steps.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u16).range(1..))]
    steps: u16,
    /// The kinds of step [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    kinds: Vec<Kind>,
    /// Plays each kind once, in the given order.
    #[arg(long, conflicts_with = "steps")]
    each: bool,
    #[command(flatten)]
    places: Places,
    #[command(subcommand)]
    instead: Option<Instead>,
}

#[derive(Debug, clap::Subcommand)]
enum Instead {
    #[command(subcommand, hide = true)]
    Pod(programs::Program),
}

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    let passed = match arguments.instead.take() {
        None => campaign(&arguments),
        Some(Instead::Pod(program)) => program.run().map(|()| true),
    };
    exit_code(passed)
}

fn campaign(arguments: &Arguments) -> Result<bool> {
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let kinds = match arguments.kinds.as_slice() {
        [] => Kind::value_variants(),
        kinds => kinds,
    };
    let steps = match arguments.each {
        true => steps::each_once(kinds, seed),
        false => steps::mixed(kinds, seed, arguments.steps.into()),
    };
    let places = &arguments.places;
    let mut cluster =
        Cluster::new(&places.ground, &places.program()?).context("make the machines")?;
    println!(
        "seed {seed}, {} steps, in {}",
        steps.len(),
        cluster.machines.directory().display()
    );
    let ended = play_all(&mut cluster, &steps);
    if let Err(error) = &ended {
        println!("FAILED: {error:#}");
    }
    let folder = places.out.join(format!("year-seed-{seed}"));
    let panics = cluster.keep(&folder)?;
    panics.iter().for_each(|it| println!("FAILED: {it}"));
    println!("{}", cluster.oracle.summary(&cluster.history));
    Ok(conclude(ended.is_ok() && panics.is_empty(), &folder))
}

fn play_all(cluster: &mut Cluster, steps: &[Step]) -> Result<()> {
    cluster.start().context("start the cluster")?;
    let began = Instant::now();
    for (number, step) in (1_u32..).zip(steps) {
        let (since, kind) = (Instant::now(), step.kind.name());
        let title = format!("step {number}, {kind}");
        cluster.log(&title)?;
        let form = play(cluster, *step).context(title)?;
        let (history, disruption) = (&cluster.history, &cluster.disruption);
        let paths = history.paths.iter();
        let failed: usize = paths.map(|it| disruption.failures(history, it).len()).sum();
        println!(
            "{number:>3}  day {:>4}  {kind:<16} {:>5.1} s  {failed:>3} failed requests  {form}",
            cluster.machines.age / limits::DAY_SECONDS,
            since.elapsed().as_secs_f64(),
        );
    }
    cluster.await_no_finding()?;
    let verdict = cluster.oracle.summary(&cluster.history).verdict();
    ensure!(verdict.is_valid(), "{verdict}");
    let records = cluster.clients.records();
    println!(
        "{} s, {} requests, {} rows and {} objects kept, {} processes of singletons",
        began.elapsed().as_secs(),
        cluster.history.requests.len(),
        records.database.count(),
        records.api.count(),
        cluster.history.processes.len(),
    );
    Ok(())
}

fn play(cluster: &mut Cluster, step: Step) -> Result<String> {
    cluster.disruption = Disruption {
        from: journal::now(),
        is_seamless: step.kind.is_seamless(),
        is_of_application: step.kind.is_of_application(),
        ..Disruption::default()
    };
    let form = step.act(cluster)?;
    cluster.settle(step.machine).with_context(|| form.clone())?;
    if step.kind.is_seamless() {
        // A request that hangs is in the journal only after its timeout.
        std::thread::sleep(limits::REQUEST_TIMEOUT);
    }
    let writes = cluster.eventually("all writes are read", |it| {
        it.clients.check_writes(step.machine)
    })?;
    let verdict = writes.and(cluster.disruption.check(&cluster.history));
    let verdict = verdict.and(cluster.oracle.summary(&cluster.history).verdict());
    ensure!(verdict.is_valid(), "{form}: {verdict}");
    Ok(form)
}
