#![allow(clippy::unwrap_used)]

mod stage;

use super::images::PullResults;
use super::workload::Capacity;
use super::{plan, reboot, task};
use pontoon_api::volume::{CLAIMS, VOLUMES, local};
use pontoon_objects::internal::replication::{ReplicatedVolume, SWITCHING};
use pontoon_objects::volumes::left_on;
use pontoon_replication::internal::Activity::{Connected, Expired, Primary, Silent, Stopped};
use pontoon_replication::internal::{
    Epoch, FORCE_PRIMARY, NODE_REPLICATES, Phase, REPLICATE, ReplicaNote, ReplicaState, SWITCH_TO,
    Wait,
};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Replica as _};
use serde_json::json;
use stage::{Stage, running};
use std::collections::BTreeSet;

#[test]
fn a_healthy_volume_and_the_notes_of_strangers_cause_no_write() {
    let stage = Stage::serving("abcd");
    let before = stage.store.view().revision();
    stage.report("x", "bc", Connected);
    stage.report("x", "d", Expired);
    stage.tell("x", "d", ReplicaNote::Failed("no".into()));
    stage.wait(86_400);
    assert_eq!(stage.store.view().revision(), before);
}

#[test]
fn two_nodes_make_a_healthy_volume_and_one_makes_none() {
    let summary = Stage::serving("ab").summary();
    assert_eq!((summary.copies, summary.degraded_since), (2, None));
    let stage = Stage::converting("a");
    assert!(stage.summary().refusal.unwrap().contains("needs two nodes"));
}

#[test]
fn replicas_spread_over_zones_and_take_disk_space() {
    let stage = Stage::new("abcde");
    for node in ["a", "b"] {
        stage.edit("nodes", node, |it| {
            it["metadata"]["labels"]["topology.kubernetes.io/zone"] = json!("one")
        });
    }
    stage.edit("nodes", "c", |it| {
        it["status"]["capacity"]["pontoon/volume-space"] = json!("1Mi")
    });
    stage.replicate("x");
    assert_eq!(stage.replicas("x"), "ade");
    let left = ["a", "b", "d"].map(|it| left_on(&stage.store.view(), it).unwrap() >> 30);
    assert_eq!(left, [2, 3, 2]);
}

#[test]
fn a_failover_moves_the_volume_and_removes_its_pod_before_the_node_is_suspected() {
    let stage = Stage::serving("abc");
    stage.report("x", "b", Expired);
    assert!(stage.summary().primary.is_none() && stage.get("pods", "db").is_object());
    stage.report("x", "b", Expired);
    let volume = stage.get(VOLUMES, "x");
    assert_eq!(volume["metadata"]["labels"]["pontoon/node"], "b");
    let term = &volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"][0];
    assert_eq!(term["matchFields"][0]["values"], json!(["b"]));
    assert_eq!(term["matchExpressions"][0]["key"], NODE_REPLICATES);
    assert!(stage.summary().degraded_since.is_some());
    assert!(stage.get("pods", "db").is_null());
    // A binding that the scheduler had planned earlier.
    stage.pod("x", Some("a"));
    stage.wait(0);
    assert!(stage.get("pods", "db").is_null());
}

#[test]
fn a_primary_without_its_agent_keeps_the_volume_until_a_move_or_an_eviction() {
    let requests: [fn(&Stage); 2] = [
        |it| it.annotate("x", SWITCH_TO, "b"),
        |it| {
            it.set(
                "pods",
                "db",
                "/metadata/deletionTimestamp",
                "2027-01-15T08:00:00Z",
            )
        },
    ];
    for request in requests {
        let stage = Stage::serving("abc");
        stage.set("nodes", "a", "/status/conditions/0/status", "Unknown");
        stage.wait(3600);
        assert_eq!(stage.config("x").phase, Phase::Serving);
        request(&stage);
        stage.wait(0);
        assert_eq!(stage.config("x").phase, Phase::Sealed);
        stage.report("x", "bc", Silent);
        assert_eq!(stage.summary().wait, Some(Wait::Lease("a".into())));
        stage.report("x", "b", Expired);
        assert_eq!(stage.summary().primary.unwrap(), "b");
    }
}

