use super::*;

const WELL: &str = "No fault was found in 9 objects.\n";
const DOWN: &str = "Node n1 seems to be down.\n  - Suspected: No server and no node reaches it.\n";
const CUT: &str = "Node n2 is ready, but has PodsUnreachable.
  - PodsUnreachable: Node n2 does not reach the pod network of n1.\n";
const SKEW: &str = "Node n1 is ready, but has ClockSkew.
  - ClockSkew: its clock is 60 s behind its server's\n";
const RULES: &str = "Node n1 is ready, but has ServicesUnreachable.
  - ServicesUnreachable: its rules for services are probably missing.\n";

fn at(second: u64) -> Moment {
    Moment(second * 1_000_000_000)
}

fn process(place: &str, from: u64, to: u64) -> Process {
    Process {
        workload: "db".to_owned(),
        place: place.to_owned(),
        from: at(from),
        to: at(to),
    }
}

fn said(from: u64, to: u64, text: &str) -> Diagnosis {
    let (from, to, text) = (at(from), at(to), text.to_owned());
    Diagnosis { from, to, text }
}

/// A fault of n1 from second 10 to 30. Requests through `broken` fail until `mended`.
fn history(kind: Kind, broken: &str, mended: u64, why: &str) -> History {
    let paths = vec![Path::Service("n1".into()), Path::Ingress("n2".into())];
    let mut requests = Vec::new();
    for path in &paths {
        for at in (0..400).map(|tenth| Moment(tenth * 100_000_000)) {
            let fails = path.node() == broken && (self::at(10)..self::at(mended)).contains(&at);
            let outcome = match fails {
                true => Err("refused".to_owned()),
                false => Ok("web-a".to_owned()),
            };
            let path = path.clone();
            requests.push(Request { path, at, outcome });
        }
    }
    let fault = Fault {
        kind,
        node: "n1".to_owned(),
        peer: (kind == Kind::Cut).then(|| "n2".to_owned()),
        from: at(10),
        to: at(30),
    };
    History {
        paths,
        singletons: vec!["db".to_owned()],
        faults: vec![fault],
        requests,
        diagnoses: vec![said(22, 23, why)],
        processes: vec![process("b", 21, 40), process("a", 0, 20)],
    }
}

fn is_silent(history: &History) -> bool {
    history.check().has("silent-outage")
}

#[test]
fn requests_must_succeed_from_the_fifteenth_second_on() {
    for kind in Kind::ALL {
        assert_eq!(history(kind, "n2", 25, WELL).check(), Verdict::Valid);
        assert!(is_silent(&history(kind, "n2", 26, WELL)), "{kind}");
    }
}

#[test]
fn one_late_failure_among_successes_is_an_outage() {
    let mut history = history(Kind::Rules, "n1", 12, WELL);
    history.requests[280].outcome = Err("refused".to_owned());
    assert!(is_silent(&history));
}

#[test]
fn only_a_machine_that_is_gone_excuses_its_own_clients() {
    for kind in Kind::ALL {
        let is_gone = matches!(kind, Kind::Power | Kind::Isolate);
        assert_eq!(is_silent(&history(kind, "n1", 30, WELL)), !is_gone);
    }
}

#[test]
fn an_answer_names_only_its_own_kind_of_fault() {
    let drifted = |what: &str| format!("Node n1 is not ready.\n  - MachineDrifted: {what}.\n");
    let answers = [
        (DOWN.to_owned(), &[Kind::Power, Kind::Isolate][..]),
        (CUT.to_owned(), &[Kind::Cut]),
        (RULES.to_owned(), &[Kind::Rules]),
        (drifted("Cannot write a sysctl"), &[Kind::Sysctls]),
        (drifted("Cannot make a link"), &[Kind::Links]),
        (drifted("Cannot make routes"), &[Kind::Routes]),
        (SKEW.to_owned(), &[Kind::Clock]),
        (drifted("It has lost its address"), &[Kind::Address]),
    ];
    for (text, named) in answers {
        for kind in Kind::ALL {
            let verdict = history(kind, "n2", 30, &text).check();
            assert_eq!(verdict.is_valid(), named.contains(&kind), "{kind}: {text}");
        }
    }
}

#[test]
fn another_node_an_event_or_an_effect_names_nothing() {
    let event = "Node n1 is not ready.\n  - 2m ago: Repaired: The tables were written again.\n";
    let next = format!("Node n1 is not ready.\n\n{}", RULES.replace("n1", "n3"));
    for (kind, text) in [
        (Kind::Power, DOWN.replace("n1", "n10")),
        (Kind::Power, format!("Effect: {DOWN}")),
        (Kind::Cut, CUT.replace("n1", "n10")),
        (Kind::Cut, CUT.replace("n2", "n3")),
        (Kind::Rules, event.to_owned()),
        (Kind::Rules, next),
    ] {
        assert!(is_silent(&history(kind, "n2", 30, &text)), "{text}");
    }
}

#[test]
fn an_answer_that_is_early_late_or_taken_back_does_not_count() {
    for diagnoses in [
        vec![],
        vec![said(9, 11, DOWN)],
        vec![said(24, 26, DOWN)],
        vec![said(12, 13, DOWN), said(22, 23, WELL)],
    ] {
        let mut history = history(Kind::Power, "n2", 30, DOWN);
        history.diagnoses = diagnoses;
        assert!(is_silent(&history), "{:?}", history.diagnoses);
    }
}

#[test]
fn a_client_that_stops_asking_has_not_succeeded() {
    let mut history = history(Kind::Links, "n1", 12, WELL);
    (history.requests).retain(|it| it.path.node() != "n1" || it.at < at(20));
    assert!(is_silent(&history));
}

#[test]
fn a_run_without_faults_requests_or_processes_is_not_valid() {
    let changed = |change: fn(&mut History)| {
        let mut history = history(Kind::Power, "n2", 12, DOWN);
        change(&mut history);
        history.check()
    };
    assert!(changed(|it| it.faults.clear()).has("no-fault"));
    assert!(changed(|it| it.requests.clear()).has("no-request"));
    assert!(changed(|it| it.paths.clear()).has("no-request"));
    assert!(changed(|it| it.faults[0].to = at(20)).has("no-request"));
    assert!(!changed(|it| it.processes.clear()).is_valid());
}

#[test]
fn two_processes_at_once_are_found_whatever_their_pods_are_called() {
    for second in [
        process("c", 5, 6),
        process("a", 19, 20),
        process("c", 40, 41),
    ] {
        let mut history = history(Kind::Power, "n2", 12, DOWN);
        history.processes.push(second);
        assert!(history.check().has("two-processes"));
    }
}

#[test]
fn replicas_are_full_when_the_last_living_pod_first_answers() {
    let mut history = history(Kind::Power, "n2", 12, DOWN);
    for (tenth, pod) in [(130, "dead"), (190, "spare"), (180, "spare")] {
        history.requests[400 + tenth].outcome = Ok(pod.to_owned());
    }
    let full = |count| history.answered_by(&history.faults[0], count, |pod| pod == "dead");
    assert_eq!((full(2), full(3)), (Some(at(18)), None));
}
