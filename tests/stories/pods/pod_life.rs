//! What happens to a pod after its start, on every runtime, and what its node decides by itself.

use crate::cli::{Cli, Kubectl};
use crate::manifests::{object, pod};
use crate::membership::join_node;
use crate::registry::{HELLO, load_hello};
use nix::sys::signal::Signal;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Engines, Servers, mounts_below, root};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

const PENDING: &str = "{.status.conditions[?(@.type==\"PodResizePending\")].reason}";
const MEMORY: &str = "{.status.containerStatuses[0].resources.limits.memory}";

/// Prints the memory limit and the cpu quota, with either version of control groups.
const LIMITS: &str = "cd /sys/fs/cgroup; \
    cat memory.max cpu.max memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us | cut -d' ' -f1";

struct Stage {
    agent: AgentProcess,
    servers: Servers,
}

impl Stage {
    fn start(servers: Servers, flags: &[String]) -> Self {
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        let agent = join_node(&servers, "one", &flags);
        servers.must("wait --for=condition=Ready node/one --timeout=60s");
        load_hello(&servers, "process");
        Self { agent, servers }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.servers.directory().join(name)
    }

    /// Makes a pod of one container. It sleeps, unless it has `args`.
    fn run(&self, name: &str, mut spec: Value, container: Value) {
        let sleeps = json!({"name": "main", "image": HELLO, "command": ["sh", "-c"], "args": ["exec sleep 86123"]});
        (spec["containers"], spec["nodeName"]) = (json!([sleeps.with(container)]), json!("one"));
        self.servers.submit(pod(name, spec));
    }

    fn patch(&self, pod: &str, part: &str, patch: &Value) {
        let line = format!("patch pod {pod} --subresource {part} -p {patch}");
        Kubectl(&self.servers).must(&line);
    }

    fn resize(&self, pod: &str, resources: &Value) {
        self.patch(
            pod,
            "resize",
            &json!({"spec": {"containers": [{"name": "main", "resources": resources}]}}),
        );
    }

    fn until(&self, pod: &str, path: &str, wanted: &str) {
        let field = |template: &str| self.servers.field(&format!("pod {pod}"), template);
        eventually(&format!("{path} of {pod} is {wanted:?}"), || {
            let is_wanted = field(path).trim() == wanted;
            is_wanted.then_some(()).ok_or_else(|| field("{.status}"))
        });
    }

    fn runs(&self, pod: &str) {
        self.until(pod, "{.status.containerStatuses[0].ready}", "true");
    }

