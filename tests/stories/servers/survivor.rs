//! The last server, and servers that come back at other addresses.

use crate::cli::{Cli, Via};
use crate::expect::{assert_has, until_has};
use crate::membership::{create, fails_to_start, three_agree};
use pontoon_fixtures::eventually;
use pontoon_tests::{Lan, Postgres, Servers};
use std::time::{Duration, Instant};

/// Waits until a server has ended because its cluster was replaced.
#[track_caller]
fn is_superseded(servers: &mut Servers, number: u8) {
    assert_eq!(servers.ended(number), 1);
    let log = servers.log(number);
    assert!(log.contains("this server's cluster was replaced"), "{log}");
}

/// Waits until three servers are up with their API at addresses that begin so.
#[track_caller]
fn are_at(servers: &Servers, via: u8, beginnings: [&str; 3]) {
    eventually("all are up at their addresses", || {
        let members = servers.status(via)["members"].clone();
        let is_there = |(at, beginning): (usize, &&str)| {
            let address = members[at]["peerAddress"].as_str().unwrap_or_default();
            members[at]["state"] == "up" && address.starts_with(beginning)
        };
        let all = beginnings.iter().enumerate().all(is_there);
        all.then_some(()).ok_or_else(|| members.to_string())
    });
}

#[test]
fn one_server_and_then_all_come_back_at_other_addresses() {
    let mut servers = Servers::of(3);
    three_agree(&servers, 1);
    create(&servers, 1, "kept");
    servers.kill(2);
    servers.listen(2, "127.0.2.2:6443");
    servers.start(2, &[]);
    are_at(&servers, 1, ["127.0.1.", "127.0.2.", "127.0.1."]);

    for number in 1..=3 {
        servers.kill(number);
        servers.listen(number, &format!("127.0.3.{number}:6443"));
    }
    for number in 1..=3 {
        servers.launch(number, &["--join", "https://127.0.3.1:6443"]);
    }
    for number in 1..=3 {
        until_has(" serves https://", || servers.log(number));
    }
    are_at(&servers, 3, ["127.0.3."; 3]);
    let _ = servers.kubectl(2, ["get", "configmap", "kept"]).ok();
}

#[test]
fn a_cloned_server_is_refused_and_reported_and_stays_out_while_the_original_restarts() {
    let mut servers = Servers::of(3);
    three_agree(&servers, 1);
    servers.kill(2);
    let mut copy = std::process::Command::new("cp");
    copy.arg("-aT").args([2, 4].map(|it| servers.data_dir(it)));
    assert!(copy.status().unwrap().success());
    let is_refused = |servers: &mut Servers| {
        assert_has(&fails_to_start(servers, 4, &[]), "one is a clone");
    };
    servers.start(2, &[]);
    is_refused(&mut servers);
    servers.until_prints("why", "127.0.1.4:6443");
    servers.kill(2);
    is_refused(&mut servers);
    servers.start(2, &[]);
    are_at(&servers, 1, ["127.0.1.1", "127.0.1.2", "127.0.1.3"]);
}

#[test]
fn the_last_server_becomes_the_cluster_under_postgres_and_the_old_ones_stay_out() {
    let mut lan = Lan::of_servers("192.168.78.200");
    lan.join_agent(3, "https://192.168.78.1:6443");
    let db = Postgres::start(&lan.servers, 3, "shop");
    let started = "SELECT pg_postmaster_start_time()";
    let before = db.query(&lan.servers, 3, started);
    let writer = db.writer(&lan.servers, 3);
    writer.await_more(20);
    let old_kubeconfig = std::fs::read(lan.servers.kubeconfig(3)).unwrap();
    refuses(&lan.servers, "cluster recover --yes", "needs no recovery");
    create(&lan.servers, 3, "acknowledged");

    lan.servers.kill(1);
    lan.servers.kill(2);
    says_that_it_is_alone(&lan.servers);
    refuses(&lan.servers, "cluster recover", "nothing was changed");
    let begun = Instant::now();
    let said = lan.servers.pontoon(3, ["cluster", "recover", "--yes"]).ok();
    create(&lan.servers, 3, "recovered");
    println!(
        "{said}The first write came {:?} after the command.",
        begun.elapsed()
    );
    assert!(begun.elapsed() < Duration::from_secs(30));
    Via(&lan.servers, 3).must("get configmap acknowledged");
    writer.await_more(20);
    let acknowledged = writer.stop();
    restores_its_own_backup(&lan.servers);

    // The old servers meet nobody, so they are a cluster. The command does not believe them.
    lan.agents[0].kill();
    lan.servers.kill(3);
    lan.servers.launch(1, &[]);
    lan.servers.start(2, &[]);
    let new_kubeconfig = std::fs::read(lan.servers.kubeconfig(3)).unwrap();
    std::fs::write(lan.servers.kubeconfig(3), old_kubeconfig).unwrap();
    refuses(
        &lan.servers,
        "create configmap misled",
        "a cluster that was replaced",
    );
    std::fs::write(lan.servers.kubeconfig(3), new_kubeconfig).unwrap();

    // Their only node refuses them. They stop when the new cluster answers at a member's address.
    lan.launch_agent(0, 3, &["--server", "https://192.168.78.1:6443"]);
    until_has("a node of another cluster dials", || {
        lan.servers.log(1) + &lan.servers.log(2)
    });
    lan.servers.start(3, &[]);
    is_superseded(&mut lan.servers, 1);
    is_superseded(&mut lan.servers, 2);
    lan.servers.launch(1, &[]);
    is_superseded(&mut lan.servers, 1);

    // An old server that has heard of nothing finds the new cluster at a member's address.
    std::fs::remove_file(lan.servers.data_dir(2).join("server/superseded")).unwrap();
    lan.servers.launch(2, &[]);
    is_superseded(&mut lan.servers, 2);
    assert_eq!(db.missing(&lan.servers, 3, &acknowledged), [0; 0]);
    assert_eq!(db.query(&lan.servers, 3, started), before);
}

#[track_caller]
fn refuses(servers: &Servers, command: &str, words: &str) {
    let answer = servers.pontoon(3, command.split(' '));
    assert!(answer.code != 0, "{command}: {}", answer.stdout);
    let said = answer.stdout + &answer.stderr;
    assert!(said.contains(words), "{command}: {said}");
}

fn says_that_it_is_alone(servers: &Servers) {
    let way_out = "`pontoon cluster recover` makes a cluster of this server";
    until_has(way_out, || servers.log(3));
    for command in ["cluster status", "cluster check", "why", "get pods"] {
        refuses(servers, command, way_out);
    }
    let file = servers
        .directory()
        .join("last.backup")
        .display()
        .to_string();
    let made = servers.pontoon(3, ["cluster", "backup", "-o", &file]);
    assert!(
        made.code == 0 && made.stderr.contains("are missing"),
        "{}",
        made.stderr
    );
}

/// A recovery leaves a backup among the hourly ones.
fn restores_its_own_backup(servers: &Servers) {
    let listed = servers.pontoon(3, ["cluster", "backup", "--list"]).ok();
    let file = listed.split_whitespace().last().unwrap();
    let copy = servers.directory().join("copy").display().to_string();
    let restored =
        Via(servers, 3).must(&format!("cluster restore --from {file} --data-dir {copy}"));
    assert!(restored.starts_with("Restored cluster"));
}
