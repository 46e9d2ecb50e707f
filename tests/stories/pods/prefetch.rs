//! A pod that must not run twice stops only when the images of its replacement are there.

use pontoon_tests::{Lan, eventually, root};
use std::fs;
use std::process::Command;

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: 'example.test/hello:1', imagePullPolicy: Never}]
";

#[test]
fn a_wrong_tag_stops_no_pod_and_a_drain_gets_the_image_first() {
    let mut lan = Lan::of_servers("192.168.78.200");
    for number in [1, 2] {
        lan.join_agent(number, &format!("https://192.168.78.{number}:6443"));
    }
    let call = |words: &str| lan.servers.pontoon(1, words.split(' '));
    let run = |words: &str| call(words).ok();
    run("wait --for=condition=Ready node/n1 node/n2 --timeout=60s");
    let directory = tempfile::tempdir().unwrap();
    let [archive, manifest] = ["hello.tar", "web.yaml"].map(|it| directory.path().join(it));
    let image = Command::new(root().join("examples/hello/build.sh")).output();
    fs::write(&archive, image.unwrap().stdout).unwrap();
    fs::write(&manifest, WEB).unwrap();
    run(&format!("image load {}", archive.display()));
    run(&format!("apply -f {} --wait", manifest.display()));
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
