//! The same without root: an ordinary user's cluster is in namespaces of its own.

use crate::background::spawn;
use crate::cli::Cli;
use crate::dev::{assert_nothing_left, pid_of, start_sleeper};
use crate::dns_servers::resolve_all;
use crate::expect::until_holds;
use crate::manifests::{app_pod, documents, host, pod_spec, service};
use crate::registry::configure_registry;
use nix::sys::signal::Signal;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, User, root, shop_images, testdata};
use serde_json::json;
use std::fs;
use std::process::{Command, Stdio};

/// A range by name and one by number, which together have the usual size.
pub(crate) const RANGES: &str = "somebody:100000:65536\nnobody:700000:500\n65534:800000:65036\n";

/// Gives the user files in place of those of /etc, and a /dev/net that has `tun` or is empty.
pub(crate) fn equip(cluster: &mut Cluster, ranges: &str, tun: bool) {
    let mut script = "mount -t tmpfs tmpfs /dev/net\n".to_owned();
    if tun {
        script.push_str("mknod -m 666 /dev/net/tun c 10 200\n");
    }
    for (name, text) in [
        ("subuid", ranges),
        ("subgid", ranges),
        ("resolv.conf", "nameserver 127.0.0.53\n"),
        ("nsswitch.conf", "passwd: files\nhosts: files dns\n"),
    ] {
        let file = cluster.directory().join(name);
        fs::write(&file, text).unwrap();
        script.push_str(&format!("mount --bind {} /etc/{name}\n", file.display()));
    }
    cluster.set_machine(&script);
}

/// Makes `owned.tar` and the same image as the files of a registry, in the user's home.
fn make_image(cluster: &Cluster) {
    let mut script = Command::new(testdata("owned-image.sh"));
    let made = script.arg(cluster.home()).output().unwrap();
    assert!(made.status.success(), "{made:?}");
}

/// Runs a pod to its end; returns its log and its phase. `more` are fields of its spec.
fn once(cluster: &Cluster, name: &str, image: &str, more: &str, script: &str) -> String {
    cluster.apply(&format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec: {{restartPolicy: Never, {more}
          containers: [{{name: main, image: '{image}', command: [sh, -ec, {script:?}]}}]}}"
    ));
    let phase = eventually("the pod ends", || {
        let phase = ["get", "pod", name, "-o", "jsonpath={.status.phase}"];
        match cluster.pontoon(phase).ok() {
            phase if phase == "Succeeded" || phase == "Failed" => Ok(phase),
            _ => Err(cluster.pontoon(["why", name]).stdout),
        }
    });
    format!("{}{phase}", cluster.pontoon(["logs", name]).stdout)
}

fn restart(cluster: &mut Cluster) {
    assert_eq!(cluster.stop(Signal::SIGTERM), 0, "{}", cluster.log());
    cluster.run();
    cluster.wait_for_node();
}

/// The banner and `why` both have these words.
#[track_caller]
fn told(cluster: &Cluster, object: &str, words: &str) {
    eventually("the banner and why name the remedy", || {
        let (banner, why) = (cluster.log(), cluster.pontoon(["why", object]).stdout);
        let both = banner.contains(words) && why.contains(words);
        both.then_some(()).ok_or(format!("{words}\n{why}"))
    });
}

#[test]
fn a_user_is_told_how_to_get_a_range_and_then_has_other_users_and_true_owners() {
    const IMAGE: &str = "example.test/owned:1";
    const OWNERS: &str = "stat -c %u:%g /owned; chown 65534:65534 /owned";
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    make_image(&cluster);
    equip(&mut cluster, "somebody:100000:65536\n", false);
    cluster.run();
    cluster.wait_for_node();
    let _ = cluster.pontoon(["image", "load", "owned.tar"]).ok();
    let saw = once(&cluster, "alone", IMAGE, "", OWNERS);
    assert!(saw.contains("0:0\n") && saw.ends_with("Failed"), "{saw}");
    let usermod = "sudo usermod --add-subuids 165536-231071 --add-subgids 165536-231071 nobody";
    told(&cluster, "pod/alone", usermod);
    told(&cluster, "pod/alone", "sudo modprobe tun");

    // The holder of the first run has one id, and keeps it.
    equip(&mut cluster, RANGES, false);
    cluster.kill();
    cluster.run();
    told(&cluster, "pod/alone", "without --keep-pods");

    restart(&mut cluster);
    let saw = once(&cluster, "owners", IMAGE, "", OWNERS);
    assert_eq!(saw, "999:999\nSucceeded");
    let why = cluster.pontoon(["why", "node/node-1"]).ok();
    assert!(!why.contains("SubordinateIDs"), "{why}");
    let user = "securityContext: {runAsUser: 1000, runAsGroup: 1000, supplementalGroups: [7]},";
    let ping =
        "id -G; python3 -c 'from socket import *; socket(AF_INET, SOCK_DGRAM, IPPROTO_ICMP)'";
    let saw = once(&cluster, "ping", "host", user, ping);
    assert!(saw.contains(" 7") && saw.ends_with("Succeeded"), "{saw}");

    assert_eq!(cluster.stop(Signal::SIGTERM), 0, "{}", cluster.log());
    let data = cluster.data_dir().display().to_string();
    let refused = cluster.call("rm", ["-rf", &data], "").failed();
    assert!(refused.contains("owned"), "{refused}");
    let _ = cluster.pontoon(["unshare", "rm", "-rf", &data]).ok();
    assert!(!cluster.data_dir().exists());
}

