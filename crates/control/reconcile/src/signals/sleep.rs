//! Sleep when idle, with all controllers. The test gives the reports of nodes.

use super::*;
use pontoon_api::sleep::{NODE_WAKES, SLEEP_AFTER, Stage, State};
use pontoon_objects::sleep::Sleeper;

impl Cluster {
    /// Four ready pods behind an Ingress, about which the nodes `o0` and `o1` are being asked.
    fn asking(rollout: &[(&str, &str)]) -> Self {
        let mut cluster = Self::serving(rollout, json!({}));
        let ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web", "namespace": "default"},
            "spec": {"rules": [{"host": "web.test", "http": {"paths": [
                {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "o1", "port": {"number": 80}}}},
            ]}}]},
        });
        let made = [("Node", 0), ("Node", 1), ("Service", 1)]
            .map(|(kind, name)| cluster.made(kind, name, true));
        cluster.commit(made.into_iter().chain([ingress]).map(Intent::Create));
        cluster.edit("nodes", Part::Status, |it| {
            it["status"]["declaredFeatures"] = json!([NODE_WAKES])
        });
        cluster.edit(DEPLOYMENTS, Part::Main, |it| {
            it["metadata"]["annotations"][SLEEP_AFTER] = "1m".into()
        });
        cluster.pass(59);
        assert_eq!(cluster.sleep_state().stage, Stage::Awake);
        cluster.pass(1);
        cluster
    }

    fn asleep(rollout: &[(&str, &str)]) -> Self {
        let mut cluster = Self::asking(rollout);
        cluster.node_reports(|it| it.confirmed("o0", it.since));
        assert_eq!(cluster.images(), "iiii");
        cluster.node_reports(|it| it.confirmed("o1", it.since));
        assert_eq!(cluster.images(), "");
        cluster
    }

    fn sleep_state(&self) -> State {
        let sleeper = Sleeper::of(&self.view, &self.pick(DEPLOYMENTS, 0).unwrap());
        sleeper.unwrap().state.clone().unwrap()
    }

    fn node_reports(&mut self, step: impl Fn(&State) -> Option<State>) {
        let base = self.pick(DEPLOYMENTS, 0).unwrap();
        let condition = json!(step(&self.sleep_state()).unwrap().condition());
        assert!(self.carry_out(vec![Intent::Condition { base, condition }]));
        self.pass(0);
    }
}

#[test]
fn it_sleeps_when_all_nodes_confirm_and_a_request_brings_all_pods_back() {
    let mut cluster = Cluster::asleep(&[]);
    cluster.pass(3600);
    cluster.node_reports(|it| it.used(it.since + 3600, 60));
    assert_eq!(cluster.images(), "iiii");
    assert_eq!(cluster.sleep_state().stage, Stage::Waking);
    cluster.report("i", true, 0);
    assert_eq!(cluster.sleep_state().stage, Stage::Awake);
}

#[test]
fn deployment_tools_see_a_finished_rollout_until_it_wakes() {
    let counts = |cluster: &Cluster| {
        let status = cluster.pick(DEPLOYMENTS, 0).unwrap().value().unwrap()["status"].take();
        ["updatedReplicas", "readyReplicas", "availableReplicas"].map(|it| status[it].as_i64())
    };
    let mut cluster = Cluster::asleep(&[]);
    assert_eq!(counts(&cluster), [Some(4); 3]);
    assert!(cluster.says("deployments.apps/default/o1", "NewReplicaSetAvailable"));
    cluster.node_reports(|it| it.used(it.since + 3600, 60));
    assert_eq!(counts(&cluster), [Some(4), None, None]);
}

#[test]
fn a_revision_that_was_rolled_back_is_not_the_one_that_wakes() {
    let mut cluster = Cluster::asleep(&[("auto-rollback", "true")]);
    cluster.set_image("j");
    cluster.report("j", false, 1);
    cluster.report("i", true, 0);
    cluster.pass(60);
    for node in ["o0", "o1"] {
        cluster.node_reports(|it| it.confirmed(node, it.since));
    }
    assert_eq!(cluster.images(), "");
    cluster.node_reports(|it| it.used(it.since + 3600, 60));
    assert_eq!(cluster.images(), "iiii");
}

#[test]
fn one_busy_node_voids_the_confirmations_of_the_others() {
    let mut cluster = Cluster::asking(&[]);
    cluster.node_reports(|it| it.confirmed("o0", it.since));
    cluster.node_reports(|it| it.used(it.since - 20, 60));
    cluster.pass(40);
    assert_eq!(
        cluster.sleep_state().stage,
        Stage::Asking(vec!["o0".into(), "o1".into()])
    );
}

#[test]
fn a_change_during_sleep_gets_its_canary() {
    let mut cluster = Cluster::asleep(&[("canary", "1"), ("promotion", "manual")]);
    cluster.set_image("j");
    cluster.report("i", true, 0);
    cluster.report("j", true, 0);
    cluster.pass(120);
    assert_eq!(cluster.images(), "iiiij");
    assert_eq!(cluster.sleep_state().stage, Stage::Progressing);
}

#[test]
fn it_wakes_when_no_request_could_wake_it_any_more() {
    let older = json!({"nodeInfo": {"kubeletVersion": "v1.36.0-pontoon.0.1.0"}});
    for (resource, why) in [
        ("ingresses.networking.k8s.io", "No Ingress"),
        ("nodes", "older agent"),
    ] {
        let mut cluster = Cluster::asleep(&[]);
        let base = cluster.pick(resource, 0).unwrap();

        let change = match resource {
            "nodes" => update(&base, Part::Status, |it| it["status"] = older.clone()),
            _ => Intent::Remove(base),
        };
        assert!(cluster.carry_out(vec![change]));
        cluster.pass(5);
        cluster.report("i", true, 0);
        let stage = cluster.sleep_state().stage;
        assert!(
            matches!(&stage, Stage::CannotSleep(it) if it.contains(why)),
            "{stage:?}"
        );
    }
}
