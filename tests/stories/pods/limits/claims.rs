//! A DRA driver with one device.

use super::{Node, of_image, pod};
use crate::background::spawn;
use crate::cli::Cli;
use crate::expect::until_holds;
use crate::registry::{HELLO, load_hello};
use pontoon_tests::{Engines, Servers, client_program, root, testdata};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

const RUNTIMES: [&str; 3] = ["process", "containerd", "docker"];

fn user(runtime: &str) -> Value {
    let script = ": </dev/widget; test $WIDGET = a; busybox grep '^Groups:.*44' /proc/self/status";
    let mut pod = of_image(pod(runtime, script), runtime, HELLO);
    pod["spec"]["resourceClaims"] = json!([{"name": "own", "resourceClaimName": "widget"}]);
    pod["spec"]["containers"][0]["resources"] = json!({"claims": [{"name": "own"}]});
    pod
}

#[test]
fn pods_of_every_runtime_share_a_claim_also_after_the_agent_was_killed() {
    let engines = Engines::start(&root());
    let [a, b, c] = engines.flags(&RUNTIMES.join(","));
    let mut node = Node::start(Servers::of(1), &[&a, &b, &c]);
    let pool = json!({"name": "one", "generation": 1, "resourceSliceCount": 1});
    for (kind, spec) in [
        ("DeviceClass", json!({})),
        (
            "ResourceSlice",
            json!({"driver": "widget.example.com", "nodeName": "one", "pool": pool, "devices": [{"name": "a"}]}),
        ),
        (
            "ResourceClaim",
            json!({"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "widget"}}]}}),
        ),
    ] {
        node.submit(json!({"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": "widget"}, "spec": spec}));
    }
    for runtime in RUNTIMES {
        load_hello(&node.servers, runtime);
    }
    node.submit(user("process"));
    node.until_prints("why pod/process", "is not registered on this node");

    let directory = node.agent.kubelet_dir();
    fs::write(directory.join("garbage"), "").unwrap();
    let mut command = Command::new(client_program("python"));
    command.arg(testdata("dra_driver.py")).arg(&directory);
    let driver = spawn(&mut command);
    node.status("process", "NodePrepareResources");
    fs::remove_file(directory.join("garbage")).unwrap();
    node.until_prints("logs process", "ready");

    node.restart(&[&a, &b, &c]);
    node.launch(&user("containerd"));
    node.launch(&user("docker"));
    let calls = || fs::read_to_string(directory.join("calls")).unwrap();
    node.must("delete pod process containerd");
    assert_eq!(calls(), "+widget");
    node.must("delete pod docker");
    assert_eq!(calls(), "+widget-widget");

    drop(driver);
    let slices = || node.must("get resourceslices -o name");
    until_holds("the slice goes with its driver", slices, |left| {
        !left.contains("widget")
    });
    node.finish();
}