    /// The words that a script prints.
    fn sh(&self, pod: &str, script: &str) -> String {
        let said = self
            .servers
            .pontoon(1, ["exec", pod, "--", "sh", "-c", script])
            .ok();
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn pods_are_resized_debugged_and_given_mounts_on_every_runtime() {
    let (engines, servers) = (Engines::start(&root()), Servers::of(1));
    let wrapper = servers.directory().join("wrapper");
    fs::write(&wrapper, "#!/bin/sh\ntouch \"$0.ran\"\nexec runc \"$@\"\n").unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let mut flags = engines.flags("process,containerd,docker").to_vec();
    flags.push(format!(
        "--containerd-handler=wrapped={}",
        wrapper.display()
    ));
    flags.push("--allowed-unsafe-sysctls=net.core.*".to_owned());
    let stage = Stage::start(servers, &flags);
    let class = object("node.k8s.io/v1", "RuntimeClass", "wrapped");
    stage.servers.submit(class.set("/handler", "wrapped"));
    load_hello(&stage.servers, "containerd");
    load_hello(&stage.servers, "docker");
    for class in ["process", "wrapped", "docker"] {
        println!("with {class}");
        starts_with_volumes_and_sysctls(&stage, class);
        is_resized(&stage);
        is_debugged(&stage);
        has_the_nodes_ipc(&stage, class);
        sees_the_mounts_of_a_driver(&stage, class);
        stage.servers.must("delete pods app driver ipc");
        eventually("nothing is left", || {
            let mut mounts = mounts_below(&stage.agent.data_dir());
            mounts.retain(|mount| mount.contains("/pods/") || mount.contains("/sandboxes/"));
            let left = stage.servers.must("get pods -o=name") + &mounts.concat();
            left.is_empty().then_some(()).ok_or(left)
        });
        assert!(stage.path(class).join("part/kept").exists());
    }
    assert!(stage.path("wrapper.ran").exists());
    assert_eq!(engines.docker("ps --all --quiet"), "");
}

fn starts_with_volumes_and_sysctls(stage: &Stage, class: &str) {
    let spec = json!({
        "runtimeClassName": class,
        "securityContext": {"sysctls": [
            {"name": "kernel.shm_rmid_forced", "value": "1"},
            {"name": "net.core.somaxconn", "value": "777"},
        ]},
        "volumes": [
            {"name": "image", "image": {"reference": HELLO}},
            {"name": "node", "hostPath": {"path": stage.path(class)}},
        ],
    });
    let container = json!({
        "resources": {"requests": {"cpu": "10m", "memory": "8Mi"}, "limits": {"cpu": "500m", "memory": "64Mi"}},
        "volumeMounts": [
            {"name": "image", "mountPath": "/image"},
            {"name": "image", "mountPath": "/tool", "subPath": "bin/sh"},
            {"name": "node", "mountPath": "/node", "mountPropagation": "HostToContainer"},
            {"name": "node", "mountPath": "/part", "subPath": "part"},
        ],
    });
    stage.run("app", spec, container);
    stage.runs("app");
    let script = "cmp /image/bin/busybox /tool && ! touch /image/new && touch /part/kept && \
        cat /proc/sys/kernel/shm_rmid_forced /proc/sys/net/core/somaxconn";
    assert_eq!(stage.sh("app", script), "1 777");
}

fn is_resized(stage: &Stage) {
    let resize =
        |cpu, memory| stage.resize("app", &json!({"limits": {"cpu": cpu, "memory": memory}}));
    resize("900m", "128Mi");
    stage.until("app", MEMORY, "128Mi");
    assert_eq!(stage.sh("app", LIMITS), "134217728 90000");
    stage.sh("app", "dd if=/dev/zero of=/dev/shm/used bs=1M count=24");
    resize("900m", "16Mi");
    stage.until("app", &PENDING.replace("Pending", "InProgress"), "Error");
    stage.sh("app", "rm /dev/shm/used");
    resize("400m", "48Mi");
    stage.until("app", MEMORY, "48Mi");
    assert_eq!(stage.sh("app", LIMITS), "50331648 40000");
    stage.until("app", "{.status.containerStatuses[0].restartCount}", "0");
}

fn is_debugged(stage: &Stage) {
    let words =
        format!("debug app --profile=baseline --image={HELLO} -c look --target=main -- busybox ps");
    Kubectl(&stage.servers).must(&words);
    stage.until(
        "app",
        "{.status.ephemeralContainerStatuses[0].state.terminated.reason}",
        "Completed",
    );
    stage.servers.prints("logs app -c look", "sleep 86123");
}

fn has_the_nodes_ipc(stage: &Stage, class: &str) {
    stage.run(
        "ipc",
        json!({"runtimeClassName": class, "hostIPC": true}),
        json!({}),
    );
    stage.runs("ipc");
    let own = fs::read_link("/proc/self/ns/ipc").unwrap();
    assert_eq!(
        stage.sh("ipc", "readlink /proc/self/ns/ipc"),
        own.to_str().unwrap()
    );
}

fn sees_the_mounts_of_a_driver(stage: &Stage, class: &str) {
    // Docker 20.10 starts no privileged container on a machine that lacks a capability.
    let spec = json!({"runtimeClassName": class.replace("docker", "containerd"),
        "volumes": [{"name": "node", "hostPath": {"path": stage.path(class)}}]});
    let container = json!({"securityContext": {"privileged": true},
        "volumeMounts": [{"name": "node", "mountPath": "/node", "mountPropagation": "Bidirectional"}]});
    stage.run("driver", spec, container);
    stage.runs("driver");
    stage.sh(
        "driver",
        "mkdir /node/disk && mount -t tmpfs none /node/disk && echo seen >/node/disk/file",
    );
    assert_eq!(stage.sh("app", "cat /node/disk/file"), "seen");
    stage.sh("driver", "umount /node/disk");
}

#[test]
fn a_node_refuses_what_does_not_fit_and_defers_a_resize_until_it_does() {
    let mut stage = Stage::start(Servers::of(1), &[]);
    let all = stage.servers.field("node one", "{.status.allocatable.cpu}");
    let asks = |cpu: &str| json!({"requests": {"cpu": cpu.trim()}});
    let port =
        json!({"ports": [{"containerPort": 80, "hostPort": 8080}], "resources": asks("100m")});
    stage.run("first", json!({}), port.clone());
    stage.run("grows", json!({}), json!({"resources": asks("100m")}));
    stage.run("second", json!({}), port);
    stage.run("large", json!({}), json!({"resources": asks(&all)}));
    let sysctls = json!([{"name": "net.core.somaxconn", "value": "1"}]);
    stage.run(
        "tuned",
        json!({"securityContext": {"sysctls": sysctls}}),
        json!({}),
    );
    stage.run("foreign", json!({"os": {"name": "windows"}}), json!({}));
    for (pod, reason) in [
        ("foreign", "PodOSNotSupported"),
        ("second", "NodePorts"),
        ("large", "OutOfcpu"),
        ("tuned", "SysctlForbidden"),
    ] {
        stage.until(
            pod,
            "{.status.phase},{.status.reason}",
            &format!("Failed,{reason}"),
        );
    }
    stage.runs("grows");
    let patch = json!({"spec": {"containers": [{"name": "main", "resources": asks("9999")}]}});
    let words = format!("patch pod grows --subresource resize -p {patch}");
    Kubectl(&stage.servers).refuses(&words, "enough allocatable");
    stage.resize("grows", &asks(&all));
    stage.until("grows", PENDING, "Deferred");
    assert_eq!(stage.agent.stop(), 0);
    stage.agent.run(&stage.servers, &[]);
    let actual = "{.status.containerStatuses[0].resources.requests.cpu}";
    stage.until("grows", actual, "100m");
    stage.servers.must("delete pod first");
    stage.until("grows", actual, all.trim());
    stage.until("grows", PENDING, "");
    stage.until("grows", "{.status.containerStatuses[0].restartCount}", "0");
}

#[test]
fn pods_follow_their_gates_and_end_in_order_when_the_machine_shuts_down() {
    let mut stage = Stage::start(Servers::of(1), &[]);
    let pods = [
        ("usual", None, 1),
        ("critical", Some("system-node-critical"), 0),
    ];
    for (name, class, delay) in pods {
        let spec = json!({"priorityClassName": class, "readinessGates": [{"conditionType": "example.test/open"}],
            "volumes": [{"name": "marks", "hostPath": {"path": stage.path("marks")}}]});
        let hook = json!({"exec": {"command": ["sh", "-c", format!("sleep {delay}; echo {name} >>/marks/ends")]}});
        stage.run(name, spec, json!({"lifecycle": {"preStop": hook}, "volumeMounts": [{"name": "marks", "mountPath": "/marks"}]}));
        stage.runs(name);
    }
    stage.run(
        "once",
        json!({"restartPolicy": "Never", "terminationGracePeriodSeconds": 1}),
        json!({}),
    );
    stage.run(
        "keeps",
        json!({"volumes": [{"name": "v", "emptyDir": {}}], "terminationGracePeriodSeconds": 1}),
        json!({"volumeMounts": [{"name": "v", "mountPath": "/v"}]}),
    );
    stage.runs("once");
    stage.runs("keeps");
    stage.servers.must("exec keeps -- sh -c echo>/v/mark");
    let ready = "{.status.conditions[?(@.type==\"Ready\")].status}";
    for status in ["True", "False"] {
        stage.patch(
            "usual",
            "status",
            &json!({"status": {"conditions": [{"type": "example.test/open", "status": status}]}}),
        );
        stage.until("usual", ready, status);
    }
    assert_eq!(stage.agent.stop_by(Signal::SIGPWR), 0);
    assert_eq!(
        fs::read_to_string(stage.path("marks/ends")).unwrap(),
        "usual\ncritical\n"
    );
    let end = "{.status.phase},{.status.reason},{.status.conditions[?(@.type==\"DisruptionTarget\")].status}";
    stage.until("once", end, "Failed,Terminated,True");
    stage.until("keeps", ready, "False");
    assert_eq!(stage.servers.field("node one", ready).trim(), "False");
    stage.agent.run(&stage.servers, &[]);
    for name in ["usual", "critical", "keeps"] {
        stage.until(name, "{.status.containerStatuses[0].restartCount}", "1");
    }
    stage.until("keeps", ready, "True");
    stage.servers.must("exec keeps -- sh -c :</v/mark");
}