#[test]
fn a_primary_is_not_sealed_off_without_a_successor_or_while_it_shuts_down() {
    for (current, ready) in [("a", "Unknown"), ("abc", "False")] {
        let stage = Stage::serving("abc");
        stage.sync("x", current);
        stage.set("nodes", "a", "/status/conditions/0/status", ready);
        stage.set(
            "pods",
            "db",
            "/metadata/deletionTimestamp",
            "2027-01-15T08:00:00Z",
        );
        stage.wait(60);
        assert_eq!(stage.config("x").phase, Phase::Serving);
    }
}

#[test]
fn the_best_candidate_has_a_few_seconds_to_report() {
    let stage = Stage::serving("abc");
    stage.set("nodes", "b", "/status/allocatable/pods", "0");
    stage.report("x", "bb", Expired);
    assert_eq!(stage.summary().primary, None);
    stage.wait(3);
    assert_eq!(stage.summary().primary.unwrap(), "b");
}

#[test]
fn only_force_takes_a_pod_from_its_local_volume() {
    let stage = Stage::serving("abc");
    stage.local_volume("y");
    stage.pod("xy", Some("a"));
    stage.annotate("x", FORCE_PRIMARY, "c");
    assert!(stage.summary().refusal.is_some());
    stage.report("x", "bbc", Expired);
    stage.wait(60);
    assert!(matches!(stage.summary().wait, Some(Wait::Unfit(_))));
    stage.annotate("x", FORCE_PRIMARY, "c");
    assert_eq!(stage.summary().primary.unwrap(), "c");
}

#[test]
fn a_lost_replica_is_replaced_late_and_retired_after_the_rebuild() {
    let stage = Stage::serving("abcd");
    stage.set("nodes", "c", "/status/conditions", json!([]));
    stage.sync("x", "ab");
    stage.wait(599);
    assert_eq!(stage.replicas("x"), "abc");
    stage.wait(1);
    assert_eq!(stage.replicas("x"), "abd");
    assert!(!stage.is_retired("c"));
    stage.sync("x", "abd");
    assert!(stage.is_retired("c"));
    stage.sync("x", "ab");
    stage.delete("nodes", "", "d");
    assert_eq!(stage.replicas("x"), "ab");
}

#[test]
fn a_switchover_evicts_gracefully_and_the_other_volume_of_the_pod_follows() {
    let stage = Stage::serving("abcd");
    stage.pod("xy", Some("a"));
    stage.replicate("y");
    assert_eq!(stage.replicas("y"), "abc");
    stage.annotate("x", SWITCH_TO, "d");
    assert!(stage.summary().refusal.is_some());
    stage.annotate("x", SWITCH_TO, "c");
    let annotation = |name: &str| stage.get(VOLUMES, "x")["metadata"]["annotations"][name].clone();
    assert_eq!(annotation(SWITCHING), "c");
    assert_eq!(
        stage.get("pods", "db")["metadata"]["deletionGracePeriodSeconds"],
        30
    );
    stage.report("x", "a", Stopped);
    stage.report("x", "bc", Expired);
    assert_eq!(stage.summary().primary.unwrap(), "c");
    assert!(annotation(SWITCH_TO).is_null());
    stage.pod("xy", None);
    stage.report("x", "a", Connected);
    assert!(annotation(SWITCHING).is_null());
    assert_eq!(stage.config("y").phase, Phase::Stopping);
    stage.report("y", "a", Stopped);
    stage.report("y", "bc", Expired);
    assert_eq!(stage.config("y").primary, "c");
}

/// `x` has its replicas on `ab` and `y` on `ac`, before one pod takes both.
fn apart(change: impl FnOnce(&Stage)) -> Stage {
    let stage = Stage::new("abc");
    for name in ["x", "y"] {
        stage.replicate_with(name, "2");
    }
    assert_eq!([stage.replicas("x"), stage.replicas("y")], ["ab", "ac"]);
    change(&stage);
    stage
}

#[test]
fn the_volumes_of_a_pod_share_their_nodes_whatever_their_numbers_of_replicas() {
    let stage = Stage::new("abc");
    stage.pod("xyz", Some("a"));
    for (name, copies) in [("z", "3"), ("x", "2"), ("y", "2")] {
        stage.replicate_with(name, copies);
    }
    assert_eq!(stage.replicas("x"), stage.replicas("y"));

    let stage = apart(|it| it.replicate("z"));
    stage.pod("xyz", Some("a"));
    stage.wait(0);
    assert_eq!([stage.replicas("x"), stage.replicas("y")], ["ac", "ac"]);
}

