//! Certificates by themselves, from Debian's `pebble` and with Debian's `bind9`, in the servers' network namespace.

use crate::background::Logged;
use crate::cli::Cli;
use crate::dns_servers::{Bind, KEY};
use crate::expect::until_has;
use crate::membership::{join_node, voters};
use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, binary};
use serde_json::{Value, json};
use std::fs;

const ZONE: &str = "$TTL 1\n@ SOA ns ops 1 1 1 1 1\n@ NS ns\n@ A 127.0.0.1\nns A 127.0.0.1\nwww A 127.0.0.1\n\
    alpn A 127.0.0.1\n_acme-challenge.alias CNAME proofs\n";
const DNS: &str =
    "--dns-server 127.0.0.1:5353 --tsig-name acme --tsig-key-file DIR/key --dns-wait-seconds";
/// The ports of two authorities. The certificates of the second live for half a minute.
const LASTING: u16 = 14000;
const BRIEF: u16 = 14010;

struct Stage {
    /// They end before the servers' directory goes.
    daemons: Vec<Logged>,
    servers: Servers,
}

impl Stage {
    fn start(count: u8) -> Self {
        let mut stage = Self {
            servers: Servers::of(count),
            daemons: Vec::new(),
        };
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        stage.write("pebble.crt", &own.cert.pem());
        stage.write("pebble.key", &own.signing_key.serialize_pem());
        stage.write("key", KEY);
        let bind = Bind {
            address: "127.0.0.1",
            zone: ZONE,
            key_name: "acme",
            types: "TXT",
        };
        stage.daemons.push(bind.start(&stage.servers));
        for (port, seconds) in [(LASTING, 86_400), (BRIEF, 30)] {
            let settings = json!({"pebble": {
                "listenAddress": format!("127.0.0.1:{port}"), "managementListenAddress": format!("127.0.0.1:{}", port + 1),
                "certificate": "pebble.crt", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": 443,
                "certificateValidityPeriod": seconds,
                "externalAccountBindingRequired": port == BRIEF, "externalAccountMACKeys": {"shop": KEY},
            }});
            stage.write("pebble.json", &settings.to_string());
            stage.start_pebble(port);
            stage.shows(
                &format!("curl -sS --cacert DIR/pebble.crt https://127.0.0.1:{port}/dir"),
                "newOrder",
            );
        }
        stage
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.servers.directory().join(name), text).unwrap();
    }

    fn words(&self, line: &str) -> Vec<String> {
        let word = |word: &str| match word {
            "pontoon" => binary().display().to_string(),
            _ => word.replace("DIR", self.servers.directory().to_str().unwrap()),
        };
        line.split(' ').map(word).collect()
    }

    fn start_pebble(&mut self, port: u16) {
        let directory = self.servers.directory();
        let mut command = self.servers.namespace().command("pebble");
        command.args(["-config", "pebble.json", "-dnsserver", "127.0.0.1:5353"]);
        command.current_dir(directory).envs([
            ("PEBBLE_VA_NOSLEEP", "1"),
            ("PEBBLE_WFE_NONCEREJECT", "0"),
            ("PEBBLE_AUTHZREUSE", "0"),
        ]);
        let pebble = Logged::start(&mut command, directory.join(format!("{port}.log")));
        pebble.says("Listening on");
        self.daemons.push(pebble);
    }

    /// Both outputs of a command line.
    fn run(&self, line: &str) -> String {
        let words = self.words(line);
        let said = self
            .servers
            .call(self.servers.running()[0], &words[0], &words[1..], "");
        said.stdout + &said.stderr
    }

    #[track_caller]
    fn shows(&self, line: &str, words: &str) -> String {
        until_has(words, || self.run(line))
    }

    fn authority(&self, name: &str, port: u16, more: &str) {
        let flags = format!(
            "--directory https://127.0.0.1:{port}/dir --ca-file DIR/pebble.crt --email ops@shop.test"
        );
        self.shows(
            &format!("pontoon cluster acme {name} {flags} {more}"),
            "configured",
        );
    }

    fn apply(&self, version: &str, kind: &str, name: &str, authority: &str, spec: &Value) {
        let metadata = json!({"name": name, "annotations": {"acme.pontoon/authority": authority}});
        let object =
            json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        self.write("object.json", &object.to_string());
        self.shows("pontoon apply -f DIR/object.json", "created");
    }

    fn ingress(&self, name: &str, authority: &str, hosts: &[&str]) {
        let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}});
        let spec = json!({"tls": [{"secretName": name, "hosts": hosts}], "rules": [{"host": hosts[0], "http": {"paths": [path]}}]});
        self.apply("networking.k8s.io/v1", "Ingress", name, authority, &spec);
    }

    fn orders(&self) -> usize {
        self.run(&format!("cat DIR/{LASTING}.log"))
            .matches("Added order")
            .count()
    }
}

