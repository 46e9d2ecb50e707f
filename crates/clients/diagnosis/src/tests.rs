#![allow(clippy::unwrap_used, deprecated)]

pub(crate) mod answers;

use crate::{Answer, Query, Snapshot, fields, internal, reports, wait::Progress};
use jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::path::PathBuf;

/// A cluster that answers queries from a case of a script. The head of the script has its keys.
struct Cluster {
    case: Value,
    object: Value,
    objects: Vec<Value>,
    asked: Vec<Query>,
}

fn now() -> Timestamp {
    "2026-01-02T03:10:00Z".parse().unwrap()
}

/// Sets what a case leaves out.
fn fill(object: &mut Value, defaults: &Value) {
    match (&mut *object, defaults) {
        (Value::Null, _) => *object = defaults.clone(),
        (Value::Object(own), Value::Object(defaults)) => {
            for (key, value) in defaults {
                fill(own.entry(key).or_insert(Value::Null), value);
            }
        }
        _ => {}
    }
}

impl Cluster {
    fn new(case: Value) -> Self {
        let mut object = case["object"].clone();
        if case["pods"].is_array() || case["replicaSets"].is_array() {
            let selector = match object["kind"] == "Service" {
                true => json!({"app": "web"}),
                false => json!({"matchLabels": {"app": "web"}}),
            };
            fill(&mut object, &json!({"spec": {"selector": selector}}));
        }
        let (name, namespace) = (fields::name(&object), fields::namespace(&object));
        let labels = json!({"app": "web", "kubernetes.io/service-name": name});
        let metadata = json!({"namespace": namespace, "labels": labels});
        let about = json!({"kind": object["kind"], "namespace": namespace, "name": name});
        let mut objects = Vec::new();
        for (key, defaults) in [
            ("owners", json!({"metadata": metadata})),
            ("pods", json!({"kind": "Pod", "metadata": metadata})),
            ("replicaSets", json!({"metadata": metadata})),
            (
                "slices",
                json!({"kind": "EndpointSlice", "metadata": metadata}),
            ),
            (
                "events",
                json!({"kind": "Event", "metadata": metadata, "involvedObject": about}),
            ),
            ("others", json!({})),
        ] {
            for mut one in case[key].as_array().cloned().unwrap_or_default() {
                fill(&mut one, &defaults);
                objects.push(one);
            }
        }
        let mut owned = &mut object;
        for owner in &mut objects[..fields::list(&case, "/owners").len()] {
            let reference =
                json!({"kind": owner["kind"], "name": fields::name(owner), "controller": true});
            fill(
                owned,
                &json!({"metadata": {"ownerReferences": [reference]}}),
            );
            owned = owner;
        }
        let mut node = case["node"].clone();
        let conditions = json!([
            {"type": "Ready", "status": "True"}, {"type": "PodsUnreachable", "status": "False"},
            {"type": "ServicesUnreachable", "status": "False"}, {"type": "DNSUnreachable", "status": "False"},
        ]);
        fill(
            &mut node,
            &json!({"kind": "Node", "metadata": {"name": "one"}, "status": {"conditions": conditions}}),
        );
        objects.push(node);
        Self {
            case,
            object,
            objects,
            asked: Vec::new(),
        }
    }

    fn answer(&self, query: &Query) -> Answer {
        let among = |kind: &str, namespace: &str, name: &str| {
            if fields::list(&self.case, "/forbidden").contains(&json!(kind)) {
                return Answer::Unavailable("forbidden".into());
            }
            let chosen = self.objects.iter().filter(|it| {
                it["kind"] == kind
                    && ["", fields::namespace(it)].contains(&namespace)
                    && ["", fields::name(it)].contains(&name)
            });
            Answer::Objects(chosen.cloned().collect())
        };
        let silent = || Answer::Unavailable("node one is not connected".into());
        match query {
            Query::Object {
                kind,
                namespace,
                name,
                ..
            } => among(kind, namespace, name),
            Query::List {
                kind, namespace, ..
            } => among(kind, namespace, ""),
            Query::Signals { .. } => panic!("the released snapshot asks for signals"),
            Query::Log { pod, .. } => (self.case["logs"][pod].as_str())
                .map_or_else(silent, |text| Answer::Log(text.into())),
            Query::Listeners { pod, .. } => {
                let listener = |socket: &Value| {
                    let socket: std::net::SocketAddr = socket.as_str().unwrap().parse().unwrap();
                    let (protocol, address, port) = ("TCP".into(), socket.ip(), socket.port());
                    crate::Listener {
                        protocol,
                        address,
                        port,
                    }
                };
                (self.case["listeners"][pod].as_array()).map_or_else(silent, |all| {
                    Answer::Listeners(all.iter().map(listener).collect())
                })
            }
        }
    }

