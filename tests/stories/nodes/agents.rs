//! Nodes whose servers are elsewhere: they join once, and go on with whichever server is there.

use crate::cli::{Cli, Via};
use crate::expect::until_equals;
use crate::manifests::{deployment, host, pod};
use crate::membership::join_node;
use pontoon_fixtures::Edit;
use pontoon_fixtures::{eventually, eventually_within};
use pontoon_tests::{AgentProcess, Servers};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// Far less than the grace after which a silent node is doubted (50 s), and room for a machine that is busy with other tests.
const SOON: Duration = Duration::from_secs(30);

/// Where all servers of a cluster of three are.
fn urls() -> String {
    [1, 2, 3].map(Servers::url).join(",")
}

fn get(servers: &Servers, via: u8, words: &[&str]) -> Result<Value, String> {
    let asked = ["get"].iter().chain(words).chain(&["-o", "json"]);
    let answer = servers.pontoon(via, asked);
    if answer.code == 0 {
        serde_json::from_str(&answer.stdout).map_err(|error| error.to_string())
    } else {
        Err(answer.stderr)
    }
}

fn is_ready(object: &Value) -> bool {
    let conditions = object["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Waits until `count` objects of a kind are there and ready; gives them.
#[track_caller]
fn ready(servers: &Servers, via: u8, kind: &str, count: usize) -> Vec<Value> {
    eventually(&format!("{count} {kind} are ready"), || {
        let list = get(servers, via, &[kind])?;
        let items = list["items"].as_array().cloned().unwrap_or_default();
        if items.len() == count && items.iter().all(is_ready) {
            Ok(items)
        } else {
            Err(list.to_string())
        }
    })
}

fn web(replicas: usize) -> Value {
    let probe = json!({"httpGet": {"port": 80}});
    let container = json!({"name": "main", "image": "nginx", "readinessProbe": probe});
    deployment("web", json!({"containers": [container]})).set("/spec/replicas", replicas)
}

/// What tells a pod from another, and each of its containers from the one before.
fn identity(pod: &Value) -> (String, i64) {
    let uid = pod["metadata"]["uid"].as_str().unwrap_or_default();
    let restarts = &pod["status"]["containerStatuses"][0]["restartCount"];
    (uid.to_owned(), restarts.as_i64().unwrap_or(-1))
}

fn identities(pods: &[Value]) -> Vec<(String, i64)> {
    let mut all: Vec<_> = pods.iter().map(identity).collect();
    all.sort();
    all
}

/// Runs a word in a pod by way of a server.
fn spoken(servers: &Servers, via: u8, pod: &str) -> Result<(), String> {
    let answer = servers.pontoon(via, ["exec", pod, "--", "hello"]);
    if answer.stdout == "main: hello\n" {
        Ok(())
    } else {
        Err(format!("{} {}", answer.stdout, answer.stderr))
    }
}

#[test]
fn a_rebalance_gives_a_new_node_its_share_and_changes_no_workload() {
    let servers = Servers::of(1);
    let join = |name| join_node(&servers, name, &["--runtime", "hollow"]);
    let run = |line: &str| servers.pontoon(1, line.split(' ')).ok();
    let _old = join("old");
    servers.submit(web(4));
    run("rollout status deployment/web");
    let _new = join("new");
    until_equals("the moves that are shown", 2_usize, || {
        run("rebalance --dry-run").matches("default/web-").count()
    });
    let generations =
        || run("get deployments,replicasets -o jsonpath={.items[*].metadata.generation}");
    let before = generations();
    assert_eq!(run("rebalance").matches(" moved to new as ").count(), 2);
    let pods = ready(&servers, 1, "pods", 4);
    assert_eq!(
        pods.iter()
            .filter(|pod| pod["spec"]["nodeName"] == "new")
            .count(),
        2
    );
    for pod in &pods {
        assert_eq!(pod["metadata"]["ownerReferences"][0]["kind"], "ReplicaSet");
        assert_eq!(pod["metadata"]["labels"], pods[0]["metadata"]["labels"]);
    }
    assert_eq!(generations(), before);
    assert!(run("rebalance --dry-run").ends_with("No move would even out the load.\n"));
}

#[test]
fn a_node_goes_on_with_any_server_and_every_server_reaches_it() {
    let mut servers = Servers::of(3);
    let token = servers.token(1, "agent");
    let flags = ["--runtime", "hollow", "--server", &urls()];
    let joining = [&flags[..], &["--token", &token]].concat();
    let mut agent = AgentProcess::start(&servers, "edge", &joining);
    let nodes = ready(&servers, 1, "nodes", 1);
    assert_eq!(nodes[0]["spec"]["podCIDR"], "10.244.0.0/24");
    servers.submit(web(3));
    let pods = ready(&servers, 1, "pods", 3);
    let before = identities(&pods);
    let pod = pods[0]["metadata"]["name"].as_str().unwrap();
    for via in 1..=3 {
        spoken(&servers, via, pod).unwrap();
    }
    // Each server goes once, the leader first: wherever the session was, it moves, and no pod is touched.
    let first = servers.await_leader(1);
    let others = servers.running().into_iter().filter(|via| *via != first);
    let order: Vec<u8> = [first].into_iter().chain(others).collect();
    for gone in order {
        servers.kill(gone);
        let via = servers.running()[0];
        eventually_within(SOON, "the pod is reached again", || {
            spoken(&servers, via, pod)
        });
        let node = eventually("the node is read", || get(&servers, via, &["node", "edge"]));
        assert!(is_ready(&node), "{node}");
        assert_eq!(identities(&ready(&servers, via, "pods", 3)), before);
        servers.start(gone, &[]);
    }
    // What it knows is enough to come back, without a token and without being told where servers are.
    assert_eq!(agent.stop(), 0);
    agent.run(&servers, &["--runtime", "hollow"]);
    let nodes = ready(&servers, 2, "nodes", 1);
    assert_eq!(nodes[0]["spec"]["podCIDR"], "10.244.0.0/24");
    // Its pods were hollow and ended with it: the same pods, started again.
    let after = identities(&ready(&servers, 2, "pods", 3));
    let uids = |all: &[(String, i64)]| all.iter().map(|(uid, _)| uid.clone()).collect::<Vec<_>>();
    assert_eq!(uids(&after), uids(&before));
}

#[test]
fn processes_of_a_node_outlive_its_agent_and_are_reached_through_any_server() {
    let servers = Servers::of(2);
    // One server is named; the other is learned.
    let mut agent = join_node(&servers, "worker", &[]);
    let container = host(&["sh", "-c", "echo begun; exec sleep 1000"]);
    Via(&servers, 2).submit(pod("web", json!({"containers": [container]})));
    let before = ready(&servers, 1, "pods", 1);
    let address = before[0]["status"]["podIP"].as_str().unwrap();
    assert!(address.starts_with("10.244.0."), "{address}");
    let reached = || {
        for via in [1, 2] {
            let said = servers.pontoon(via, ["exec", "web", "--", "hostname"]);
            if said.stdout != "web\n" {
                return Err(format!("via {via}: {} {}", said.stdout, said.stderr));
            }
            let log = servers.kubectl(via, ["logs", "web"]);
            if log.stdout != "begun\n" {
                return Err(format!("via {via}: {} {}", log.stdout, log.stderr));
            }
        }
        Ok(())
    };
    reached().unwrap();
    agent.kill();
    agent.run(&servers, &[]);
    eventually("the pod is reached again", reached);
    let after = ready(&servers, 2, "pods", 1);
    assert_eq!(identities(&after), identities(&before));
    assert_eq!(after[0]["status"]["podIP"], before[0]["status"]["podIP"]);
}

#[test]
fn many_hollow_nodes_fit_into_one_process_and_leave_no_file_for_a_pod() {
    const NODES: usize = 10;
    const PODS: usize = 200;
    let servers = Servers::of(1);
    let tokens: Vec<String> = (0..NODES).map(|_| servers.token(1, "agent")).collect();
    let file = servers.directory().join("tokens");
    std::fs::write(&file, tokens.join("\n")).unwrap();
    let (url, file) = (Servers::url(1), file.display());
    let flags = format!("--runtime hollow --nodes {NODES} --server {url} --token-file {file}");
    let agent = AgentProcess::start(&servers, "hollow", &Vec::from_iter(flags.split(' ')));
    let nodes = ready(&servers, 1, "nodes", NODES);
    let ranges = BTreeSet::from_iter(nodes.iter().filter_map(|it| it["spec"]["podCIDR"].as_str()));
    assert_eq!(ranges.len(), NODES, "every node has a range of its own");
    let before = agent.files();
    servers.submit(web(PODS));
    let pods = ready(&servers, 1, "pods", PODS);
    let addresses =
        BTreeSet::from_iter(pods.iter().filter_map(|it| it["status"]["podIP"].as_str()));
    assert_eq!(addresses.len(), PODS, "every pod has an address of its own");
    assert_eq!(agent.files(), before, "no file is made for a pod");
}

#[test]
fn an_agent_that_cannot_join_says_what_to_do() {
    let servers = Servers::of(1);
    let directory = servers.directory().join("agent");
    let agent = format!("agent --node-name edge --data-dir {}", directory.display());
    servers.refuses(&agent, "--server");
    let agent = format!("{agent} --server {}", Servers::url(1));
    servers.refuses(&agent, "cluster token create --role agent");
    let token = servers.token(1, "agent");
    let (rest, pin) = token.rsplit_once('.').unwrap();
    for (token, words) in [
        ("nonsense".to_owned(), "not a join token"),
        (servers.token(1, "server"), "--role agent"),
        (format!("{rest}.{}", "0".repeat(pin.len())), "pinned"),
    ] {
        servers.refuses(&format!("{agent} --token {token}"), words);
    }
}
