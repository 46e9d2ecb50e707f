//! A device plugin with the devices `a`, `b` and `c`.

use super::{Node, limited, of_image, pod};
use crate::background::spawn;
use crate::cli::Cli;
use crate::registry::{HELLO, load_hello};
use pontoon_fixtures::Edit;
use pontoon_tests::{Servers, client_program, testdata};
use serde_json::{Value, json};
use std::process::Command;

const RESOURCE: &str = "example.com/widget";

fn user(name: &str, count: &str) -> Value {
    let pod = pod(
        name,
        "test -c /dev/widget-${WIDGETS%,*}; echo has $WIDGETS.",
    );
    limited(of_image(pod, "process", HELLO), RESOURCE, count)
}

fn counts(node: &Node, list: &str, count: u8) {
    node.until_prints(
        &format!("get node one -o jsonpath={{.status.{list}}}"),
        &format!("\"{RESOURCE}\":\"{count}\""),
    );
}

#[test]
fn a_device_has_one_user_also_after_the_agent_was_killed() {
    let mut node = Node::start(Servers::of(1), &[]);
    load_hello(&node.servers, "process");
    let directory = node.agent.kubelet_dir().join("device-plugins");
    let mut command = Command::new(client_program("python"));
    let plugin = spawn(command.arg(testdata("device_plugin.py")).arg(&directory));
    counts(&node, "allocatable", 3);

    // The plugin prefers the last devices. A container takes over that of its init container.
    let mut first = user("first", "2");
    first["spec"]["initContainers"] = json!([{"name": "init", "image": HELLO, "command": ["ls", "/dev/widget-c"],
        "resources": {"limits": {RESOURCE: "1"}}}]);
    node.launch(&first);
    node.until_prints("logs first", "has b,c.");
    assert!(directory.join("started-b").exists());

    node.restart(&[]);
    node.launch(&user("second", "1"));
    node.until_prints("logs second", "has a.");
    node.submit(user("scheduled", "1"));
    node.status("scheduled", "Insufficient example.com/widget");
    node.must("delete pod scheduled");

    std::fs::write(directory.join("broken-c"), "").unwrap();
    counts(&node, "allocatable", 2);
    counts(&node, "capacity", 3);
    let pinned = |name: &str| node.submit(user(name, "1").set("/spec/nodeName", "one"));
    pinned("third");
    node.status("third", "only 0 healthy devices are free");
    node.must("delete pod first");
    node.until_prints("logs third", "has b.");

    drop(plugin);
    counts(&node, "allocatable", 0);
    pinned("fourth");
    node.status("fourth", "its device plugin has not registered");
    node.must("exec second -- ls /dev/widget-a");
    node.finish();
}
