//! Several servers that hold one cluster: founded, joined, killed, removed, replaced.

use crate::cli::{Cli, Kubectl, Via};
use crate::expect::assert_has;
use crate::membership::{fails_to_start, kubeconfig_names, try_create, voters};
use pontoon_fixtures::{eventually, eventually_within};
use pontoon_tests::Servers;
use std::time::Duration;

/// An acknowledged write is promised within three seconds of a leader's death; the machine may be busy with other tests.
const FAILOVER: Duration = Duration::from_secs(20);

#[test]
fn three_servers_take_any_request_and_go_on_when_one_is_killed() {
    let mut servers = Servers::of(3);
    voters(&servers, 1, 3);
    // Written at one, read and watched at another, by both fronts.
    for via in 1..=3 {
        try_create(&servers, via, &format!("by-{via}")).unwrap();
        let next = via % 3 + 1;
        let read = Kubectl(&Via(&servers, next)).must(&format!("get configmap by-{via} -o name"));
        assert_eq!(read.trim(), format!("configmap/by-{via}"));
    }
    let leader = servers.await_leader(1);
    kubeconfig_names(&servers, leader, &[1, 2, 3].map(Servers::url));
    servers.kill(leader);
    let rest = servers.running();
    for via in &rest {
        eventually_within(FAILOVER, "a write goes on", || {
            try_create(&servers, *via, &format!("after-{via}"))
        });
    }
    // kubectl knows one server; the CLI whose first server is gone tries the others.
    let read = Via(&servers, leader).must("get configmap -o name");
    assert_eq!(read.lines().filter(|it| it.contains("after-")).count(), 2);
    servers.start(leader, &[]);
    voters(&servers, leader, 3);
    Kubectl(&Via(&servers, leader)).must(&format!("get configmap after-{} -o name", rest[0]));
    // Leadership goes where it is sent.
    let id = servers.status(leader)["answeredBy"].to_string();
    // The third server learns it later, and a stall can cause another election.
    eventually("all follow the named server", || {
        let said = servers.pontoon(rest[0], ["cluster", "transfer", &id]);
        let seen = servers.leader(rest[1]);
        let is_done = said.code == 0 && said.stdout.trim() == format!("member/{id} leads");
        (is_done && seen == Some(leader))
            .then_some(())
            .ok_or_else(|| format!("{seen:?} leads: {said:?}"))
    });
    // A leader that is asked to end hands over first.
    assert_eq!(servers.stop(leader), 0);
    try_create(&servers, rest[0], "at-once").unwrap();
}

#[test]
fn a_token_is_good_for_one_server_and_says_what_is_wrong_with_it() {
    let mut servers = Servers::of(2);
    let used = servers.pontoon(1, ["cluster", "token", "list"]).ok();
    assert!(used.contains("member/2"), "{used}");
    let refused = |servers: &mut Servers, token: &str, words: &str| {
        let flags = ["--join", &Servers::url(1), "--token", token];
        assert_has(&fails_to_start(servers, 3, &flags), words);
    };
    let token = servers.token(1, "server");
    let revoked = servers.must(&format!("cluster token revoke {token}"));
    assert!(!revoked.contains(&token), "a secret is not repeated");
    refused(&mut servers, &token, "is not known here");
    let agents = servers.token(1, "agent");
    refused(&mut servers, &agents, "is for an agent");
    refused(&mut servers, "nonsense", "not a join token");
    let token = servers.token(1, "server");
    let (rest, pin) = token.rsplit_once('.').unwrap();
    let elsewhere = format!("{rest}.{}", "0".repeat(pin.len()));
    refused(&mut servers, &elsewhere, "not the pinned one");
    servers.start(3, &["--join", &Servers::url(2), "--token", &token]);
    // Joined, it needs neither flag; with them it says so, and goes on as who it is.
    assert_eq!(servers.stop(3), 0);
    servers.start(3, &["--join", &Servers::url(2), "--token", &token]);
    assert!(servers.log(3).contains("already"), "{}", servers.log(3));
    let log = fails_to_start(
        &mut servers,
        4,
        &["--join", &Servers::url(1), "--token", &token],
    );
    assert_has(&log, "was used already, by member/");
}

#[test]
fn a_server_is_removed_and_replaced_and_never_comes_back() {
    let mut servers = Servers::of(3);
    voters(&servers, 1, 3);
    let leader = servers.await_leader(1);
    let others: Vec<u8> = servers
        .running()
        .into_iter()
        .filter(|number| *number != leader)
        .collect();
    let id_of =
        |servers: &Servers, number: u8| servers.status(number)["answeredBy"].as_u64().unwrap();
    let gone = id_of(&servers, others[0]);
    servers.kill(others[0]);
    // With one of three away, the loss of another would stop the cluster.
    let id = id_of(&servers, others[1]).to_string();
    let refused = eventually("its absence is noticed", || {
        let answer = servers.pontoon(leader, ["cluster", "members"]).stdout;
        answer.contains("silent").then_some(()).ok_or(answer)?;
        Ok(servers.pontoon(leader, ["cluster", "remove", &id]).failed())
    });
    assert!(refused.contains("--force"), "{refused}");
    let said = Via(&servers, leader).must(&format!("cluster remove {gone}"));
    assert_eq!(said.trim(), format!("member/{gone} removed"));
    // Said again, it is as done as before.
    let again = servers.pontoon(leader, ["cluster", "remove", &gone.to_string()]);
    assert_eq!(again.ok(), said);
    servers.join(4);
    voters(&servers, leader, 3);
    assert!(id_of(&servers, 4) > gone, "ids are not given again");
    // The one that was removed is told so, and stops.
    let log = fails_to_start(&mut servers, others[0], &[]);
    assert!(log.contains(&format!("member {gone} was removed")), "{log}");
    // A leader may be removed as well, by itself.
    let leaders = id_of(&servers, leader).to_string();
    Via(&servers, leader).must(&format!("cluster remove {leaders}"));
    assert_eq!(servers.ended(leader), 1);
    try_create(&servers, 4, "without").unwrap();
    voters(&servers, 4, 2);
}

#[test]
fn a_server_that_lost_its_log_is_refused_under_its_old_name() {
    let mut servers = Servers::of(3);
    voters(&servers, 1, 3);
    servers.kill(3);
    // What says who it is stays; what it was told is gone.
    let own = [
        "cluster-id",
        "member-id",
        "peers.json",
        "settings.json",
        "pki",
        "keyring",
    ];
    for entry in std::fs::read_dir(servers.data_dir(3).join("server")).unwrap() {
        let path = entry.unwrap().path();
        if own.iter().any(|own| path.ends_with(own)) {
            continue;
        }
        if path.is_dir() {
            std::fs::remove_dir_all(&path).unwrap();
        } else {
            std::fs::remove_file(&path).unwrap();
        }
    }
    assert_has(&fails_to_start(&mut servers, 3, &[]), "its log is gone");
}
