//! Server-side apply, with the tools that use it.

use pontoon_tests::{Cluster, Script, testdata};

#[test]
fn kubectl_and_pontoon_apply_take_turns_on_the_same_objects() {
    Script::read(&testdata("apply.txt")).run(&Cluster::start());
}

#[test]
fn helm_installs_upgrades_and_rolls_back_a_chart_with_a_custom_resource_and_roles() {
    let cluster = Cluster::start();
    let printed = cluster.python(&testdata("helm_release.py"), &[]).ok();
    assert!(printed.ends_with("done\n"), "{printed}");
}
