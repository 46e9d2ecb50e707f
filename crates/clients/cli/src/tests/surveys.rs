//! Acknowledgements, and surveys of many pods.

use super::*;

fn failing(name: &str, reason: &str) -> Value {
    owned(waiting_pod(name, json!({"reason": reason})))
}

fn owned(mut pod: Value) -> Value {
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "u", "controller": true,
    }]);
    pod
}

async fn with_node() -> Harness {
    let at = Harness::new().await;
    at.cluster.put(ready_node("one"));
    at
}

async fn has_fault(at: &Harness) -> bool {
    let done = at.run("why --exit-code").await;
    assert_eq!(
        done.code == 0,
        done.output.contains("No fault was found"),
        "{done:?}"
    );
    done.code == 1
}

#[tokio::test]
async fn an_acknowledgement_outlasts_pods_and_apply_and_hides_no_other_fault() {
    let at = with_node().await;
    at.apply(WEB).await;
    at.cluster.put(failing("web-1", "ErrImagePull"));
    let spec = "get deploy/web -o jsonpath={.spec}";
    let before = at.run(spec).await.fine();
    assert!(has_fault(&at).await);
    let done = at
        .run("ack deploy/web --for 2h --reason known --context b")
        .await;
    assert!(done.output.contains("pontoon --context=b ack "), "{done:?}");
    assert_eq!(at.run(spec).await.fine(), before);
    at.apply(WEB).await;
    at.cluster.put(failing("web-0", "ErrImagePull"));
    assert!(!has_fault(&at).await);
    assert_contains(&at.run("why web-0 --exit-code").await.fine(), "known");
    at.run("ack web-0 --remove").await.fine();
    assert!(has_fault(&at).await);
    assert_eq!(at.run("ack web-1").await.code, 0);
    assert!(!has_fault(&at).await);
    at.cluster.put(failing("web-2", "CreateContainerError"));
    assert!(has_fault(&at).await);
    for line in ["ack node/one", "ack web-2 --for 0", "ack server/9"] {
        assert_eq!(at.run(line).await.code, 1, "{line}");
    }
}

#[tokio::test]
async fn a_finding_without_a_stored_object_is_acknowledged() {
    let at = with_node().await;
    let (namespace, name) = pontoon_api::manifest::FOLDERS;
    at.cluster.put(json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace, "name": name},
        "data": {"7": r#"{"problems": ["a.yaml is empty"]}"#},
    }));
    for (line, is_fault) in [
        ("ack server/7", false),
        ("ack server/8 --remove", false),
        ("ack server/7 --remove", true),
    ] {
        at.run(line).await.fine();
        assert_eq!(has_fault(&at).await, is_fault, "{line}");
    }
}

#[tokio::test]
async fn a_survey_gets_the_keys_of_a_secret_and_no_values() {
    let at = with_node().await;
    at.cluster.put(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "default", "name": "db"},
        "data": {"password": "aHVzaA=="},
    }));
    let selector = pontoon_client::internal::WITHOUT_VALUES;
    let line = format!("get secrets -o json --field-selector {selector}");
    let text = at.run(&line).await.fine();
    assert!(
        text.contains("password") && !text.contains("aHVzaA"),
        "{text}"
    );
    for key in ["password", "absent"] {
        let mut pod = pod(key, "Running");
        pod["spec"]["containers"][0]["env"] =
            json!([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "db", "key": key}}}]);
        at.cluster.put(pod);
        assert_eq!(has_fault(&at).await, key == "absent");
    }
}

#[tokio::test]
async fn the_servers_sample_has_each_pod_that_differs() {
    let at = with_node().await;
    let mut pods = [0, 1, 2, 3, 4, 5].map(|it| owned(pod(&format!("web-{it}"), "Running")));
    pods[2] = failing("web-2", "ErrImagePull");
    pods[3]["status"]["containerStatuses"][0]["restartCount"] = json!(1);
    pods[5]["metadata"]["labels"]["app"] = json!("other");
    for pod in pods {
        at.cluster.put(pod);
    }
    let line = format!(
        "get pods -o name --field-selector {}",
        pontoon_client::internal::POD_SAMPLE
    );
    assert_eq!(
        at.run(&line).await.fine(),
        "pod/web-0\npod/web-2\npod/web-3\npod/web-5\n"
    );
}

#[tokio::test]
#[allow(deprecated)]
async fn a_sampled_survey_finds_the_last_pod_and_counts_those_left_out() {
    let at = with_node().await;
    for number in 0..1_599 {
        at.cluster
            .put(owned(pod(&format!("web-{number}"), "Running")));
    }
    at.cluster.put(failing("web-z", "ErrImagePull"));
    let cluster = at.embedded();
    let text = Box::pin(cluster.survey("")).await.unwrap().to_string();
    assert_contains(&text, "Pod default/web-z");
    assert_contains(&text, "598 of ");
}
