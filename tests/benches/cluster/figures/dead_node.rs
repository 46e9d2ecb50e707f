//! What a node's power cut costs, and whether an overloaded node is taken for dead. The machines,
//! pods and clients are those of the program `chaos-nodes`.

use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::server;
use anyhow::{Context as _, Result, ensure};
use std::collections::BTreeMap;
use std::process::Command;

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let program = server::built("chaos-nodes")?;
    let (cuts, overload) = (effort.repetitions * 2, effort.overload.as_secs());
    let mut command = Command::new(program);
    command.arg("--program").arg(server::binary()?);
    command.arg("--ground").arg(server::scratch());
    command.arg("--out").arg(server::scratch());
    command.args(["bench", &format!("--cuts={cuts}")]);
    let output = command
        .arg(format!("--overload-seconds={overload}"))
        .output()?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{complaint}");
    let mut figures: BTreeMap<String, Vec<f64>> = serde_json::from_slice(&output.stdout)?;
    let mistaken = format!("living nodes taken for dead in {overload} s with all cores overloaded");
    for (key, name, unit, aim) in [
        (
            "lastFailure",
            "from a node's power cut to the last failed request",
            Unit::Milliseconds,
            3_000.0,
        ),
        (
            "fullReplicas",
            "from a node's power cut to full replicas",
            Unit::Milliseconds,
            15_000.0,
        ),
        ("takenForDead", &mistaken, Unit::Count, 0.0),
    ] {
        let values = figures.remove(key).with_context(|| format!("no {key}"))?;
        report.add(&Figure::new(name, unit, values.into_iter().collect()).aim(aim));
    }
    Ok(())
}
