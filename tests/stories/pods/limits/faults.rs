//! Programs that go wrong in ways that no manifest foresees.

use super::{Node, of_image, pod, shell};
use crate::cli::Cli;
use crate::registry::{HELLO, load_hello};
use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, processes_of};
use std::fs;
use std::path::PathBuf;

#[test]
fn endless_logs_are_rotated_and_zombies_stay_within_their_pod() {
    let node = Node::start(Servers::of(1), &["--pod-max-pids=1100"]);
    let zombies = "exec python3 -Suc '
import os, time
try:
    for count in range(2000): os.posix_spawn(\"/bin/true\", [\"true\"], {})
except BlockingIOError: print(count > 1000, \"and no more\")
time.sleep(600)'";
    node.submit(pod("zombies", zombies));
    node.launch(&pod("talker", "yes `printf %08000d 0` | head -n 8000"));
    let sizes = shell(
        &node.servers,
        r#"stat -c %s "$0"/pods/default_talker_*/main/*"#,
        &node.agent.container_logs(),
    );
    let sizes: Vec<u64> = sizes.lines().map(|it| it.parse().unwrap()).collect();
    assert!(
        sizes.len() == 5 && sizes.iter().all(|it| *it < 11 << 20),
        "{sizes:?}"
    );
    node.until_prints("logs zombies", "True and no more");
    node.finish();
}

/// A group of the freezer of version 1, in which SIGKILL has to wait. It thaws when dropped.
struct Frozen(PathBuf);

impl Frozen {
    fn new(servers: &Servers, pid: i32) -> Self {
        let mut root = PathBuf::from("/sys/fs/cgroup/freezer");
        if !root.exists() {
            root = servers.directory().join("freezer");
            shell(
                servers,
                r#"mkdir "$0"; mount -t cgroup -o freezer none "$0""#,
                &root,
            );
        }
        let group = Self(root.join(format!("frozen-by-test-{pid}")));
        fs::create_dir(&group.0).unwrap();
        fs::write(group.0.join("cgroup.procs"), pid.to_string()).unwrap();
        fs::write(group.0.join("freezer.state"), "FROZEN").unwrap();
        group
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let member = fs::read(self.0.join("cgroup.procs")).unwrap_or_default();
        // Leaving the group thaws.
        let _ = fs::write(self.0.with_file_name("cgroup.procs"), member);
        let _ = fs::write(self.0.join("freezer.state"), "THAWED");
        let _ = fs::remove_dir(&self.0);
    }
}

#[test]
fn a_pod_that_cannot_be_killed_stays_and_says_so_while_others_come_and_go() {
    let node = Node::start(Servers::of(1), &[]);
    load_hello(&node.servers, "process");
    node.launch(&of_image(
        pod("stuck", "echo ready; exec sleep 601"),
        "process",
        HELLO,
    ));
    let pid = eventually("its program runs", || {
        let all = processes_of(node.servers.directory(), None);
        let found = all.iter().find(|it| it.command == "sleep 601");
        found.map(|it| it.pid).ok_or(format!("{all:?}"))
    });
    let frozen = Frozen::new(&node.servers, pid);
    node.must("delete pod stuck --wait=false");
    node.launch(&pod("later", "true"));
    node.must("delete pod later");
    node.until_prints("get events", "stuck in the kernel");
    assert!(node.must("get pod stuck").contains("Terminating"));
    drop(frozen);
    node.must("wait --for=delete pod/stuck --timeout=60s");
    node.finish();
}
