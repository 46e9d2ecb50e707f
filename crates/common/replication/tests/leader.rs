//! Single decisions of the leader, and what the model leaves out: sizes, `force` and JSON.

use pontoon_replication::internal::Activity::{Connected, Expired, Primary, Silent, Stopped};
use pontoon_replication::internal::*;

const FRESH: Epoch = Epoch(20);

/// Each letter is a node.
fn nodes(names: &str) -> Nodes {
    names.chars().map(String::from).collect()
}

fn position(sequence: u64) -> Position {
    Position {
        term: Epoch(2),
        sequence,
    }
}

/// Three current replicas, of which `a` is the primary.
fn record(phase: Phase, activities: &[(&str, Activity)]) -> Record {
    let mut record = Record::new(Config {
        term: Epoch(2),
        phase,
        replicas: nodes("abc"),
        current: nodes("abc"),
        floor: position(3),
        bytes: 100,
        ..Config::first("a", 3, Epoch(5))
    });
    for (node, activity) in activities {
        let report = Report {
            state: ReplicaState {
                config: Some(record.config.clone()),
                position: position(7),
                condition: Condition::Open,
            },
            incarnation: Incarnation(u64::MAX),
            is_continuous: true,
            activity: activity.clone(),
            bytes: 100,
            fault: None,
        };
        assert!(record.take(node, report));
    }
    record
}

fn healthy() -> Record {
    record(
        Phase::Serving,
        &[("a", Primary(None)), ("b", Connected), ("c", Connected)],
    )
}

fn report<'a>(record: &'a mut Record, node: &str) -> &'a mut Report {
    record.reports.get_mut(node).expect("it has reported")
}

fn decide(record: &Record) -> Decision {
    let goal = Goal {
        replicas: nodes("abc"),
        candidates: nodes("abc").into_iter().collect(),
        should_stop: false,
        should_seal: false,
    };
    record.decide(&goal, FRESH)
}

fn changed(record: &Record) -> Config {
    match decide(record) {
        Decision::Change(record) => record.config,
        other => panic!("no change: {other:?}"),
    }
}

#[test]
fn checkpoints_and_strangers_cost_no_write() {
    let mut record = healthy();
    let mut later = record.reports["b"].clone();
    later.state.position = position(8);
    assert!(!record.take("b", later.clone()));
    assert!(!record.take("d", later));
    assert_eq!(record, healthy());
}

#[test]
fn the_device_grows_to_the_smallest_current_image_and_never_shrinks() {
    let mut record = healthy();
    report(&mut record, "a").bytes = 300;
    report(&mut record, "b").bytes = 200;
    assert_eq!(decide(&record), Decision::Keep);
    report(&mut record, "c").bytes = 50;
    assert_eq!(decide(&record), Decision::Keep);
    record.config.current = nodes("ab");
    assert_eq!(changed(&record).bytes, 200);
}

#[test]
fn a_successor_waits_for_the_lease() {
    let mut record = record(Phase::Sealed, &[("b", Silent)]);
    assert_eq!(decide(&record), Decision::Wait(Wait::Lease("a".into())));
    report(&mut record, "b").activity = Expired;
    assert_eq!(changed(&record).primary, "b");
}

#[test]
fn a_restarted_replica_must_be_the_newest_of_a_majority() {
    let mut record = record(Phase::Sealed, &[("b", Expired), ("c", Expired)]);
    report(&mut record, "b").is_continuous = false;
    assert_eq!(changed(&record).primary, "b");
    report(&mut record, "c").state.position = position(8);
    assert_eq!(changed(&record).primary, "c");
    record.reports.remove("c");
    assert_eq!(decide(&record), Decision::Wait(Wait::Reports(nodes("ac"))));
}

#[test]
fn the_floor_or_a_former_replica_reveals_the_older_disk_of_the_only_current_one() {
    let mut record = record(Phase::Sealed, &[("a", Stopped), ("b", Expired)]);
    let wait = Decision::Wait(Wait::OlderDisk(nodes("a")));
    record.config.current = nodes("a");
    report(&mut record, "a").is_continuous = false;
    report(&mut record, "a").state.position = position(5);
    assert_eq!(decide(&record), wait);
    record.reports.remove("b");
    assert_eq!(changed(&record).term, FRESH);
    report(&mut record, "a").state.position = position(2);
    assert_eq!(decide(&record), wait);
}

