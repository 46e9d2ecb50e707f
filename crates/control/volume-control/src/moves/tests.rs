#![allow(clippy::unwrap_used)]

use super::steps;
use super::steps::Verified;
use super::*;
use crate::operations::begin_returns;
use crate::tests::{bound, get, store_with};
use futures::FutureExt as _;
use pontoon_api::volume::{CLAIMS, VOLUMES, local};
use pontoon_fixtures::{Edit as _, Store as _, object, owner, pvc_volume};
use pontoon_objects::{Origin, Request, User};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Solo, Transaction};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

/// The cordoned node `a`, the nodes `b` and `c`, and what a test adds.
struct Stage(Arc<Solo>);

impl Stage {
    fn new() -> Self {
        Self(store_with("abc", |name| {
            let labels = json!({"pontoon/local-volumes": "true", "name": name});
            json!({"metadata": {"labels": labels}, "spec": {"unschedulable": name == "a"}})
        }))
    }

    fn commits(&self, transaction: Transaction) -> bool {
        let outcome = self.0.propose(transaction).now_or_never();
        outcome.unwrap().unwrap().committed().is_ok()
    }

    fn get(&self, resource: &str, name: &str) -> Value {
        get(&self.0, resource, name)
    }

    /// Sets the field at a JSON pointer of a stored object.
    fn set(&self, resource: &str, name: &str, field: &str, value: impl Into<Value>) {
        self.0.put(self.get(resource, name).set(field, value));
    }

    /// A claim with the volume `NAME-volume` on node `a`.
    fn claim(&self, name: &str) {
        let [claim, volume] = bound(name, &format!("{name}-volume"));
        let claim = claim.set("/spec/accessModes", ["ReadWriteOnce"]);
        self.0.put(claim.set("/status/phase", "Bound"));
        let volume = volume.set("/spec/accessModes", ["ReadWriteOnce"]);
        self.0.put(volume);
    }

    fn pod(&self, name: &str, claims: &[&str], mut spec: Value) {
        spec["volumes"] = claims.iter().map(|it| pvc_volume(it)).collect();
        let pod = object("v1", "Pod", &format!("n/{name}")).set("/metadata/labels/app", "db");
        self.0.put(pod.set("/spec", spec).running_on("a"));
    }

    fn draft<T>(
        &self,
        step: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>,
    ) -> Result<(T, Transaction), String> {
        let request = Request::new(User::default(), Origin::Server, &World::real());
        let view = self.0.view();
        let mut draft = Draft::new(&view, &request);
        let result = draft.step(step).map_err(|error| error.to_string())?;
        Ok((result.unwrap(), draft.finish().unwrap()))
    }

    fn run<T>(&self, step: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>) -> Result<T, String> {
        let (result, transaction) = self.draft(step)?;
        assert!(transaction.writes.is_empty() || self.commits(transaction));
        Ok(result)
    }

    /// Each move as `CLAIMS>NODE`.
    fn begin(&self, pods: &[&str]) -> Result<Vec<String>, String> {
        let order = StartMovesRequest {
            node: "a".into(),
            pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
            unused: true,
            ..StartMovesRequest::default()
        };
        let moves = self.run(|draft| steps::begin(draft, &order, Locked::Refuse))?;
        let shown = moves.iter().map(|it| shown(&self.0.view(), it));
        Ok(shown
            .map(|it| format!("{}>{}", it.claims.join(","), it.to))
            .collect())
    }

    /// Begins an attempt of the move `x`, and gives what its node would verify.
    fn attempt(&self) -> Vec<Verified> {
        let view = self.0.view();
        let group = find(&view, X).unwrap();
        let to = steps::fallback(&view, &group).unwrap_or(group[0].1.destination().into());
        let group = self.run(|draft| steps::attempt(draft, X, &to)).unwrap();
        let verified = |(_, it): Member| Verified {
            name: it.volume,
            directory: "/data".into(),
        };
        group.into_iter().map(verified).collect()
    }

    fn stop(&self) -> Result<(), String> {
        self.run(|draft| steps::stop(draft, X))
    }

    fn hand_over(&self, copies: &[Verified]) -> Result<(), String> {
        self.run(|draft| steps::hand_over(draft, X, copies).map(drop))
    }

    fn cordon(&self, node: &str, is_cordoned: bool) {
        self.set("nodes", node, "/spec/unschedulable", is_cordoned);
    }

    fn is_evicted(&self, pod: &str) -> bool {
        let pod = self.get("pods", pod);
        pod.is_null() || pod["metadata"]["deletionTimestamp"].is_string()
    }

