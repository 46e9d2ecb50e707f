//! The node as a whole runs short.

use super::{Node, QUICK, of_image, pod, small_disk};
use crate::cli::Cli;
use crate::expect::{until_holds, until_succeeds};
use crate::registry::{HELLO, configure_registry, hello_archive, load_hello, start_registry};
use pontoon_fixtures::KillOnDrop;
use pontoon_fixtures::eventually;
use pontoon_tests::Servers;
use serde_json::{Value, json};
use std::fs;

const TAINTS: &str = "get node one -o jsonpath=[{.spec.taints[*].key}]";

fn is_evicted(node: &Node, pod: &str, resource: &str, taint: &str) {
    node.status(pod, "\"Failed\"");
    node.status(pod, &format!("The node was low on resource: {resource}."));
    node.status(pod, "DisruptionTarget");
    node.until_prints(TAINTS, taint);
}

/// The node reserves all but 100 MiB and 60 processes, so the machine is never short.
#[test]
fn without_memory_or_pids_the_pod_of_lower_priority_goes_though_it_uses_less() {
    let mut node = Node::start(Servers::of(1), &[]);
    node.submit(json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}, "value": 100}));
    let using = |name: &str, mebibytes: u32, processes: u32| {
        let script = format!(
            "head -c {mebibytes}M /dev/zero >/scratch/held; for i in `seq {processes}`; do sleep 600 & done"
        );
        let mut pod = pod(name, &script);
        pod["spec"]["volumes"][0]["emptyDir"]["medium"] = json!("Memory");
        pod
    };
    let mut important = using("important", 60, 40);
    important["spec"]["priorityClassName"] = json!("high");
    for pod in [important, using("eater", 50, 0), using("forker", 0, 30)] {
        node.launch(&pod);
    }
    let summary: Value = serde_json::from_str(&node.page("stats/summary")).unwrap();
    let pids = summary["node"]["rlimit"]["maxpid"].as_u64().unwrap();
    let memory = node.must("get node one -o jsonpath={.status.capacity.memory}");
    let memory: pontoon_api::quantity::Quantity = memory.trim().parse().unwrap();
    let reserved = format!(
        "--system-reserved=memory={},pid={}",
        memory.units() - (100 << 20),
        pids - 60
    );
    node.restart(&[QUICK[0], QUICK[1], &reserved]);
    is_evicted(&node, "eater", "memory", "memory-pressure");
    is_evicted(&node, "forker", "pids", "pid-pressure");
    node.submit(pod("late", "true"));
    node.status("late", "untolerated taint");
    node.is_unharmed("important");
    node.finish();
}

/// A registry that has the image of an archive as `registry.test/used:1` and `registry.test/unused:1`.
fn registry(node: &Node, archive: &str) -> KillOnDrop {
    let registry = start_registry(&node.servers, "127.0.0.1:5000");
    for name in ["used", "unused"] {
        let words = format!(
            "copy --dest-tls-verify=false oci-archive:{archive} docker://127.0.0.1:5000/{name}:1"
        );
        until_succeeds("the registry takes the image", || {
            node.servers.call(1, "skopeo", words.split(' '), "")
        });
    }
    configure_registry(&node.agent.data_dir(), "registry.test", "127.0.0.1:5000");
    registry
}

#[test]
fn on_a_full_disk_unused_images_go_and_then_the_pod_that_filled_it() {
    let servers = Servers::of(1);
    small_disk(&servers, &servers.directory().join("agent-one/data"));
    let node = Node::start(
        servers,
        &[QUICK[0], "--eviction-pressure-transition-period=0s"],
    );
    load_hello(&node.servers, "process");
    let _registry = registry(&node, &hello_archive(&node.servers));
    node.launch(&of_image(
        pod("user", "true"),
        "process",
        "registry.test/used:1",
    ));
    node.must("image pull registry.test/unused:1");

    // Another program fills the disk: no pod is to blame.
    let foreign = node.agent.data_dir().join("foreign");
    fs::write(&foreign, vec![1; 64 << 20]).unwrap_err();
    node.until_prints(TAINTS, "disk-pressure");
    node.must("label pod neighbour told=while-full");
    let images = || node.must("image list");
    let images = until_holds("the unused image goes", images, |it| !it.contains("unused"));
    assert!(
        images.contains(HELLO) && images.contains("/used:1"),
        "{images}"
    );
    fs::remove_file(foreign).unwrap();

    for (name, file) in [("into-volume", "/scratch/large"), ("into-root", "/large")] {
        node.until_prints(TAINTS, "[]");
        let script = format!(
            "echo ready; until [ -e /go ]; do sleep 0.1; done; while :; do busybox head -c 70000000 /dev/zero >>{file} || sleep 0.1; done"
        );
        node.launch(&of_image(pod(name, &script), "process", HELLO));
        // The pod may be evicted before this has answered.
        let _ = node
            .servers
            .pontoon(1, ["exec", name, "--", "sh", "-c", ": >/go"]);
        is_evicted(&node, name, "ephemeral-storage", "[]");
        eventually("its files are gone", || {
            let disk = nix::sys::statvfs::statvfs(&node.agent.data_dir()).unwrap();
            let free = disk.blocks_available() * disk.fragment_size();
            (free > 32 << 20).then_some(()).ok_or(free.to_string())
        });
    }
    node.launch(&pod("later", "head -c 20M /dev/zero >/scratch/room"));
    eventually("the node's records catch up", || {
        let files = fs::read_dir(node.agent.data_dir().join("agent/ledger/pods")).unwrap();
        let texts = files
            .flatten()
            .filter_map(|it| fs::read_to_string(it.path()).ok());
        let count = texts
            .filter(|it| it.contains("\"Failed\"") || it.contains("while-full"))
            .count();
        (count == 3).then_some(()).ok_or(count.to_string())
    });
    node.is_unharmed("user");
    node.finish();
}
