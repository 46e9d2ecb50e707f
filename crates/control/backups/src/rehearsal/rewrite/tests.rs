#![allow(clippy::unwrap_used)]

use super::*;
use pontoon_api::kinds;
use pontoon_objects::Target;
use serde_json::json;

fn item(version: &str, kind: &str, spec: Value) -> Item {
    let metadata = json!({
        "name": "a", "labels": {"team": "x"}, "finalizers": ["example.test/keep"], "ownerReferences": [{"uid": "1"}],
        "annotations": {"example.test/publish": "true", START_AFTER: "job/migrate,service/a"},
    });
    let mut item = Item::default();
    item.target = Some(Target::new(
        kinds::by_kind(version, kind).unwrap(),
        "scratch",
        "a",
    ));
    item.body = json!({"kind": kind, "metadata": metadata, "spec": spec});
    item
}

fn deployment(pod: Value) -> Item {
    item("apps/v1", "Deployment", json!({"template": {"spec": pod}}))
}

fn rewritten(all: Vec<Item>, options: &Options) -> Result<(Vec<Value>, Scope), String> {
    let mut plan = Plan::default();
    plan.items.extend(all);
    let scope = rewrite(&mut plan, "shop", "uid", options)?;
    Ok((plan.items.into_iter().map(|it| it.body).collect(), scope))
}

#[test]
fn nothing_that_leads_outside_comes_along() {
    let pod = json!({
        "hostNetwork": true, "nodeName": "n1", "priorityClassName": "high", "dnsPolicy": "Default",
        "volumes": [{"name": "h", "hostPath": {"path": "/srv"}}, {"name": "n", "nfs": {}}],
        "containers": [{
            "name": "c", "ports": [{"containerPort": 80, "hostPort": 80}],
            "volumeMounts": [{"name": "h", "mountPropagation": "Bidirectional"}],
            "readinessProbe": {"tcpSocket": {"host": "192.0.2.1", "port": 80}},
            "resources": {"limits": {"cpu": "1", "example.test/gpu": "1"}},
            "securityContext": {"privileged": true, "capabilities": {"add": ["CHOWN", "SYS_ADMIN"]}},
        }],
    });
    let service = json!({"type": "LoadBalancer", "externalIPs": ["192.0.2.2"], "ports": [{"port": 80, "nodePort": 30_000}]});
    let all = vec![
        item("v1", "Service", service),
        deployment(pod),
        item("batch/v1", "CronJob", json!({})),
        item("networking.k8s.io/v1", "NetworkPolicy", json!({})),
    ];
    let options = Options {
        command: vec!["true".into()],
        ..Options::default()
    };
    let (bodies, scope) = rewritten(all, &options).unwrap();
    assert_eq!(bodies.len(), 2);
    assert_eq!(
        bodies[0]["spec"],
        json!({"type": "ClusterIP", "ports": [{"port": 80}]})
    );
    assert_eq!(
        bodies[1]["metadata"],
        json!({"name": "a", "labels": {}, "annotations": {START_AFTER: "service/a"}})
    );
    let confined = json!({
        "dnsPolicy": "ClusterFirst", "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "h", "emptyDir": {}}, {"name": "n", "emptyDir": {}}],
        "containers": [{
            "name": "c", "ports": [{"containerPort": 80}], "volumeMounts": [{"name": "h"}],
            "readinessProbe": {"tcpSocket": {"port": 80}}, "resources": {"limits": {"cpu": "1"}},
            "securityContext": {"capabilities": {"add": ["CHOWN"]}},
        }],
    });
    assert_eq!(bodies[1]["spec"]["template"]["spec"], confined);
    assert_eq!(scope.check, Some(("deployment/a".into(), "c".into())));
    assert_eq!(
        scope.notes,
        [
            "Left out: cronjob a.",
            "Left out: networkpolicy a.",
            "deployment/a gets an empty directory for h.",
            "deployment/a runs without SYS_ADMIN, example.test/gpu, hostNetwork, hostPort, privileged.",
        ]
    );
}

#[test]
fn what_tests_nothing_or_could_harm_a_node_fails() {
    let mut claim = item("v1", "PersistentVolumeClaim", json!({}));
    claim.lacks_data = true;
    let on_path = json!({"volumes": [{"name": "h", "hostPath": {}}], "containers": [{"volumeMounts": [{"name": "h"}]}]});
    for (only, words) in [
        (item("v1", "Service", json!({})), "nothing would be tested"),
        (claim, "no crash-consistent copy of pvc/a"),
        (deployment(on_path), "no data would be tested"),
        (
            deployment(json!({"initContainers": [{"image": "host"}]})),
            "--allow-host-image",
        ),
    ] {
        let error = rewritten(vec![only], &Options::default()).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_service_keeps_its_names_in_its_compose_networks() {
    let mut service = item("v1", "Service", json!({}));
    let labels = json!({"network.compose.pontoon/default": "shop"});
    let metadata = json!({"name": "a", "labels": labels, "annotations": {NAMES: "shop-a-1"}});
    service.body["metadata"] = metadata.clone();
    let (bodies, _) = rewritten(vec![service, deployment(json!({}))], &Options::default()).unwrap();
    assert_eq!(bodies[0]["metadata"], metadata);
}
