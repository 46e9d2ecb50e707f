//! How fast a cluster is, and what it costs: the figures of docs/contributing/benchmarks.md.
//!
//! `make bench BENCH="[FILTER...] [--quick] [--guest] [--json=FILE]"`. Each figure warms up, is
//! repeated, and is printed with its spread; percentiles are over all samples. Nothing here judges
//! by exit code: a slow machine is a number, not a failure.
//!
//! Clients and servers share the machine, and the clients are this process. With root everything
//! runs in a network namespace of its own.
#![allow(missing_docs)]

mod callgrind;
mod etcd;
mod figures;
mod isolation;
mod kubernetes;
mod load;
mod machine;
mod members;
mod report;
mod rest;
mod samples;
mod server;
mod tab;
mod usage;

use anyhow::{Context as _, Result};
use figures::{Effort, Run};
use report::Report;

/// Room for two thousand connections with both of their ends.
const WORKERS: usize = 2;

fn main() -> Result<()> {
    let given: Vec<String> = std::env::args().skip(1).collect();
    let binary = server::binary()?;
    // Groups that use the harness of the tests must measure the same program as the others.
    if std::env::var_os("PONTOON_BIN").is_none_or(|named| named != binary) {
        let mut again = std::process::Command::new(std::env::current_exe()?);
        let again = again.args(&given).env("PONTOON_BIN", binary);
        return Err(std::os::unix::process::CommandExt::exec(again).into());
    }
    if given.iter().any(|argument| argument == "--guest") && !pontoon_test_guest::is_inside() {
        println!("On an emulated machine, only the ratios of figures mean anything.");
        println!("{}", pontoon_test_guest::run_again(&given));
        return Ok(());
    }
    let effort = if given.iter().any(|argument| argument == "--quick") {
        Effort::QUICK
    } else {
        Effort::FULL
    };
    let filters: Vec<&String> = given
        .iter()
        .filter(|argument| !argument.starts_with("--"))
        .collect();
    let isolated = isolation::enter();
    machine::describe(&binary, &isolated);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .enable_all()
        .build()
        .context("no runtime")?;
    let mut report = Report::default();
    for (name, measure) in figures::select(&filters) {
        println!(
            "\n# {name} (load of the machine before: {})",
            machine::load()
        );
        let run = Run {
            runtime: &runtime,
            effort,
            report: &mut report,
        };
        if let Err(error) = measure(run) {
            println!("{name} could not be measured: {error:#}");
            report.failed(&name, &error);
        }
    }
    println!("\n{}", report.table());
    if let Some(file) = given.iter().find_map(|it| it.strip_prefix("--json=")) {
        std::fs::write(file, report.json()).with_context(|| format!("write {file}"))?;
    }
    Ok(())
}
