//! What scripts get of `why` and `cluster check`.

use super::*;

const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}";

async fn document(at: &Harness, line: &str) -> (u8, Value) {
    let done = at.run(&format!("{line} -o json")).await;
    (done.code, done.output.parse().expect(&done.errors))
}

#[tokio::test]
async fn why_gives_codes_and_exits_by_its_faults_if_asked() {
    let at = Harness::new().await;
    at.apply(SERVICE).await;
    for line in ["why service/web", "why -n default"] {
        let (code, report) = document(&at, line).await;
        assert_eq!(code, 0);
        let mut findings = report["findings"].as_array().unwrap().iter();
        let finding = findings.find(|it| it["object"]["name"] == "web").unwrap();
        assert_eq!(finding["health"], "Unhealthy");
        assert_eq!(finding["state"]["code"], "NoEndpoints");
        assert_eq!(finding["evidence"][0]["selector"], "app=web");
        let command = ["pontoon", "get", "pods", "--show-labels", "-n", "default"];
        assert_eq!(finding["next"], json!([{"command": command}]));
        assert_eq!(at.run(&format!("{line} --exit-code")).await.code, 1);
    }
    assert_eq!(at.run("why namespace/default --exit-code").await.code, 0);
    assert_eq!(at.run("why service/none --exit-code").await.code, 2);
    assert_eq!(at.run("why service/none").await.code, 1);
}

#[tokio::test]
async fn a_stopped_connection_is_a_fault() {
    let at = Harness::new().await;
    at.cluster.put(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "default", "name": "web"},
        "spec": {"containers": [{"name": "web", "image": "web"}]}, "status": {"podIP": "10.244.0.2"},
    }));
    let line = "why web --from gateway --port 80 --exit-code";
    assert_eq!(at.run(line).await.code, 0);
    let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed}, spec: {podSelector: {}}}";
    at.apply(policy).await;
    let (code, report) = document(&at, line).await;
    let denied = &report["connections"][0]["evidence"][1];
    assert_eq!((code, &denied["policies"]), (1, &json!(["closed"])));
}

#[tokio::test]
async fn only_the_clusters_own_event_makes_a_fault() {
    let at = Harness::new().await;
    let alias = "{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: ExternalName, externalName: db.test}}";
    at.apply(alias).await;
    let node = json!({"kind": "Node", "name": "one", "fieldPath": "gateway.externalNames{default/db}=db.test"});
    let event = |name: &str, level: &str| {
        json!({
            "apiVersion": "v1", "kind": "Event", "metadata": {"namespace": "default", "name": name},
            "involvedObject": node, "type": level, "reason": "GatewayProblem", "message": "kein Weg",
            "lastTimestamp": "2999-01-01T00:00:00Z",
        })
    };
    let newer = json!({
        "apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": {"name": "newer"},
        "regarding": node, "type": "Warning", "reason": "GatewayProblem", "note": "kein Weg", "action": "Look",
        "eventTime": "2999-01-01T00:00:00.000000Z", "reportingController": "a.test/b", "reportingInstance": "b",
    });
    for (line, input) in [
        ("create -f -", event("created", "Warning")),
        ("replace -f -", event("created", "Warning")),
        ("annotate event/created pontoon/written-by-", Value::Null),
        ("apply -f -", event("applied", "Normal")),
        ("apply -f -", event("applied", "Warning")),
        ("create -f -", newer),
    ] {
        at.run_with(line, &input.to_string()).await.fine();
        assert_eq!(
            at.run("why svc/db --exit-code").await.code,
            0,
            "{line} {input}"
        );
    }
    at.cluster.put(event("own", "Warning"));
    assert_eq!(at.run("why svc/db --exit-code").await.code, 1);
}

#[tokio::test]
async fn cluster_check_gives_the_same_results_as_json() {
    let at = Harness::new().await;
    let text = at.run("cluster check").await;
    let (code, report) = document(&at, "cluster check").await;
    let checks = report["checks"].as_array().unwrap();
    assert_eq!(
        (code, checks.len()),
        (text.code, text.output.lines().count())
    );
    let nodes = checks.iter().find(|it| it["area"] == "nodes").unwrap();
    assert_eq!(nodes["level"], "Warning");
    assert_eq!(nodes["state"]["code"], "NoNodes");
}

#[tokio::test]
async fn why_prints_what_it_found_before_a_missing_object() {
    let at = Harness::new().await;
    at.apply(SERVICE).await;
    let done = at.run("why service web missing").await;
    assert_eq!(done.code, 1);
    assert_contains(&done.output, "default/web");
    assert_contains(&done.errors, "missing");
}

#[tokio::test]
async fn a_missing_namespace_is_an_error() {
    let done = Harness::new().await.run("why -n typo --exit-code").await;
    assert_eq!((done.code, done.output.as_str()), (2, ""));
    assert!(done.errors.contains("\"typo\" not found"), "{done:?}");
}

#[tokio::test]
async fn suggested_commands_reach_the_same_cluster() {
    let at = Harness::new().await;
    at.apply(SERVICE).await;
    at.cluster.put(node("one"));
    at.cluster.put(pod("web-1", "Running"));
    at.run("label pod web-1 app-").await.fine();
    for (line, next) in [
        ("why svc/web", "get pods"),
        ("why", "get pods"),
        ("drain one --force --timeout 1ms", "why pod/web-1"),
        ("cluster check", "uncordon one"),
    ] {
        let done = at
            .run(&format!("{line} --context b --kubeconfig 'my file'"))
            .await;
        let command = format!("pontoon '--kubeconfig=my file' --context=b {next}");
        let text = done.output + &done.errors;
        assert!(text.contains(&command), "{line}: {text}");
    }
}

#[tokio::test]
async fn cluster_check_names_the_agents_of_another_version() {
    let at = Harness::new().await;
    let status = at.cluster.client(&[at.server.address]).status().await;
    let same = format!("v1.36.0-pontoon.{}", status.unwrap().version);
    for (name, version) in [
        ("old", "v1.36.0-pontoon.0.0.9"),
        ("same", &same),
        ("kubelet", "v1.35.0"),
    ] {
        let pointer = "/status/nodeInfo/kubeletVersion";
        at.cluster.put(node(name).set(pointer, version));
    }
    let (_, report) = document(&at, "cluster check").await;
    let states = report["checks"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["state"]);
    let named = states.filter(|it| it["code"] == "NodeVersion");
    assert_eq!(Vec::from_iter(named.map(|it| &it["node"])), ["old"]);
}
