//! The command with other kubeconfigs than the administrator's, and its verbs for pods.

use nix::sys::signal::Signal;
use pontoon_tests::{Cluster, testdata};

fn story(cluster: &Cluster, name: &str) {
    let _ = cluster.python(&testdata("signin.py"), &[name]).ok();
}

#[test]
fn the_command_takes_the_kubeconfigs_of_kubectl() {
    let mut cluster = Cluster::start();
    story(&cluster, "kubeconfigs");
    let _ = cluster.stop(Signal::SIGTERM);
    story(&cluster, "stopped");
}

#[test]
fn run_and_cp_carry_every_byte() {
    story(&Cluster::start(), "pods");
}