#[test]
fn volumes_that_cannot_come_together_say_so_and_are_rebuilt_at_once_after_a_failure() {
    let stage = apart(|it| it.set("nodes", "c", "/spec/unschedulable", true));
    stage.pod("xy", Some("a"));
    stage.wait(0);
    let error = stage.summary().replicas["b"].error.clone();
    assert!(error.unwrap().contains("cannot fail over"));

    stage.set("nodes", "a", "/status/conditions/0/status", "Unknown");
    for (name, node) in [("x", "b"), ("y", "c")] {
        stage.report(name, &node.repeat(2), Expired);
        stage.pod("xy", None);
        stage.sync(name, node);
    }
    assert_eq!(stage.replicas("y"), "bc");
}

#[test]
fn force_takes_no_volume_from_a_primary_that_the_servers_hear() {
    let stage = Stage::serving("ab");
    stage.sync("x", "a");
    let mut state = ReplicaState::EMPTY;
    state.config = Some(stage.config("x"));
    let mut note = running(stage.config("x"), Expired);
    if let ReplicaNote::Running(report, _) = &mut note {
        report.state = state;
    }
    stage.tell("x", "b", note);
    stage.annotate("x", FORCE_PRIMARY, "b");
    assert!(
        stage
            .summary()
            .refusal
            .unwrap()
            .contains("a is up and serves")
    );

    stage.set("nodes", "a", "/status/conditions/0/status", "Unknown");
    let mut volume = stage.get(VOLUMES, "x");
    volume["metadata"]["annotations"][FORCE_PRIMARY] = json!("b");
    stage.put(volume);
    let outcome =
        stage.run(|it| plan::plan(it, "x", &mut Capacity::default(), &PullResults::new()));
    let event = outcome.promotion.unwrap().event.unwrap();
    assert!(
        event["message"]
            .as_str()
            .unwrap()
            .contains("may be damaged")
    );
}

#[test]
fn a_cordon_switches_over_once_the_pod_has_left() {
    let stage = Stage::serving("abc");
    stage.set("nodes", "a", "/spec/unschedulable", true);
    assert_eq!(stage.config("x").phase, Phase::Serving);
    stage.delete("pods", "n", "db");
    assert_eq!(stage.config("x").phase, Phase::Stopping);
}

#[test]
fn a_reboot_waits_for_redundancy_and_for_the_switchover() {
    let stage = Stage::serving("abc");
    let waits = |node: &str| {
        !stage
            .run(|it| reboot::prepare(it, node, &BTreeSet::new()))
            .is_empty()
    };
    stage.sync("x", "ab");
    assert!(waits("b") && !waits("c"));
    stage.sync("x", "abc");
    assert!(!waits("b") && waits("a"));
    stage.wait(0);
    stage.report("x", "a", Stopped);
    stage.report("x", "b", Expired);
    assert!(waits("a"));
    stage.sync("x", "abc");
    assert!(!waits("a"));
}

#[test]
fn the_primary_is_deleted_after_the_secondaries() {
    let stage = Stage::serving("abc");
    let key = Key::new(VOLUMES, "", "x");
    let is_ordered = || crate::orders::order(&stage.store.view(), "a", &key).is_some();
    stage.delete(CLAIMS, "n", "x");
    assert!(!stage.is_retired("b"), "undo can bring the PVC back");
    stage.release();
    assert!(stage.is_retired("b") && !stage.is_retired("a"));
    stage.tell("x", "b", ReplicaNote::Deleted);
    assert!(!is_ordered());
    stage.delete("nodes", "", "c");
    assert!(is_ordered());
    stage.delete(VOLUMES, "", "x");
    assert!(stage.get(ReplicatedVolume::RESOURCE, "x").is_null());
}

#[test]
fn a_restored_cluster_promotes_nothing_before_all_replicas_report() {
    let stage = Stage::serving("abc");
    stage.restore();
    stage.report("x", "bbc", Expired);
    stage.wait(60);
    let missing = BTreeSet::from(["a".to_owned()]);
    assert_eq!(stage.summary().wait, Some(Wait::Verification(missing)));
    stage.report("x", "a", Primary(None));
    assert_eq!(stage.summary().wait, None);
}

#[test]
fn a_record_that_is_made_again_takes_the_config_of_the_disks() {
    let stage = Stage::serving("abc");
    let config = stage.config("x");
    stage.delete(ReplicatedVolume::RESOURCE, "", "x");
    stage.tell("x", "a", running(config.clone(), Stopped));
    assert_eq!(stage.config("x"), config);
}

