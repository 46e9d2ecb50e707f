//! Runs workloads and faults against real servers, and checks what clients saw.
//!
//! A run has one seed. It chooses the faults, their targets and times, and the requests of clients.
//! It does not control threads and the network, so the same seed gives a similar run, not the same
//! one.
//!
//! A run fails in these cases:
//! - a verdict is not "valid";
//! - a fault had no effect, or a requested fault was never injected;
//! - there were too few operations;
//! - a server ended by itself, panicked or was OOM-killed;
//! - the cluster did not recover after a fault.
//!
//! Each run leaves a page, its figures for [`tally`], and histories. A failed run also leaves the
//! logs.

mod cluster;
mod faults;
mod limits;
mod load;
mod schedule;
mod steady;
mod tally;
mod usage;

use anyhow::{Context as _, Result};
use clap::Parser;
use cluster::Cluster;
use limits::PODS_RETURN_SECONDS;
use pontoon_campaign::{Places, conclude, exit_code};
use pontoon_report::{Fault, Run, page, summary};
use schedule::Until;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Breaks a cluster, and says whether that showed.
#[derive(Debug, Parser)]
struct Arguments {
    /// Servers of the cluster: 1, 3 or 5.
    #[arg(long, default_value_t = 3)]
    servers: usize,
    /// How long to go on.
    #[arg(long, default_value_t = 90)]
    seconds: u64,
    /// Does each kind of fault so many times instead, however long that takes.
    #[arg(long, conflicts_with = "seconds")]
    rounds: Option<u32>,
    /// What chooses faults and operations.
    #[arg(long)]
    seed: Option<u64>,
    /// The kinds of fault to choose from, by their names; all that fit the number of servers when
    /// none is given.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<String>,
    /// Each kind at least once is demanded unless this is given.
    #[arg(long)]
    some: bool,
    /// As many faults as can be: short ones, and some while the cluster is on its way back. For
    /// cuts of power.
    #[arg(long)]
    dense: bool,
    /// Breaks nothing, and watches what servers take of memory and disk: growth is judged from
    /// twenty minutes on. An hour is 3600 seconds.
    #[arg(long, conflicts_with_all = ["rounds", "faults", "dense"])]
    steady: bool,
    /// The memory limit of each server's cgroup; 0 is none.
    #[arg(long, default_value_t = 512)]
    memory_mib: u32,
    #[command(flatten)]
    places: Places,
    /// Prints the kinds of fault, and does nothing.
    #[arg(long)]
    list: bool,
    /// Prints what the runs whose folders are below these came to, and does nothing.
    #[arg(long, value_name = "FOLDER", num_args = 1..)]
    tally: Vec<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.list {
        for kind in faults::Kind::all() {
            println!("{}", kind.name());
        }
        return ExitCode::SUCCESS;
    }
    let passed = if arguments.tally.is_empty() {
        run(&arguments)
    } else {
        tally::tell(&arguments.tally).map(|tables| {
            println!("{tables}");
            true
        })
    };
    exit_code(passed)
}

fn run(arguments: &Arguments) -> Result<bool> {
    let seed = arguments.seed.unwrap_or_else(rand::random);
    let build = build();
    let kinds = match arguments.steady {
        true => Vec::new(),
        false => faults::chosen(&arguments.faults, arguments.servers)?,
    };
    let (ground, program) = (&arguments.places.ground, arguments.places.program()?);
    let memory_bytes = u64::from(arguments.memory_mib) << 20;
    let mut cluster = Cluster::found(ground, arguments.servers, seed, program, memory_bytes)
        .context("found the cluster")?;
    let start = Instant::now();
    println!(
        "seed {seed}: {} servers answer; {} kinds of fault",
        arguments.servers,
        kinds.len()
    );
    let period = match arguments.steady {
        true => limits::STEADY_PERIOD,
        false => Duration::ZERO,
    };
    let load = load::Load::start(cluster.servers()?, seed, start, period)?;
    let plan = schedule::Plan {
        kinds: &kinds,
        seed,
        dense: arguments.dense,
        start,
        until: match arguments.rounds {
            Some(rounds) => Until::Rounds(rounds),
            None => Until::Moment(start + Duration::from_secs(arguments.seconds)),
        },
    };
    let scheduled = match arguments.steady {
        true => steady::run(&mut cluster, Duration::from_secs(arguments.seconds)),
        false => schedule::run(&mut cluster, &plan),
    };
    let (results, complaints, busy) = load.finish(&without_nodes(&scheduled.faults))?;
    let mut failures = scheduled.failures;
    failures.extend(complaints);
    failures.extend(load::complaints(&results, busy));
    failures.extend(cluster.panics());
    failures.extend(cluster.oom_kills());
    let missing: Vec<&str> = kinds
        .iter()
        .map(|kind| kind.name())
        .filter(|name| {
            let mut faults = scheduled.faults.iter();
            !faults.any(|fault| fault.kind == *name && fault.fired)
        })
        .collect();
    if !missing.is_empty() && !arguments.some {
        failures.push(format!(
            "never seen to happen, perhaps the time was too short: {}",
            missing.join(", ")
        ));
    }
    let report = Run {
        seed,
        servers: arguments.servers,
        length: start.elapsed().as_secs_f64(),
        repeat: repeat(arguments, seed),
        build,
        failures,
        faults: scheduled.faults,
        workloads: results.iter().map(load::shown).collect(),
    };
    write(arguments, &report, &results, &cluster)?;
    Ok(report.failures.is_empty())
}

