//! A webhook hears of a lasting fault once, and of its end.

use crate::cli::{Cli, Via};
use crate::expect::{assert_has, until_has};
use crate::links::{TO_PEERS, large_write, narrow, widen};
use crate::membership::voters;
use nix::sys::signal::Signal;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Servers};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

/// The status and the words of the next message.
fn receive(webhook: &TcpListener, answer: u16) -> String {
    let (stream, _) = eventually("a message comes", || {
        webhook.accept().map_err(|it| it.to_string())
    });
    let mut request = BufReader::new(&stream);
    (&mut request)
        .lines()
        .find(|line| line.as_ref().unwrap().is_empty());
    let mut bodies = serde_json::Deserializer::from_reader(request).into_iter::<Value>();
    let body = bodies.next().unwrap().unwrap();
    write!(
        &stream,
        "HTTP/1.1 {answer} X\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
    )
    .unwrap();
    ["status", "cluster", "url", "message"]
        .map(|it| body[it].as_str().unwrap())
        .join(": ")
}

#[test]
fn a_fault_is_told_once_across_a_failed_delivery_and_a_restart() {
    let mut cluster = Cluster::start();
    // The first one never answers, and must not hold up the webhook.
    let [_stuck, heartbeat] = ["127.0.0.1:9097", "127.0.0.1:9098"].map(|address| {
        cluster
            .namespace()
            .inside(move || TcpListener::bind(address).unwrap())
    });
    heartbeat.set_nonblocking(true).unwrap();
    cluster.must("-n kube-public create configmap pontoon-cluster --from-literal=name=prod");
    cluster.must(
        "-n kube-system create secret generic pontoon-alerts --from-literal=url=http://127.0.0.1:9099/hush --from-literal=after=2s \
         --from-literal=stuck.url=http://127.0.0.1:9097 --from-literal=heartbeat.url=http://127.0.0.1:9098 \
         --from-literal=console-url=https://console.test",
    );
    eventually("a heartbeat comes", || {
        heartbeat.accept().map_err(|it| it.to_string())
    });
    assert!(!until_has("the webhook is not reached", || cluster.must("why")).contains("hush"));
    // Otherwise alerts about the stuck receiver would come at any time.
    cluster.must("-n kube-system ack secret/pontoon-alerts");
    let webhook = cluster
        .namespace()
        .inside(|| TcpListener::bind("127.0.0.1:9099").unwrap());
    webhook.set_nonblocking(true).unwrap();
    assert!(receive(&webhook, 200).starts_with("test: prod: "));

    let _ = cluster.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: web}, \
         spec: {nodeSelector: {disk: none}, containers: [{name: main, image: example.test/none}]}}",
    );
    // A busy machine can make the node ill for a moment.
    let about_web = |answer| {
        std::iter::repeat_with(|| receive(&webhook, answer))
            .find(|it| it.contains("default/web"))
            .unwrap()
    };
    for answer in [503, 200] {
        let told = about_web(answer);
        assert!(
            told.starts_with("firing: prod: https://console.test/r/pods/default/web: "),
            "{told}"
        );
    }
    eventually("the delivery is recorded", || {
        let sent =
            cluster.must("-n kube-system get configmap pontoon-alerts -o jsonpath={.data.sent}");
        let receivers: Value = serde_json::from_str(&sent).unwrap();
        let letters = receivers[""]["alerts"].as_str().unwrap();
        letters.ends_with('y').then_some(()).ok_or(sent)
    });
    assert_eq!(cluster.stop(Signal::SIGTERM), 0);
    cluster.run();
    cluster.must("delete pod web");
    let told = about_web(200);
    assert!(told.starts_with("resolved: "), "{told}");
}

#[test]
fn a_cluster_that_commits_nothing_says_so_in_status_why_and_an_alert() {
    const STOPPED: &str = "no write has been committed";
    let servers = Servers::of(3);
    voters(&servers, 1, 3);
    let webhook = servers
        .namespace()
        .inside(|| TcpListener::bind("127.0.0.1:9099").unwrap());
    webhook.set_nonblocking(true).unwrap();
    servers.must("-n kube-system create secret generic pontoon-alerts --from-literal=url=http://127.0.0.1:9099 --from-literal=after=2s \
         --from-literal=console-url=https://console.test");
    assert!(receive(&webhook, 200).starts_with("test: "));
    let leader = Via(&servers, servers.await_leader(1));

    // Only packets of 1,024 to 2,047 bytes wait, so heartbeats pass. The write needs over two minutes.
    narrow(
        &servers,
        "100kbit",
        &format!("{TO_PEERS} match u16 0x400 0x400 at 2"),
    );
    std::thread::scope(|scope| {
        scope.spawn(|| leader.must(&large_write(&servers)));
        let status = eventually("the status is unhealthy", || {
            match leader.ask("cluster status") {
                it if it.code == 1 => Ok(it.stdout),
                it => Err(it.stdout),
            }
        });
        assert_has(&status, "no write is committed, with 3 of 3 voters up");
        leader.until("why", STOPPED);
        assert!(until_has(STOPPED, || receive(&webhook, 200)).starts_with("firing: "));
        widen(&servers);
    });
    leader.must("get configmap large");
    leader.until_ok("cluster status");
}