#[test]
fn a_restored_cluster_deletes_nothing_before_all_replicas_report() {
    let stage = Stage::serving("abc");
    stage.restore();
    stage.delete(CLAIMS, "n", "x");
    stage.release();
    stage.report("x", "bc", Connected);
    assert!(!stage.is_retired("b"));
    stage.report("x", "a", Primary(None));
    assert!(stage.is_retired("b"));
}

#[test]
fn force_on_a_serving_primary_ends_verification_and_is_no_promotion() {
    let stage = Stage::serving("abc");
    stage.restore();
    stage.report("x", "a", Primary(None));
    let mut volume = stage.get(VOLUMES, "x");
    volume["metadata"]["annotations"][FORCE_PRIMARY] = json!("a");
    stage.put(volume);
    let outcome =
        stage.run(|it| plan::plan(it, "x", &mut Capacity::default(), &PullResults::new()));
    assert!(outcome.promotion.is_none());
    assert_eq!(stage.summary().primary.unwrap(), "a");
}

#[test]
fn a_restored_volume_serves_on_one_node_and_spreads_when_others_join() {
    let stage = Stage::new("abc");
    let label = |value: &str| {
        for node in ["b", "c"] {
            stage.edit("nodes", node, |it| {
                it["metadata"]["labels"][NODE_REPLICATES] = json!(value);
            });
        }
    };
    label("false");
    stage.local_volume("x");
    stage.edit(VOLUMES, "x", |it| {
        it["spec"]["csi"]["volumeAttributes"] = json!({"replicas": "3"});
    });
    stage.report("x", "a", Stopped);
    assert!(stage.summary().primary.is_some() && stage.summary().degraded_since.is_some());
    label("true");
    stage.report("x", "a", Primary(None));
    assert_eq!(stage.replicas("x"), "abc");
}

#[test]
fn a_directory_is_replicated_once_its_node_reports_an_image() {
    let stage = Stage::new("ab");
    stage.local_volume("x");
    stage.edit(VOLUMES, "x", |it| {
        it["spec"]["csi"]["volumeAttributes"] = json!({"enforceSize": "false"});
    });
    stage.annotate("x", local::DIRECTORY, "/volumes/x/data");
    stage.annotate("x", REPLICATE, "2");
    assert!(stage.summary().replicas.is_empty());
    stage.annotate("x", local::DIRECTORY, "/volumes/x/mount/data");
    assert_eq!(stage.replicas("x"), "a");
}

#[test]
fn a_source_that_is_in_use_is_no_primary() {
    let stage = Stage::converting("ab");
    stage.tell("x", "a", ReplicaNote::InUse);
    assert!(stage.summary().primary.is_none() && stage.summary().replicas["a"].error.is_some());
}

#[test]
fn a_new_primary_is_asked_for_its_directory_when_the_volume_has_healed() {
    let stage = Stage::serving("abc");
    let key = Key::new(VOLUMES, "", "x");
    let is_asked = || crate::orders::order(&stage.store.view(), "b", &key).is_some();
    stage.annotate("x", local::DIRECTORY, "/a/volumes/x/mount/data");
    stage.report("x", "bb", Expired);
    assert!(!is_asked());
    stage.sync("x", "abc");
    assert!(is_asked());
    stage.annotate("x", local::DIRECTORY, "/b/volumes/x/mount/data");
    assert!(!is_asked());
}

#[test]
fn a_local_volume_needs_no_plan() {
    let stage = Stage::serving("ab");
    stage.local_volume("y");
    let view = stage.store.view();
    let needs = ["x", "y"].map(|it| task::needs_plan(&view, view.find(VOLUMES, "", it).unwrap()));
    assert_eq!(needs, [true, false]);
}

#[test]
fn a_third_replica_waits_for_a_switchover_and_the_summary_says_so() {
    let stage = Stage::converting("abc");
    stage.report("x", "a", Stopped);
    stage.report("x", "a", Primary(None));
    stage.sync("x", "ab");
    assert_eq!(stage.summary().refusal, None);
    stage.annotate("x", REPLICATE, "3");
    assert!(stage.summary().refusal.unwrap().contains("volume move"));
    stage.annotate("x", SWITCH_TO, "b");
    stage.report("x", "a", Stopped);
    stage.report("x", "b", Expired);
    assert_eq!((stage.summary().copies, stage.summary().refusal), (3, None));
}

