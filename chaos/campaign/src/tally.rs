//! What many runs came to, as the tables of docs/contributing/testing.md.

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Figures of many runs.
#[derive(Debug, Default)]
struct Tally {
    runs: Vec<String>,
    workloads: Vec<String>,
    /// By kind: how often it fired, and operations by workload.
    kinds: BTreeMap<String, (u64, BTreeMap<String, u64>)>,
    /// By workload: operations, done, of unknown outcome, and runs whose verdict was another than valid.
    totals: BTreeMap<String, [u64; 4]>,
    /// Cuts of power: of one or some servers, of all of a cluster of several at once, servers in all, changes lost, writes torn.
    cuts: [u64; 5],
}

/// Reads every `summary.json` below `folders`, and tells them together.
pub(crate) fn tell(folders: &[PathBuf]) -> Result<String> {
    let mut files = Vec::new();
    for folder in folders {
        collect(folder, &mut files)?;
    }
    files.sort();
    if files.is_empty() {
        bail!("no summary.json below {folders:?}: a run writes one into its folder");
    }
    let mut tally = Tally::default();
    for file in files {
        let text = std::fs::read(&file).with_context(|| format!("read {}", file.display()))?;
        let run = serde_json::from_slice(&text).with_context(|| format!("{}", file.display()))?;
        tally.add(&run);
    }
    Ok(tally.tables())
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    let entries =
        std::fs::read_dir(folder).with_context(|| format!("read {}", folder.display()))?;
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.ends_with("summary.json") {
            files.push(path);
        }
    }
    Ok(())
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn word(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

impl Tally {
    fn add(&mut self, run: &Value) {
        let servers = number(&run["servers"]);
        for fault in items(&run["faults"]).filter(|fault| fault["fired"] == true) {
            let kind = word(&fault["kind"]);
            self.kinds.entry(kind.clone()).or_default().0 += 1;
            if kind.starts_with("power-cut") {
                let hit = number(&fault["hit"]);
                let all = servers > 1 && hit == servers;
                self.cuts[usize::from(all)] += 1;
                self.cuts[2] += hit;
                self.cuts[3] += number(&fault["lost"]);
                self.cuts[4] += number(&fault["torn"]);
            }
        }
        let mut operations = 0;
        for workload in items(&run["workloads"]) {
            let name = word(&workload["name"]);
            if !self.workloads.contains(&name) {
                self.workloads.push(name.clone());
            }
            let totals = self.totals.entry(name.clone()).or_default();
            for (place, field) in ["operations", "done", "unknown"].iter().enumerate() {
                totals[place] += number(&workload[field]);
            }
            totals[3] += u64::from(workload["valid"] != true);
            operations += number(&workload["operations"]);
            for (kind, count) in workload["during"].as_object().into_iter().flatten() {
                let by_workload = &mut self.kinds.entry(kind.clone()).or_default().1;
                *by_workload.entry(name.clone()).or_default() += number(count);
            }
        }
        let passed = if run["passed"] == true {
            "passed"
        } else {
            "FAILED"
        };
        self.runs.push(format!(
            "| {servers} | {:.0} | {} | {} | {operations} | {passed} | {} |",
            run["seconds"].as_f64().unwrap_or(0.0),
            number(&run["seed"]),
            items(&run["faults"]).count(),
            word(&run["build"])
        ));
    }

    fn tables(&self) -> String {
        let mut text = String::from(
            "| servers | seconds | seed | faults | operations | run | build |\n|---|---|---|---|---|---|---|\n",
        );
        for run in &self.runs {
            let _ = writeln!(text, "{run}");
        }
        let names = self.workloads.join(" | ");
        let lines = "---|".repeat(self.workloads.len());
        let _ = write!(text, "\n| fault | times | {names} |\n|---|---|{lines}\n");
        for (kind, (times, by_workload)) in &self.kinds {
            let _ = write!(text, "| {kind} | {times} |");
            for workload in &self.workloads {
                let _ = write!(text, " {} |", by_workload.get(workload).unwrap_or(&0));
            }
            text.push('\n');
        }
        text.push_str("\n| workload | operations | done | outcome unknown to the client | verdicts other than valid |\n|---|---|---|---|---|\n");
        for workload in &self.workloads {
            let [operations, done, unknown, wrong] = self.totals[workload];
            let _ = writeln!(
                text,
                "| {workload} | {operations} | {done} | {unknown} | {wrong} |"
            );
        }
        let [some, all, servers, lost, torn] = self.cuts;
        let _ = writeln!(
            text,
            "\nPower cuts: {some} of some servers, {all} of all at once, {servers} servers in all; {lost} changes lost, {torn} torn."
        );
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn runs_add_up_and_only_what_had_an_effect_counts() {
        let run = json!({
            "servers": 3, "seconds": 60.0, "seed": 5, "passed": true, "build": "abc, unoptimised",
            "faults": [
                {"kind": "power-cut", "hit": 1, "lost": 7, "torn": 2, "fired": true},
                {"kind": "power-cut-all", "hit": 3, "lost": 9, "torn": 1, "fired": true},
                {"kind": "power-cut", "hit": 1, "lost": 100, "torn": 100, "fired": false}
            ],
            "workloads": [{"name": "set", "valid": true, "operations": 10, "done": 8, "unknown": 1, "during": {"power-cut": 4}}]
        });
        let mut tally = Tally::default();
        tally.add(&run);
        tally.add(&run);
        let tables = tally.tables();
        for line in [
            "| 3 | 60 | 5 | 3 | 10 | passed | abc, unoptimised |",
            "| power-cut | 2 | 8 |",
            "| power-cut-all | 2 | 0 |",
            "| set | 20 | 16 | 2 | 0 |",
            "2 of some servers, 2 of all at once, 8 servers in all; 32 changes lost, 6 torn.",
        ] {
            assert!(tables.contains(line), "{line}\n{tables}");
        }
    }
}