    /// The pod `db` with the claims `x` and `y`, whose move has begun.
    fn moving() -> Self {
        let stage = Self::new();
        stage.claim("x");
        stage.claim("y");
        stage.pod("db", &["x", "y"], on("b"));
        assert_eq!(stage.begin(&["db"]).unwrap(), ["x,y>b"]);
        stage
    }
}

const X: &str = "x-volume";

fn on(node: &str) -> Value {
    json!({"nodeSelector": {"name": node}})
}

/// The spec of a pod that takes most of a node, and needs time to stop.
fn heavy() -> Value {
    let main = json!({"name": "db", "resources": {"requests": {"cpu": "700m"}}});
    json!({"containers": [main], "terminationGracePeriodSeconds": 30})
}

#[test]
fn claims_that_pods_tie_together_go_to_one_node_that_suits_all_those_pods() {
    let stage = Stage::new();
    ["x", "y", "z", "own"].iter().for_each(|it| stage.claim(it));
    stage.pod("one", &["x", "y"], json!({}));
    stage.pod("own", &["own"], on("b"));
    stage.pod("two", &["y", "z"], on("c"));
    let refused = stage.begin(&["one", "own"]).unwrap_err();
    assert!(
        refused.contains("n/x, y, z cannot move: pod two uses it"),
        "{refused}"
    );
    assert!(stage.get(CLAIMS, "own")["status"]["conditions"].is_null());
    let all = ["one", "two", "own"];
    assert_eq!(stage.begin(&all).unwrap(), ["own>b", "x,y,z>c"]);
    assert_eq!(
        stage.begin(&all).unwrap(),
        ["own>b", "x,y,z>c"],
        "a repetition"
    );
}

#[test]
fn a_selected_pod_without_a_node_takes_its_volume_along() {
    let stage = Stage::new();
    for name in ["x", "y"] {
        stage.claim(name);
        stage.pod(name, &[name], on("b"));
        stage.set("pods", name, "/spec/nodeName", Value::Null);
    }
    let order = StartMovesRequest {
        node: "a".into(),
        pods: vec!["x".into()],
        ..StartMovesRequest::default()
    };
    let choose = || {
        let chosen = stage.run(|it| choice::choose(it.view, (&order, Locked::Refuse), &[], 0));
        chosen.map(|all| Vec::from_iter(all.iter().map(|it| it[0].1.group.clone())))
    };
    assert_eq!(choose().unwrap(), [X]);
    stage.pod("sharer", &["x"], json!({}));
    assert!(choose().unwrap_err().contains("pod sharer uses it"));
}

#[test]
fn a_move_that_no_node_suits_is_refused_in_the_words_of_the_scheduler() {
    let stage = Stage::new();
    stage.claim("x");
    let large = json!({"containers": [{"name": "db", "resources": {"requests": {"cpu": "2"}}}]});
    stage.pod("db", &["x"], large);
    let refused = stage.begin(&["db"]).unwrap_err();
    assert!(refused.contains("Insufficient cpu"), "{refused}");
}

#[test]
fn the_check_of_a_drain_counts_the_volumes_of_nodes_that_are_drained_before() {
    let stage = Stage::new();
    let space = |amount| json!({"pontoon/volume-space": amount});
    for (name, node) in [("x", "a"), ("y", "b")] {
        stage.claim(name);
        let labels = json!({local::NODE: node});
        stage.set(
            VOLUMES,
            &format!("{name}-volume"),
            "/metadata/labels",
            labels,
        );
    }
    let check = |node: &str| {
        let order = StartMovesRequest {
            node: node.into(),
            avoid: vec!["a".into(), "b".into()],
            unused: true,
            dry_run: true,
            ..StartMovesRequest::default()
        };
        stage.run(|it| choice::choose(it.view, (&order, Locked::Skip), &[], 0).map(drop))
    };
    stage.set("nodes", "c", "/status/capacity", space("1500Mi"));
    check("a").unwrap();
    assert!(check("b").unwrap_err().contains("enough free storage"));
    stage.set("nodes", "c", "/status/capacity", space("2500Mi"));
    check("b").unwrap();
}

