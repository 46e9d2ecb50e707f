#![allow(clippy::unwrap_used)]

use super::*;
use crate::limits::{DENIALS, DENIALS_PER_NAMESPACE};
use pontoon_fixtures::Store as _;
use pontoon_identity::users::{account, user};
use pontoon_state::{Key, Replica as _, Solo};
use pontoon_types::internal::signals::ConnectionFailure;
use serde_json::{Value, json};

const INGRESSES: &str = "ingresses.networking.k8s.io";
const OLD: &str = "2026-01-01T00:00:00Z";
const YOUNG: &str = "2026-01-01T00:59:50Z";
const NOW: &str = "2026-01-01T01:00:00Z";

struct Stage {
    solo: Arc<Solo>,
    store: SignalStore,
}

impl Stage {
    /// The namespaces `a` and `b` have a pod `web` each, on the nodes `n1` and `n2`.
    fn new() -> Self {
        let (solo, store) = (Solo::new(), SignalStore::default());
        let stage = Self { solo, store };
        for (number, namespace) in [(1, "a"), (2, "b")] {
            stage.node(number, "process://1", OLD);
            let pod = json!({
                "spec": {"nodeName": format!("n{number}"), "containers": []},
                "status": {"podIP": format!("10.0.{number}.5")},
            });
            stage.put(["pods", namespace, "web"], OLD, pod);
            for resource in [INGRESSES, "serviceaccounts"] {
                stage.put([resource, namespace, "web"], OLD, json!({}));
            }
        }
        stage
    }

    fn node(&self, number: u8, runtime: &str, since: &str) {
        let node = json!({"spec": {"podCIDR": format!("10.0.{number}.0/24")}, "status": {
            "nodeInfo": {"kubeletVersion": "v1+pontoon", "containerRuntimeVersion": runtime},
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}],
        }});
        let name = format!("n{number}");
        self.put(["nodes", "", name.as_str()], since, node);
    }

    /// The time of creation is also the uid.
    fn put(&self, [resource, namespace, name]: [&str; 3], created: &str, mut object: Value) {
        object["metadata"] = json!({"namespace": namespace, "name": name, "uid": created, "creationTimestamp": created});
        let key = Key::new(resource, namespace, name);
        self.solo.put_at(key, object);
    }

    fn report(&self, node: &str, signals: Value) {
        let json = json!({"signals": signals}).to_string();
        self.store
            .keep_report(node, json.as_bytes(), Duration::ZERO);
    }

    /// Five seconds after the reports. ServiceAccounts have no rights.
    fn read(&self, namespace: &str, may: fn(&Request<'_>) -> bool) -> Signals {
        let (view, me) = (self.solo.view(), user("me".to_owned(), &[]));
        let reader = Reader {
            view: &view,
            time: NOW.parse().unwrap(),
            identity: &me,
            namespace,
            allows: &|who: &Identity, request: &Request<'_>| who.user == "me" && may(request),
        };
        self.store.read(reader, Duration::from_secs(5))
    }
}

fn pod(namespace: &str) -> Value {
    json!({"namespace": namespace, "name": "web", "uid": OLD})
}

fn tally(count: u64) -> Value {
    json!({"recent": count, "total": count, "firstAgo": 40, "lastAgo": 20})
}

fn connection(failure: &str, end: &str, namespace: &str) -> Value {
    json!({"connections": [{
        "source": "10.0.1.5", "destination": "10.0.2.5", "port": 80, "protocol": "TCP",
        "failure": failure, "tally": tally(3), end: pod(namespace),
    }]})
}

#[test]
fn routes_are_summed_and_aged_and_a_namesake_inherits_nothing() {
    let stage = Stage::new();
    for (node, count, millis) in [("n1", 10, 100), ("n2", 30, 500)] {
        let route = json!({
            "kind": "Ingress", "namespace": "a", "name": "web", "service": "a/web",
            "requests": tally(count), "errors": tally(2), "statuses": {"500": 2}, "latencyMillis": millis,
            "endpoints": [{"address": "10.0.1.5", "requests": count, "errors": 2}],
        });
        stage.report(node, json!({"routes": [route]}));
    }
    let route = stage.read("a", |_| true).routes.remove(0);
    assert_eq!((route.requests.recent, route.requests.last_ago), (40, 25));
    assert_eq!((route.latency_millis, route.statuses[&500]), (400, 4));
    assert_eq!((route.endpoints.len(), route.endpoints[0].errors), (1, 4));
    assert!(stage.read("b", |_| true).routes.is_empty());
    assert!(stage.read("", |it| it.group.is_empty()).routes.is_empty());
    let (view, time) = (stage.solo.view(), NOW.parse().unwrap());
    let parts = |namespace, now| stage.store.traffic_to(&view, namespace, time, now).len();
    assert_eq!(
        [
            parts("a", Duration::ZERO),
            parts("b", Duration::ZERO),
            parts("a", USAGE_KEPT)
        ],
        [2, 0, 0]
    );
    stage.put([INGRESSES, "a", "web"], YOUNG, json!({}));
    assert!(stage.read("a", |_| true).routes.is_empty());
}

