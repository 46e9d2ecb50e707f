//! Pods that talk to the API with the token of their service account, and tokens for others.

use crate::cli::{Cli, Kubectl};
use crate::expect::assert_has;
use crate::manifests::{documents, host, object, pod};
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, User, client_program, testdata};
use serde_json::json;

/// Runs a program in the pod `talker` of the account `robot`; gives what it printed.
#[track_caller]
fn printed_in_a_pod(cluster: &Cluster, command: &[&str]) -> String {
    // Nobody's home has settings for clients.
    let container = host(command).set("/env", json!([{"name": "HOME", "value": "/nowhere"}]));
    let spec =
        json!({"serviceAccountName": "robot", "restartPolicy": "Never", "containers": [container]});
    cluster.apply(&documents(&[
        object("v1", "ServiceAccount", "robot"),
        pod("talker", spec),
    ]));
    eventually("the program ends", || {
        let phase = cluster.kubectl(["get", "pod", "talker", "-o", "jsonpath={.status.phase}"]);
        match phase.stdout.as_str() {
            "Succeeded" | "Failed" => Ok(()),
            other => Err(other.to_owned()),
        }
    });
    let log = cluster.kubectl(["logs", "talker"]);
    let described = cluster.kubectl(["describe", "pod", "talker"]).stdout;
    assert!(log.code == 0, "{log:?}\n{described}");
    log.stdout
}

#[test]
fn the_python_client_in_a_pod_needs_no_settings() {
    let cluster = Cluster::start();
    let (python, script) = (client_program("python3"), testdata("in_cluster.py"));
    let command = [python.to_str().unwrap(), script.to_str().unwrap()];
    let printed = printed_in_a_pod(&cluster, &command);
    assert!(printed.ends_with("done\n"), "{printed}");
    let kubectl = Kubectl(&cluster);
    let whoami = "auth whoami -o jsonpath={.status.userInfo.username}";
    assert_eq!(kubectl.must(whoami), "pontoon-admin");
    let token = kubectl.must("create token robot --duration 10m");
    let api = kubectl.must("config view -o jsonpath={.clusters[0].cluster.server}");
    let (api, token) = (api.trim(), token.trim());
    let flags =
        format!("--kubeconfig=/dev/null --insecure-skip-tls-verify -s {api} --token={token}");
    let asked = |line: &str| kubectl.ask(&format!("{flags} {line}"));
    assert_eq!(asked(whoami).ok(), "system:serviceaccount:default:robot");
    assert_has(&asked("get pods").failed(), "cannot list resource \"pods\"");
    kubectl.must("delete serviceaccount robot");
    let refused = asked("auth whoami").failed();
    assert!(
        refused.contains("Unauthorized") || refused.contains("logged in"),
        "{refused}"
    );
}

#[test]
fn kubectl_in_a_pod_needs_no_settings_either_and_no_root() {
    let cluster = Cluster::start_as(User::Ordinary);
    let kubectl = client_program("kubectl");
    let command = [
        kubectl.to_str().unwrap(),
        "get",
        "pod",
        "talker",
        "-o",
        "name",
    ];
    assert_eq!(printed_in_a_pod(&cluster, &command), "pod/talker\n");
}
