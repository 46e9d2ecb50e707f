//! A pod breaks a limit, and its neighbour does not notice.

mod claims;
mod devices;
mod faults;
mod pressure;
mod prometheus;

use pontoon_tests::{AgentProcess, Engines, Servers, binary, eventually, root};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const IMAGE: &str = "example.test/hello:1";
const QUICK: [&str; 2] = [
    "--housekeeping-interval=250ms",
    "--eviction-pressure-transition-period=1h",
];

/// A server, the node `one`, and the pod `neighbour` on it.
struct Node {
    agent: AgentProcess,
    servers: Servers,
}

/// A program that is killed when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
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

impl Node {
    fn start(servers: Servers, flags: &[&str]) -> Self {
        let joining = [
            "--server",
            &Servers::url(1),
            "--token",
            &servers.token(1, "agent"),
        ];
        let agent = AgentProcess::start(&servers, "one", &[&joining[..], flags].concat());
        let node = Self { agent, servers };
        node.launch(&pod("neighbour", "true"));
        node
    }

    fn restart(&mut self, flags: &[&str]) {
        self.agent.kill();
        self.agent.run(&self.servers, flags);
    }

    #[track_caller]
    fn run(&self, words: &str) -> String {
        self.servers.pontoon(1, words.split(' ')).ok()
    }

    fn page(&self, path: &str) -> String {
        let path = format!("/api/v1/nodes/one/proxy/{path}");
        self.servers.kubectl(1, ["get", "--raw", &path]).ok()
    }

    /// Waits until a command prints this among other things.
    #[track_caller]
    fn sees(&self, words: &str, wanted: &str) {
        eventually(&format!("`{words}` says {wanted:?}"), || {
            let said = self.servers.pontoon(1, words.split(' '));
            said.stdout
                .contains(wanted)
                .then_some(())
                .ok_or(format!("{said:?}"))
        });
    }

    #[track_caller]
    fn status(&self, pod: &str, wanted: &str) {
        self.sees(&format!("get pod {pod} -o jsonpath={{.status}}"), wanted);
    }

    fn apply(&self, object: &Value) {
        let _ = self
            .servers
            .call(1, binary(), ["apply", "-f", "-"], &object.to_string())
            .ok();
    }

    /// Waits until the pod's script is through.
    #[track_caller]
    fn launch(&self, pod: &Value) {
        self.apply(pod);
        let name = pod["metadata"]["name"].as_str().unwrap();
        self.status(name, "\"Running\"");
        self.sees(&format!("logs --tail=1 {name}"), "ready");
    }

    /// Gives a runtime [`IMAGE`], and returns the path of its archive.
    fn load_image(&self, runtime: &str) -> String {
        let archive = self.servers.directory().join("hello.tar");
        if !archive.exists() {
            let built = Command::new(root().join("examples/hello/build.sh")).output();
            std::fs::write(&archive, built.unwrap().stdout).unwrap();
        }
        self.run(&format!(
            "image load --runtime {runtime} {}",
            archive.display()
        ));
        archive.display().to_string()
    }

    /// It is never restarted, so it has run all the time. It can still fork and write.
    #[track_caller]
    fn is_unharmed(&self, pod: &str) {
        let script = "echo well | cat >/scratch/note; cat /scratch/note";
        assert_eq!(
            self.servers
                .pontoon(1, ["exec", pod, "--", "sh", "-c", script])
                .ok(),
            "well\n"
        );
        assert_eq!(
            self.run(&format!("get pod {pod} -o jsonpath={{.status.reason}}"))
                .trim(),
            ""
        );
    }

    fn finish(&self) {
        self.is_unharmed("neighbour");
        self.run("delete pods --all");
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
        node.load_image(runtime);
        let pod = |name: &str, script: &str| {
            of_image(pod(&format!("{name}-{runtime}"), script), runtime, IMAGE)
        };
        node.apply(&limited(
            pod(
                "eater",
                "sleep 1; exec busybox dd if=/dev/zero of=/dev/null bs=128M count=1",
            ),
            "memory",
            "32Mi",
        ));
        node.apply(&pod(
            "bomb",
            "for i in `busybox seq 300`; do sleep 600 & done",
        ));
        node.apply(&limited(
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
        node.apply(&busy);
    }
    for runtime in runtimes {
        node.status(&format!("eater-{runtime}"), "\"exitCode\":137");
        node.sees(&format!("logs bomb-{runtime}"), "can't fork");
        node.status(
            &format!("writer-{runtime}"),
            "exceeds the total limit of containers 2Mi",
        );
        node.run(&format!(
            "wait --for=condition=Ready pod/busy-{runtime} --timeout=60s"
        ));
        let began = Instant::now();
        node.run(&format!("exec busy-{runtime} -c disk -- busybox dd if=/dev/zero of=/scratch/file bs=64k count=32 oflag=direct"));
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
    node.run("annotate pod neighbour pontoon/disk-read-iops=many");
    node.sees("get events", "pontoon/disk-read-iops: \"many\" must be");
    node.finish();
}
