#![allow(clippy::unwrap_used)]
use super::*;
use pontoon_api::Revision;
use pontoon_state::Key;
use pontoon_state::object::Meta;
use pontoon_world::manual::{self, ManualClock};
use serde_json::{Value, json};

const START: &str = "2026-01-01T00:00:00Z";

/// A cluster in which no node has a session.
struct Silence;

impl Liveness for Silence {
    fn last_heard(&self, _node: &str) -> Option<Timestamp> {
        None
    }

    fn leading_since(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH
    }
}

struct Fixture {
    heartbeats: Heartbeats,
    clock: Arc<ManualClock>,
}

impl Fixture {
    fn start() -> Self {
        let (world, clock) = manual::world(START.parse().unwrap(), 1);
        Self {
            heartbeats: Heartbeats::new(Arc::new(Silence), world),
            clock,
        }
    }

    /// Lets ten seconds pass, then makes a change; whether the node was heard of by it.
    fn is_heard_by(&mut self, before: Option<Value>, after: Option<Value>) -> bool {
        self.clock.advance(Duration::from_secs(10));
        let change = Change {
            before: before.map(stored),
            after: after.map(stored),
        };
        self.heartbeats.observe(&change);
        self.heartbeats.last_heard("n1") == Some(self.clock_now())
    }

    fn clock_now(&self) -> Timestamp {
        self.heartbeats.world.now()
    }
}

fn stored(object: Value) -> Arc<Object> {
    let resource = if object["kind"] == "Node" {
        NODES
    } else {
        LEASES
    };
    let json = serde_json::to_vec(&object).unwrap();
    let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
    Arc::new(Object {
        key: Key::new(resource, namespace, "n1"),
        revision: Revision(1),
        meta: Meta::default(),
        json: json.into(),
    })
}

fn node(ready: &str, beat: &str) -> Value {
    json!({"kind": "Node", "status": {"conditions": [{"type": "Ready", "status": ready, "lastHeartbeatTime": beat}]}})
}

fn lease(namespace: &str, renewed: &str) -> Value {
    json!({"kind": "Lease", "metadata": {"namespace": namespace}, "spec": {"renewTime": renewed}})
}

#[test]
fn a_renewal_by_the_cluster_is_no_sign_of_life() {
    let mut fixture = Fixture::start();
    let marked = |renewed| {
        let mut lease = lease("kube-node-lease", renewed);
        lease["metadata"]["annotations"][node_leases::RENEWED] = "1".into();
        Some(lease)
    };
    assert!(!fixture.is_heard_by(None, marked("1")));
    assert!(fixture.is_heard_by(marked("1"), marked("2")));
}

#[test]
fn a_node_lives_by_its_lease_and_by_its_ready_condition_whatever_its_clock_says() {
    let mut fixture = Fixture::start();
    let bare = || Some(json!({"kind": "Node"}));
    let ready = |beat| Some(node("True", beat));
    let unknown = |beat| Some(node("Unknown", beat));
    let own = |renewed| Some(lease(node_leases::NAMESPACE, renewed));
    let other = |renewed| Some(lease("default", renewed));
    let cases = [
        ("a new node", None, bare(), true),
        ("another field", bare(), bare(), false),
        ("the first condition", bare(), ready("1"), true),
        ("a heartbeat", ready("1"), ready("2"), true),
        ("a clock set back", ready("2"), ready("1"), true),
        ("the same heartbeat", ready("2"), ready("2"), false),
        ("the node controller", ready("2"), unknown("2"), false),
        ("a person", unknown("2"), ready("2"), true),
        ("a first lease", None, own("1"), true),
        ("a renewal", own("1"), own("2"), true),
        ("no renewal", own("2"), own("2"), false),
        ("another's lease", other("1"), other("2"), false),
        ("a lease that goes", own("2"), None, false),
    ];
    for (what, before, after, expected) in cases {
        assert_eq!(fixture.is_heard_by(before, after), expected, "{what}");
    }
}

#[test]
fn a_node_that_is_gone_is_forgotten_and_a_new_leadership_gives_all_their_grace() {
    let mut fixture = Fixture::start();
    assert_eq!(fixture.heartbeats.leading_since(), START.parse().unwrap());
    assert!(fixture.is_heard_by(None, Some(node("True", "1"))));
    fixture.is_heard_by(Some(node("True", "1")), None);
    assert_eq!(fixture.heartbeats.last_heard("n1"), None);
    assert_eq!(
        fixture.heartbeats.gone_since("n1"),
        Some(fixture.clock_now())
    );
}