#[test]
fn the_moves_of_one_order_share_the_room_of_their_destination() {
    let stage = Stage::new();
    for name in ["x", "y"] {
        stage.claim(name);
        stage.pod(name, &[name], on("b"));
    }
    let begin = |space: &str| {
        let capacity = json!({"pontoon/volume-space": space});
        stage.set("nodes", "b", "/status/capacity", capacity);
        stage.begin(&["x", "y"])
    };
    let refused = begin("1500Mi").unwrap_err();
    assert!(refused.starts_with("n/y cannot move"), "{refused}");
    assert_eq!(begin("2Gi").unwrap(), ["x>b", "y>b"]);
}

#[test]
fn all_claims_get_their_copies_in_one_transaction_after_the_stop() {
    let stage = Stage::moving();
    let copies = stage.attempt();
    let hand_over = || stage.hand_over(&copies);
    assert!(hand_over().is_err(), "its pod runs");
    assert!(!stage.is_evicted("db"));
    stage.stop().unwrap();
    assert!(stage.is_evicted("db"));
    assert_eq!(
        stage.get(CLAIMS, "y")["status"]["conditions"][0]["reason"],
        "Stopped"
    );
    hand_over().unwrap();
    for (name, copy) in ["x", "y"].into_iter().zip(&copies) {
        let (claim, volume) = (stage.get(CLAIMS, name), stage.get(VOLUMES, &copy.name));
        assert_eq!(claim["spec"]["volumeName"], copy.name);
        assert_eq!(claim["status"], json!({"phase": "Bound"}));
        assert_eq!(volume["spec"]["claimRef"]["uid"], claim["metadata"]["uid"]);
        assert_eq!(volume["metadata"]["labels"]["pontoon/node"], "b");
    }
    assert!(stage.run(|draft| steps::abandon(draft, X, "late")).is_err());
}

#[test]
fn the_copies_of_an_attempt_that_was_cut_at_any_step_are_never_used() {
    for is_stopped in [false, true] {
        let stage = Stage::moving();
        let cut = stage.attempt();
        if is_stopped {
            stage.stop().unwrap();
        }
        let fresh = stage.attempt();
        assert!(stage.get(VOLUMES, &cut[0].name).is_null());
        stage.stop().unwrap();
        assert!(stage.hand_over(&cut).is_err());
        stage.hand_over(&fresh).unwrap();
    }
}

#[test]
fn a_move_leaves_a_cordoned_destination_if_another_node_suits() {
    let stage = Stage::moving();
    let node_of = |copies: &[Verified]| {
        stage.get(VOLUMES, &copies[0].name)["metadata"]["labels"]["pontoon/node"].take()
    };
    stage.cordon("b", true);
    let first = stage.attempt();
    assert_eq!(node_of(&first), "b", "the pod selects it");
    stage.pod(
        "db",
        &["x", "y"],
        json!({"terminationGracePeriodSeconds": 30}),
    );
    assert_eq!(node_of(&stage.attempt()), "c");
    assert!(node_of(&first).is_null());
    stage.stop().unwrap();
    assert!(stage.hand_over(&first).is_err());
    let second = stage.attempt();
    let hand_over = || stage.draft(|draft| steps::hand_over(draft, X, &second).map(drop));
    let (_, late) = hand_over().unwrap();
    stage.cordon("c", true);
    assert!(!stage.commits(late));
    assert!(hand_over().is_ok(), "no other node is open");
    let order = StartMovesRequest {
        node: "c".into(),
        ..StartMovesRequest::default()
    };
    let drain =
        || stage.run(|draft| steps::begin(draft, &order, Locked::Refuse).map(|it| it.len()));
    assert!(
        drain()
            .unwrap_err()
            .contains("moving from node a to node c")
    );
    stage.cordon("b", false);
    assert_eq!(drain().unwrap(), 0);
    assert!(hand_over().unwrap_err().contains("node c was cordoned"));
    assert_eq!(node_of(&stage.attempt()), "b");
}

#[test]
fn stopped_pods_that_no_longer_fit_their_destination_go_elsewhere_or_the_move_says_so() {
    let taint = json!({"taints": [{"key": "m", "effect": "NoSchedule"}]});
    for (field, value, why) in [
        ("/spec", taint, "taint"),
        ("/spec/unschedulable", json!(true), "unschedulable"),
        ("/status/allocatable/cpu", json!("500m"), "Insufficient cpu"),
    ] {
        let stage = Stage::moving();
        stage.pod("db", &["x", "y"], heavy());
        let close = |node| stage.set("nodes", node, field, value.clone());
        let hand_over = |copies: &[Verified]| {
            let drafted = stage.draft(|draft| steps::hand_over(draft, X, copies));
            drafted.map(|(done, _)| {
                (
                    done[0].1.destination().to_owned(),
                    done[0].1.waiting.clone(),
                )
            })
        };
        let first = stage.attempt();
        stage.stop().unwrap();
        close("b");
        assert!(hand_over(&first).is_err(), "{why}");
        let second = stage.attempt();
        assert_eq!(hand_over(&second), Ok(("c".into(), String::new())));
        close("c");
        let (_, problem) = hand_over(&second).unwrap();
        assert!(problem.contains(why), "{problem}");
    }
}

