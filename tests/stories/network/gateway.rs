//! The gateway's process: when it runs, and that no request fails while things around it change.

use crate::background::pids_with;
use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has, until_has, until_holds};
use crate::manifests::ingress;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, PATIENCE, User};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

fn with_pods(user: User) -> Cluster {
    let cluster = Cluster::start_as(user);
    cluster.apply(&crate::workloads::rollouts::manifest(2));
    rolled_out(&cluster);
    cluster
}

fn rolled_out(cluster: &Cluster) {
    cluster.must("rollout status deployment/web --timeout=120s");
}

fn gateways(cluster: &Cluster) -> Vec<i32> {
    pids_with(cluster.directory(), "__gateway")
}

fn gateways_become(cluster: &Cluster, what: &str, holds: impl Fn(&[i32]) -> bool) {
    until_holds(what, || gateways(cluster), |found| holds(found));
}

/// Keeps its connection until it is told to close it, and never repeats a request.
struct Visitor(u16, Option<BufReader<TcpStream>>);

impl Visitor {
    fn ask(&mut self, line: &str, host: &str) -> io::Result<String> {
        let mut stream = match self.1.take() {
            Some(open) => open,
            None => BufReader::new(TcpStream::connect(("127.0.0.1", self.0))?),
        };
        stream.get_ref().set_read_timeout(Some(PATIENCE))?;
        let request = format!("{line} HTTP/1.1\r\nHost: {host}.test\r\n\r\n");
        stream.get_mut().write_all(request.as_bytes())?;
        let (mut head, mut version) = (String::new(), String::new());
        while stream.read_line(&mut head)? > 2 {}
        if !head.starts_with("HTTP/1.1 200") {
            return Err(io::Error::other(format!("{line}: {head:?}")));
        }
        (&mut stream).take(2).read_to_string(&mut version)?;
        self.1 = (!head.contains("connection: close")).then_some(stream);
        Ok(version)
    }
}

fn visit(cluster: &Cluster, port: u16, host: &str) -> Result<String, String> {
    let answer = cluster
        .namespace()
        .inside(|| Visitor(port, None).ask("GET /", host));
    answer.map_err(|error| error.to_string())
}

/// Fails if any request fails during `work`. The gateway may not repeat them, since they are POSTs.
fn under_load(cluster: &mut Cluster, port: u16, work: impl FnOnce(&mut Cluster)) {
    let visitors =
        [("POST /", true), ("POST /", false), ("POST /long", true)].map(|(line, keep)| {
            let (running, ended) = channel::<()>();
            let visit = move || {
                let mut visitor = Visitor(port, None);
                while ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout)
                {
                    visitor.ask(line, "web")?;
                    visitor.1.take_if(|_| !keep);
                }
                visitor.ask(line, "web")
            };
            (
                running,
                cluster.namespace().inside(|| std::thread::spawn(visit)),
            )
        });
    work(cluster);
    for (running, visitor) in visitors {
        drop(running);
        if let Err(error) = visitor.join().unwrap() {
            panic!("{error}\n{}", access_log(cluster));
        }
    }
}

fn access_log(cluster: &Cluster) -> String {
    std::fs::read_to_string(cluster.data_dir().join("gateway/access.log")).unwrap_or_default()
}

/// Other settings take the same way as another program.
fn upgrade(cluster: &mut Cluster) {
    let before = gateways(cluster);
    cluster.kill();
    cluster.add_arguments(&["--gateway-access-log", "all"]);
    cluster.run();
    gateways_become(cluster, "only a successor runs", |now| {
        now.len() == 1 && now != before
    });
}

