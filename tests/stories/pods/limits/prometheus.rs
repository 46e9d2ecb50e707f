//! Debian's Prometheus reads a node through the API, with the settings of the manual.

use super::{Node, limited, pod, shell};
use crate::background::spawn;
use crate::expect::assert_has;
use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, root};
use serde_json::Value;
use std::fs;

#[test]
fn prometheus_finds_the_use_of_containers_under_cadvisors_names() {
    let node = Node::start(Servers::of(1), &[]);
    node.launch(&limited(
        pod("subject", "head -c 1M /dev/zero >/scratch/file"),
        "memory",
        "64Mi",
    ));
    let kubectl = |words: &str| node.servers.kubectl(1, words.split(' ')).ok();
    kubectl("create serviceaccount prometheus");
    kubectl("create clusterrole prometheus --verb=get,list,watch --resource=nodes,nodes/proxy");
    kubectl(
        "create clusterrolebinding prometheus --clusterrole=prometheus --serviceaccount=default:prometheus",
    );
    let place = node.servers.directory();
    fs::write(place.join("token"), kubectl("create token prometheus")).unwrap();
    let authority = kubectl(
        "config view --raw --flatten -o jsonpath={.clusters[0].cluster.certificate-authority-data}",
    );
    shell(
        &node.servers,
        &format!(r#"echo {authority} | base64 -d >"$0/ca.crt""#),
        place,
    );

    let manual = fs::read_to_string(root().join("docs/guides/metrics.md")).unwrap();
    let settings = manual
        .split("```")
        .find(|block| block.contains("kubernetes_sd_configs"))
        .unwrap();
    let settings = settings
        .replacen("yaml", "global: {scrape_interval: 5s}", 1)
        .replace(
            "10.0.0.1:6443",
            Servers::url(1).trim_start_matches("https://"),
        );
    // Debian builds it without discovery for Kubernetes.
    let (before, rest) = settings.split_once("kubernetes_sd_configs").unwrap();
    let (_, rules) = rest.split_once("relabel_configs").unwrap();
    let found = "[{targets: [one], labels: {instance: one, __meta_kubernetes_node_name: one}}]";
    let settings = format!("{before}static_configs: {found}\n  relabel_configs{rules}");
    fs::write(place.join("prometheus.yml"), settings).unwrap();
    let mut command = node.servers.namespace().command("prometheus");
    command
        .arg("--config.file")
        .arg(place.join("prometheus.yml"));
    command.arg("--storage.tsdb.path").arg(place.join("series"));
    command.args(["--web.listen-address=127.0.0.1:9090", "--log.level=error"]);
    let _prometheus = spawn(&mut command);

    let summary = eventually("the pod's files are measured", || {
        let summary: Value = serde_json::from_str(&node.page("stats/summary")).unwrap();
        for name in ["usageBytes", "rssBytes"] {
            assert!(summary["node"]["memory"][name].as_u64() > Some(0), "{name}");
        }
        let mut pods = summary["pods"].as_array().unwrap().iter();
        let found = pods.find(|pod| pod["volume"][0]["usedBytes"].as_u64() >= Some(1 << 20));
        found.cloned().ok_or(summary.to_string())
    });
    assert_eq!(summary["podRef"]["name"], "subject");
    assert_has(
        &node.page("metrics/resource"),
        "pod_cpu_usage_seconds_total{namespace=",
    );
    for query in [
        r#"container_cpu_usage_seconds_total{pod="subject",container="main",instance="one"} > 0 < 60"#,
        r#"container_memory_working_set_bytes{pod="subject",image!=""} / container_spec_memory_limit_bytes > 0 < 1"#,
        r#"container_network_receive_bytes_total{pod="subject",interface="eth0"}"#,
        "machine_cpu_cores > 0",
    ] {
        eventually(query, || {
            let words = [
                "-s",
                "--noproxy",
                "*",
                "--data-urlencode",
                &format!("query={query}"),
                "http://127.0.0.1:9090/api/v1/query",
            ];
            let answer = node.servers.call(1, "curl", words, "").stdout;
            (answer.matches("\"value\"").count() == 1)
                .then_some(())
                .ok_or(answer)
        });
    }
    node.finish();
}
