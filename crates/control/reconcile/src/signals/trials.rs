//! Canaries, rollbacks and changed configuration, with all controllers and a clock that the test
//! moves. After each step a full pass must find nothing.

use super::*;
use pontoon_api::rollout::{PROMOTE, ROLLED_BACK};
use std::time::Duration;

impl Cluster {
    /// A Deployment with four ready pods of the image `i`, which read the ConfigMap `o1`.
    pub(super) fn serving(annotations: &[(&str, &str)], strategy: Value) -> Self {
        let mut cluster = Self::start();
        let mut web = cluster.made("Deployment", 1, true);
        web["spec"]["replicas"] = 4.into();
        web["spec"]["revisionHistoryLimit"] = 0.into();
        web["spec"]["strategy"] = strategy;
        web["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
            json!([{"configMapRef": {"name": "o1"}}]);
        for (name, value) in annotations {
            web["metadata"]["annotations"][format!("rollout.pontoon/{name}")] = json!(value);
        }
        let settings = cluster.made("ConfigMap", 1, true);
        assert!(cluster.carry_out(vec![Intent::Create(settings), Intent::Create(web)]));
        cluster.work();
        cluster.report("i", true, 0);
        cluster
    }

    pub(super) fn edit(&mut self, resource: &str, part: Part, change: impl Fn(&mut Value)) {
        let all = self.view.list(resource, None);
        self.carry_out(all.map(|base| update(base, part, &change)).collect());
        self.settle();
    }

    pub(super) fn set_image(&mut self, image: &str) {
        self.edit(DEPLOYMENTS, Part::Main, |web| {
            web["spec"]["template"]["spec"]["containers"][0]["image"] = image.into()
        });
    }

    /// What nodes say of the pods of an image, also of those that a rollout makes in answer.
    pub(super) fn report(&mut self, image: &str, ready: bool, restarts: i32) {
        let status = if ready { "True" } else { "False" };
        let conditions = json!([{"type": "Ready", "status": status, "lastTransitionTime": self.world.now().to_string()}]);
        for _ in 0..4 {
            self.edit("pods", Part::Status, |pod| {
                if pod["spec"]["containers"][0]["image"] == image {
                    pod["status"]["conditions"] = conditions.clone();
                    pod["status"]["containerStatuses"] =
                        json!([{"name": "c", "restartCount": restarts}]);
                }
            });
        }
    }

    /// Lets time pass, and wakes the keys that asked for it.
    pub(super) fn pass(&mut self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
        let now = self.world.now();
        self.woken.extend(
            self.timers
                .extract_if(.., |_, due| *due <= now)
                .map(|(work, _)| work),
        );
        self.settle();
    }

    /// The images of all pods, sorted and joined.
    pub(super) fn images(&self) -> String {
        let image = |pod: &Arc<Object>| {
            pod.value().unwrap()["spec"]["containers"][0]["image"]
                .as_str()
                .unwrap()
                .to_owned()
        };
        let mut images: Vec<String> = self.view.list("pods", None).map(image).collect();
        images.sort();
        images.concat()
    }

    pub(super) fn rolled_back(&self) -> String {
        let web = self.pick(DEPLOYMENTS, 0).unwrap().value().unwrap();
        web["metadata"]["annotations"][ROLLED_BACK]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }
}

const CAREFUL: [(&str, &str); 2] = [("canary", "1"), ("auto-rollback", "true")];

/// A serving cluster with the annotations [`CAREFUL`] and this one.
fn careful_with(annotation: (&str, &str)) -> Cluster {
    Cluster::serving(&[CAREFUL[0], CAREFUL[1], annotation], json!({}))
}

#[test]
fn a_healthy_canary_is_promoted_and_becomes_the_revision_to_return_to() {
    let mut cluster = Cluster::serving(&CAREFUL, json!({}));
    cluster.set_image("j");
    cluster.report("j", true, 0);
    cluster.pass(29);
    assert_eq!(cluster.images(), "iiiij");
    cluster.pass(1);
    cluster.report("j", true, 0);
    cluster.pass(30);
    cluster.report("j", true, 5);
    assert_eq!(cluster.images(), "jjjj", "the trial is over");
    cluster.set_image("k");
    cluster.report("k", false, 1);
    assert_eq!(cluster.images(), "jjjj");
    assert!(
        cluster
            .rolled_back()
            .starts_with("revision 3 was rolled back to revision 2")
    );
    cluster.set_image("j");
    assert_eq!([cluster.images(), cluster.rolled_back()], ["jjjj", ""]);
    cluster.set_image("k");
    assert_eq!([cluster.images(), cluster.rolled_back()], ["jjjjk", ""]);
}

#[test]
fn a_rollback_leaves_the_spec_alone_and_holds_when_the_manifest_is_applied_again() {
    let mut cluster = Cluster::serving(&CAREFUL[1..], json!({}));
    cluster.set_image("j");
    let web = |it: &Cluster| it.pick(DEPLOYMENTS, 0).unwrap().value().unwrap();
    let mut manifest = web(&cluster);
    cluster.report("j", true, 0);
    cluster.report("j", false, 1);
    cluster.report("i", true, 0);
    assert_eq!(web(&cluster)["spec"], manifest["spec"]);
    let pods =
        |it: &Cluster| Vec::from_iter(it.view.list("pods", None).map(|it| it.meta.uid.clone()));
    let good = pods(&cluster);
    manifest["spec"]["replicas"] = 5.into();
    // As `kubectl replace` does, which drops the cluster's annotations.
    cluster.edit(DEPLOYMENTS, Part::Main, |web| {
        web["metadata"]["annotations"] = json!({"rollout.pontoon/auto-rollback": "true"});
        web["spec"] = manifest["spec"].clone();
    });
    cluster.report("i", true, 0);
    cluster.pass(3_600);
    assert_eq!(cluster.images(), "iiiii");
    assert!(good.iter().all(|it| pods(&cluster).contains(it)));
    assert!(
        cluster
            .rolled_back()
            .starts_with("revision 2 was rolled back to revision 1")
    );
    let is_failure =
        |it: &Cluster| it.says("deployments.apps/default/o1", "ProgressDeadlineExceeded");
    assert!(is_failure(&cluster) && web(&cluster)["status"]["updatedReplicas"].is_null());
    cluster.set_image("k");
    assert!(
        cluster.images().ends_with('k')
            && cluster.rolled_back().is_empty()
            && !is_failure(&cluster)
    );
}

#[test]
fn after_two_bad_versions_the_previous_revision_is_the_good_one() {
    let mut cluster = Cluster::serving(&CAREFUL, json!({}));
    cluster.edit(DEPLOYMENTS, Part::Main, |web| {
        web["spec"]["revisionHistoryLimit"] = 10.into()
    });
    let kept = |cluster: &Cluster| {
        let sets = cluster.view.list("replicasets.apps", None);
        let mut images = Vec::from_iter(sets.map(|set| {
            set.value().unwrap()["spec"]["template"]["spec"]["containers"][0]["image"].to_string()
        }));
        images.sort();
        images.concat().replace('"', "")
    };
    cluster.set_image("j");
    cluster.report("j", false, 1);
    cluster.set_image("k");
    assert_eq!(kept(&cluster), "ik", "during the second trial");
    cluster.report("k", false, 1);
    assert_eq!(kept(&cluster), "ik");
    assert_eq!(cluster.images(), "iiii");
}

#[test]
fn a_canary_fails_by_its_probe_and_by_deadlines() {
    for (within, was_ready, seconds, why) in [
        ("1h", true, 0, "stopped being ready"),
        ("20s", false, 20, "not ready within 20s"),
        ("1h", false, 600, "no progress"),
    ] {
        let mut cluster = careful_with(("ready-within", within));
        cluster.set_image("j");
        cluster.report("j", was_ready, 0);
        cluster.pass(5);
        assert_eq!(cluster.images(), "iiiij");
        cluster.report("j", false, 0);
        cluster.pass(seconds);
        assert_eq!(cluster.images(), "iiii");
        assert!(cluster.rolled_back().contains(why), "{why}");
    }
}

#[test]
fn a_manual_canary_outlasts_the_deadline_another_template_and_scaling() {
    let mut cluster = careful_with(("promotion", "manual"));
    for image in ["j", "k"] {
        cluster.set_image(image);
        cluster.report(image, true, 0);
        cluster.pass(3_600);
        assert_eq!(cluster.images(), format!("iiii{image}"));
    }
    for replicas in [12, 2] {
        cluster.edit(DEPLOYMENTS, Part::Main, |web| {
            web["spec"]["replicas"] = replicas.into()
        });
        cluster.report("i", true, 0);
        assert_eq!(cluster.images(), "i".repeat(replicas) + "k");
    }
    for (revision, images) in [("2", "iik"), ("3", "kk")] {
        cluster.edit(DEPLOYMENTS, Part::Main, |web| {
            web["metadata"]["annotations"][PROMOTE] = revision.into()
        });
        cluster.report("k", true, 0);
        assert_eq!(cluster.images(), images);
    }
}

#[test]
fn without_a_surge_the_canary_takes_the_place_of_old_pods() {
    let mut cluster = Cluster::serving(
        &[("canary", "50%")],
        json!({"rollingUpdate": {"maxSurge": 0}}),
    );
    cluster.set_image("j");
    assert_eq!(cluster.images(), "iiij");
    cluster.report("j", true, 0);
    assert_eq!(cluster.images(), "iijj");
}

#[test]
fn a_revision_that_fails_after_it_replaced_all_pods_is_rolled_back_once() {
    let mut cluster = Cluster::serving(&CAREFUL[1..], json!({"type": "Recreate"}));
    cluster.set_image("j");
    cluster.report("j", true, 0);
    assert_eq!(cluster.images(), "jjjj");
    cluster.report("j", false, 1);
    cluster.report("i", false, 1);
    assert_eq!(cluster.images(), "iiii");
}

#[test]
fn changed_data_rolls_pods_and_a_rollback_does_not_start_that_again() {
    let mut cluster = careful_with(("on-config-change", "true"));
    cluster.edit("configmaps", Part::Main, |map| {
        map["metadata"]["labels"] = labels(false)
    });
    assert_eq!(cluster.images(), "iiii");
    cluster.edit("configmaps", Part::Main, |map| {
        map["data"]["level"] = "debug".into()
    });
    assert_eq!(cluster.images(), "iiiii");
    cluster.pass(600);
    assert_eq!(cluster.images(), "iiii");
    assert!(cluster.rolled_back().contains("no progress"));
}

#[test]
fn the_deadline_does_not_depend_on_the_words_of_its_condition() {
    let mut cluster = Cluster::serving(&[CAREFUL[1], ("ready-within", "1h")], json!({}));
    cluster.set_image("j");
    cluster.pass(500);
    cluster.edit(DEPLOYMENTS, Part::Status, |web| {
        for condition in web["status"]["conditions"].as_array_mut().unwrap() {
            condition["message"] = "Other words.".into();
        }
    });
    cluster.pass(100);
    assert!(cluster.rolled_back().contains("no progress"));
}

#[test]
fn a_new_or_returning_revision_gets_a_whole_deadline() {
    let mut cluster = Cluster::serving(&[], json!({"type": "Recreate"}));
    let is_late = |it: &Cluster| it.says("deployments.apps/default/o1", "ProgressDeadlineExceeded");
    for image in ["j", "k", "j"] {
        // As `kubectl replace` does, which drops the annotation with the revision.
        cluster.edit(DEPLOYMENTS, Part::Main, |web| {
            web["metadata"]["annotations"] = json!({});
            web["spec"]["revisionHistoryLimit"] = 9.into();
            web["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
        });
        cluster.pass(599);
        assert!(!is_late(&cluster), "{image}");
        cluster.pass(1);
        assert!(is_late(&cluster), "{image}");
    }
}

#[test]
fn a_return_to_what_served_before_has_no_canary_but_the_undone_template_has() {
    let mut cluster = Cluster::serving(&CAREFUL, json!({}));
    cluster.edit(DEPLOYMENTS, Part::Main, |web| {
        web["spec"]["revisionHistoryLimit"] = 9.into()
    });
    cluster.pass(1);
    for (image, at_once) in [("j", "iiiij"), ("i", "iiii"), ("j", "iiiij")] {
        cluster.set_image(image);
        cluster.report(image, true, 0);
        assert_eq!(cluster.images(), at_once);
        cluster.pass(30);
        cluster.report(image, true, 0);
        cluster.pass(30);
        assert_eq!(cluster.images(), image.repeat(4));
    }
}

#[test]
fn no_rollback_leads_to_the_revision_that_a_person_has_left() {
    let mut cluster = Cluster::serving(&CAREFUL, json!({}));
    cluster.edit(DEPLOYMENTS, Part::Main, |web| {
        web["spec"]["revisionHistoryLimit"] = 9.into()
    });
    cluster.pass(1);
    cluster.set_image("j");
    for _ in 0..2 {
        cluster.report("j", true, 0);
        cluster.pass(30);
    }
    cluster.set_image("k");
    cluster.report("k", false, 1);
    assert_eq!(cluster.images(), "jjjj");
    cluster.set_image("i");
    cluster.report("i", true, 1);
    assert_eq!([cluster.images(), cluster.rolled_back()], ["iiii", ""]);
    cluster.set_image("k");
    cluster.report("k", false, 1);
    assert_eq!(cluster.images(), "iiii");
}
