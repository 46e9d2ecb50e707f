//! Memory and processor time that a cluster takes by being there.

use super::{objects, start};
use crate::{
    figures::Effort,
    report::{Figure, Report, Unit},
    samples::Samples,
    server::{Mode, Server},
    usage::{megabytes, time_with_children},
};
use anyhow::Result;
use std::time::Duration;

/// After readiness, before memory counts as idle: what starting took is given back by then.
pub const SETTLE: Duration = Duration::from_secs(5);

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    idle(Mode::Server, "pontoon server", effort, report).await?;
    full(effort, report).await?;
    let name = "pontoon dev (control plane and node)";
    idle(Mode::Dev, name, effort, report).await
}

async fn idle(mode: Mode, name: &str, effort: Effort, report: &mut Report) -> Result<()> {
    let (mut memory, mut busy) = (Samples::default(), Samples::default());
    for _ in 0..effort.repetitions {
        let server = Server::start(mode).await?;
        if mode == Mode::Dev {
            start::node_ready(&server).await?;
        }
        tokio::time::sleep(SETTLE).await;
        let before = time_with_children(server.pid())?;
        tokio::time::sleep(effort.idle).await;
        let used = time_with_children(server.pid())? - before;
        memory.add(megabytes(server.pid(), "VmRSS")?);
        busy.add(100.0 * used.as_secs_f64() / effort.idle.as_secs_f64());
        server.stop()?;
    }
    let memory = Figure::new(format!("{name}: resident, idle"), Unit::Megabytes, memory);
    let busy = Figure::new(format!("{name}: idle processor time"), Unit::Percent, busy);
    let has_aims = mode == Mode::Server;
    report.add(&memory.aim(has_aims.then_some(60.0)));
    report.add(&busy.aim(has_aims.then_some(0.5)));
    Ok(())
}

/// A control plane that holds pods of about 2 kB each.
async fn full(effort: Effort, report: &mut Report) -> Result<()> {
    let (mut now, mut most) = (Samples::default(), Samples::default());
    let pods = effort.of(10_000);
    for _ in 0..effort.repetitions {
        let server = objects::cluster(Mode::Server).await?;
        objects::pods(&server, 0, pods).await?;
        tokio::time::sleep(SETTLE).await;
        now.add(megabytes(server.pid(), "VmRSS")?);
        most.add(megabytes(server.pid(), "VmHWM")?);
        server.stop()?;
    }
    let name = format!("pontoon server: resident with {pods} pods");
    report.add(&Figure::new(&name, Unit::Megabytes, now).aim(250.0));
    report.add(&Figure::new(name + ", at most", Unit::Megabytes, most));
    Ok(())
}
