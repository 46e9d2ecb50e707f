//! Servers in memory cgroups are filled to their quota, restarted, replaced and emptied. `make
//! test-memory` runs this drill, and `PONTOON_MEMORY_MIB` is each server's memory.
#![allow(clippy::unwrap_used)]

use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, binary, client_program};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

const NAMESPACES: [&str; 2] = ["first", "second"];

/// A memory cgroup without swap, of either version.
struct Cgroup(PathBuf);

impl Cgroup {
    fn new(number: u8, bytes: u64) -> Self {
        let (root, limit, swap, swapped) = match Path::new("/sys/fs/cgroup/memory").is_dir() {
            true => (
                "/sys/fs/cgroup/memory",
                "memory.limit_in_bytes",
                "memory.memsw.limit_in_bytes",
                bytes,
            ),
            false => ("/sys/fs/cgroup", "memory.max", "memory.swap.max", 0),
        };
        let name = format!("pontoon-drill-{}-{number}", std::process::id());
        let group = Self(Path::new(root).join(name));
        fs::create_dir(&group.0).expect("the drill needs root and the memory controller");
        fs::write(group.0.join(limit), bytes.to_string()).unwrap();
        if group.0.join(swap).exists() {
            fs::write(group.0.join(swap), swapped.to_string()).unwrap();
        }
        group
    }

    /// Has the next server start in it.
    fn install(&self, servers: &mut Servers) {
        let program = servers.directory().join(self.0.file_name().unwrap());
        let (group, pontoon) = (self.0.display(), binary());
        let script = format!(
            "#!/bin/sh -e\necho $$ >'{group}/cgroup.procs'\nexec '{}' \"$@\"\n",
            pontoon.display()
        );
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        servers.install(&program);
    }

    fn assert_no_kill(&self) {
        let read = |file: &str| fs::read_to_string(self.0.join(file)).unwrap_or_default();
        let events = read("memory.oom_control") + &read("memory.events");
        assert!(events.lines().any(|it| it == "oom_kill 0"), "{events}");
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

/// Creates ConfigMaps in one run of kubectl. Gives its complaint, if it has one.
fn create(
    servers: &Servers,
    via: u8,
    batch: usize,
    (count, bytes): (usize, usize),
) -> Option<String> {
    let map = |index: usize| {
        let data: String = (0..bytes / 16)
            .map(|_| format!("{:016x}", rand::random::<u64>()))
            .collect();
        let metadata =
            json!({"name": format!("m-{batch}-{index}"), "namespace": NAMESPACES[batch % 2]});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"v": data}})
    };
    let items: Vec<Value> = (0..count).map(map).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
    let arguments = ["create", "--validate=false", "-f", "-"];
    let output = servers.call(via, client_program("kubectl"), arguments, &list);
    (output.code != 0).then_some(output.stderr)
}

fn store(servers: &Servers, via: u8, field: &str) -> u64 {
    eventually("the status has the store's size", || {
        servers.status(via)["store"][field].as_u64()
    })
}

#[test]
fn a_full_server_is_restarted_replaced_and_emptied_within_its_memory() {
    let mebibytes =
        std::env::var("PONTOON_MEMORY_MIB").map_or(512, |it| it.parse::<u64>().unwrap());
    // The servers end before their cgroups are removed.
    let groups = [1, 2].map(|number| Cgroup::new(number, mebibytes << 20));
    let mut servers = Servers::new();
    groups[0].install(&mut servers);
    servers.start(1, &[]);
    let quota = store(&servers, 1, "quotaBytes");
    assert!(quota <= (mebibytes << 20) / 4, "{quota} ignores the cgroup");
    for namespace in NAMESPACES {
        let _ = servers.kubectl(1, ["create", "namespace", namespace]).ok();
    }

    let shapes = [(100, 100_000), (200, 16), (10, 1_000_000)];
    let mut batches = (0..usize::try_from(mebibytes).unwrap()).zip(shapes.into_iter().cycle());
    let refusal = batches.find_map(|(batch, shape)| create(&servers, 1, batch, shape));
    let refusal = refusal.expect("the store is bounded");
    assert!(refusal.contains("store is full"), "{refusal}");
    let full = store(&servers, 1, "usedBytes");
    assert!(full + (2 << 20) > quota, "{full} of {quota}");
    let why = servers.pontoon(1, ["why"]).stdout;
    assert!(why.contains("configmaps") && why.contains("first"), "{why}");

    servers.kill(1);
    servers.launch(1, &[]);
    assert!(store(&servers, 1, "usedBytes") >= full / 10 * 9);
    let _ = servers.kubectl(1, ["get", "configmaps", "-A"]).ok();

    groups[1].install(&mut servers);
    servers.join(2);
    eventually("both servers vote", || {
        let status = servers.status(2);
        let members = status["members"].as_array()?;
        (members.iter().filter(|it| it["voter"] == true).count() == 2).then_some(())
    });
    let _ = servers.pontoon(2, ["cluster", "transfer", "2"]).ok();
    let _ = servers.pontoon(2, ["cluster", "remove", "1"]).ok();
    servers.kill(1);

    let collection = "/api/v1/namespaces/first/configmaps";
    let _ = servers.kubectl(2, ["delete", "--raw", collection]).ok();
    let _ = servers.kubectl(2, ["delete", "namespace", "second"]).ok();
    assert!(store(&servers, 2, "usedBytes") < quota / 10);
    assert_eq!(create(&servers, 2, 0, shapes[0]), None);
    groups.iter().for_each(Cgroup::assert_no_kill);
}

#[test]
fn requests_for_objects_of_many_maps_take_turns_within_the_memory() {
    let group = Cgroup::new(3, 512 << 20);
    let mut servers = Servers::new();
    group.install(&mut servers);
    servers.start(1, &[]);
    let kubectl = |line: &str, input: &str| {
        let output = servers.call(1, client_program("kubectl"), line.split(' '), input);
        group.assert_no_kill();
        let _ = output.ok();
    };
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "trees.example.test"},
        "spec": {
            "group": "example.test", "scope": "Namespaced", "names": {"plural": "trees", "kind": "Tree"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    kubectl("create -f -", &definition.to_string());
    kubectl(
        "wait --for=condition=Established crd/trees.example.test",
        "",
    );
    kubectl("create namespace forest", "");
    let all_at_once = |work: &(dyn Fn(usize) + Sync)| {
        std::thread::scope(|scope| {
            for number in 0..12 {
                scope.spawn(move || work(number));
            }
        });
    };
    all_at_once(&|number| {
        let (metadata, spec) = (
            json!({"name": format!("t{number}")}),
            vec![json!({"a": 1}); 80_000],
        );
        let tree = json!({"apiVersion": "example.test/v1", "kind": "Tree", "metadata": metadata, "spec": spec});
        kubectl(
            "create --raw /apis/example.test/v1/namespaces/forest/trees -f -",
            &tree.to_string(),
        );
    });
    all_at_once(&|number| kubectl(&format!("-n forest label tree t{number} a=b"), ""));
    all_at_once(&|number| kubectl(&format!("-n forest get tree t{number}"), ""));
    kubectl("delete namespace forest", "");
}
