use crate::cluster::{
    Cluster, Rule, deployment, image, is_ready, nothing, pods, ready_with, rolling, set_image, web,
};
use pontoon_fixtures::key_of;
use pontoon_state::{Change, Object, Replica as _, View};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Once the flag is set, at most `most` pods live and at least `least` are ready.
fn bounds(most: usize, least: usize) -> (Rule, Arc<AtomicBool>) {
    let begun = Arc::new(AtomicBool::new(false));
    let seen = begun.clone();
    let rule: Rule = Box::new(move |view| {
        let pods = pods(view);
        let lives = |pod: &&Value| pod["metadata"]["deletionTimestamp"].is_null();
        let live = pods.iter().filter(lives).count();
        let ready = pods.iter().filter(|pod| is_ready(pod)).count();
        let is_broken = seen.load(Ordering::SeqCst) && (live > most || ready < least);
        is_broken.then(|| format!("{live} pods, {ready} ready"))
    });
    (rule, begun)
}

#[tokio::test]
async fn a_rolling_update_keeps_its_bounds_at_every_revision() {
    for (surge, unavailable, most, least) in [
        (json!(1), json!(0), 5, 4),
        (json!(0), json!(1), 4, 3),
        (json!("50%"), json!("50%"), 6, 2),
    ] {
        let (rule, begun) = bounds(most, least);
        let cluster = Cluster::start(rule);
        let key = cluster.create(deployment(4, rolling(surge, unavailable)));
        cluster.rolled_out("v1", 4).await;
        begun.store(true, Ordering::SeqCst);
        cluster.set_image(&key, "v2");
        cluster.rolled_out("v2", 4).await;
        cluster.progress_is("NewReplicaSetAvailable").await;
        cluster.finish().await;
    }
}

/// By how much a transaction shrank ReplicaSets, and how many pods it sent away.
fn shrunk_and_sent_away(changes: &[Change]) -> (i64, i64) {
    let (mut shrunk, mut sent_away) = (0, 0);
    for change in changes {
        let Some(before) = &change.before else {
            continue;
        };
        let size = |object: &Object| object.value().unwrap()["spec"]["replicas"].as_i64();
        match (&*before.key.resource, &change.after) {
            ("replicasets.apps", Some(after)) => {
                shrunk += (size(before).unwrap() - size(after).unwrap()).max(0);
            }
            ("pods", after) if !before.meta.deleting => {
                sent_away += i64::from(after.as_ref().is_none_or(|after| after.meta.deleting));
            }
            _ => {}
        }
    }
    (shrunk, sent_away)
}

#[tokio::test]
async fn a_rollout_sends_away_the_very_pods_that_it_found_it_can_spare() {
    let cluster = Cluster::start(nothing());
    let key = cluster.create(deployment(4, rolling(1, 1)));
    cluster.rolled_out("v1", 4).await;
    cluster.set_image(&key, "never-ready");
    let waits = |view: &View| {
        pods(view)
            .iter()
            .filter(|pod| image(pod) == "never-ready")
            .count()
    };
    cluster
        .until("a stuck rollout", |view| waits(view) == 2)
        .await;
    cluster.settled().await;
    let begin = cluster.view().revision();
    let mut watch = cluster.watch(begin).unwrap();
    cluster.set_image(&key, "v2");
    cluster.rolled_out("v2", 4).await;
    // Two that never were ready and three of the first version: none is chosen later than its set is shrunk.
    let mut left = 5;
    while left > 0 {
        for set in watch.next().await.unwrap().iter() {
            let (shrunk, sent_away) = shrunk_and_sent_away(&set.changes);
            assert_eq!(shrunk, sent_away, "at revision {}", set.revision);
            left -= shrunk;
        }
    }
    cluster.finish().await;
}

#[tokio::test]
async fn rollouts_over_each_other_and_a_rollback_in_their_middle_keep_the_bounds() {
    let (rule, begun) = bounds(7, 5);
    let cluster = Cluster::start(rule);
    let key = cluster.create(deployment(6, rolling(1, 1)));
    cluster.rolled_out("v1", 6).await;
    begun.store(true, Ordering::SeqCst);
    for image in ["v2", "never-ready", "v3", "v2", "v1"] {
        cluster.set_image(&key, image);
        cluster
            .until(image, |view| {
                pods(view).iter().any(|pod| self::image(pod) == image)
            })
            .await;
    }
    cluster.rolled_out("v1", 6).await;
    cluster.finish().await;
}

#[tokio::test]
async fn a_rollback_brings_the_old_replica_set_back_at_a_new_revision() {
    let cluster = Cluster::start(nothing());
    let key = cluster.create(deployment(2, rolling(1, 0)));
    cluster.rolled_out("v1", 2).await;
    cluster.settled().await;
    assert_eq!(
        web(&cluster.view())["metadata"]["generation"],
        1,
        "what the controller writes is no new wish"
    );
    cluster.set_image(&key, "v2");
    cluster.rolled_out("v2", 2).await;
    cluster.settled().await;
    assert_eq!(
        web(&cluster.view())["metadata"]["annotations"]["deployment.kubernetes.io/revision"],
        "2"
    );
    cluster.set_image(&key, "v1");
    cluster.rolled_out("v1", 2).await;
    cluster.settled().await;
    let view = cluster.view();
    assert_eq!(
        web(&view)["metadata"]["annotations"]["deployment.kubernetes.io/revision"],
        "3"
    );
    assert_eq!(view.count("replicasets.apps", Some("default")), 2);
    cluster.finish().await;
}