#[test]
fn a_node_speaks_only_of_its_own_and_names_need_the_right_to_logs() {
    let stage = Stage::new();
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let db = json!({"spec": {"nodeName": "n1", "containers": [], "volumes": volumes}});
    stage.put(["pods", "a", "db"], OLD, db);
    stage.put(["persistentvolumeclaims", "a", "data"], OLD, json!({}));
    let systems = [
        json!({"Claim": {"namespace": "a", "name": "data"}}),
        json!({"Pod": {"pod": pod("a"), "volume": "tmp"}}),
        json!({"Node": {"node": "n1", "path": "/"}}),
    ]
    .map(|it| json!({"mount": it, "usedBytes": 9, "availableBytes": 0, "usedInodes": 0, "availableInodes": 0}));
    let mut signals = connection("Refused", "from", "a");
    signals["lookups"] = json!([{"pod": pod("a"), "name": "db", "tally": tally(1)}]);
    signals["containers"] = json!([{"pod": pod("a"), "oomKillsAgo": [1]}]);
    signals["fileSystems"] = json!(systems);
    let counts = |it: Signals| {
        [
            it.lookups.len(),
            it.containers.len(),
            it.file_systems.len(),
            it.connections.len(),
        ]
    };
    stage.report("n2", signals.clone());
    assert_eq!(counts(stage.read("", |_| true)), [0; 4]);
    stage.report("n1", signals);
    assert_eq!(counts(stage.read("", |_| true)), [1, 1, 3, 1]);
    assert_eq!(counts(stage.read("", |it| it.namespace == "c")), [0; 4]);
    let without_logs = stage.read("a", |it| it.verb == "list");
    assert_eq!(without_logs.gaps, [Gap::Forbidden("pods/log".into())]);
    assert_eq!(counts(without_logs), [0, 1, 3, 1]);
}

#[test]
fn a_policy_drop_explains_silence_to_both_ends_and_names_no_other_tenant() {
    let stage = Stage::new();
    stage.report("n1", connection("Unanswered", "from", "a"));
    stage.report("n2", connection("IngressPolicy", "to", "b"));
    let ends = |signals: Signals| -> Vec<_> {
        let all = signals.connections.into_iter();
        all.map(|it| (it.failure, it.from.is_some(), it.to.is_some()))
            .collect()
    };
    let policy = ConnectionFailure::IngressPolicy;
    assert_eq!(ends(stage.read("a", |_| true)), [(policy, true, true)]);
    assert_eq!(
        ends(stage.read("a", |it| it.namespace == "a")),
        [(policy, true, false)]
    );
    assert_eq!(
        ends(stage.read("", |it| it.namespace == "b")),
        [(policy, false, true)]
    );
    let heir =
        json!({"spec": {"nodeName": "n1", "containers": []}, "status": {"podIP": "10.0.1.5"}});
    stage.put(["pods", "a", "web"], YOUNG, heir);
    assert!(stage.read("", |_| true).connections.is_empty());
    let mut of_gateway = connection("IngressPolicy", "to", "b");
    of_gateway["connections"][0]["source"] = json!("10.0.1.254");
    stage.report("n2", of_gateway);
    assert_eq!(ends(stage.read("b", |_| true)), [(policy, false, true)]);
}

#[test]
fn a_call_to_a_service_also_belongs_to_its_namespace() {
    let stage = Stage::new();
    let service = json!({"spec": {"clusterIP": "10.96.0.9"}});
    stage.put(["services", "b", "db"], OLD, service);
    let mut signals = connection("Refused", "from", "a");
    signals["connections"][0]["destination"] = json!("10.96.0.9");
    stage.report("n1", signals);
    let seen = stage.read("b", |it| it.namespace == "b");
    assert_eq!(seen.connections[0].from, None);
}

#[test]
fn only_a_node_that_should_have_reported_is_a_gap() {
    let stage = Stage::new();
    stage.node(3, "hollow://1", OLD);
    stage.node(4, "process://1", YOUNG);
    stage.report("n1", json!({}));
    stage.report("n2", json!({"routes": 7}));
    assert_eq!(stage.read("", |_| true).gaps, [Gap::Node("n2".into())]);
    assert!(stage.read("a", |_| true).gaps.is_empty());
}

#[test]
fn a_flood_of_denials_displaces_no_other_namespace() {
    let stage = Stage::new();
    let deny = |namespace: &str, count: usize| {
        let uid = OLD.to_owned();
        let caller = Identity {
            uid,
            ..account(namespace, "web")
        };
        for number in 0..count {
            let resource = &format!("kind{number}");
            let request = Request {
                verb: "list",
                resource,
                ..Request::default()
            };
            stage.store.record_denial(&caller, &request, Duration::ZERO);
        }
    };
    deny("a", 1);
    deny("b", 2 * DENIALS_PER_NAMESPACE);
    let flooded = stage.read("b", |_| true);
    assert_eq!(flooded.denials.len(), DENIALS_PER_NAMESPACE);
    assert!(flooded.gaps.contains(&Gap::Truncated("b".into())));
    for number in 0..16 {
        deny(&format!("c{number}"), DENIALS_PER_NAMESPACE);
    }
    let sent = stage.store.own_denials(Duration::ZERO).unwrap();
    let report: Value = serde_json::from_slice(&sent).unwrap();
    assert_eq!(report["denials"].as_array().unwrap().len(), DENIALS);
    stage.store.keep_denials(2, &sent, Duration::ZERO);
    assert_eq!(stage.read("a", |_| true).denials[0].tally.total, 2);
    stage.put(["serviceaccounts", "a", "web"], YOUNG, json!({}));
    assert!(stage.read("a", |_| true).denials.is_empty());
}

#[test]
fn a_deleted_route_is_shown_while_its_service_exists() {
    let stage = Stage::new();
    let route = json!({
        "kind": "Ingress", "namespace": "a", "name": "gone", "service": "a/left",
        "requests": tally(9), "statuses": {"404": 9},
    });
    stage.report("n1", json!({"routes": [route]}));
    assert!(stage.read("a", |_| true).routes.is_empty());
    stage.put(["services", "a", "left"], OLD, json!({}));
    assert_eq!(stage.read("a", |_| true).routes.len(), 1);
}