#[test]
fn a_move_counts_the_pods_that_another_brings_at_each_of_its_stages() {
    const Y: &str = "y-volume";
    let stage = Stage::new();
    for name in ["x", "y"] {
        stage.claim(name);
        stage.pod(name, &[name], heavy());
    }
    stage.begin(&["x", "y"]).unwrap();
    stage.cordon("c", true);
    stage.run(|draft| steps::attempt(draft, X, "b")).unwrap();
    let y_waits = || {
        let y = stage.run(|draft| steps::attempt(draft, Y, "c")).unwrap();
        assert_eq!(steps::fallback(&stage.0.view(), &y), None);
        // As after two drains that chose at the same moment.
        stage.run(|draft| steps::attempt(draft, Y, "b")).unwrap();
        let refused = stage.run(|draft| steps::stop(draft, Y)).unwrap_err();
        assert!(refused.contains("Insufficient cpu"), "{refused}");
    };
    y_waits();
    let copies = stage.attempt();
    stage.stop().unwrap();
    y_waits();
    stage.hand_over(&copies).unwrap();
    y_waits();
}

#[test]
fn waiting_moves_do_not_hold_up_those_of_another_node() {
    let from = |node: &str, waiting: &str| Operation {
        former_node: node.into(),
        waiting: waiting.into(),
        ..Operation::default()
    };
    let (same, other, held) = (from("a", ""), from("c", ""), from("a", "a PDB refuses"));
    let mut driven = vec![&same; crate::limits::MOVES_AT_ONCE];
    assert!(!driver::has_slot(&driven, &other));
    driven[0] = &held;
    assert!(driver::has_slot(&driven, &other));
    assert!(!driver::has_slot(&driven, &same));
}

#[test]
fn a_hand_over_that_is_on_its_way_loses_against_an_abandonment() {
    let stage = Stage::moving();
    let copies = stage.attempt();
    stage.stop().unwrap();
    let late = stage.draft(|draft| steps::hand_over(draft, X, &copies));
    stage.run(|draft| steps::abandon(draft, X, "why")).unwrap();
    assert!(!stage.commits(late.unwrap().1));
    let claim = stage.get(CLAIMS, "x");
    assert_eq!(claim["spec"]["volumeName"], X);
    assert_eq!(claim["status"]["conditions"][0]["type"], "MoveError");
    assert_eq!(stage.0.view().count(VOLUMES, None), 2);
    let group = find(&stage.0.view(), X).unwrap();
    stage
        .run(|draft| Step::Forget.draft(draft, &group))
        .unwrap();
    assert_eq!(stage.get(CLAIMS, "x")["status"], json!({"phase": "Bound"}));
}

#[test]
fn nothing_is_handed_over_after_a_change_that_could_have_let_a_pod_in() {
    let changes = [
        ("nodes", "a", "/spec/unschedulable", json!(false)),
        (CLAIMS, "y", "/status/conditions", json!([])),
        (CLAIMS, "y", "/spec/volumeName", json!("other")),
    ];
    for (resource, name, field, value) in changes {
        let stage = Stage::moving();
        let copies = stage.attempt();
        stage.stop().unwrap();
        stage.set(resource, name, field, value);
        let handed = stage.hand_over(&copies);
        assert!(handed.is_err(), "{field}");
    }
}

#[test]
fn pods_stop_together_and_only_within_their_budget_and_with_room_at_the_destination() {
    let stage = Stage::moving();
    stage.pod("sharer", &["y"], json!({}));
    let stop = |least: u8| {
        let spec = json!({"minAvailable": least, "selector": {"matchLabels": {"app": "db"}}});
        let budget = object("policy/v1", "PodDisruptionBudget", "n/db");
        stage.0.put(budget.set("/spec", spec));
        stage.stop()
    };
    assert!(stop(2).unwrap_err().contains("needs 2 healthy pods"));
    assert!(stop(1).unwrap_err().contains("2 pods must stop together"));
    stage.cordon("b", true);
    assert!(stop(0).unwrap_err().contains("unschedulable"));
    assert!(!stage.is_evicted("db") && !stage.is_evicted("sharer"));
    stage.cordon("b", false);
    stop(0).unwrap();
    assert!(stage.is_evicted("db") && stage.is_evicted("sharer"));
}