    fn resolve<T>(&mut self, judge: impl Fn(&Snapshot) -> Result<T, Vec<Query>>) -> T {
        let mut snapshot = Snapshot::default();
        loop {
            match judge(&snapshot) {
                Ok(result) => return result,
                Err(queries) => {
                    for query in queries {
                        assert!(!self.asked.contains(&query), "{query:?} is asked again");
                        snapshot.insert(query.clone(), self.answer(&query));
                        self.asked.push(query);
                    }
                }
            }
        }
    }

    fn resolve_again<T>(&mut self, judge: impl Fn(&Snapshot) -> Result<T, Vec<Query>>) -> T {
        self.asked.clear();
        self.resolve(judge)
    }

    fn tell(&mut self) -> String {
        let (object, mut applied) = (self.object.clone(), self.case["applied"].clone());
        if object.is_null() {
            let released = self.resolve(|known| known.survey("", now())).to_string();
            let typed = self.resolve_again(|known| known.0.survey("", now()));
            assert_eq!(crate::Survey::from(&typed).to_string(), released);
            return typed.to_string();
        }
        if applied.is_null() {
            let released = self.resolve(|known| known.diagnose(&object, now()));
            let typed = self.resolve_again(|known| known.0.diagnose(&(&object).into(), now()));
            assert_eq!(typed.to_string(), crate::Finding::from(&typed).to_string());
            return released.to_string();
        }
        fill(&mut applied, &object);
        match self.resolve(|known| known.progress(&applied, &object, now())) {
            Progress::Done => match self.resolve_again(|known| known.trial(&object, now())) {
                Some(trial) => format!("on trial for {:?}: {}", trial.wait, trial.summary),
                None => "done".to_owned(),
            },
            Progress::Waiting(what) => format!("waiting: {what}"),
            Progress::Failed(why) => format!("failed: {why}"),
        }
    }
}

/// A case is a title, a YAML document, `----`, and the answer. `UPDATE_TESTDATA=1` writes the answers.
fn run(name: &str) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("testdata")
        .join(name);
    let script = std::fs::read_to_string(&path).unwrap();
    let mut written = String::new();
    for case in script.split("\n\n\n") {
        let (asked, _) = case.split_once("----").unwrap();
        assert!(
            asked.starts_with("# "),
            "a case begins with its title: {asked:?}"
        );
        let document = pontoon_api::decode::yaml(asked.as_bytes()).unwrap();
        let answer = Cluster::new(document.value).tell();
        written.push_str(&format!("{asked}----\n{}\n\n\n", answer.trim_end()));
    }
    let written = format!("{}\n", written.trim_end());
    if std::env::var_os("UPDATE_TESTDATA").is_some() {
        std::fs::write(&path, written).unwrap();
    } else {
        assert_eq!(script, written, "UPDATE_TESTDATA=1 writes what is told");
    }
}

#[test]
fn each_object_is_judged_as_written() {
    run("findings.txt");
}

#[test]
fn each_cluster_is_surveyed_as_written() {
    run("surveys.txt");
}

#[test]
fn each_change_is_awaited_as_written() {
    run("waits.txt");
}

#[test]
fn reports_are_read_by_their_fields() {
    run("reports.txt");
}

#[test]
fn an_event_of_a_client_counts_as_much_as_none() {
    let mut decided_by_events = 0;
    for case in include_str!("../testdata/findings.txt").split("\n\n\n") {
        let case = pontoon_api::decode::yaml(case.split_once("----").unwrap().0.as_bytes());
        let mut cluster = Cluster::new(case.unwrap().value);
        let object = internal::Object::from(&cluster.object);
        let diagnose = |cluster: &mut Cluster| internal::Finding {
            warnings: Vec::new(),
            ..cluster.resolve_again(|known| known.0.diagnose(&object, now()))
        };
        let is_warning = |it: &Value| it["type"] == "Warning";
        let trusted = diagnose(&mut cluster);
        for event in cluster.objects.iter_mut().filter(|it| is_warning(it)) {
            event["metadata"]["annotations"][reports::WRITTEN_BY] = "client".into();
        }
        let forged = diagnose(&mut cluster);
        cluster.objects.retain(|it| !is_warning(it));
        assert_eq!(forged, diagnose(&mut cluster));
        decided_by_events += usize::from(trusted.state != forged.state);
    }
    assert!(decided_by_events >= 5, "{decided_by_events}");
}

