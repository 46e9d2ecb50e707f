//! How fast a cluster is, and what it costs: the figures of docs/reference/benchmarks.md.
//!
//! `make bench BENCH="[FILTER...] [--quick] [--guest]"`. Each figure warms up, is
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
use figures::{Effort, Figures};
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
    for (name, figures) in figures::select(&filters) {
        println!(
            "\n# {name} (load of the machine before: {})",
            machine::load()
        );
        if let Err(error) = run(&runtime, figures, effort, &mut report) {
            println!("{name} could not be measured: {error:#}");
            report.failed(&name, &error);
        }
    }
    println!("\n{}", report.table());
    Ok(())
}

fn run(
    runtime: &tokio::runtime::Runtime,
    figures: Figures,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    match figures {
        Figures::Disk => figures::disk::measure(effort, report),
        Figures::Etcd(members) => runtime.block_on(figures::etcd::measure(members, effort, report)),
        Figures::EtcdWrites(members) => {
            runtime.block_on(figures::etcd::measure_writes(members, effort, report))
        }
        Figures::EtcdMillion => runtime.block_on(figures::etcd::million::measure(effort, report)),
        Figures::Failover => runtime.block_on(figures::etcd::fail_over(effort, report)),
        Figures::Kubernetes => runtime.block_on(figures::kubernetes::compare(effort, report)),
        Figures::KubernetesSide(side) => {
            runtime.block_on(figures::kubernetes::alone(side, effort, report))
        }
        Figures::Layers => runtime.block_on(figures::layers::measure(effort, report)),
        Figures::Load(scenario, identity, servers) => runtime.block_on(figures::steady::measure(
            scenario, identity, servers, effort, report,
        )),
        Figures::Moves => figures::moves::measure(effort, report),
        Figures::DeadNode => figures::dead_node::measure(effort, report),
        Figures::VolumeMove => figures::volume_move::measure(effort, report),
        Figures::Backups => figures::backups::measure(effort, report),
        Figures::BackupPause => figures::backup_pause::measure(effort, report),
        Figures::Start => runtime.block_on(figures::start::measure(effort, report)),
        Figures::Writes => runtime.block_on(figures::writes::measure(effort, report)),
        Figures::Reads => runtime.block_on(figures::reads::measure(effort, report)),
        Figures::Sharing => runtime.block_on(figures::sharing::measure(effort, report)),
        Figures::Rules => runtime.block_on(figures::rules::measure(effort, report)),
        Figures::Gateway => runtime.block_on(figures::gateway::measure(effort, report)),
        Figures::Wake => runtime.block_on(figures::wake::measure(effort, report)),
        Figures::Watch => runtime.block_on(figures::watch::measure(effort, report)),
        Figures::Bind => runtime.block_on(figures::bind::measure(effort, report)),
        Figures::Workloads => runtime.block_on(figures::workloads::measure(effort, report)),
        Figures::Daemons => runtime.block_on(figures::workloads::daemons(effort, report)),
        Figures::Scale => runtime.block_on(figures::scale::measure(effort, report)),
        Figures::Console => runtime.block_on(figures::console::measure(effort, report)),
        Figures::Rollout => runtime.block_on(figures::rollout::fail_over(effort, report)),
        Figures::Churn => runtime.block_on(figures::rollout::churn(effort, report)),
        Figures::Pods => runtime.block_on(figures::pods::measure(effort, report)),
        Figures::Services => isolation::apart(async |network| {
            figures::services::measure(network, effort, report).await
        }),
        Figures::Volume => {
            isolation::apart(async |_| figures::volume::measure(effort, report).await)
        }
        Figures::Link => figures::link::measure(effort, report),
        Figures::Encryption => figures::encryption::measure(effort, report),
        Figures::Pull => isolation::apart(async |_| figures::pull::measure(effort, report).await),
        Figures::Node(name) => {
            isolation::apart(async |_| figures::node::measure(name, effort, report).await)
        }
        Figures::ContainerdAlone => {
            isolation::apart(async |_| figures::node::containerd_alone(effort, report).await)
        }
        Figures::Runtimes => runtime.block_on(figures::runtimes::measure(effort, report)),
        Figures::Footprint => runtime.block_on(figures::footprint::measure(effort, report)),
    }
}