#[test]
fn a_move_evicts_no_pod_until_its_destination_has_the_images_or_that_is_waived() {
    use pontoon_objects::internal::prefetch::{Prefetch, State};
    for last in [State::Done(vec!["b".into()]), State::Waived] {
        let stage = Stage::moving();
        stage.set("nodes", "b", "/status/declaredFeatures", ["ImagePrefetch"]);
        let (containers, owners) = (
            json!([{"name": "db", "image": "db"}]),
            owner("StatefulSet", "s"),
        );
        stage.set("pods", "db", "/spec/containers", containers);
        stage.set("pods", "db", "/metadata/ownerReferences", owners);
        stage.attempt();
        let stop_at = |state| {
            let (record, _) = Prefetch::find(&stage.0.view(), "db").unwrap();
            stage.0.put_record("db", &Prefetch { state, ..record });
            stage.stop()
        };
        assert!(
            stop_at(State::Pulling)
                .unwrap_err()
                .contains("being pulled")
        );
        let refused = stop_at(State::Failed("no route".into())).unwrap_err();
        assert!(refused.contains("n/db: no route"), "{refused}");
        assert!(!stage.is_evicted("db"));
        stop_at(last).unwrap();
        assert!(stage.is_evicted("db"));
    }
}

#[test]
fn a_move_that_the_released_version_began_goes_on_in_its_form() {
    let stage = Stage::new();
    stage.claim("x");
    stage.pod("db", &["x"], heavy());
    let part =
        json!({"claim": "x", "claimUid": "x", "source": X, "capacityBytes": 1 << 30, "copy": ""});
    let record = json!({"apiVersion": "pontoon/v1", "kind": "VolumeMove", "metadata": {"name": X}, "record": {
        "namespace": "n", "from": "a", "to": "b", "parts": [part], "stage": "Copying",
        "graceSeconds": null, "problem": "", "doneBytes": 0, "totalBytes": 0,
    }});
    stage
        .0
        .put_at(Key::new("volumemoves.pontoon", "", X), record);
    assert!(Operation::holder(&stage.0.view(), "n/x").is_some());
    let copies = stage.attempt();
    stage.stop().unwrap();
    assert_eq!(
        stage.get("volumemoves.pontoon", X)["record"]["stage"],
        "Stopped"
    );
    stage.hand_over(&copies).unwrap();
    assert_eq!(stage.get(CLAIMS, "x")["spec"]["volumeName"], copies[0].name);
    assert_eq!(Operation::all(&stage.0.view()).count(), 0);
}

#[test]
fn a_pvc_has_one_operation_at_a_time() {
    let stage = Stage::new();
    stage.claim("x");
    let order = StartMovesRequest {
        node: "a".into(),
        unused: true,
        ..StartMovesRequest::default()
    };
    let (_, late) = stage.draft(|draft| begin_moves(draft, &order)).unwrap();
    let restore = Operation {
        purpose: Purpose::Replace,
        ..Operation::default()
    };
    stage.0.put_record("n/x", &restore);
    assert!(!stage.commits(late));
    assert!(stage.begin(&[]).unwrap_err().contains("is being restored"));
    let returns = [(operation::claim_key("n/x"), X.to_owned())];
    let refused = stage.run(|draft| begin_returns(draft, &returns));
    assert!(refused.unwrap_err().contains("is being restored"));
}