#[test]
fn a_primary_without_its_image_is_no_source_until_it_says_otherwise() {
    let stage = Stage::serving("ab");
    stage.sync("x", "a");
    stage.restore();
    for (note, is_source) in [
        (ReplicaNote::Missing(Epoch(1)), true),
        (ReplicaNote::Missing(stage.config("x").epoch), false),
        (ReplicaNote::Failed("no".into()), true),
    ] {
        stage.tell("x", "a", note);
        let view = stage.store.view();
        let record = ReplicatedVolume::get(&view, "x").unwrap();
        assert_eq!(record.possible_sources(&view).contains("a"), is_source);
    }
}

#[test]
fn replicating_a_forgotten_volume_again_does_not_promote_its_stale_source() {
    let stage = Stage::serving("abc");
    let old = stage.config("x");
    stage.report("x", "bb", Expired);
    stage.sync("x", "bc");
    let newest = stage.config("x");
    stage.local_volume("x");
    stage.delete(ReplicatedVolume::RESOURCE, "", "x");
    stage.annotate("x", REPLICATE, "3");
    stage.tell("x", "a", running(old, Stopped));
    stage.report("x", "a", Stopped);
    stage.wait(60);
    assert_eq!(stage.summary().primary, None);
    stage.tell("x", "c", running(newest, Connected));
    stage.report("x", "ac", Connected);
    stage.report("x", "b", Primary(None));
    assert_eq!(stage.summary().primary.unwrap(), "b");
}

#[test]
fn pods_that_need_each_other_switch_over_to_a_node_that_takes_both() {
    let stage = Stage::serving("abc");
    for (node, pods) in [("a", "2"), ("b", "1"), ("c", "2")] {
        stage.edit("nodes", node, |it| {
            it["metadata"]["labels"]["host"] = json!(node);
            it["status"]["allocatable"]["pods"] = json!(pods);
        });
    }
    let term = json!({"topologyKey": "host", "labelSelector": {"matchLabels": {"app": "shop"}}});
    for name in ["db", "web"] {
        stage.edit("pods", "db", |it| {
            it["metadata"]["name"] = json!(name);
            it["metadata"]["labels"]["app"] = json!("shop");
            it["spec"]["affinity"]["podAffinity"] =
                json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        });
    }
    stage.annotate("x", SWITCH_TO, "b");
    assert!(stage.summary().refusal.unwrap().contains("be scheduled"));
    // A pod that has no place today is no obstacle.
    stage.edit("pods", "db", |it| {
        it["metadata"]["name"] = json!("another");
        it["spec"].as_object_mut().unwrap().remove("nodeName");
    });
    stage.annotate("x", SWITCH_TO, "c");
    assert_eq!(stage.config("x").phase, Phase::Stopping);
}

#[test]
fn a_finalizer_keeps_a_former_pod_as_failed() {
    let stage = Stage::serving("abc");
    stage.set("pods", "db", "/metadata/finalizers", ["example.com/hold"]);
    stage.report("x", "bb", Expired);
    stage.wait(60);
    assert_eq!(stage.get("pods", "db")["status"]["phase"], "Failed");
}

#[test]
fn a_drain_waits_for_the_end_of_a_pod_and_not_for_its_finalizer() {
    let stage = Stage::serving("abc");
    stage.set("nodes", "a", "/spec/unschedulable", true);
    for (phase, expected) in [("Running", Phase::Serving), ("Succeeded", Phase::Stopping)] {
        stage.edit("pods", "db", |it| {
            it["metadata"]["finalizers"] = json!(["example.com/hold"]);
            it["metadata"]["deletionTimestamp"] = json!("2027-01-01T00:00:00Z");
            it["status"]["phase"] = json!(phase);
        });
        assert_eq!(stage.config("x").phase, expected);
    }
}

#[test]
fn only_a_conversion_without_an_image_can_be_withdrawn() {
    let withdraws = |stage: &Stage, note| {
        stage.tell("x", "a", note);
        stage.edit(VOLUMES, "x", |it| {
            super::publish::annotate(it, REPLICATE, None);
        });
        ReplicatedVolume::get(&stage.store.view(), "x").is_none()
    };
    assert!(!withdraws(&Stage::serving("ab"), ReplicaNote::NoImage));
    let stage = Stage::converting("ab");
    assert!(!withdraws(&stage, ReplicaNote::Failed("no answer".into())));
    assert!(withdraws(&stage, ReplicaNote::NoImage));
    for resource in [VOLUMES, CLAIMS] {
        let object = stage.get(resource, "x").to_string();
        assert!(!object.contains("replica"), "{object}");
    }
}