/// From and to when nodes were gone, or their pods not back yet.
fn without_nodes(faults: &[Fault]) -> Vec<(f64, f64)> {
    let killed = faults
        .iter()
        .filter(|fault| fault.kind == faults::Kind::NodesKill.name());
    killed
        .map(|fault| (fault.from, fault.to + PODS_RETURN_SECONDS))
        .collect()
}

/// Of which commit this is, and how it was built.
fn build() -> String {
    let git = |words: &[&str]| {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        let output = pontoon_launcher::run(Command::new("git").arg("-C").arg(here).args(words));
        output.ok().map(|text| text.trim().to_owned())
    };
    let commit = git(&["rev-parse", "--short", "HEAD"]).unwrap_or_else(|| "no commit".to_owned());
    let changed = git(&["status", "--porcelain", "--untracked-files=no"]);
    let changed = changed.is_some_and(|lines| !lines.is_empty());
    format!(
        "{commit}{}, {}",
        if changed { " and changes" } else { "" },
        if cfg!(debug_assertions) {
            "unoptimised"
        } else {
            "optimised"
        }
    )
}

fn repeat(arguments: &Arguments, seed: u64) -> String {
    let length = match arguments.rounds {
        Some(rounds) => format!("--rounds {rounds}"),
        None => format!("--seconds {}", arguments.seconds),
    };
    let mut command = format!(
        "make chaos CHAOS=\"--servers {} {length} --seed {seed} --memory-mib {}",
        arguments.servers, arguments.memory_mib
    );
    for (given, flag) in [
        (arguments.some, " --some"),
        (arguments.dense, " --dense"),
        (arguments.steady, " --steady"),
    ] {
        if given {
            command.push_str(flag);
        }
    }
    if !arguments.faults.is_empty() {
        command.push_str(" --faults ");
        command.push_str(&arguments.faults.join(","));
    }
    command.push('"');
    command
}

/// Writes the page, the histories and, of a failed run, the servers' logs; prints the summary.
fn write(
    arguments: &Arguments,
    report: &Run,
    results: &[pontoon_workloads::Result],
    cluster: &Cluster,
) -> Result<()> {
    let folder = arguments
        .places
        .out
        .join(format!("{}-servers-seed-{}", report.servers, report.seed));
    std::fs::create_dir_all(&folder).with_context(|| format!("make {}", folder.display()))?;
    std::fs::write(folder.join("report.html"), page(report))?;
    let figures = serde_json::to_vec_pretty(&summary(report))?;
    std::fs::write(folder.join("summary.json"), figures)?;
    for result in results {
        if let Some(edn) = &result.edn {
            std::fs::write(folder.join(format!("{}.edn", result.name)), edn)?;
        }
    }
    if !report.failures.is_empty() {
        cluster.keep_logs(&folder)?;
    }
    for fault in &report.faults {
        let recovered = fault
            .recovered_after
            .map_or("never".to_owned(), |seconds| format!("{seconds:.2} s"));
        println!(
            "{:7.1}..{:<7.1} {:<18} {} (next write after {recovered})",
            fault.from, fault.to, fault.kind, fault.story
        );
    }
    for workload in &report.workloads {
        println!(
            "{:<10} {:>6} operations, p50 {:.1} ms, p99 {:.1} ms; {}; {}",
            workload.name,
            workload.operations.len(),
            pontoon_report::percentile(workload, 0.5),
            pontoon_report::percentile(workload, 0.99),
            workload.figures,
            workload.verdict
        );
    }
    for failure in &report.failures {
        println!("FAILED: {failure}");
    }
    conclude(report.failures.is_empty(), &folder.join("report.html"));
    Ok(())
}