#[test]
fn a_start_order_is_a_fault_when_its_controller_says_so() {
    for (blocked, message, is_fault) in [
        (Some("True"), "job/a", true),
        (Some("False"), "job/a has failed", false),
        (None, "job/a has failed", true),
        (None, "job/a has not completed", false),
    ] {
        let gated = json!({"type": "PodScheduled", "status": "False", "reason": "SchedulingGated", "message": message});
        let blocked = blocked.map(|it| json!({"type": reports::START_BLOCKED, "status": it}));
        let conditions = Vec::from_iter(blocked.into_iter().chain([gated]));
        let pod = json!({"spec": {"schedulingGates": [{"name": "pontoon/start-order"}]}, "status": {"conditions": conditions}});
        let obstacle = crate::wait::obstacle(&pod, now()).unwrap();
        assert_eq!(obstacle.is_fault, is_fault, "{pod}");
    }
}

/// Scripts rely on codes and fields, so a change of one must show in the reference.
#[test]
fn the_reference_has_every_code() {
    use internal::*;
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../docs/reference/findings.md"
    );
    let page = std::fs::read_to_string(path).unwrap();
    let mut written = page.split_inclusive("-->\n").next().unwrap().to_owned();
    for (title, codes) in [("States", State::CODES), ("Checks", Check::CODES)] {
        written += &format!("\n## {title}\n\n| code | fields | text |\n|---|---|---|\n");
        for (code, fields, text) in codes {
            let (fields, text) = (fields.join(", "), text.replace("{}", "…"));
            written += &format!("| `{code}` | {fields} | {text} |\n");
        }
    }
    written += "\n## Other codes\n";
    for (title, codes) in [
        ("`evidence` and `warnings`", Evidence::CODES),
        ("`rollout`", Rollout::CODES),
        ("`probe`", Probe::CODES),
        ("`demands`", Demand::CODES),
        ("`paths`", NetworkPath::CODES),
        ("`what`", Scope::CODES),
        ("`why`", Unavailable::CODES),
        ("`connections` and `isolation`", Traffic::CODES),
    ] {
        let codes = codes.iter().map(|(code, fields, _)| match fields {
            [] => format!("`{code}`"),
            _ => format!("`{code}` ({})", fields.join(", ")),
        });
        written += &format!(
            "\n**In {title}:**\n{}.\n",
            Vec::from_iter(codes).join(",\n")
        );
    }
    if std::env::var_os("UPDATE_TESTDATA").is_some() {
        std::fs::write(path, written).unwrap();
    } else {
        assert!(page == written, "UPDATE_TESTDATA=1 writes {path}");
    }
}

#[test]
fn a_survey_asks_no_more_of_many_replicas_than_of_two() {
    let asked = |replicas: usize| {
        let owner = json!({"kind": "ReplicaSet", "name": "web", "controller": true});
        let pod = |index| {
            json!({
                "kind": "Pod", "spec": {"nodeName": "one"},
                "metadata": {"name": format!("web-{index}"), "namespace": "shop", "ownerReferences": [owner]},
                "status": {"containerStatuses": [{"name": "web", "state": {"terminated": {"exitCode": 1}}}]},
            })
        };
        let mut cluster = Cluster::new(json!({"others": Vec::from_iter((0..replicas).map(pod))}));
        let survey = cluster.resolve(|known| known.survey("", now()));
        assert_eq!(survey.causes.len(), 1);
        cluster.asked
    };
    assert_eq!(asked(500), asked(2));
}

#[test]
fn a_trial_is_passed_only_by_the_runs_that_it_began_with() {
    let trial = |restarts: u32, state: Value| {
        let status = json!({"name": "web", "restartCount": restarts, "state": state});
        let pod = json!({"kind": "Pod", "spec": {"containers": [{"name": "web"}]}, "status": {"containerStatuses": [status]}});
        Snapshot::default().trial(&pod, now()).unwrap().unwrap()
    };
    let running = |restarts| {
        trial(
            restarts,
            json!({"running": {"startedAt": now().to_string()}}),
        )
    };
    let stopped = trial(0, json!({"terminated": {"exitCode": 1}}));
    assert!(running(0).has_passed(&running(0)));
    assert!(!running(1).has_passed(&running(0)));
    assert!(!stopped.has_passed(&running(0)) && !stopped.has_passed(&stopped));
}