#[test]
fn a_pvc_returns_to_a_former_volume_only_where_its_pods_can_run() {
    let stage = Stage::moving();
    stage.set(
        VOLUMES,
        X,
        "/metadata/annotations",
        json!({"pontoon/bytes": "1"}),
    );
    let copies = stage.attempt();
    stage.stop().unwrap();
    stage.hand_over(&copies).unwrap();
    stage.pod("db", &["x"], heavy());
    stage.set("pods", "db", "/spec/nodeName", "b");
    let returns = [(operation::claim_key("n/x"), X.to_owned())];
    let begin = || stage.run(|draft| begin_returns(draft, &returns));
    assert!(
        begin()
            .unwrap_err()
            .contains("no controller would make it again")
    );
    stage.set(
        "pods",
        "db",
        "/metadata/ownerReferences",
        owner("StatefulSet", "s"),
    );
    assert!(begin().unwrap_err().contains("could not run on node a"));
    stage.set(
        "pods",
        "db",
        "/metadata/deletionTimestamp",
        "2026-01-01T00:00:00Z",
    );
    let warnings = stage
        .draft(|draft| begin_returns(draft, &returns))
        .unwrap()
        .0;
    assert!(warnings[0].contains("stay Pending"), "{warnings:?}");
    stage.cordon("a", false);
    let former = stage.get(VOLUMES, X);
    let mut shrunk = former.clone();
    shrunk["metadata"]["annotations"]["pontoon/used-bytes"] = "1".into();
    stage.0.put(shrunk);
    let space = json!({"pontoon/volume-space": "1500Mi"});
    stage.set("nodes", "a", "/status/capacity", space);
    let warnings = stage.draft(|draft| begin_returns(draft, &returns));
    let warnings = warnings.unwrap().0;
    assert!(warnings[0].contains("node a lacks"), "{warnings:?}");
    stage.0.put(former);
    let [outdated] = begin().unwrap().try_into().unwrap();
    assert!(outdated.contains("lacks all that was written since"));
    let claim = stage.get(CLAIMS, "x");
    assert_eq!(claim["spec"]["volumeName"], X);
    assert_eq!(claim["status"]["conditions"][0]["reason"], "Stopped");
    assert!(
        stage.get(VOLUMES, X)["status"]["reason"].is_null(),
        "it no longer expires"
    );
    assert!(stage.get(VOLUMES, &copies[0].name).is_object());
}

#[test]
fn the_other_pvcs_of_a_pod_return_with_it_unless_their_volume_is_named() {
    let stage = Stage::moving();
    stage.pod("db", &["x", "y"], json!({}));
    stage
        .0
        .put(object("v1", "Namespace", "n").set("/metadata/uid", "team"));
    for (name, claim, minute) in [
        ("x1", "x", 1),
        ("y1", "y", 1),
        ("y2", "y", 2),
        ("z1", "z", 1),
        ("x3", "x", 3),
    ] {
        stage.0.put(json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": name, "labels": {"pontoon/node": "a"}, "annotations": {"pontoon/namespace-uid": "team"}},
            "spec": {"claimRef": {"namespace": "n", "name": claim}},
            "status": {"phase": "Released", "lastPhaseTransitionTime": format!("2026-01-01T00:0{minute}:00Z")},
        }));
    }
    let completed = |named: &[&str]| {
        let named = Vec::from_iter(named.iter().map(ToString::to_string));
        stage
            .run(|draft| crate::operations::with_companions(draft.view, &named))
            .unwrap()
    };
    assert_eq!(completed(&["x1"]), ["x1", "y1"]);
    assert_eq!(completed(&["x1", "y2"]), ["x1", "y2"]);
    assert_eq!(completed(&["x3"]), ["x3"]);

    stage
        .0
        .put(object("v1", "Namespace", "n").set("/metadata/uid", "another team"));
    let refusal = stage.run(|draft| crate::operations::with_companions(draft.view, &["x1".into()]));
    assert!(refusal.unwrap_err().contains("earlier namespace n"));
}

#[test]
fn the_volume_of_a_workload_without_pods_goes_where_they_could_run() {
    for (node, moves) in [("b", true), ("c", true), ("a", false)] {
        let stage = Stage::new();
        stage.claim("data-db-0");
        stage.0.put(object("apps/v1", "StatefulSet", "n/db").with(json!({"spec": {
            "replicas": 0, "selector": {}, "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "template": {"spec": {"containers": [], "nodeSelector": {"name": node}}},
        }})));
        let expected = moves.then(|| vec![format!("data-db-0>{node}")]);
        assert_eq!(stage.begin(&[]).ok(), expected);
    }
}

#[test]
fn a_node_gets_kept_data_only_for_a_full_disk() {
    let stage = Stage::moving();
    let copies = stage.attempt();
    stage.stop().unwrap();
    stage.hand_over(&copies).unwrap();
    let gives_up = |node, volume: &str, why| {
        let key = crate::operations::volume_key(volume);
        stage
            .run(|draft| crate::orders::give_up(draft, node, &key, why))
            .unwrap()
            .is_some()
    };
    assert!(
        !gives_up("b", &copies[0].name, "the disk is full"),
        "a PVC has it"
    );
    assert!(
        !gives_up("a", X, "a volume must reserve 1Gi"),
        "an agent of 0.3.0"
    );
    assert!(gives_up("a", X, "the disk is full"));
}
