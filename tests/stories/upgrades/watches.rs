//! Watches and conditional transactions go on while the servers are upgraded and begin to write new formats.

use super::three_servers;
use crate::background::{Logged, Stop};
use crate::expect::until_holds;
use crate::manifests::documents;
use crate::membership::voters;
use pontoon_fixtures::eventually;
use pontoon_tests::{Caller, Output, ProxyProcess, binary, client_program, old_binary};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

const NAMES: [&str; 3] = ["a", "b", "c"];
const GET: [&str; 4] = ["get", "configmaps", "-l", "group=watched"];

/// ConfigMaps that are only written together, and all hold the same number.
struct Group {
    caller: Caller,
    manifest: PathBuf,
}

impl Group {
    fn run(&self, program: &Path, arguments: &[&str]) -> Output {
        self.caller.run(program.to_str().unwrap(), arguments)
    }

    fn versions(&self, program: &Path) -> Vec<String> {
        let format = "-o=jsonpath={.items[*].metadata.resourceVersion}";
        let said = self.run(program, &[&GET[..], &[format]].concat()).ok();
        said.split_whitespace().map(str::to_owned).collect()
    }

    /// One transaction, on the condition that the objects have these versions.
    fn write(&self, program: &Path, number: usize, versions: &[String]) -> Output {
        let objects = Vec::from_iter(NAMES.iter().zip(versions).map(|(name, version)| {
            json!({
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": {"name": name, "labels": {"group": "watched"}, "resourceVersion": version},
                "data": {"n": number.to_string()},
            })
        }));
        std::fs::write(&self.manifest, documents(&objects)).unwrap();
        self.run(program, &["apply", "-f", self.manifest.to_str().unwrap()])
    }

    /// The two programs count in turn. After each write, its conditions must no longer hold.
    fn count(&self, counted: &AtomicUsize, stop: &AtomicBool) {
        for (number, program) in (1..).zip([old_binary(), binary()].iter().cycle()) {
            if stop.load(Ordering::SeqCst) {
                return;
            }
            let versions = self.versions(program);
            let _ = self.write(program, number, &versions).ok();
            let refusal = self.write(program, number + 1, &versions).failed();
            assert!(refusal.contains("Conflict"), "{refusal}");
            counted.store(number, Ordering::SeqCst);
        }
    }
}

#[test]
fn watches_and_conditional_writes_of_both_versions_have_no_gap_in_an_upgrade() {
    let mut servers = three_servers();
    let group = Group {
        caller: Caller::new(&servers, servers.kubeconfig(1)),
        manifest: servers.directory().join("group.yaml"),
    };
    let none = NAMES.map(|_| String::new());
    let _ = group.write(&old_binary(), 0, &none).ok();
    let proxy = ProxyProcess::start_program(&servers, &old_binary(), servers.kubeconfig(1));
    let watchers = [
        ("old-program", group.caller.clone(), old_binary()),
        ("new-program", group.caller.clone(), binary()),
        ("old-proxy", proxy.caller(), client_program("kubectl")),
    ]
    .map(|(name, caller, program)| {
        let watch = ["-w", r#"-o=jsonpath={.metadata.name}={.data.n}{"\n"}"#];
        let mut command = caller.command(program, GET.into_iter().chain(watch));
        let watcher = Logged::start(&mut command, servers.directory().join(name));
        watcher.says("c=0");
        (name, watcher)
    });

    let (counted, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        let counter = scope.spawn(|| group.count(&counted, &stop));
        let both_write = || {
            let goal = counted.load(Ordering::SeqCst) + 3;
            let look = || counted.load(Ordering::SeqCst);
            until_holds("both programs write", look, |count| {
                *count >= goal || counter.is_finished()
            });
            assert!(!counter.is_finished(), "a write failed");
        };
        servers.install(&binary());
        for number in 1..=3 {
            both_write();
            assert_eq!(servers.stop(number), 0);
            servers.start(number, &[]);
            voters(&servers, number, 3);
        }
        until_holds(
            "each object has a version of its own",
            || BTreeSet::from_iter(group.versions(&old_binary())),
            |versions| versions.len() == NAMES.len(),
        );
        both_write();
    });

    let numbers = 0..=counted.load(Ordering::SeqCst);
    let expected = Vec::from_iter(numbers.flat_map(|n| NAMES.map(|name| format!("{name}={n}"))));
    for (name, watcher) in &watchers {
        eventually(&format!("{name} has seen every change in order"), || {
            let said = watcher.said();
            // Old servers and clients may repeat a transaction after a break.
            let mut seen = BTreeSet::new();
            let firsts = Vec::from_iter(said.lines().filter(|line| seen.insert(*line)));
            (expected == firsts)
                .then_some(())
                .ok_or(format!("{firsts:?}"))
        });
    }
}
