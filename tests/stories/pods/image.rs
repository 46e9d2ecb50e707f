//! The container image runs pods and services.

use pontoon_tests::{Engines, binary, root, testdata};
use std::process::Command;

#[test]
fn a_cluster_in_the_container_image_runs_pods_and_services() {
    let engines = Engines::start(&root());
    let output = Command::new(testdata("image.sh"))
        .env("PONTOON", binary())
        .env(
            "DOCKER_HOST",
            format!("unix://{}", engines.socket("docker")),
        )
        .env_remove("DOCKER_CONTEXT")
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "hello from node inside\n",
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
