//! Certificates: who is refused with which, what both sides are told, and what is revoked.

use crate::background::Logged;
use crate::cli::{Cli, Kubectl, Via};
use crate::expect::{assert_has, assert_has_all, until_has, until_succeeds};
use crate::membership::join_node;
use jiff::{SignedDuration, Timestamp};
use pontoon_api::NodeName;
use pontoon_fixtures::eventually;
use pontoon_identity::{Authorities, Credentials, Kubeconfig, Member, ServerNames};
use pontoon_tests::{ProxyProcess, Servers, client_program};
use pontoon_world::World;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// The authorities of a cluster, which lie on each server's disk.
fn authorities(servers: &Servers) -> Authorities {
    Authorities::open(&servers.data_dir(1).join("server/pki"), &World::real()).unwrap()
}

/// A kubeconfig for a server, of whoever the credentials are.
fn kubeconfig(
    servers: &Servers,
    name: &str,
    url: &str,
    authority: &str,
    who: &Credentials,
) -> PathBuf {
    let path = servers.directory().join(format!("{name}.kubeconfig"));
    Kubeconfig::write(&path, url, &[], authority, "test", who).unwrap();
    path
}

/// A command line that uses this kubeconfig.
fn with(kubeconfig: &Path, line: &str) -> String {
    format!("{line} --kubeconfig={}", kubeconfig.display())
}

fn get_pods(kubeconfig: &Path) -> String {
    with(kubeconfig, "get pods")
}

/// What kubectl says when its certificate is refused. Go's HTTP/2 client drops the TLS alert if
/// that arrives before the first request is sent, so this uses HTTP/1.
fn refusal_of_kubectl(servers: &Servers, kubeconfig: &Path) -> String {
    let kubectl = client_program("kubectl");
    let start = ["DISABLE_HTTP2=1", kubectl.to_str().unwrap()];
    let line = get_pods(kubeconfig);
    let words = start.into_iter().chain(line.split(' '));
    servers.call(1, "/usr/bin/env", words, "").failed()
}

/// Waits until a server's log has a line with all of these words.
#[track_caller]
fn logged(servers: &Servers, number: u8, words: &[&str]) {
    eventually(&format!("server {number} says {words:?}"), || {
        let log = servers.log(number);
        let found = log
            .lines()
            .any(|line| words.iter().all(|word| line.contains(word)));
        found.then_some(()).ok_or(log)
    });
}

