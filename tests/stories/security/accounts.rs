//! Pods that talk to the API with the token of their service account, and tokens for others.

use pontoon_tests::{Cluster, User, client_program, eventually, testdata};

/// Runs a program in the pod `talker` of the account `robot`; gives what it printed.
#[track_caller]
fn printed_in_a_pod(cluster: &Cluster, command: &[&str]) -> String {
    let command = command.join(", ");
    cluster.apply(&format!(
        r"
apiVersion: v1
kind: ServiceAccount
metadata: {{name: robot}}
---
apiVersion: v1
kind: Pod
metadata: {{name: talker}}
spec:
  serviceAccountName: robot
  restartPolicy: Never
  containers:
  - name: main
    image: host
    command: [{command}]
    # Nobody's home has settings for clients.
    env: [{{name: HOME, value: /nowhere}}]
"
    ));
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
    let mode = cluster.kubectl([
        "auth",
        "whoami",
        "-o",
        "jsonpath={.status.userInfo.username}",
    ]);
    assert_eq!(mode.ok(), "pontoon-admin");
    let token = cluster
        .kubectl(["create", "token", "robot", "--duration", "10m"])
        .ok();
    let api = cluster
        .kubectl([
            "config",
            "view",
            "-o",
            "jsonpath={.clusters[0].cluster.server}",
        ])
        .ok();
    let asked = |arguments: &[&str]| {
        let authority = [
            "--kubeconfig=/dev/null",
            "--insecure-skip-tls-verify",
            "-s",
            api.trim(),
        ];
        let token = format!("--token={}", token.trim());
        cluster.kubectl(authority.iter().chain(&[token.as_str()]).chain(arguments))
    };
    let name = asked(&[
        "auth",
        "whoami",
        "-o",
        "jsonpath={.status.userInfo.username}",
    ])
    .ok();
    assert_eq!(name, "system:serviceaccount:default:robot");
    let refused = asked(&["get", "pods"]).failed();
    assert!(
        refused.contains("cannot list resource \"pods\""),
        "{refused}"
    );
    let _ = cluster.kubectl(["delete", "serviceaccount", "robot"]).ok();
    let refused = asked(&["auth", "whoami"]).failed();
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
