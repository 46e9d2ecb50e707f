//! The groups `load-NAME`: one scenario for `SECONDS`, to attach a profiler or to compare two programs.

use super::{
    Effort,
    caller::{Caller, Identity},
    objects,
    scenario::{self, LISTED_PODS, Scenario},
};
use crate::{
    load,
    members::Members,
    report::{Figure, Report, Unit},
    usage::written_bytes,
};
use anyhow::{Context as _, Result};
use std::{num::NonZeroU32, time::Duration};

const DEFAULT_PERIOD: Duration = Duration::from_secs(8);

/// Operations of each client that do not count.
const WARM_UP: usize = 10;

pub async fn measure(
    scenario: Scenario,
    identity: Identity,
    servers: usize,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    let effort = Effort {
        repetitions: 1,
        period: period()?,
        warm_up: Duration::ZERO,
        ..effort
    };
    let members = Members::start(servers).await?;
    let leader = members.leader().await?;
    let ordered: Vec<_> = (0..servers)
        .map(|nth| &members.servers[(leader + nth) % servers])
        .collect();
    let pids: Vec<u32> = ordered.iter().map(|server| server.pid()).collect();
    let kubeconfigs = ordered.iter().map(|server| server.kubeconfig.clone());
    let admin = Caller::administrator(kubeconfigs.collect());
    let pods = effort.of(LISTED_PODS);
    objects::namespace(&mut admin.rest().await?).await?;
    scenario::populate(&admin, &[scenario], pods).await?;
    let caller = admin.switch_to(identity).await?;
    let clients = load::repeat(scenario.clients(&caller).await?, WARM_UP).await?;

    // This line marks the start, in the form that `perf record -p` takes. The leader is first.
    let listed: Vec<String> = pids.iter().map(u32::to_string).collect();
    println!("pids: {}", listed.join(","));
    let before = written_bytes(&pids)?;
    let costs = load::costly(clients, &pids, effort).await?;
    let written = (written_bytes(&pids)? - before) / costs.load.operations as f64;

    let (what, who) = (scenario.title(pods), identity.title());
    let name = format!("{what}, as {who}, cluster of {servers}");
    report.add(&Figure::of_load(&name, costs.load));
    for (cost, unit, value) in [
        ("CPU time of the servers", Unit::Microseconds, costs.servers),
        ("CPU time of the clients", Unit::Microseconds, costs.clients),
        ("bytes to the disk", Unit::Bytes, written),
    ] {
        let name = format!("{name}: {cost} for each");
        report.add(&Figure::one(name, unit, value));
    }
    members.stop()
}

fn period() -> Result<Duration> {
    let Ok(text) = std::env::var("SECONDS") else {
        return Ok(DEFAULT_PERIOD);
    };
    let seconds = text.parse::<NonZeroU32>();
    let seconds = seconds.context("SECONDS is not a positive integer")?;
    Ok(Duration::from_secs(seconds.get().into()))
}