#[test]
fn nginx_and_postgresql_begin_as_root_and_change_their_user() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    equip(&mut cluster, RANGES, false);
    cluster.run();
    cluster.wait_for_node();
    for image in ["web.tar", "db.tar"] {
        fs::copy(shop_images().join(image), cluster.home().join(image)).unwrap();
        let _ = cluster.pontoon(["image", "load", image]).ok();
    }
    cluster.apply(&fs::read_to_string(testdata("root-then-user.yaml")).unwrap());
    for (pod, program) in [("web", "nginx: worker"), ("db", "postgres")] {
        cluster.wait("condition=Ready", &format!("pod/{pod}"));
        let processes = cluster.exec(pod, &["busybox", "ps"]).ok();
        let of_user = |line: &str| line.contains(" shop ") && line.contains(program);
        assert!(processes.lines().any(of_user), "{processes}");
    }
}

#[test]
fn the_node_pulls_by_the_resolver_and_the_localhost_of_the_machine_and_pods_reach_neither() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    make_image(&cluster);
    equip(&mut cluster, "", false);
    let machine = cluster.namespace();
    machine.run("ip", "address add 192.168.77.254/32 dev lo");
    let mut server = cluster.command("python3");
    let server = server.args(["-m", "http.server", "5000"]);
    let _server = spawn(server.stderr(Stdio::null()));
    cluster.run();
    cluster.wait_for_node();
    let machine = cluster.namespace();
    eventually("the registry listens", || {
        let connected = machine.inside(|| std::net::TcpStream::connect("127.0.0.1:5000"));
        connected.map_err(|error| error.to_string())
    });
    resolve_all(machine, [127, 0, 0, 1], 1);
    for registry in ["registry.test:5000", "localhost:5000", "127.0.0.1:5000"] {
        configure_registry(&cluster.data_dir(), registry, registry);
        let image = format!("{registry}/owned:1");
        let _ = cluster.pontoon(["image", "pull", &image]).ok();
    }

    equip(&mut cluster, "", true);
    restart(&mut cluster);
    // 10.0.2.2 is what slirp4netns calls the machine's loopback address.
    let script = "for host in 192.168.77.254 127.0.0.1 10.0.2.2; do \
        wget -q -O /dev/null http://$host:5000/ 2>/dev/null && echo $host; done; true";
    for (name, more) in [("own", ""), ("shared", "hostNetwork: true,")] {
        let saw = once(&cluster, name, "localhost:5000/owned:1", more, script);
        assert_eq!(saw, "192.168.77.254\nSucceeded");
    }
}

#[test]
fn the_package_installs_its_apparmor_profile_only_for_a_parser_that_reads_it() {
    let mut script = Command::new("unshare");
    let script = script.arg("--mount").arg(testdata("apparmor-package.sh"));
    let ran = script.arg(root().join("deploy")).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
}

#[test]
fn an_ordinary_user_runs_reaches_and_ends_a_cluster() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    let before = cluster.namespace().traces();
    cluster.run();
    cluster.wait_for_node();
    let first = start_sleeper(&cluster, "82001");
    let probe = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1});
    let container = host(&["python3", "-m", "http.server", "8080"])
        .with(json!({"workingDir": "/usr/share/doc", "readinessProbe": probe}));
    cluster.apply(&documents(&[
        app_pod("web", pod_spec(1, container)),
        service("web", 8080),
    ]));
    cluster.wait("condition=Ready", "pod/web");
    let curl = "exec sleeper -- curl --silent --show-error --fail --max-time 5";
    let page = || cluster.ask(&format!("{curl} http://web.default.svc.cluster.local/"));
    until_holds("a service answers by its name from a pod", page, |answer| {
        answer.code == 0 && answer.stdout.contains("<title>")
    });
    cluster.must("exec sleeper -- curl --silent --fail http://web/");

    cluster.kill();
    assert_eq!(
        pid_of(&cluster, "82001"),
        Some(first),
        "a killed dev leaves its pods"
    );
    cluster.run();
    cluster.wait_for_node();
    cluster.wait("condition=Ready", "pod/sleeper");
    assert_eq!(
        pid_of(&cluster, "82001"),
        Some(first),
        "the next finds them"
    );

    assert_eq!(cluster.stop(Signal::SIGTERM), 0, "{}", cluster.log());
    assert_nothing_left(&cluster, &[]);
    assert_eq!(
        cluster.namespace().traces(),
        before,
        "the user's network was never touched"
    );
}
