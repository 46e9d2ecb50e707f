//! Rollouts: followed, listed and undone.

use super::{field, waiting_pod};
use crate::harness::{Captured, Harness, assert_contains};
use serde_json::{Value, json};

pub(super) fn deployment(updated: u32) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default", "generation": 1, "uid": "u"},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "two"}]}}},
        "status": {"observedGeneration": 1, "replicas": 2, "updatedReplicas": updated, "availableReplicas": 2}})
}

pub(super) fn replica_set(revision: u32, image: &str) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": format!("web-{revision}"), "namespace": "default", "labels": {"app": "web"},
            "annotations": {"deployment.kubernetes.io/revision": revision.to_string()},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "u", "controller": true}]},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": {"labels": {"app": "web", "pod-template-hash": "h"}}, "spec": {"containers": [{"name": "web", "image": image}]}}}})
}

#[tokio::test]
async fn a_rollout_is_followed_to_its_end() {
    let at = Harness::new().await;
    at.cluster.put(deployment(1));
    let happening = async |output: &Captured| {
        output.until("1 out of 2").await;
        at.cluster.put(deployment(2));
    };
    let following = at.run_beside("rollout status deploy/web", "", happening);
    assert_eq!(
        following.await.succeeded().output,
        "Waiting for deployment \"web\" rollout to finish: 1 out of 2 new replicas have been updated...\n\
         deployment \"web\" successfully rolled out\n"
    );
}

#[tokio::test]
async fn a_rollout_has_a_history_and_can_be_undone() {
    let at = Harness::new().await;
    at.cluster.put(deployment(2));
    at.cluster.put(replica_set(1, "one"));
    at.cluster.put(replica_set(2, "two"));
    assert_eq!(
        at.run("rollout history deploy/web").await.fine(),
        "deployment.apps/web \nREVISION  CHANGE-CAUSE\n1         <none>\n2         <none>\n\n"
    );
    let told = at
        .run("rollout history deploy/web --revision=1")
        .await
        .fine();
    assert_contains(&told, "with revision #1\nPod Template:\n  Labels:");
    assert_contains(&told, "Image:         one");
    at.session(
        r#"$ rollout undo deploy/web
        deployment.apps/web rolled back
        $ get deploy web -o 'jsonpath={.spec.template.spec.containers[0].image}'
        one%
        $ rollout undo deploy/web --to-revision=9
        ! error: unable to find specified revision 9 in history
        $ rollout restart deploy web
        deployment.apps/web restarted
        $ rollout pause deploy/web
        deployment.apps/web paused
        $ rollout pause deploy/web
        ! error: deployments.apps "web" is already paused
        $ rollout resume deploy/web
        deployment.apps/web resumed"#,
    )
    .await;
}

#[tokio::test]
async fn a_wait_for_a_workload_names_the_pull_of_its_pod() {
    let at = Harness::new().await;
    let pull = "Pulling image \"two\": 1.0 of 4.0 MB (25%)";
    let waiting = json!({"reason": "ContainerCreating", "message": pull});
    at.cluster.put(waiting_pod("web-1", waiting));
    let mut manifest = deployment(0);
    manifest["metadata"] = json!({"name": "web"});
    let expected = "web: 1.0 of 4.0 MB (25%), pulling image \"two\" (pod web-1); ";
    // Only the time-out prints it. After a stall, the short one ends before the pod was seen.
    let mut told = String::new();
    for seconds in [2, 20] {
        let line = format!("apply -f - --wait --timeout {seconds}s");
        told = at.run_with(&line, &manifest.to_string()).await.errors;
        if told.contains(expected) {
            break;
        }
    }
    assert_contains(&told, expected);
}

#[tokio::test]
async fn a_rollout_names_the_crash_that_it_waits_for() {
    let at = Harness::new().await;
    let waiting = json!({"reason": "CrashLoopBackOff"});
    at.cluster.put(waiting_pod("web-1", waiting));
    at.cluster.put(deployment(1));
    let errors = Captured::new();
    let following = at.start(
        "rollout status deploy/web",
        "",
        Captured::new(),
        errors.clone(),
    );
    let happening = async {
        errors
            .until("pod web-1 fails: container web stops again and again")
            .await;
        at.cluster.put(deployment(2));
    };
    assert_eq!(tokio::join!(following, happening).0, 0);
}

