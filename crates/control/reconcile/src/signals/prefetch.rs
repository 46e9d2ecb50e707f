//! `Recreate` and its images, with all controllers. The test answers for the leader's task.

use super::*;
use pontoon_api::internal::rollout::PREFETCH;
use pontoon_controllers::scheduling::Scheduling;
use pontoon_objects::internal::prefetch::{Prefetch, State};
use pontoon_state::records::Record as _;

impl Cluster {
    /// Four ready pods on three nodes with these features, and a change to the image `j`.
    fn recreating(features: &[&str]) -> Self {
        let mut cluster = Self::serving(&[], json!({"type": "Recreate"}));
        let nodes = (0..3).map(|name| Intent::Create(cluster.made("Node", name, true)));
        let nodes = nodes.collect();
        assert!(cluster.carry_out(nodes));
        cluster.edit("nodes", Part::Status, |it| {
            it["status"] = json!({
                "declaredFeatures": features, "allocatable": {"pods": "9", "cpu": "1", "memory": "2Gi"},
                "conditions": [{"type": "Ready", "status": "True"}],
            });
        });
        for placement in Scheduling::new(&cluster.view, 0).round() {
            let base = cluster.view.get(&placement.key).unwrap().clone();
            let node = placement.node.unwrap().as_str().to_owned();
            assert!(cluster.carry_out(vec![Intent::Bind { base, node }]));
        }
        cluster.set_image("j");
        cluster
    }

    fn answer_prefetch(&mut self, state: State) {
        let (name, record) = Prefetch::all(&self.view).next().unwrap();
        let form = Prefetch { state, ..record }.encoded(&name);
        assert!(self.apply(Transaction::default().put(Prefetch::key(&name), form)));
        self.pass(0);
    }

    fn stopping_pods(&self) -> usize {
        self.view
            .list("pods", None)
            .filter(|it| it.meta.deleting)
            .count()
    }

    fn deployment_says(&self, text: &str) -> bool {
        let web = self.pick(DEPLOYMENTS, 0).unwrap().value().unwrap();
        web["status"].to_string().contains(text)
    }
}

#[test]
fn old_pods_stay_until_the_images_are_pulled_and_new_ones_follow_the_images() {
    let mut cluster = Cluster::recreating(&["ImagePrefetch"]);
    cluster.answer_prefetch(State::Failed("no such tag".into()));
    cluster.report("i", false, 1);
    assert_eq!(cluster.stopping_pods(), 0);
    assert!(cluster.deployment_says("no such tag"));

    cluster.answer_prefetch(State::Done(vec!["o2".into(); 3]));
    assert_eq!(cluster.stopping_pods(), 4);
    assert!(!cluster.deployment_says("AwaitingImages"));
    let view = cluster.view.clone();
    cluster.commit(view.list("pods", None).cloned().map(Intent::Remove));
    cluster.pass(0);
    assert_eq!(cluster.images(), "jjjj");
    let placements = Scheduling::new(&cluster.view, 0).round().into_iter();
    let nodes = placements.map(|it| it.node.unwrap());
    assert_eq!(nodes.filter(|it| it.as_str() == "o2").count(), 3);
}

#[test]
fn the_undo_of_a_waiting_rollout_stops_no_pod() {
    let mut cluster = Cluster::recreating(&["ImagePrefetch"]);
    assert!(cluster.deployment_says("AwaitingImages"));
    cluster.set_image("i");
    assert_eq!(cluster.stopping_pods(), 0);
    assert!(!cluster.deployment_says("AwaitingImages"));
}

#[test]
fn nothing_waits_on_older_nodes_or_against_the_annotation() {
    assert_eq!(Cluster::recreating(&[]).stopping_pods(), 4);
    let mut cluster = Cluster::recreating(&["ImagePrefetch"]);
    cluster.edit(DEPLOYMENTS, Part::Main, |it| {
        it["metadata"]["annotations"][PREFETCH] = "false".into()
    });
    assert_eq!(cluster.stopping_pods(), 4);
}
