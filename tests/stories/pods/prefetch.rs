//! A pod that must not run twice stops only when the images of its replacement are there.

use crate::cli::Cli;
use crate::manifests::{deployment, pod_spec};
use crate::registry::{hello_archive, hello_container};
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::Lan;

#[test]
fn a_wrong_tag_stops_no_pod_and_a_drain_gets_the_image_first() {
    let mut lan = Lan::of_servers("192.168.78.200");
    for number in [1, 2] {
        lan.join_agent(number, &format!("https://192.168.78.{number}:6443"));
    }
    let call = |words: &str| lan.servers.pontoon(1, words.split(' '));
    let run = |words: &str| call(words).ok();
    run("wait --for=condition=Ready node/n1 node/n2 --timeout=60s");
    run(&format!("image load {}", hello_archive(&lan.servers)));
    let web = deployment("web", pod_spec(1, hello_container()));
    let web = web.set("/spec/strategy/type", "Recreate").to_string();
    let _ = lan.feed("apply -f - --wait", &web).ok();
    let pod = |field: &str| run(&format!("get pods -o jsonpath={{.items[*].{field}}}"));
    let first = pod("metadata.uid");

    run("set image deploy/web main=example.test/hello:typo");
    eventually("`why` names the image and the way out", || {
        let said = call("why deploy/web").stdout;
        let is_told = said.contains("hello:typo") && said.contains("prefetch=false");
        is_told.then_some(()).ok_or(said)
    });
    run("rollout undo deploy/web");
    run("rollout status deploy/web --timeout=60s");
    assert_eq!(pod("metadata.uid"), first);

    run("rollout restart deploy/web");
    run("rollout status deploy/web --timeout=60s");
    assert_ne!(pod("metadata.uid"), first);

    let node = pod("spec.nodeName");
    let drained = call(&format!("drain {node} --timeout=60s"));
    assert!(
        drained.code == 0 && drained.stderr.contains("being pulled"),
        "{drained:?}"
    );
    run("rollout status deploy/web --timeout=60s");
    assert_ne!(pod("spec.nodeName"), node);
}
