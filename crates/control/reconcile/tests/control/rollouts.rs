use crate::cluster::{
    Cluster, Rule, condition, deployment, image, is_ready, nothing, pods, ready_with, rolled_out,
    rolling, set_image, web,
};
use pontoon_state::{Change, Object, Replica as _, View};
use serde_json::{Value, json};
use std::sync::Arc;

#[tokio::test]
async fn a_rolling_update_keeps_its_bounds_at_every_revision() {
    for (surge, unavailable, most, least) in [
        (json!(1), json!(0), 5, 4),
        (json!(0), json!(1), 4, 3),
        (json!("50%"), json!("50%"), 6, 2),
    ] {
        let begun = Arc::new(std::sync::atomic::AtomicBool::new(false));
        let seen = begun.clone();
        let rule: Rule = Box::new(move |view| {
            if !seen.load(std::sync::atomic::Ordering::SeqCst) {
                return None;
            }
            let pods = pods(view);
            let live = pods
                .iter()
                .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
                .count();
            let ready = pods.iter().filter(|pod| is_ready(pod)).count();
            (live > most || ready < least).then(|| format!("{live} pods, {ready} ready"))
        });
        let cluster = Cluster::start(rule).await;
        let key = cluster
            .create(deployment(4, rolling(surge, unavailable)))
            .await;
        cluster
            .until("the first version", |view| rolled_out(view, "v1", 4))
            .await;
        begun.store(true, std::sync::atomic::Ordering::SeqCst);
        cluster.change(&key, |object| set_image(object, "v2")).await;
        cluster
            .until("the second version", |view| rolled_out(view, "v2", 4))
            .await;
        cluster
            .until("its condition", |view| {
                condition(&web(view), "Progressing")
                    .is_some_and(|found| found["reason"] == "NewReplicaSetAvailable")
            })
            .await;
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
    let cluster = Cluster::start(nothing()).await;
    let key = cluster
        .create(deployment(4, rolling(json!(1), json!(1))))
        .await;
    cluster.until("v1", |view| rolled_out(view, "v1", 4)).await;
    let stuck = |object: &mut Value| set_image(object, "never-ready");
    cluster.change(&key, stuck).await;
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
    let begin = cluster.replica.view().revision();
    let mut watch = cluster.replica.watch(begin).unwrap();
    cluster.change(&key, |object| set_image(object, "v2")).await;
    cluster.until("v2", |view| rolled_out(view, "v2", 4)).await;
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
    let begun = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let seen = begun.clone();
    let rule: Rule = Box::new(move |view| {
        let pods = pods(view);
        let live = pods
            .iter()
            .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
            .count();
        let ready = pods.iter().filter(|pod| is_ready(pod)).count();
        let is_broken = live > 7 || ready < 5;
        (seen.load(std::sync::atomic::Ordering::SeqCst) && is_broken)
            .then(|| format!("{live} pods, {ready} ready"))
    });
    let cluster = Cluster::start(rule).await;
    let key = cluster
        .create(deployment(6, rolling(json!(1), json!(1))))
        .await;
    cluster.until("v1", |view| rolled_out(view, "v1", 6)).await;
    begun.store(true, std::sync::atomic::Ordering::SeqCst);
    for image in ["v2", "never-ready", "v3", "v2", "v1"] {
        cluster
            .change(&key, |object| set_image(object, image))
            .await;
        cluster
            .until(image, |view| {
                pods(view).iter().any(|pod| self::image(pod) == image)
            })
            .await;
    }
    cluster
        .until("v1 again", |view| rolled_out(view, "v1", 6))
        .await;
    cluster.finish().await;
}

#[tokio::test]
async fn a_rollback_brings_the_old_replica_set_back_at_a_new_revision() {
    let cluster = Cluster::start(nothing()).await;
    let key = cluster
        .create(deployment(2, rolling(json!(1), json!(0))))
        .await;
    cluster.until("v1", |view| rolled_out(view, "v1", 2)).await;
    cluster.settled().await;
    assert_eq!(
        web(&cluster.replica.view())["metadata"]["generation"],
        1,
        "what the controller writes is no new wish"
    );
    cluster.change(&key, |object| set_image(object, "v2")).await;
    cluster.until("v2", |view| rolled_out(view, "v2", 2)).await;
    cluster.settled().await;
    assert_eq!(
        web(&cluster.replica.view())["metadata"]["annotations"]["deployment.kubernetes.io/revision"],
        "2"
    );
    cluster.change(&key, |object| set_image(object, "v1")).await;
    cluster
        .until("v1 again", |view| rolled_out(view, "v1", 2))
        .await;
    cluster.settled().await;
    let view = cluster.replica.view();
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
    let cluster = Cluster::start(rule).await;
    let key = cluster
        .create(deployment(3, json!({"type": "Recreate"})))
        .await;
    cluster.until("v1", |view| rolled_out(view, "v1", 3)).await;
    cluster.change(&key, |object| set_image(object, "v2")).await;
    cluster.until("v2", |view| rolled_out(view, "v2", 3)).await;
    cluster.finish().await;
}

#[tokio::test]
async fn recreate_never_runs_two_when_it_goes_back_while_a_pod_is_still_leaving() {
    let rule: Rule = Box::new(|view| {
        let count = pods(view).len();
        (count > 1).then(|| format!("{count} pods"))
    });
    let cluster = Cluster::start(rule).await;
    let mut single = deployment(1, json!({"type": "Recreate"}));
    single["spec"]["template"]["metadata"]["finalizers"] = json!(["example.com/held"]);
    let key = cluster.create(single).await;
    cluster.until("v1", |view| rolled_out(view, "v1", 1)).await;
    let pod = cluster.replica.view();
    let pod = pod
        .list("pods", Some("default"))
        .next()
        .unwrap()
        .key
        .clone();
    cluster.change(&key, |object| set_image(object, "v2")).await;
    let leaves = |view: &View| view.get(&pod).unwrap().meta.deleting;
    cluster.until("the pod leaves", leaves).await;
    cluster.change(&key, |object| set_image(object, "v1")).await;
    let is_seen = |view: &View| {
        let web = web(view);
        web["status"]["observedGeneration"] == web["metadata"]["generation"]
    };
    cluster.until("the change is seen", is_seen).await;
    cluster.settled().await;
    assert_eq!(pods(&cluster.replica.view()).len(), 1);
    let release = |object: &mut Value| object["metadata"]["finalizers"] = json!([]);
    cluster.change(&pod, release).await;
    cluster
        .until("v1 again", |view| rolled_out(view, "v1", 1))
        .await;
    assert!(cluster.replica.view().get(&pod).is_none());
    cluster.finish().await;
}

#[tokio::test]
async fn a_deployment_scales_pauses_and_resumes() {
    let cluster = Cluster::start(nothing()).await;
    let key = cluster
        .create(deployment(2, rolling(json!(1), json!(0))))
        .await;
    cluster.until("2", |view| rolled_out(view, "v1", 2)).await;
    cluster
        .change(&key, |object| object["spec"]["replicas"] = json!(7))
        .await;
    cluster.until("7", |view| rolled_out(view, "v1", 7)).await;
    cluster
        .change(&key, |object| object["spec"]["replicas"] = json!(1))
        .await;
    cluster.until("1", |view| rolled_out(view, "v1", 1)).await;
    cluster
        .change(&key, |object| object["spec"]["paused"] = json!(true))
        .await;
    cluster.change(&key, |object| set_image(object, "v2")).await;
    cluster
        .until("paused", |view| {
            condition(&web(view), "Progressing")
                .is_some_and(|found| found["reason"] == "DeploymentPaused")
        })
        .await;
    cluster.settled().await;
    assert_eq!(ready_with(&cluster.replica.view(), "v2"), 0);
    cluster
        .change(&key, |object| object["spec"]["paused"] = json!(false))
        .await;
    cluster.until("v2", |view| rolled_out(view, "v2", 1)).await;
    cluster
        .change(&key, |object| object["spec"]["replicas"] = json!(0))
        .await;
    cluster.until("0", |view| pods(view).is_empty()).await;
    cluster.finish().await;
}

#[tokio::test]
async fn scaling_in_the_middle_of_a_stuck_rollout_is_shared_in_proportion() {
    let cluster = Cluster::start(nothing()).await;
    let key = cluster
        .create(deployment(10, rolling(json!(3), json!(2))))
        .await;
    cluster.until("10", |view| rolled_out(view, "v1", 10)).await;
    cluster
        .change(&key, |object| set_image(object, "never-ready"))
        .await;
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
    cluster
        .change(&key, |object| object["spec"]["replicas"] = json!(15))
        .await;
    cluster.until("11 + 7", |view| sizes(view) == [7, 11]).await;
    cluster.finish().await;
}

#[tokio::test]
async fn a_rollout_that_does_not_move_is_told_after_its_deadline() {
    let cluster = Cluster::start(nothing()).await;
    let key = cluster
        .create(deployment(1, rolling(json!(1), json!(0))))
        .await;
    cluster.until("v1", |view| rolled_out(view, "v1", 1)).await;
    cluster
        .change(&key, |object| {
            set_image(object, "never-ready");
            object["spec"]["progressDeadlineSeconds"] = json!(1);
        })
        .await;
    cluster
        .until("the deadline", |view| {
            condition(&web(view), "Progressing")
                .is_some_and(|found| found["reason"] == "ProgressDeadlineExceeded")
        })
        .await;
    assert_eq!(ready_with(&cluster.replica.view(), "v1"), 1);
    cluster.finish().await;
}