#[test]
fn a_replica_with_a_fault_is_not_promoted() {
    let mut record = record(Phase::Sealed, &[("b", Expired)]);
    report(&mut record, "b").fault = Some("the disk is full".into());
    assert_eq!(decide(&record), Decision::Wait(Wait::Unfit(nodes("b"))));
}

#[test]
fn an_operator_ends_a_verification_without_ending_the_term() {
    let mut record = healthy();
    let primary = record.reports["a"].clone();
    record.distrust();
    record.take("a", primary.clone());
    assert_eq!(
        decide(&record),
        Decision::Wait(Wait::Verification(nodes("bc")))
    );
    let forced = record.force("a", FRESH).expect("it serves");
    assert!(forced.is_verified);
    assert_eq!(
        forced.config,
        Config {
            epoch: FRESH,
            ..healthy().config
        }
    );

    record.take("b", primary);
    report(&mut record, "b").state.config = Some(Config::first("b", 3, Epoch(9)));
    assert_eq!(record.force("a", FRESH), Err(ForceError::PrimaryAlive));
    assert_eq!(changed(&record).epoch, Epoch(9));
}

#[test]
fn force_makes_an_outdated_replica_the_only_current_one() {
    let mut record = record(Phase::Serving, &[("b", Expired)]);
    record.config.current = nodes("a");
    report(&mut record, "b").state.position = position(1);
    report(&mut record, "b").bytes = 50;
    let config = record.force("b", FRESH).expect("it is usable").config;
    assert_eq!(config.current, nodes("b"));
    assert_eq!((config.floor, config.bytes), (position(1), 50));
    let state = record.reports["b"]
        .state
        .accept(&config)
        .expect("it is newer");
    assert!(state.begin("b", Incarnation(u64::MAX)).is_some());
    assert!(!state.obeys(record.config.term));
}

#[test]
fn force_needs_a_dead_primary_and_takes_any_image() {
    let mut record = healthy();
    report(&mut record, "c").state.condition = Condition::Inconsistent;
    assert_eq!(record.force("a", FRESH), Err(ForceError::PrimaryAlive));
    assert_eq!(record.force("b", FRESH), Err(ForceError::PrimaryAlive));
    assert_eq!(record.force("c", FRESH), Err(ForceError::PrimaryAlive));
    assert_eq!(record.force("d", FRESH), Err(ForceError::Unknown));
    report(&mut record, "c").activity = Expired;
    let config = record.force("c", FRESH).expect("it is the last").config;
    let state = record.reports["c"].state.accept(&config).expect("newer");
    assert!(state.begin("c", Incarnation(u64::MAX)).is_some());
}

#[test]
fn force_waits_for_no_lease_of_a_primary_that_has_stopped() {
    let mut record = record(Phase::Sealed, &[("a", Stopped), ("b", Silent)]);
    assert!(record.force("b", FRESH).is_ok());
    record.is_verified = false;
    assert_eq!(record.force("b", FRESH), Err(ForceError::PrimaryAlive));
}

#[test]
fn a_record_survives_json() {
    let mut record = healthy();
    report(&mut record, "a").activity = Primary(Some(Proposal {
        current: nodes("ab"),
        floor: position(6),
    }));
    let json = serde_json::to_string(&record).expect("it serializes");
    assert_eq!(serde_json::from_str(&json).ok(), Some(record));
}

#[test]
fn a_hello_of_the_last_release_allows_a_resync() {
    let json = r#"{"position":{"term":2,"sequence":9},"baseline":null,"isPristine":false}"#;
    let hello: Hello = serde_json::from_str(json).expect("it is a hello");
    let mut state = healthy().reports["b"].state.clone();
    state.config.as_mut().expect("it has one").current = nodes("a");
    let admitted = state.admit("b", "a", &hello, Some(position(7)));
    assert_eq!(admitted.map(|it| it.1), Ok(Admission::Compare));
}
