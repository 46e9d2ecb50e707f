//! Instructions and allocations of an operation in each layer, as callgrind counts them.
//!
//! The dumps stay in the directory that `DUMPS` names, or in `target/release/tmp/layers`. The server's clock
//! is not slowed with its code. So timers weigh more than in a native run, and requests can count as
//! slow and leave the runtime's workers.

use super::{
    Effort, PROFILED,
    caller::{Caller, Identity},
    objects,
    scenario::{self, Scenario},
};
use crate::{callgrind::Callgrind, load, report::Report, server};
use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

/// The pods of a list. Creating them is slow under valgrind.
const PODS: usize = 500;

/// For the work that follows the last answer, such as that of controllers.
const SETTLE: Duration = Duration::from_millis(250);

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let out =
        std::env::var_os("DUMPS").map_or_else(|| server::scratch().join("layers"), PathBuf::from);
    fs::create_dir_all(&out)?;
    println!("dumps: {}", out.display());
    let mut callgrind = Callgrind::start().await?;
    // It would count for the scenario during which it runs.
    callgrind.server.wait_for_backup().await?;
    let admin = Caller::administrator(vec![callgrind.server.kubeconfig.clone()]);
    let pods = effort.of(PODS);
    objects::namespace(&mut admin.rest().await?).await?;
    scenario::populate(&admin, &PROFILED.map(|row| row.1), pods).await?;
    callgrind.instrument()?;
    let mut dumps = Vec::new();
    for (name, scenario, identity) in PROFILED {
        println!("{name}: {}, as {}", scenario.title(pods), identity.title());
        let dump = out.join(format!("{name}.callgrind"));
        if let Err(error) = count(&mut callgrind, &admin, scenario, identity, effort, &dump).await {
            // This also replaces the dump of an earlier run.
            fs::write(&dump, format!("not measured: {error:#}\n"))?;
            report.failed(&format!("layers: {name}"), &error);
        }
        dumps.push(dump);
    }
    drop(callgrind);
    let script = pontoon_tests::root().join("tests/benches/layers/layers.py");
    let status = Command::new("python3")
        .arg("-B")
        .arg(script)
        .args(dumps)
        .status()
        .context("cannot run python3")?;
    ensure!(status.success(), "layers.py ended with {status}");
    Ok(())
}

/// Costly operations are repeated less often.
const fn operations(scenario: Scenario) -> usize {
    match scenario {
        Scenario::Grpc | Scenario::ConfigMaps(_) | Scenario::Get => 1_024,
        Scenario::Pods | Scenario::Status => 256,
        Scenario::Watch => 50,
        Scenario::List => 20,
    }
}

async fn count(
    callgrind: &mut Callgrind,
    admin: &Caller,
    scenario: Scenario,
    identity: Identity,
    effort: Effort,
    dump: &Path,
) -> Result<()> {
    let caller = admin.switch_to(identity).await?;
    let clients = scenario.clients(&caller).await?;
    let times = effort.of(operations(scenario)).div_ceil(clients.len());
    let clients = load::repeat(clients, times.div_ceil(8)).await?;
    tokio::time::sleep(SETTLE).await;
    callgrind.zero()?;
    let started = Instant::now();
    // The connections stay open until the dump is written.
    let clients = load::repeat(clients, times).await?;
    let done = times * clients.len();
    println!("  {done} operations in {:.1?}", started.elapsed());
    tokio::time::sleep(SETTLE).await;
    callgrind.dump(done, dump)
}
