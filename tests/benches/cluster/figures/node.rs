//! What a node costs without pods and with 110, beside containerd alone with as many containers.

use super::footprint::SETTLE;
use super::pods::{self, Workload};
use super::runtimes::{IMAGE, containerd_burst, image_archive, join, remove_pods};
use super::{Effort, objects};
use crate::report::{Figure, Report, Unit};
use crate::server::{self, Mode, Server};
use crate::usage::{megabytes, proportional_megabytes, time_with_children};
use anyhow::{Context as _, Result};
use pontoon_tests::{Engines, processes_of, root};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

const PODS: usize = 110;

pub async fn measure(runtime: &'static str, effort: Effort, report: &mut Report) -> Result<()> {
    let engines = Engines::start(&root());
    let directory = server::directory()?;
    let place = directory.path();
    image_archive(place)?;
    let server = Server::start_in(&directory, Mode::Server, &[]).await?;
    let agent = join(&server, &engines, runtime)?;
    let (pid, count) = (agent.pid().context("no agent runs")?, effort.of(PODS));
    objects::namespace(&mut server.rest().await?).await?;
    tokio::time::sleep(SETTLE).await;
    let resident =
        |name: String| anyhow::Ok(Figure::one(name, Unit::Megabytes, megabytes(pid, "VmRSS")?));
    let name = format!("agent with the {runtime} runtime: resident, idle");
    report.add(&resident(name)?.aim(30.0));
    server.pontoon("image load hello.tar")?;
    let measured = async {
        let name = format!("{count} pods, {runtime} runtime");
        let workload = Workload {
            runtime,
            image: IMAGE,
            aim: None,
        };
        let begun = Instant::now();
        pods::at_once(&server, &server.grpc()?, workload, count, report).await?;
        let ready = Figure::once(format!("{name}: all Ready"), begun.elapsed());
        report.add(&ready.aim((runtime == "process").then_some(15_000.0)));
        let mut all = supervisors(place);
        all.remove(&server.pid());
        if runtime == "containerd" {
            all.extend(containerd(&engines)?);
        }
        let alone = [pid].into();
        let (own, whole) = tokio::join!(load(&alone, effort), load(&all, effort));
        report.add(&resident(format!("{name}: agent, resident"))?.aim(60.0));
        let what = format!("{name}: agent, processor time");
        report.add(&Figure::one(what, Unit::Percent, own).aim(2.0));
        together(&name, &all, whole, report)
    };
    let measured = measured.await;
    remove_pods(&server)?;
    drop(agent);
    server.stop().and(measured)
}

pub async fn containerd_alone(effort: Effort, report: &mut Report) -> Result<()> {
    let engines = Engines::start(&root());
    let directory = server::directory()?;
    let ctr = |words: String| engines.ctr(&format!("-n pontoon-bench {words}"));
    ctr(format!(
        "images import {}",
        image_archive(directory.path())?.display()
    ));
    let count = effort.of(PODS);
    let took = containerd_burst(&engines, count);
    let name = format!("{count} containers without a network, containerd alone");
    report.add(&Figure::once(format!("{name}: all run"), took));
    let all = containerd(&engines)?;
    together(&name, &all, load(&all, effort).await, report)
}

/// The daemon and its shims.
fn containerd(engines: &Engines) -> Result<BTreeSet<u32>> {
    let socket = engines.socket("containerd");
    Ok(supervisors(
        Path::new(&socket)
            .parent()
            .context("a socket is in a directory")?,
    ))
}

/// The processes of Pontoon and containerd that belong to a directory. The programs of pods do not count.
fn supervisors(directory: &Path) -> BTreeSet<u32> {
    let found = processes_of(directory, None).into_iter().filter(|process| {
        let program = process.command.split(' ').next().unwrap_or_default();
        !["sleep", "dockerd", "bash"].contains(&program)
    });
    found.map(|process| process.pid.cast_unsigned()).collect()
}

/// The percent of a core that the processes use once they have settled.
async fn load(pids: &BTreeSet<u32>, effort: Effort) -> f64 {
    let used = || {
        pids.iter()
            .filter_map(|pid| time_with_children(*pid).ok())
            .map(|time| time.as_secs_f64())
            .sum::<f64>()
    };
    tokio::time::sleep(SETTLE).await;
    let before = used();
    tokio::time::sleep(effort.idle).await;
    100.0 * (used() - before) / effort.idle.as_secs_f64()
}

/// Shims share most of their pages, so each process counts with its share (PSS).
fn together(name: &str, pids: &BTreeSet<u32>, load: f64, report: &mut Report) -> Result<()> {
    let shares: Vec<f64> = pids
        .iter()
        .filter_map(|pid| proportional_megabytes(*pid).ok())
        .collect();
    anyhow::ensure!(!shares.is_empty(), "no process was found");
    let name = format!("{name}: all {} processes beside the programs", shares.len());
    let what = format!("{name}, memory (PSS)");
    report.add(&Figure::one(what, Unit::Megabytes, shares.iter().sum()));
    report.add(&Figure::one(name + ", processor time", Unit::Percent, load));
    Ok(())
}