fn odd() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        "[a-zA-Z]{0,6}".prop_map(Value::from)
    ];
    leaf.prop_recursive(5, 64, 4, |inner| {
        let key = prop_oneof![
            Just("status".to_owned()),
            Just("spec".to_owned()),
            Just("metadata".to_owned()),
            Just("conditions".to_owned()),
            Just("containerStatuses".to_owned()),
            Just("state".to_owned()),
            Just("waiting".to_owned()),
            Just("endpoints".to_owned()),
        ];
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::btree_map(key, inner, 0..4)
                .prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn objects_of_any_shape_are_explained(
        odd in odd(),
        kind in prop::sample::select(vec![
            "Pod", "Deployment", "ReplicaSet", "Service", "Node", "Lease", "Job", "Ingress", "PersistentVolumeClaim",
        ]),
    ) {
        let mut object = odd.clone();
        if !object.is_object() {
            object = json!({});
        }
        object["kind"] = kind.into();
        let case = json!({"object": object, "pods": [odd], "events": [odd], "slices": [odd], "node": odd, "others": [object]});
        let mut cluster = Cluster::new(case);
        prop_assert!(cluster.tell().starts_with(kind));
        cluster.asked.clear();
        cluster.resolve(|known| known.survey("", now()));
    }
}

#[test]
fn a_provisioners_warning_is_shown_to_a_user_who_may_not_read_classes() {
    let asked = json!({"volume.kubernetes.io/storage-provisioner": "csi.test"});
    for (annotations, waits) in [(asked, true), (json!({}), false)] {
        let mut case = json!({
            "object": {
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": "data", "namespace": "shop", "annotations": annotations},
                "spec": {"storageClassName": "fast"}, "status": {"phase": "Pending"},
            },
            "forbidden": ["StorageClass"],
            "events": [{
                "metadata": {"annotations": {(reports::WRITTEN_BY): "client"}},
                "type": "Warning", "reason": "ProvisioningFailed", "message": "the pool is full",
            }],
        });
        let text = Cluster::new(case.clone()).tell();
        assert!(text.contains("the pool is full"), "{text}");
        assert_eq!(text.contains("waits for csi.test"), waits, "{text}");
        case["applied"] = json!({});
        assert_eq!(Cluster::new(case).tell().starts_with("waiting"), waits);
    }
}

#[test]
fn the_ages_of_a_warning_are_seconds() {
    let mut cluster = Cluster::new(json!({
        "object": {"kind": "Pod", "metadata": {"name": "web", "namespace": "shop"}},
        "events": [{
            "type": "Warning", "reason": "Failed", "message": "no", "count": 7,
            "firstTimestamp": "2026-01-02T03:00:00Z", "lastTimestamp": "2026-01-02T03:09:30Z",
        }],
    }));
    let pod = internal::Object::from(&cluster.object);
    let finding = cluster.resolve(|known| known.0.diagnose(&pod, now()));
    let expected = json!([{
        "code": "Event", "age": 30, "count": 7, "first": 600, "reason": "Failed", "message": "no",
        "text": "30s ago (x7 over 10m), Failed: no",
    }]);
    assert_eq!(json!(finding.warnings), expected);
}

#[test]
fn a_pool_in_use_needs_an_active_gateway_with_a_hook() {
    let tell = |label: &str, reason: &str| {
        let node = |name: &str, label: &str, reason: &str| {
            json!({"kind": "Node", "metadata": {"name": name, "labels": {label: "true"}},
                "status": {"conditions": [{"type": "Ready", "status": "True"},
                    {"type": "AddressHookFailed", "status": "False", "reason": reason}]}})
        };
        let others = json!([
            node("a", label, reason),
            node("b", "edge", "NoFailure"),
            {"kind": "ConfigMap", "metadata": {"name": "address-pools", "namespace": "kube-system"},
                "data": {"edge": "192.0.2.9", "edge.nodes": "pontoon/active-gateway=true"}},
            {"kind": "Service", "metadata": {"name": "web", "namespace": "shop"},
                "spec": {"type": "LoadBalancer"},
                "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]},
                    "conditions": [{"type": "pontoon/AddressFromPool", "status": "True"}]}},
        ]);
        Cluster::new(json!({"others": others})).tell()
    };
    assert!(tell("edge", "NoFailure").contains("no node holds its addresses"));
    assert!(tell("pontoon/active-gateway", "NotRun").contains("without --address-hook"));
    assert!(!tell("pontoon/active-gateway", "HookSucceeded").contains("for the pool edge"));
}
