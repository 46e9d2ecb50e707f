//! An agent is killed at random points of the start and the stop of pods. No program runs twice, and
//! nothing is left. `PONTOON_KILLS` sets the least number of kills for each runtime.

use crate::cli::Cli;
use crate::expect::until_equals;
use crate::membership::join_node;
use crate::registry::hello_archive;
use pontoon_tests::{
    AgentProcess, Engines, PATIENCE, Servers, control_groups_of, mounts_below, processes_of, root,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const KILLS: usize = 24;

/// What a pod's program does after it has left its mark, its restart policy, and its phase then.
const PODS: [(&str, &str, &str); 3] = [
    ("exec httpd -f -p 8080", "Always", "Running"),
    (
        "trap exit TERM; httpd -f -p 8080 & wait",
        "Never",
        "Running",
    ),
    ("exit 0", "Never", "Succeeded"),
];

struct Stage {
    agent: AgentProcess,
    servers: Servers,
    engines: Engines,
    flags: [String; 3],
    kills: usize,
    /// Of all pods so far.
    uids: Vec<String>,
    groups: BTreeSet<PathBuf>,
}

impl Stage {
    fn start(runtime: &str) -> Self {
        let engines = Engines::start(&root());
        let servers = Servers::of(1);
        let flags = engines.flags(runtime);
        let agent = join_node(&servers, "one", &flags.each_ref().map(String::as_str));
        servers.must("wait --for=condition=Ready node/one --timeout=60s");
        servers.must(&format!("image load {}", hello_archive(&servers)));
        Self {
            agent,
            servers,
            engines,
            flags,
            kills: 0,
            uids: Vec::new(),
            groups: BTreeSet::new(),
        }
    }

    fn pods(&self) -> Vec<Value> {
        let list: Value = serde_json::from_str(&self.servers.must("get pods -o=json")).unwrap();
        list["items"].as_array().unwrap().clone()
    }

    /// Kills one agent after the other until the pods are as wanted. Each may live longer than the
    /// one before, so that the work gets done on a machine of any speed.
    fn kill_until(&mut self, wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let (begun, mut longest) = (Instant::now(), Duration::from_millis(40));
        loop {
            let life = longest.mul_f64(rand::random());
            std::thread::sleep(life);
            self.agent.kill();
            self.kills += 1;
            println!("kill {} after {life:?}", self.kills);
            let pods = self.pods();
            self.agent
                .run(&self.servers, &self.flags.each_ref().map(String::as_str));
            if wanted(&pods) {
                return pods;
            }
            let states: Value = pods
                .iter()
                .map(|pod| pod["status"]["containerStatuses"].clone())
                .collect();
            let has_failed = pods.iter().any(|pod| {
                pod["status"]["phase"] == "Failed" && pod["metadata"]["deletionTimestamp"].is_null()
            });
            assert!(!has_failed && begun.elapsed() < 3 * PATIENCE, "{states:#}");
            longest = longest.mul_f64(1.5);
        }
    }

    /// The whole life of the [`PODS`].
    fn round(&mut self) {
        let marks = self
            .servers
            .directory()
            .join(format!("marks-{}", self.kills));
        fs::create_dir(&marks).unwrap();
        let pods = PODS.iter().enumerate().map(|(number, (script, policy, _))| {
            let script = format!("echo started; echo started >>/marks/{number}; {script}");
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("pod-{number}")}, "spec": {
                "nodeName": "one",
                "restartPolicy": policy,
                "volumes": [
                    {"name": "marks", "hostPath": {"path": marks}},
                    {"name": "memory", "emptyDir": {"medium": "Memory"}},
                ],
                "os": {"name": "linux"},
                "containers": [{
                    "lifecycle": script.contains("trap").then(|| json!({"stopSignal": "SIGTERM"})),
                    "name": "main", "image": "example.test/hello:1", "imagePullPolicy": "Never",
                    "command": ["sh", "-c", script],
                    "volumeMounts": [
                        {"name": "marks", "mountPath": "/marks"},
                        {"name": "memory", "mountPath": "/memory"},
                    ],
                }],
            }})
        });
        let list = json!({"apiVersion": "v1", "kind": "List", "items": pods.collect::<Vec<_>>()});
        self.servers.submit(list);
        let pods = self.kill_until(|pods| {
            let phases = pods.iter().map(|pod| &pod["status"]["phase"]);
            phases.eq(PODS.iter().map(|(_, _, phase)| phase))
        });
        for (number, pod) in pods.iter().enumerate() {
            self.check(number, &pod["status"]);
            self.uids
                .push(pod["metadata"]["uid"].as_str().unwrap().to_owned());
        }
        self.groups.extend(control_groups_of(&processes_of(
            self.servers.directory(),
            None,
        )));
        self.servers
            .must("delete pods pod-0 pod-1 pod-2 --wait=false");
        self.kill_until(<[Value]>::is_empty);
        for number in 0..PODS.len() {
            let marked = fs::read_to_string(marks.join(number.to_string())).unwrap();
            assert_eq!(marked, "started\n", "pod-{number}");
        }
    }

    /// A pod has run once, its log is whole, and its network works.
    fn check(&self, number: usize, status: &Value) {
        assert_eq!(
            status["containerStatuses"][0]["restartCount"], 0,
            "{status:#}"
        );
        let log = || self.servers.ask(&format!("logs pod-{number}")).stdout;
        until_equals("the log has its line once", "started\n", log);
        if status["phase"] == "Running" {
            let url = format!(
                "http://{}:8080/marks/{number}",
                status["podIP"].as_str().unwrap()
            );
            let words = format!("-sS -m 5 --retry 5 --retry-connrefused {url}");
            assert_eq!(self.servers.namespace().run("curl", &words), "started\n");
        }
    }

    /// Everything of pods on the machine.
    fn leftovers(&self) -> Vec<String> {
        let directory = self.servers.directory();
        let processes = processes_of(directory, None).into_iter();
        // It lives as long as the agent. Shims have the same command line, and another name.
        let is_zygote = |pid: i32| {
            let name = fs::read_to_string(format!("/proc/{pid}/comm"));
            name.is_ok_and(|name| name == "pontoon-zygote\n")
        };
        let processes = processes.filter(|p| !is_zygote(p.pid)).map(|p| p.command);
        let mut left: Vec<String> = processes
            .filter(|command| !command.contains("--data-dir"))
            .collect();
        let groups = self.groups.iter().filter(|group| group.exists()).cloned();
        let paths = groups
            .chain(self.agent.files())
            .filter(|path| path.iter().all(|part| part != "kept-logs"))
            .map(|path| path.display().to_string());
        left.extend(paths.filter(|path| self.uids.iter().any(|uid| path.contains(uid))));
        let shims = processes_of(self.engines.socket("containerd").as_ref(), None).into_iter();
        left.extend(
            shims
                .map(|p| p.command)
                .filter(|command| command.contains("shim")),
        );
        left.extend(mounts_below(directory));
        left.push(self.servers.namespace().run("ip", "-o link show type veth"));
        left.push(self.engines.docker("ps --all --format {{.Names}}"));
        for space in self.engines.ctr("namespaces ls -q").lines() {
            left.push(self.engines.ctr(&format!("-n {space} containers ls -q")));
            let snapshots = self.engines.ctr(&format!("-n {space} snapshots ls"));
            left.extend(
                snapshots
                    .lines()
                    .filter(|line| line.contains("Active"))
                    .map(str::to_owned),
            );
        }
        left.retain(|found| !found.is_empty());
        left
    }
}

fn nothing_leaks_or_restarts(runtime: &str) {
    let kills = std::env::var("PONTOON_KILLS").map_or(KILLS, |text| text.parse().unwrap());
    let mut stage = Stage::start(runtime);
    let before = stage.leftovers();
    while stage.kills < kills {
        stage.round();
    }
    until_equals("nothing of the pods is left", before, || stage.leftovers());
}

#[test]
fn nothing_leaks_or_restarts_with_process() {
    nothing_leaks_or_restarts("process");
}

#[test]
fn nothing_leaks_or_restarts_with_containerd() {
    nothing_leaks_or_restarts("containerd");
}

#[test]
fn nothing_leaks_or_restarts_with_docker() {
    nothing_leaks_or_restarts("docker");
}
