use super::*;
use pontoon_history::outage::{Diagnosis, Process};
use serde_json::json;

fn at(second: u64) -> Moment {
    Moment(second * 1_000_000_000)
}

/// Write N takes from second 10 N to second 10 N + 2.
fn five_writes() -> Writes {
    let mut writes = Writes::default();
    for number in 1..=5 {
        writes.acknowledge(number, at(10 * number)..at(10 * number + 2));
    }
    writes
}

/// One request a second at n1, for a minute.
fn visits(fails: impl Fn(u64) -> bool) -> History {
    let path = Path::Ingress("n1".to_owned());
    let requests = (0..60).map(|second| Request {
        path: path.clone(),
        at: at(second),
        outcome: match fails(second) {
            true => Err("503".to_owned()),
            false => Ok("1@site".to_owned()),
        },
    });
    History {
        requests: requests.collect(),
        paths: vec![path],
        ..History::default()
    }
}

fn power_off(node: &str, second: u64) -> Disruption {
    Disruption {
        causes: vec![("Node", node.to_owned())],
        power_offs: vec![(node.to_owned(), at(second))],
        ..Disruption::default()
    }
}

#[test]
fn an_acknowledged_write_must_stay_and_any_other_may() {
    let writes = five_writes();
    assert!(writes.check("db", &[1, 2, 3, 4, 5, 6].into()).is_valid());
    assert!(writes.check("db", &[1, 2, 4, 5].into()).has("lost-write"));
}

#[test]
fn a_restore_removes_the_writes_since_its_backup_and_no_others() {
    let mut writes = five_writes();
    writes.restore(&(at(21)..at(25)), &(at(41)..at(45)));
    assert!(writes.check("db", &[1, 5].into()).is_valid());
    assert!(writes.check("db", &[1, 2, 4, 5].into()).is_valid());
    assert!(writes.check("db", &[5].into()).has("lost-write"));
    assert!(writes.check("db", &[1].into()).has("lost-write"));
    assert!(writes.check("db", &[1, 3, 5].into()).has("not-restored"));
}

#[test]
fn a_clone_that_runs_the_same_pod_is_a_second_process() {
    let check = |second_start| {
        let processes = [(0, 20), (second_start, 30)].map(|(from, to)| Process {
            workload: "db".to_owned(),
            place: "db-0@n1".to_owned(),
            from: at(from),
            to: at(to),
        });
        Disruption::default().check(&History {
            singletons: vec!["db".to_owned()],
            processes: processes.into(),
            ..History::default()
        })
    };
    assert!(check(21).is_valid());
    assert!(check(19).has("two-processes"));
}

#[test]
fn a_long_outage_needs_a_timely_finding_about_its_cause() {
    let check = |node: &str, second| {
        let mut history = visits(|it| (10..40).contains(&it) && it.is_multiple_of(2));
        history.diagnoses.push(Diagnosis {
            from: at(second),
            to: at(second + 1),
            text: json!({"findings": [{"object": {"kind": "Node", "name": node}}]}).to_string(),
        });
        power_off("n2", 10).check(&history)
    };
    assert!(check("n2", 20).is_valid());
    for (node, second) in [("n3", 20), ("n2", 5), ("n2", 30)] {
        assert!(check(node, second).has("silent-outage"), "{node} {second}");
    }
}

#[test]
fn a_seamless_step_may_fail_requests_only_at_a_machine_that_is_off() {
    let mut step = power_off("n1", 12);
    let one_more = visits(|it| (10..40).contains(&it) || it == 50);
    assert!(step.check(&one_more).is_valid());
    step.is_seamless = true;
    assert!(step.check(&one_more).has("failed-request"));
    assert!(step.check(&visits(|it| (10..40).contains(&it))).is_valid());
}

#[test]
fn a_gateway_that_never_returns_is_an_outage() {
    let verdict = power_off("n1", 10).check(&visits(|it| it >= 10));
    assert!(verdict.has("silent-outage"));
}

#[test]
fn a_step_without_writes_or_requests_is_not_valid() {
    assert!(!Writes::default().check("db", &BTreeSet::new()).is_valid());
    let step = Disruption {
        from: at(70),
        ..Disruption::default()
    };
    assert!(!step.check(&visits(|_| false)).is_valid());
}
