//! A pod breaks a limit, and its neighbour does not notice.

mod claims;
mod devices;
mod faults;
mod pressure;
mod prometheus;

use crate::cli::Cli;
use crate::membership::join_node;
use crate::registry::{HELLO, load_hello};
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Engines, Output, Servers, root};
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};

const QUICK: [&str; 2] = [
    "--housekeeping-interval=250ms",
    "--eviction-pressure-transition-period=1h",
];

/// A server, the node `one`, and the pod `neighbour` on it.
struct Node {
    agent: AgentProcess,
    servers: Servers,
}

fn pod(name: &str, script: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "scratch", "emptyDir": {}}],
        "containers": [{"name": "main", "image": "host",
            "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
            "command": ["sh", "-ec", format!("{script}; echo ready; exec sleep 600")]}]}})
}

fn limited(mut pod: Value, resource: &str, amount: &str) -> Value {
    pod["spec"]["containers"][0]["resources"]["limits"][resource] = json!(amount);
    pod
}

fn of_image(mut pod: Value, runtime: &str, image: &str) -> Value {
    pod["spec"]["runtimeClassName"] = json!(runtime);
    pod["spec"]["containers"][0]["image"] = json!(image);
    pod
}

fn shell(servers: &Servers, script: &str, path: &Path) -> String {
    servers
        .call(1, "sh", ["-ec", script, path.to_str().unwrap()], "")
        .ok()
}

/// Mounts a file system of 64 MiB below the servers' directory. It goes with them.
fn small_disk(servers: &Servers, at: &Path) {
    let script = r#"mkdir -p "$0"; truncate -s 64M "$0.img"; /sbin/mkfs.ext4 -q -m 0 "$0.img"; mount -o loop "$0.img" "$0""#;
    shell(servers, script, at);
}

impl Cli for Node {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        self.servers.execute(program, line, input)
    }
}

impl Node {
    fn start(servers: Servers, flags: &[&str]) -> Self {
        let agent = join_node(&servers, "one", flags);
        let node = Self { agent, servers };
        node.launch(&pod("neighbour", "true"));
        node
    }

    fn restart(&mut self, flags: &[&str]) {
        self.agent.kill();
        self.agent.run(&self.servers, flags);
    }

    fn page(&self, path: &str) -> String {
        let path = format!("/api/v1/nodes/one/proxy/{path}");
        self.servers.kubectl(1, ["get", "--raw", &path]).ok()
    }

    #[track_caller]
    fn status(&self, pod: &str, wanted: &str) {
        self.until_prints(&format!("get pod {pod} -o jsonpath={{.status}}"), wanted);
    }

    /// Waits until the pod's script is through.
    #[track_caller]
    fn launch(&self, pod: &Value) {
        self.submit(pod);
        let name = pod["metadata"]["name"].as_str().unwrap();
        self.status(name, "\"Running\"");
        self.until_prints(&format!("logs --tail=1 {name}"), "ready");
    }

    /// It is never restarted, so it has run all the time. It can still fork and write.
    #[track_caller]
    fn is_unharmed(&self, pod: &str) {
        let script = "echo well | cat >/scratch/note; cat /scratch/note";
        let said = self
            .servers
            .pontoon(1, ["exec", pod, "--", "sh", "-c", script]);
        assert_eq!(said.ok(), "well\n");
        let reason = self.field(&format!("pod {pod}"), "{.status.reason}");
        assert_eq!(reason.trim(), "");
    }

    fn finish(&self) {
        self.is_unharmed("neighbour");
        self.must("delete pods --all");
    }
}

#[test]
fn memory_cpu_processes_files_and_disk_io_are_limited_on_every_runtime() {
    let engines = Engines::start(&root());
    let [a, b, c] = engines.flags("process,containerd,docker");
    let node = Node::start(Servers::of(1), &[&a, &b, &c, QUICK[0], "--pod-max-pids=64"]);
    let disk = node.servers.directory().join("disk");
    small_disk(&node.servers, &disk);
    let runtimes = ["process", "containerd", "docker"];
    for runtime in runtimes {
        load_hello(&node.servers, runtime);
        let pod = |name: &str, script: &str| {
            of_image(pod(&format!("{name}-{runtime}"), script), runtime, HELLO)
        };
        node.submit(limited(
            pod(
                "eater",
                "sleep 1; exec busybox dd if=/dev/zero of=/dev/null bs=128M count=1",
            ),
            "memory",
            "32Mi",
        ));
        node.submit(pod(
            "bomb",
            "for i in `busybox seq 300`; do sleep 600 & done",
        ));
        node.submit(limited(
            pod("writer", "busybox dd if=/dev/zero of=/large bs=1M count=4"),
            "ephemeral-storage",
            "2Mi",
        ));
        let mut busy = limited(pod("busy", "while :; do :; done"), "cpu", "50m");
        busy["metadata"]["annotations"] = json!({"pontoon/disk-write-bps": "1Mi"});
        let spec = &mut busy["spec"];
        spec["volumes"] = json!([{"name": "scratch", "hostPath": {"path": disk}}]);
        let mut second = pod("", "true")["spec"]["containers"][0].take();
        second["name"] = json!("disk");
        spec["containers"].as_array_mut().unwrap().push(second);
        node.submit(busy);
    }
    for runtime in runtimes {
        node.status(&format!("eater-{runtime}"), "\"exitCode\":137");
        node.until_prints(&format!("logs bomb-{runtime}"), "can't fork");
        node.status(
            &format!("writer-{runtime}"),
            "exceeds the total limit of containers 2Mi",
        );
        node.must(&format!(
            "wait --for=condition=Ready pod/busy-{runtime} --timeout=60s"
        ));
        let began = Instant::now();
        node.must(&format!("exec busy-{runtime} -c disk -- busybox dd if=/dev/zero of=/scratch/file bs=64k count=32 oflag=direct"));
        assert!(began.elapsed() > Duration::from_secs(1), "{runtime}");
        for metric in [
            "container_cpu_cfs_throttled_periods_total",
            "container_fs_writes_bytes_total",
        ] {
            eventually(metric, || {
                let page = node.page("metrics/cadvisor");
                let start = format!("{metric}{{namespace=\"default\",pod=\"busy-{runtime}\"");
                let counted = page
                    .lines()
                    .any(|it| it.starts_with(&start) && !it.ends_with(" 0"));
                counted.then_some(()).ok_or(page)
            });
        }
    }
    node.must("annotate pod neighbour pontoon/disk-read-iops=many");
    node.until_prints("get events", "pontoon/disk-read-iops: \"many\" must be");
    node.finish();
}
