//! Copies of a cluster beside the original, and their nodes.

use crate::cli::{Cli, Via};
use crate::expect::until_has;
use crate::membership::create;
use pontoon_tests::{AgentProcess, Servers};

/// Starts server `number` from a backup of server 1. Gives what the restore said.
fn copy(servers: &mut Servers, number: u8, flags: &str) -> String {
    let (file, into) = (servers.directory().join("backup"), servers.data_dir(number));
    let (file, into) = (file.display(), into.display());
    servers.must(&format!("cluster backup -o {file}"));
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

#[test]
fn a_restore_beside_the_original_is_a_trial_and_no_node_of_a_copy_stops_the_original() {
    let mut servers = Servers::of(1);
    let mut own = AgentProcess::new(&servers, "own");
    send(&servers, &mut own, 1);
    until_has(" joined", || own.log());

    let said = copy(&mut servers, 2, "");
    assert!(said.contains("still runs"), "{said}");
    for command in ["why", "cluster status", "cluster check"] {
        Via(&servers, 2).until(command, "This is a trial restore");
    }
    let target = format!("backup target {}/target", servers.directory().display());
    Via(&servers, 2).until(&target, "is a trial restore");
    let mut spare = AgentProcess::new(&servers, "spare");
    send(&servers, &mut spare, 2);
    until_has(" joined", || spare.log());
    servers.kill(2);
    send(&servers, &mut spare, 1);
    until_has("its data directory belongs to another cluster", || {
        spare.log()
    });
    servers.until("why", "node spare");

    // This copy has the original's CA and a newer epoch, and takes its only node.
    copy(&mut servers, 3, "--replace");
    servers.kill(1);
    send(&servers, &mut own, 3);
    until_has(" joined", || own.log());
    servers.kill(3);
    servers.start(1, &[]);
    send(&servers, &mut own, 1);
    until_has("belongs to the restored cluster", || own.log());
    servers.until("why", "node own at");
    create(&servers, 1, "alive");
    own.kill();
    std::fs::remove_file(own.data_dir().join("epoch")).unwrap();
    send(&servers, &mut own, 1);
    until_has(" joined", || own.log());
}