#[test]
fn no_request_fails_while_pods_roll_and_the_agent_is_killed_and_upgraded() {
    let mut cluster = with_pods(User::Root);
    Kubectl(&cluster).submit(ingress("web", "web.test"));
    eventually("the Ingress is served", || visit(&cluster, 80, "web"));
    let first = gateways(&cluster);
    under_load(&mut cluster, 80, |cluster| {
        cluster.kill();
        visit(cluster, 80, "web").unwrap();
        cluster.run();
        cluster.must("set env deployment/web VERSION=v1");
        rolled_out(cluster);
        until_has("v1", || visit(cluster, 80, "web").unwrap());
        assert_eq!(gateways(cluster), first, "the next agent finds the gateway");
        upgrade(cluster);
    });
    until_has(r#""path":"/long","status":200"#, || access_log(&cluster));
    until_has(
        r#"pontoon_gateway_requests_total{route="Ingress/default/web",code="2xx"}"#,
        || cluster.kubectl(["get", "--raw", "/metrics"]).ok(),
    );

    // A pod falls silent on open connections, as on a dead node. Its probes have no mark and pass.
    let line: serde_json::Value =
        serde_json::from_str(access_log(&cluster).lines().next().unwrap()).unwrap();
    let (pod, _) = line["pod"].as_str().unwrap().split_once(':').unwrap();
    let rule = format!("ip daddr {pod} meta mark != 0 drop");
    let table = format!(
        "table ip dead {{ chain out {{ type filter hook output priority 0 ; {rule} ; }} ; }}"
    );
    cluster.namespace().run("nft", &table);
    for _ in 0..6 {
        visit(&cluster, 80, "web").unwrap();
    }
    until_has(r#""cause":"#, || access_log(&cluster));
}

#[test]
fn without_root_the_gateway_is_reached_from_the_machine_and_runs_only_for_routes() {
    let mut cluster = with_pods(User::Ordinary);
    assert!(gateways(&cluster).is_empty());
    let other = cluster
        .namespace()
        .inside(|| TcpListener::bind("127.0.0.1:8080"))
        .unwrap();
    Kubectl(&cluster).submit(ingress("web", "web.test"));
    until_has("port 8080 cannot be opened: another program", || {
        cluster.kubectl(["describe", "nodes"]).ok()
    });
    until_has("gateway.ports{80}", || {
        cluster.kubectl(["get", "events", "-o", "json"]).ok()
    });
    drop(other);
    eventually("the port is opened when it is free", || {
        visit(&cluster, 8080, "web")
    });

    kill(Pid::from_raw(gateways(&cluster)[0]), Signal::SIGKILL).unwrap();
    eventually("a killed gateway is started again", || {
        visit(&cluster, 8080, "web")
    });
    under_load(&mut cluster, 8080, upgrade);

    let _ = cluster.pontoon(["delete", "ingress", "web"]).ok();
    gateways_become(&cluster, "it ends with the last route", <[i32]>::is_empty);
    assert_has(&visit(&cluster, 8080, "web").unwrap_err(), "refused");

    for (name, spec) in [
        (
            "headless",
            "clusterIP: None, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]",
        ),
        (
            "alias",
            "type: ExternalName, externalName: web.default.svc.cluster.local",
        ),
        ("inside", "type: ExternalName, externalName: localhost"),
    ] {
        let service =
            format!("apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{{spec}}}");
        let ingress = ingress(name, &format!("{name}.test"));
        cluster.apply(&format!("{service}\n---\n{ingress}"));
    }
    for name in ["headless", "alias"] {
        eventually(name, || visit(&cluster, 8080, name));
    }
    until_has("externalName localhost has only loopback", || {
        cluster.kubectl(["describe", "nodes"]).ok()
    });
    assert!(visit(&cluster, 8080, "inside").unwrap_err().contains("503"));

    // Behind the alias, a pod would wait for the gateway to close its connection.
    let _ = cluster.pontoon(["delete", "ingress", "alias"]).ok();
    assert_eq!(cluster.stop(Signal::SIGTERM), 0);
    gateways_become(&cluster, "it ends with the cluster", <[i32]>::is_empty);
}
