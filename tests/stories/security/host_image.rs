//! `image: host` is root on the node: who may run it, and where.

use crate::cli::{Cli, Kubectl};
use crate::expect::assert_has;
use nix::sys::signal::Signal;
use pontoon_tests::Cluster;

#[test]
fn an_editor_needs_the_namespaces_permission_and_a_node_can_refuse_everybody() {
    let mut cluster = Cluster::start();
    let kubectl = |line: &str| cluster.kubectl(line.split(' '));
    let ann = |line: &str| kubectl(&format!("--as=ann {line}"));
    let how = "label namespace default pontoon/host-image=allowed --overwrite";
    let _ = kubectl("create rolebinding ann --clusterrole=edit --user=ann").ok();
    let _ = kubectl("create deployment web --image=host -- sleep 1000").ok();
    let _ = kubectl("set env deployment/web VERSION=2").ok();
    let _ = kubectl("rollout status deployment/web --timeout=60s").ok();
    for line in [
        "create job own --image=host -- true",
        "set env deployment/web LD_PRELOAD=own.so",
        "rollout undo deployment/web",
        "exec deployment/web -- true",
    ] {
        assert_has(&ann(line).failed(), how);
    }
    let _ = ann(how).failed();
    let _ = kubectl(how).ok();
    let _ = ann("create job own --image=host -- true").ok();
    let _ = ann("wait job/own --for=condition=Complete --timeout=60s").ok();
    assert_has(
        &cluster.pontoon(["cluster", "check"]).stdout,
        "Only cluster administrators may run image: host, except in default.",
    );

    assert_eq!(cluster.stop(Signal::SIGTERM), 0);
    cluster.add_arguments(&["--host-image", "off"]);
    cluster.run();
    let bound = r#"--overrides={"spec":{"nodeName":"node-1"}}"#;
    Kubectl(&cluster).must(&format!("run bound --image=host {bound}"));
    cluster.until_prints("why pod/bound", "this node runs with --host-image off");
    cluster.until_prints("why deployment/web", "1 node(s) refused image: host");
}
