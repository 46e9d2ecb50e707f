//! Ways to a pod and its node beside `logs` and `exec`: log files, `attach`, SPDY, `proxy`,
//! and kubelet's port.

use crate::cli::Cli;
use crate::expect::{assert_has, until_equals, until_has};
use crate::manifests::pod;
use crate::membership::join_node;
use pontoon_fixtures::Edit;
use pontoon_tests::{AgentProcess, Caller, Servers, binary, client_program};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// A server, a node, and the pod `subject` that has printed `ready`.
fn running(spec: serde_json::Value) -> (Servers, AgentProcess, Caller) {
    let servers = Servers::of(1);
    let agent = join_node(&servers, "worker", &[]);
    let caller = Caller::new(&servers, servers.kubeconfig(1));
    let limit = serde_json::json!({"kubernetes.io/ingress-bandwidth": "7M"});
    servers.submit(pod("subject", spec).set("/metadata/annotations", limit));
    servers.until_prints("logs subject", "ready\n");
    (servers, agent, caller)
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect()
}

#[test]
fn a_pod_is_attached_to_and_its_log_is_where_collectors_look() {
    let (servers, agent, caller) = running(
        serde_json::json!({"restartPolicy": "Never", "containers": [{
        "name": "main", "image": "host", "stdin": true,
        "command": ["sh", "-c", "echo ready; read first; read second; echo $first $second"]}]}),
    );
    assert_has(&servers.namespace().run("tc", "qdisc"), "rate 7Mbit");
    let typing = |line: &[u8]| {
        let mut attach = caller
            .command(binary(), ["attach", "-i", "subject"])
            .spawn()
            .unwrap();
        attach.stdin.as_mut().unwrap().write_all(line).unwrap();
        attach
    };
    // The first session ends with its input, and the second with the program.
    let detached = typing(b"got\n").wait_with_output().unwrap();
    assert!(detached.status.success(), "{detached:?}");
    let mut attach = typing(b"it\n");
    let _input = attach.stdin.take();
    let ended = attach.wait_with_output().unwrap();
    assert!(
        ended.status.success() && ended.stdout.ends_with(b"got it\n"),
        "{ended:?}"
    );

    let [pods, links] = ["pods", "containers"].map(|name| agent.container_logs().join(name));
    let uid = servers.field("pod/subject", "{.metadata.uid}");
    let [link] = entries(&links).try_into().unwrap();
    let file = pods.join(format!("default_subject_{}/main/0.log", uid.trim()));
    assert_eq!(link.canonicalize().unwrap(), file);
    let log = format!("logs/pods/default_subject_{}/main/0.log", uid.trim());
    let exits = r#"{container_type="container",exit_code="0",reason="Completed"} 1"#;
    for (page, wanted) in [
        ("pods", r#""phase":"Succeeded""#),
        ("runningpods", r#""items":[]"#),
        ("metrics", exits),
        (log.as_str(), "got it"),
    ] {
        let path = format!("/api/v1/nodes/worker/proxy/{page}");
        until_has(wanted, || servers.kubectl(1, ["get", "--raw", &path]).ok());
    }
    assert!(
        fs::read_to_string(file)
            .unwrap()
            .contains(" stdout F ready\n")
    );
    let stem = link.file_stem().unwrap().to_str().unwrap();
    assert_eq!(
        stem.strip_prefix("subject_default_main-").map(str::len),
        Some(64)
    );

    let foreign = links.join("of-a-kubelet.log");
    std::os::unix::fs::symlink(pods.join("other/main/0.log"), &foreign).unwrap();
    let _ = caller.pontoon(["delete", "pod/subject"]).ok();
    until_equals("only the pod's own logs go", [foreign], || {
        [entries(&pods), entries(&links)].concat()
    });
}

#[test]
fn kubectl_runs_a_command_over_spdy() {
    let (_servers, _agent, caller) = running(serde_json::json!({"containers": [{
        "name": "main", "image": "host", "command": ["sh", "-c", "echo ready; sleep 600"]}]}));
    let script = "cat; echo said >&2; exit 3";
    let words = ["exec", "-i", "subject", "--", "sh", "-c", script];
    let mut command = caller.command(client_program("kubectl"), words);
    command.env("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", "false");
    let mut exec = command.spawn().unwrap();
    exec.stdin.take().unwrap().write_all(b"typed").unwrap();
    let ended = exec.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(3), "{ended:?}");
    assert_eq!(ended.stdout, b"typed");
    assert!(ended.stderr.starts_with(b"said\n"), "{ended:?}");
}

#[test]
fn a_nodes_port_serves_metrics_to_those_whom_a_server_allows() {
    let (mut servers, mut agent, _) = running(serde_json::json!({"containers": [{
        "name": "main", "image": "host", "command": ["sh", "-c", "echo ready; sleep 600"]}]}));
    let kubectl = |words: &str| servers.kubectl(1, words.split(' ')).ok();
    kubectl("create clusterrole scrape --verb=get --resource=nodes/metrics");
    kubectl(
        "create clusterrolebinding scrape --clusterrole=scrape --serviceaccount=default:default",
    );
    let token = kubectl("create token default");
    let node = kubectl(
        "get node worker -o=jsonpath={.status.addresses[0].address}:{.status.daemonEndpoints.kubeletEndpoint.Port}",
    );
    let answers = |servers: &Servers, token: &str, path: &str, wanted: &str| {
        let header = format!("Authorization: Bearer {}", token.trim());
        let url = format!("https://{node}{path}");
        let words = ["-sk", "-w", "code %{http_code}", "-H", &header, &url];
        until_has(wanted, || servers.call(1, "curl", words, "").stdout);
    };
    answers(&servers, &token, "/metrics/cadvisor", r#"pod="subject""#);
    for series in [
        "kubelet_running_pods{} 1\n",
        "kubernetes_build_info{",
        "kubelet_pleg_relist_duration_seconds_count",
        r#"kubelet_runtime_operations_total{operation_type="start_container"} 1"#,
        // The volume of the pod's token.
        r#"{plugin_name="kubernetes.io/projected",state="actual_state_of_world"} 1"#,
        r#"volume_plugin="kubernetes.io/projected",status="success"}"#,
    ] {
        answers(&servers, &token, "/metrics", series);
    }
    answers(&servers, &token, "/stats/summary", "code 403");
    answers(&servers, "a.b.c", "/metrics", "code 401");
    servers.kill(1);
    answers(&servers, &token, "/metrics", "code 503");
    assert_eq!(agent.stop(), 0);
    servers.start(1, &[]);
    agent.run(&servers, &["--kubelet-port", "off"]);
    answers(&servers, &token, "/metrics", "code 000");
}

#[test]
fn the_proxy_speaks_https_and_websocket_and_reaches_nodes() {
    let script = include_str!("../../testdata/proxied.py");
    let (servers, _agent, caller) = running(serde_json::json!({"hostNetwork": true,
        "volumes": [{"name": "keys", "emptyDir": {}}],
        "containers": [{"name": "main", "image": "host", "workingDir": "/keys",
            "volumeMounts": [{"name": "keys", "mountPath": "/keys"}],
            "command": ["python3", "-u", "-c", script]}]}));
    let (python, kubeconfig) = (client_program("python"), servers.kubeconfig(1));
    let _ = caller
        .run(
            python.to_str().unwrap(),
            ["-c", script, kubeconfig.to_str().unwrap()],
        )
        .ok();
}
