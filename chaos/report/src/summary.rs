//! The figures of a run as JSON.

use crate::{End, Run, Workload, percentile};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// How many operations of a workload were under way while a fault of `kind` was there, or until a write was acknowledged after it. Only
/// faults that had an effect count.
#[must_use]
pub fn during(run: &Run, workload: &Workload, kind: &str) -> usize {
    let spans: Vec<(f64, f64)> = run
        .faults
        .iter()
        .filter(|fault| fault.kind == kind && fault.fired)
        .map(|fault| (fault.from, fault.to + fault.recovered_after.unwrap_or(0.0)))
        .collect();
    let under = |from: f64, to: f64| spans.iter().any(|span| from <= span.1 && to >= span.0);
    let operations = workload.operations.iter();
    operations.filter(|(from, to, _)| under(*from, *to)).count()
}

/// Everything but the single operations.
#[must_use]
pub fn summary(run: &Run) -> Value {
    let faults: Vec<Value> = run
        .faults
        .iter()
        .map(|fault| {
            json!({
                "kind": fault.kind, "story": fault.story, "hit": fault.hit, "lost": fault.lost, "torn": fault.torn,
                "alone": fault.alone, "from": fault.from, "to": fault.to, "recoveredAfter": fault.recovered_after, "fired": fault.fired
            })
        })
        .collect();
    let kinds: BTreeSet<&str> = run.faults.iter().map(|fault| fault.kind.as_str()).collect();
    let workloads: Vec<Value> = run
        .workloads
        .iter()
        .map(|workload| {
            let count = |end| workload.count(end);
            let crossed: Map<String, Value> = kinds
                .iter()
                .map(|kind| ((*kind).to_owned(), json!(during(run, workload, kind))))
                .collect();
            json!({
                "name": workload.name, "valid": workload.valid, "verdict": workload.verdict, "figures": workload.figures,
                "operations": workload.operations.len(), "done": count(End::Done), "failed": count(End::Failed),
                "unknown": count(End::Indeterminate), "during": crossed,
                "p50": percentile(workload, 0.5), "p99": percentile(workload, 0.99)
            })
        })
        .collect();
    json!({
        "seed": run.seed, "servers": run.servers, "seconds": run.length, "build": run.build, "repeat": run.repeat,
        "passed": run.failures.is_empty(), "failures": run.failures, "faults": faults, "workloads": workloads
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fault;

    #[test]
    fn operations_count_for_a_fault_that_they_overlap_and_that_had_an_effect() {
        let mut run = crate::tests::run();
        let fault = |kind: &str, from, to, fired| Fault {
            kind: kind.to_owned(),
            lost: 3,
            torn: 1,
            from,
            to,
            recovered_after: Some(1.0),
            fired,
            ..run.faults[0].clone()
        };
        run.faults = vec![
            fault("kill", 10.0, 12.0, true),
            fault("pause", 20.0, 22.0, false),
        ];
        run.failures.clear();
        let operation = |from: f64| (from, from + 0.5, End::Done);
        run.workloads[0].operations = [1.0, 9.8, 11.0, 12.9, 13.1, 21.0].map(operation).into();
        let summary = summary(&run);
        assert_eq!(summary["passed"], true);
        assert_eq!(
            summary["workloads"][0]["during"],
            json!({"kill": 3, "pause": 0})
        );
        assert_eq!(summary["workloads"][0]["operations"], 6);
        assert_eq!(summary["faults"][0]["lost"], 3);
    }
}