#[test]
fn a_certificate_that_opens_no_door_is_refused_with_words_on_both_sides() {
    let mut servers = Servers::new();
    servers.start(1, &["--tls-san", "lb.example,10.9.9.9"]);
    let ours = authorities(&servers);
    let elsewhere = tempfile::tempdir().unwrap();
    let theirs = Authorities::open(elsewhere.path(), &World::real()).unwrap();
    let now = Timestamp::now();
    let day = |days: i64| SignedDuration::from_hours(24 * days);
    let member = Member {
        cluster: "c".to_owned(),
        id: 2,
    };
    let names = ServerNames::of_cluster("cluster.local");
    for (name, who, told, kubectls) in [
        (
            "expired",
            ours.cluster.administrator(now - day(400)).unwrap(),
            ["expired at", "admin.kubeconfig"],
            "expired certificate",
        ),
        (
            "not-valid-yet",
            ours.cluster.administrator(now + day(2)).unwrap(),
            ["not valid", "compare the machines' clocks"],
            "expired certificate",
        ),
        (
            "unknown-authority",
            theirs.cluster.administrator(now).unwrap(),
            ["CA of", "another cluster's"],
            "unknown certificate authority",
        ),
        (
            "peer-as-client",
            ours.peers.member(&member, now).unwrap(),
            ["member 2 of cluster c", "servers' own port"],
            "unknown certificate authority",
        ),
        (
            "wrong-purpose",
            ours.cluster.server(&names, now).unwrap(),
            ["pontoon-server", "server certificate, and cannot identify"],
            "unsupported certificate",
        ),
    ] {
        let authority = ours.cluster.certificate_pem();
        let file = kubeconfig(&servers, name, &Servers::url(1), authority, &who);
        let said = servers.ask(&get_pods(&file)).failed();
        for words in told {
            assert!(
                said.contains(words),
                "{name}: {words:?} is to be in: {said}"
            );
        }
        assert!(!said.contains("is the cluster running"), "{said}");
        let said = refusal_of_kubectl(&servers, &file);
        assert!(said.contains(kubectls), "{name}: {said}");
        logged(
            &servers,
            1,
            &["127.0.0.1", name, told[1].split(' ').next_back().unwrap()],
        );
    }

    // The server's own certificate: another authority, another name.
    let admin = ours.cluster.administrator(now).unwrap();
    let authority = theirs.cluster.certificate_pem();
    let file = kubeconfig(&servers, "distrusts", &Servers::url(1), authority, &admin);
    servers.refuses(&get_pods(&file), "not signed by the CA of this kubeconfig");
    Kubectl(&servers).refuses(&get_pods(&file), "certificate signed by unknown authority");
    logged(&servers, 1, &["trusts a CA other than"]);
    let authority = ours.cluster.certificate_pem();
    let good = kubeconfig(&servers, "good", &Servers::url(1), authority, &admin);
    let named = |name: &str| {
        let text = std::fs::read_to_string(&good).unwrap();
        let server = format!("    server: \"{}\"\n", Servers::url(1));
        assert!(text.contains(&server), "{text}");
        let named = text.replace(&server, &format!("{server}    tls-server-name: {name}\n"));
        let path = servers.directory().join(format!("named-{name}"));
        std::fs::write(&path, named).unwrap();
        path
    };
    let wrong = named("wrong.example");
    let said = servers.ask(&get_pods(&wrong)).failed();
    assert_has_all(&said, &["not for wrong.example", "lb.example"]);
    Kubectl(&servers).refuses(&get_pods(&wrong), "x509: certificate is valid for");
    logged(&servers, 1, &["--tls-san"]);
    for right in ["lb.example", "10.9.9.9"] {
        assert_eq!(servers.ask(&get_pods(&named(right))).code, 0);
        assert_eq!(Kubectl(&servers).ask(&get_pods(&named(right))).code, 0);
    }

    // A client at the peers' port, which it trusts.
    let text = std::fs::read_to_string(servers.data_dir(1).join("server/pki/peer-ca.crt")).unwrap();
    let url = "https://127.0.1.1:6444";
    let file = kubeconfig(&servers, "at-peers", url, &text, &admin);
    let at_peers = std::fs::read_to_string(&file).unwrap();
    let line = format!("    server: \"{url}\"\n");
    let named = at_peers.replace(
        &line,
        &format!("{line}    tls-server-name: member-1.pontoon.alt\n"),
    );
    std::fs::write(&file, named).unwrap();
    servers.refuses(&get_pods(&file), "the server refuses the certificate");
    logged(
        &servers,
        1,
        &["127.0.0.1", "takes servers of this cluster alone"],
    );

    // A node where an administrator is asked for, and nobody at all.
    let node = ours.cluster.node(&NodeName::new("n1"), now).unwrap();
    let file = kubeconfig(&servers, "node", &Servers::url(1), authority, &node);
    for line in ["cluster token create --role agent", "get secrets"] {
        servers.refuses(&with(&file, line), "Forbidden");
    }
    Kubectl(&servers).refuses(&with(&file, "get secrets"), "Forbidden");
    nobody(&servers, authority);
}

/// Without a certificate health and version answer, and nothing else.
fn nobody(servers: &Servers, authority: &str) {
    let file = servers.directory().join("ca.crt");
    std::fs::write(&file, authority).unwrap();
    let file = file.to_str().unwrap();
    let get = |path: &str| {
        let url = format!("{}{path}", Servers::url(1));
        let quiet = ["-s", "-o", "/dev/null", "-w", "%{http_code}"];
        let words = quiet.into_iter().chain(["--cacert", file, &url]);
        servers.call(1, "curl", words, "").ok()
    };
    for open in [
        "/livez",
        "/readyz",
        "/healthz",
        "/readyz?verbose",
        "/version",
    ] {
        assert_eq!(get(open), "200", "{open}");
    }
    for closed in ["/api", "/metrics", "/openapi/v2", "/api/v1/pods", "/"] {
        assert_eq!(get(closed), "401", "{closed}");
    }
}

