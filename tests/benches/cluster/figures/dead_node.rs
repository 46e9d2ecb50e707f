//! What a node's power cut costs, and whether an overloaded node is taken for dead. The machines,
//! pods and clients are those of the program `chaos-nodes`.

use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server;
use anyhow::{Context as _, Result};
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
    let output = pontoon_launcher::run(command.arg(format!("--overload-seconds={overload}")))?;
    let mut figures: BTreeMap<String, Vec<f64>> = serde_json::from_str(&output)?;
    let mut samples = |key: &str| {
        let values = figures.remove(key).with_context(|| format!("no {key}"));
        values.map(Samples::from_iter)
    };
    let name = "from a node's power cut to the last failed request";
    report.add(&Figure::times(name, samples("lastFailure")?).aim(3_000.0));
    let name = "from a node's power cut to full replicas";
    report.add(&Figure::times(name, samples("fullReplicas")?).aim(15_000.0));
    let name = format!("living nodes taken for dead in {overload} s with all cores overloaded");
    report.add(&Figure::new(name, Unit::Count, samples("takenForDead")?).aim(0.0));
    Ok(())
}
