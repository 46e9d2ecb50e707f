//! The same manifest and the same images on every runtime.

use crate::cli::Cli;
use crate::expect::{until_equals, until_has};
use crate::nodes::{Machines, NAMES};
use pontoon_fixtures::eventually;
use pontoon_tests::{Engines, root, shop_images};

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
            let load = format!("image load --node {node} --runtime {runtime}");
            let words = load.split(' ').chain([archive.as_str()]);
            assert!(servers.pontoon(1, words).ok().contains(tier));
        }
        servers.prints(
            &format!("image list --runtime {runtime}"),
            "example.test/shop/db:1",
        );
        let class = format!("runtimeClassName: {runtime}");
        servers.submit(manifest.replace("runtimeClassName: process", &class));
        eventually(&format!("the shop answers with {runtime}"), || {
            pontoon("wait --for=condition=Available deploy/web deploy/api deploy/db --timeout=90s");
            let said = orders(&[]);
            (said == "[]").then_some(()).ok_or(said)
        });
        assert_eq!(orders(&["--data", runtime]), format!("[\"{runtime}\"]"));
        let psql = "exec deploy/db -- psql -h/tmp -Atc".split(' ');
        let stored = psql.chain(["SELECT item FROM orders", "postgres"]);
        assert_eq!(servers.pontoon(1, stored).ok().trim(), runtime);
        let ids =
            pontoon("get pods -o=jsonpath={.items[*].status.containerStatuses[0].containerID}");
        assert_eq!(ids.matches(&format!("{runtime}://")).count(), 3, "{ids}");
        until_has("POST /orders", || pontoon("logs deploy/web"));
        pontoon("delete deployments web api db");
        until_equals("the pods are gone", "", || pontoon("get pods -o=name"));
    }
}