#[test]
fn whoever_is_revoked_loses_every_connection_to_every_server_at_once() {
    let servers = Servers::of(3);
    let ours = authorities(&servers);
    let leaked = ours.cluster.administrator(Timestamp::now()).unwrap();
    let authority = ours.cluster.certificate_pem();
    let at = |number: u8| {
        let name = format!("leaked-{number}");
        kubeconfig(&servers, &name, &Servers::url(number), authority, &leaked)
    };
    let files = [1, 2, 3].map(at);
    servers.must("create configmap seen --from-literal=a=b");
    let watch = |name: &str, program: PathBuf, kubeconfig: &Path| {
        let mut command = servers.namespace().command(program);
        command.args(with(kubeconfig, "get configmaps -w").split(' '));
        command
            .env("HOME", servers.directory())
            .env("NO_PROXY", "*");
        Logged::start(&mut command, servers.directory().join(name))
    };
    let watches = [
        watch("watch-1.log", pontoon_tests::binary(), &files[1]),
        watch("watch-2.log", client_program("kubectl"), &files[2]),
    ];
    for watch in &watches {
        watch.says("seen");
    }
    let proxy = ProxyProcess::start_as(&servers, files[0].clone());
    let _ = proxy.caller().kubectl(["get", "configmap", "seen"]).ok();
    let file = files[0].to_str().unwrap();
    let began = Instant::now();
    let revoked = servers.must(&format!(
        "cluster certificates revoke -f {file} --reason lost"
    ));
    assert!(
        revoked.starts_with("serial/") && revoked.contains("revoked"),
        "{revoked}"
    );
    let told: Vec<String> = watches.into_iter().map(Logged::ends).collect();
    println!(
        "watches were cut {:?} after the revocation was asked for",
        began.elapsed()
    );
    assert_has(&told[0], "it was revoked: ask an administrator");
    for (number, file) in (1..).zip(&files) {
        servers.refuses(&get_pods(file), "it was revoked: ask an administrator");
        let said = refusal_of_kubectl(&servers, file);
        assert!(said.contains("revoked certificate"), "{said}");
        logged(
            &servers,
            number,
            &["127.0.0.1", "pontoon-admin", "was revoked"],
        );
    }
    let said = proxy.caller().kubectl(["get", "pods"]).failed();
    assert_has_all(
        &said,
        &[
            "You must be logged in",
            "it was revoked: ask an administrator",
        ],
    );
    for number in [2, 3] {
        logged(&servers, number, &["a connection is cut"]);
    }
    let listed = servers.pontoon(2, ["cluster", "certificates", "list"]).ok();
    assert!(
        listed.contains(revoked.trim().trim_end_matches(" revoked")),
        "{listed}"
    );
    assert_has_all(&listed, &["lost", "cluster"]);

    // Every administrator at once: the servers' own files are good again, and survive a restart.
    let said = servers.pontoon(1, ["cluster", "revoke", "user/pontoon-admin"]);
    assert_eq!(said.code, 0, "{}", said.stderr);
    for number in 1..=3 {
        Via(&servers, number).until_ok("get configmaps");
    }
}

#[test]
fn a_revoked_node_is_out_until_it_is_let_back_with_a_token() {
    let servers = Servers::of(1);
    let mut agent = join_node(&servers, "n1", &["--runtime", "hollow"]);
    servers.must("cluster revoke node/n1 --reason stolen");
    until_has("it was revoked: ask an administrator", || agent.log());
    logged(&servers, 1, &["127.0.0.1", "n1", "was revoked"]);
    // The token with which it joined is gone: asked again it does not give another certificate.
    let tokens = servers.pontoon(1, ["cluster", "token", "list"]).ok();
    assert!(!tokens.contains("node/n1"), "{tokens}");
    assert_eq!(agent.stop(), 0);
    std::fs::remove_file(agent.data_dir().join("enrolment.json")).unwrap();
    let token = servers.must("cluster token create --role agent --node n1");
    let (url, token) = (Servers::url(1), token.trim());
    agent.run(
        &servers,
        &["--runtime", "hollow", "--server", &url, "--token", token],
    );
}

#[test]
fn a_proxy_shows_the_certificate_that_its_kubeconfig_has_now() {
    let servers = Servers::of(1);
    let ours = authorities(&servers);
    let path = servers.kubeconfig(1);
    let write = |since: Timestamp| {
        let admin = ours.cluster.administrator(since).unwrap();
        let authority = ours.cluster.certificate_pem();
        Kubeconfig::write(&path, &Servers::url(1), &[], authority, "test", &admin).unwrap();
    };
    let now = Timestamp::now();
    write(now - SignedDuration::from_hours(24 * 400));
    let proxy = ProxyProcess::start(&servers, 1);
    let ask = || {
        let words = ["get", "namespaces", "--request-timeout=2s"];
        proxy.caller().kubectl(words)
    };
    assert_ne!(ask().code, 0, "an expired certificate opens no door");
    // gRPC has an error of its own; JSON would be told as nonsense.
    let said = proxy.caller().pontoon(["get", "namespaces"]).failed();
    assert!(said.contains("it expired at"), "{said}");
    write(now);
    until_succeeds("the new certificate is shown", ask);
}