#[tokio::test]
async fn a_wait_for_a_config_map_is_one_for_the_rollout_that_it_starts() {
    let at = Harness::new().await;
    let mut web = deployment(2);
    web["metadata"]["annotations"] = json!({
        "rollout.pontoon/on-config-change": "true", "rollout.pontoon/config": "configmaps/conf=earlier",
    });
    at.cluster.put(web.clone());
    let conf = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf"}, "data": {"MODE": "good"}});
    let happening = async |output: &Captured| {
        output.until("configmap/conf ready").await;
        let status = at
            .run("rollout status deploy/web --watch=false")
            .await
            .fine();
        assert_eq!(
            status,
            "Waiting for the change of ConfigMap conf to be observed...\n"
        );
        assert!(!output.text().contains("web ready"), "{}", output.text());
        web["metadata"]["annotations"]["rollout.pontoon/config"] =
            "configmaps/conf=673fb9050bd64d64".into();
        at.cluster.put(web);
    };
    let (line, conf) = ("apply -f - --wait", conf.to_string());
    let done = at.run_beside(line, &conf, happening).await.succeeded();
    assert!(done.output.ends_with("deployment.apps/web ready\n"));
}

#[tokio::test]
async fn a_wait_for_an_ingress_ends_when_only_its_note_changes() {
    let at = Harness::new().await;
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"},
        "spec": {"defaultBackend": backend},
    });
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}});
    let both = format!("{service}\n---\n{ingress}");
    let happening = async |output: &Captured| {
        output.until("service/web ready").await;
        let uid = field(&at, "ingress/web", ".metadata.uid").await;
        assert!(
            !output.text().contains("k8s.io/web ready"),
            "{}",
            output.text()
        );
        let note = json!({"addresses": ["192.0.2.1"], "problems": []}).to_string();
        at.cluster.put(json!({
            "apiVersion": "v1", "kind": "Event", "involvedObject": {"namespace": "default"},
            "metadata": {"namespace": "default", "name": format!("{}.routing", uid.trim()), "annotations": {"pontoon/ingress-status": note}},
        }));
    };
    let done = at.run_beside("apply -f - --wait", &both, happening).await;
    done.succeeded();
}

#[tokio::test]
async fn an_undo_promotes_the_revision_that_it_makes() {
    let at = Harness::new().await;
    let mut web = deployment(2);
    web["metadata"]["annotations"] = json!({"rollout.pontoon/canary": "1"});
    at.cluster.put(web);
    at.cluster.put(replica_set(1, "one"));
    at.cluster.put(replica_set(4, "two"));
    at.run("rollout undo deploy/web").await.fine();
    let web = at.run("get deploy/web -o json").await.fine();
    assert!(web.contains(r#""rollout.pontoon/promote": "5""#), "{web}");
}

#[tokio::test]
async fn a_revision_that_was_rolled_back_returns_only_by_number_and_with_its_canary() {
    let at = Harness::new().await;
    let mut web = deployment(2);
    web["metadata"]["annotations"] =
        json!({"rollout.pontoon/canary": "1", "rollout.pontoon/rolled-back": "it crashed"});
    at.cluster.put(web);
    at.cluster.put(replica_set(2, "bad"));
    at.cluster.put(replica_set(3, "two"));
    let history = at.run("rollout history deploy/web").await.fine();
    assert_contains(&history, "rolled back\n3 ");
    let refusal = at.run("rollout undo deploy/web").await.failed();
    assert_contains(&refusal, "--to-revision=2");
    let warning = at
        .run("rollout undo deploy/web --to-revision=2")
        .await
        .errors;
    assert_contains(&warning, "goes on trial");
    let web = at.run("get deploy/web -o json").await.fine();
    assert!(
        web.contains(r#""bad""#) && !web.contains("promote"),
        "{web}"
    );
}