#[tokio::test]
async fn recreate_never_runs_two_versions_at_once() {
    let rule: Rule = Box::new(|view| {
        let pods = pods(view);
        let (one, other) = (
            pods.iter().any(|pod| image(pod) == "v1"),
            pods.iter().any(|pod| image(pod) == "v2"),
        );
        (one && other).then(|| "both versions".to_owned())
    });
    let cluster = Cluster::start(rule);
    let key = cluster.create(deployment(3, json!({"type": "Recreate"})));
    cluster.rolled_out("v1", 3).await;
    cluster.set_image(&key, "v2");
    cluster.rolled_out("v2", 3).await;
    cluster.finish().await;
}

#[tokio::test]
async fn recreate_never_runs_two_when_it_goes_back_while_a_pod_is_still_leaving() {
    let rule: Rule = Box::new(|view| {
        let count = pods(view).len();
        (count > 1).then(|| format!("{count} pods"))
    });
    let cluster = Cluster::start(rule);
    let mut single = deployment(1, json!({"type": "Recreate"}));
    single["spec"]["template"]["metadata"]["finalizers"] = json!(["example.com/held"]);
    let key = cluster.create(single);
    cluster.rolled_out("v1", 1).await;
    let pod = key_of(&pods(&cluster.view())[0]);
    cluster.set_image(&key, "v2");
    let leaves = |view: &View| view.get(&pod).unwrap().meta.deleting;
    cluster.until("the pod leaves", leaves).await;
    cluster.set_image(&key, "v1");
    let is_seen = |view: &View| {
        let web = web(view);
        web["status"]["observedGeneration"] == web["metadata"]["generation"]
    };
    cluster.until("the change is seen", is_seen).await;
    cluster.settled().await;
    assert_eq!(pods(&cluster.view()).len(), 1);
    let release = |object: &mut Value| object["metadata"]["finalizers"] = json!([]);
    cluster.change(&pod, release);
    cluster.rolled_out("v1", 1).await;
    assert!(cluster.view().get(&pod).is_none());
    cluster.finish().await;
}

#[tokio::test]
async fn a_deployment_scales_pauses_and_resumes() {
    let cluster = Cluster::start(nothing());
    let key = cluster.create(deployment(2, rolling(1, 0)));
    cluster.rolled_out("v1", 2).await;
    cluster.scale(&key, 7);
    cluster.rolled_out("v1", 7).await;
    cluster.scale(&key, 1);
    cluster.rolled_out("v1", 1).await;
    cluster.change(&key, |object| object["spec"]["paused"] = json!(true));
    cluster.set_image(&key, "v2");
    cluster.progress_is("DeploymentPaused").await;
    cluster.settled().await;
    assert_eq!(ready_with(&cluster.view(), "v2"), 0);
    cluster.change(&key, |object| object["spec"]["paused"] = json!(false));
    cluster.rolled_out("v2", 1).await;
    cluster.scale(&key, 0);
    cluster.until("0", |view| pods(view).is_empty()).await;
    cluster.finish().await;
}

#[tokio::test]
async fn scaling_in_the_middle_of_a_stuck_rollout_is_shared_in_proportion() {
    let cluster = Cluster::start(nothing());
    let key = cluster.create(deployment(10, rolling(3, 2)));
    cluster.rolled_out("v1", 10).await;
    cluster.set_image(&key, "never-ready");
    let sizes = |view: &View| -> Vec<u64> {
        let mut sizes: Vec<u64> = view
            .list("replicasets.apps", None)
            .map(|set| set.value().unwrap()["spec"]["replicas"].as_u64().unwrap())
            .collect();
        sizes.sort_unstable();
        sizes
    };
    // The example of Kubernetes' documentation ("Proportional scaling"): 8 + 5, scaled from 10 to 15, is 11 + 7.
    cluster.until("8 + 5", |view| sizes(view) == [5, 8]).await;
    cluster.settled().await;
    cluster.scale(&key, 15);
    cluster.until("11 + 7", |view| sizes(view) == [7, 11]).await;
    cluster.finish().await;
}

#[tokio::test]
async fn a_rollout_that_does_not_move_is_told_after_its_deadline() {
    let cluster = Cluster::start(nothing());
    let key = cluster.create(deployment(1, rolling(1, 0)));
    cluster.rolled_out("v1", 1).await;
    cluster.change(&key, |object| {
        set_image(object, "never-ready");
        object["spec"]["progressDeadlineSeconds"] = json!(1);
    });
    cluster.progress_is("ProgressDeadlineExceeded").await;
    assert_eq!(ready_with(&cluster.view(), "v1"), 1);
    cluster.finish().await;
}