#[test]
fn certificates_are_issued_by_every_challenge_served_and_renewed() {
    let stage = Stage::start(1);
    stage.authority(
        "brief",
        BRIEF,
        &format!("{DNS} 0 --eab-id shop --eab-key-file DIR/key"),
    );
    stage.ingress("brief", "brief", &["alias.shop.test"]);
    stage.shows("pontoon why ingress/brief", "is valid until");
    let data = "pontoon get secret/brief -o=jsonpath={.data}";
    let first = stage.shows(data, "tls.crt");

    let _node = join_node(&stage.servers, "one", &[]);
    stage.ingress("www", "http", &["www.shop.test", "shop.test"]);
    stage.shows(
        "pontoon why ingress/www",
        "the cluster has no ACME server \"http\"",
    );
    // The gateway runs, however long it took to start.
    stage.shows("curl -si http://127.0.0.1/", "404");
    stage.authority("http", LASTING, "--challenges http-01");
    stage.authority("alpn", LASTING, "--challenges tls-alpn-01");
    stage.servers.must("cluster enable-gateway-api");
    let listener = json!({"name": "https", "protocol": "HTTPS", "port": 443, "hostname": "alpn.shop.test", "tls": {"certificateRefs": [{"name": "alpn"}]}});
    let spec = json!({"gatewayClassName": "pontoon", "listeners": [listener]});
    stage.apply(
        "gateway.networking.k8s.io/v1",
        "Gateway",
        "alpn",
        "alpn",
        &spec,
    );
    stage.ingress("lost", "http", &["lost.shop.test"]);
    let root = format!(
        "curl -sS --cacert DIR/pebble.crt https://127.0.0.1:{}/roots/0",
        LASTING + 1
    );
    stage.write("root.crt", &stage.shows(&root, "BEGIN CERTIFICATE"));
    for (object, host) in [
        ("ingress/www", "www.shop.test"),
        ("gateway/alpn", "alpn.shop.test"),
    ] {
        stage.shows(&format!("pontoon why {object}"), "is valid until");
        stage.shows(
            &format!(
                "curl -sSi --cacert DIR/root.crt --resolve {host}:443:127.0.0.1 https://{host}/"
            ),
            "HTTP/",
        );
    }
    stage.shows(
        "pontoon why ingress/lost",
        "lost.shop.test must lead to port 80",
    );
    stage.shows(
        "pontoon get secrets -n kube-system -l acme.pontoon/challenge",
        "No resources",
    );
    eventually("the brief certificate is renewed", || {
        (stage.shows(data, "tls.crt") != first)
            .then_some(())
            .ok_or_else(|| stage.run("pontoon why ingress/brief"))
    });
}

#[test]
fn the_next_leader_finishes_an_order_and_a_foreign_secret_stays() {
    let mut stage = Stage::start(3);
    voters(&stage.servers, 1, 3);
    stage.write("key", "d3Jvbmc=");
    stage.authority("dns", LASTING, &format!("{DNS} 3"));
    stage.shows(
        "pontoon create secret generic mine --from-literal=a=b",
        "created",
    );
    stage.ingress("mine", "dns", &["mine.shop.test"]);
    stage.ingress("all", "dns", &["*.shop.test", "shop.test"]);
    stage.shows("pontoon why ingress/mine", "leaves it alone");
    stage.shows("pontoon create namespace other", "created");
    let other = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"namespace": "other", "name": "taker", "annotations": {"acme.pontoon/authority": "dns"}},
        "spec": {"tls": [{"secretName": "key", "hosts": ["shop.test"]}], "rules": [{"host": "other.test"}]},
    });
    stage.write("object.json", &other.to_string());
    stage.shows("pontoon apply -f DIR/object.json", "created");
    stage.shows(
        "pontoon why ingress/taker -n other",
        "is not ordered: host shop.test belongs to namespace default",
    );
    stage.shows(
        "pontoon why ingress/all",
        "the TSIG key is wrong, or the clocks differ. The next attempt is at",
    );

    let leader = stage.servers.await_leader(1);
    stage.write("key", KEY);
    stage.authority("dns", LASTING, &format!("{DNS} 3"));
    stage.shows("cat DIR/named.log", "adding an RR");
    stage.servers.kill(leader);
    stage.shows("pontoon why ingress/all", "is valid until");
    assert_eq!(stage.orders(), 1);
    assert!(
        stage
            .run("cat DIR/named.log")
            .matches("deleting an RR")
            .count()
            >= 2
    );
    stage.shows(
        "pontoon get secret/mine -o=jsonpath={.data}",
        r#"{"a":"Yg=="}"#,
    );
    stage.authority("dns", LASTING, &format!("{DNS} 0"));
    stage.shows(
        "pontoon label secret/mine acme.pontoon/managed=true",
        "labeled",
    );
    stage.shows("pontoon why ingress/mine", "is valid until");
}
