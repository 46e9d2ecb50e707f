//! Copies of a cluster beside the original, and their nodes.

use crate::servers::repair::create;
use pontoon_tests::{AgentProcess, Servers, eventually};

/// Starts server `number` from a backup of server 1. Gives what the restore said.
fn copy(servers: &mut Servers, number: u8, flags: &str) -> String {
    let (file, into) = (servers.directory().join("backup"), servers.data_dir(number));
    let (file, into) = (file.display(), into.display());
    let backup = format!("cluster backup -o {file}");
    let _ = servers.pontoon(1, backup.split(' ')).ok();
    let restore = format!("cluster restore --from {file} --data-dir {into} {flags}");
    let said = servers.pontoon(1, restore.split_whitespace()).ok();
    servers.start(number, &[]);
    said
}

/// Starts an agent again, with the address and a new token of a server.
fn send(servers: &Servers, node: &mut AgentProcess, to: u8) {
    let (url, token) = (Servers::url(to), servers.token(to, "agent"));
    node.kill();
    let flags = ["--server", &url, "--token", &token, "--runtime", "hollow"];
    node.launch_on(servers.namespace(), &flags);
}

#[track_caller]
fn logs(node: &AgentProcess, words: &str) {
    eventually(words, || {
        let log = node.log();
        log.contains(words).then_some(()).ok_or(log)
    });
}

#[track_caller]
fn says(servers: &Servers, via: u8, command: &str, words: &str) {
    eventually(command, || {
        let answer = servers.pontoon(via, command.split(' '));
        let said = answer.stdout + &answer.stderr;
        said.contains(words).then_some(()).ok_or(said)
    });
}

#[test]
fn a_restore_beside_the_original_is_a_trial_and_no_node_of_a_copy_stops_the_original() {
    let mut servers = Servers::of(1);
    let mut own = AgentProcess::new(&servers, "own");
    send(&servers, &mut own, 1);
    logs(&own, " joined");

    let said = copy(&mut servers, 2, "");
    assert!(said.contains("still runs"), "{said}");
    for command in ["why", "cluster status", "cluster check"] {
        says(&servers, 2, command, "This is a trial restore");
    }
    let target = format!("backup target {}/target", servers.directory().display());
    says(&servers, 2, &target, "is a trial restore");
    let mut spare = AgentProcess::new(&servers, "spare");
    send(&servers, &mut spare, 2);
    logs(&spare, " joined");
    servers.kill(2);
    send(&servers, &mut spare, 1);
    logs(&spare, "its data directory belongs to another cluster");
    says(&servers, 1, "why", "node spare");

    // This copy has the original's CA and a newer epoch, and takes its only node.
    copy(&mut servers, 3, "--replace");
    servers.kill(1);
    send(&servers, &mut own, 3);
    logs(&own, " joined");
    servers.kill(3);
    servers.start(1, &[]);
    send(&servers, &mut own, 1);
    logs(&own, "belongs to the restored cluster");
    says(&servers, 1, "why", "node own at");
    create(&servers, 1, "alive");
    own.kill();
    std::fs::remove_file(own.data_dir().join("epoch")).unwrap();
    send(&servers, &mut own, 1);
    logs(&own, " joined");
}
