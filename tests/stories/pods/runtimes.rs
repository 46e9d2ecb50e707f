//! The same manifest and the same images on every runtime.

use crate::nodes::{Machines, NAMES};
use pontoon_tests::{Engines, eventually, root, shop_images};

const TIERS: [&str; 3] = ["web", "api", "db"];

#[test]
fn a_shop_runs_on_three_nodes_with_each_runtime() {
    let images = shop_images();
    let manifest = std::fs::read_to_string(root().join("examples/shop/shop.yaml")).unwrap();
    let engines = Engines::start(&root());
    let flags = engines.flags("process,containerd,docker");
    let machines = Machines::start_with(&flags.each_ref().map(String::as_str));
    let servers = &machines.servers;
    let pontoon = |words: &str| servers.pontoon(1, words.split(' ')).ok();
    for (node, tier) in NAMES.iter().zip(TIERS) {
        pontoon(&format!(
            "wait --for=condition=Ready node/{node} --timeout=60s"
        ));
        pontoon(&format!("label node {node} shop={tier}"));
    }
    // By the node port of a machine that has no web server.
    let orders = |more: &[&str]| {
        let mut curl = servers.namespace().command("curl");
        curl.args(["-sS", "-m", "10", "http://192.168.77.3:30080/orders"]);
        String::from_utf8(curl.args(more).output().unwrap().stdout).unwrap()
    };
    for runtime in ["process", "containerd", "docker"] {
        for (node, tier) in NAMES.iter().zip(TIERS) {
            let archive = format!("{}/{tier}.tar", images.display());
            let words = [
                "image",
                "load",
                "--node",
                node,
                "--runtime",
                runtime,
                &archive,
            ];
            assert!(servers.pontoon(1, words).ok().contains(tier));
        }
        let listed = pontoon(&format!("image list --runtime {runtime}"));
        assert!(listed.contains("example.test/shop/db:1"), "{listed}");
        let class = format!("runtimeClassName: {runtime}");
        machines.apply(&manifest.replace("runtimeClassName: process", &class));
        eventually(&format!("the shop answers with {runtime}"), || {
            pontoon("wait --for=condition=Available deploy/web deploy/api deploy/db --timeout=90s");
            let said = orders(&[]);
            (said == "[]").then_some(()).ok_or(said)
        });
        assert_eq!(orders(&["--data", runtime]), format!("[\"{runtime}\"]"));
        let stored = [
            "exec",
            "deploy/db",
            "--",
            "psql",
            "-h/tmp",
            "-Atc",
            "SELECT item FROM orders",
            "postgres",
        ];
        assert_eq!(servers.pontoon(1, stored).ok().trim(), runtime);
        let ids =
            pontoon("get pods -o=jsonpath={.items[*].status.containerStatuses[0].containerID}");
        assert_eq!(ids.matches(&format!("{runtime}://")).count(), 3, "{ids}");
        eventually("nginx has logged the order", || {
            let log = pontoon("logs deploy/web");
            log.contains("POST /orders").then_some(()).ok_or(log)
        });
        pontoon("delete deployments web api db");
        eventually("the pods are gone", || {
            let left = pontoon("get pods -o=name");
            left.is_empty().then_some(()).ok_or(left)
        });
    }
}
