//! Nodes get images from each other. `PONTOON_SHARING_NODES` sets how many pull at once.

use crate::backups::site::Site;
use crate::cli::Cli;
use crate::expect::until_has;
use crate::manifests::{documents, pod};
use crate::registry::{HELLO, configure_registry, hello_archive, start_registry};
use pontoon_tests::root;
use serde_json::json;
use std::fs;
use std::process::Command;

const REGISTRY: &str = "192.168.79.101:5000";

/// Moves the tag to an image whose containers have `$VERSION`. Returns its digest.
fn push_version(site: &Site, image: &str, version: &str) -> String {
    fs::create_dir_all(site.path("files/bin")).unwrap();
    fs::copy("/bin/busybox", site.path("files/bin/busybox")).unwrap();
    let config = json!({
        "Env": ["PATH=/bin", format!("VERSION={version}")], "Cmd": ["busybox", "sleep", "3600"],
        "StopSignal": "SIGKILL",
        "Volumes": {"/data": {}},
    });
    let packed = Command::new(root().join("examples/pack.sh"))
        .args([site.path("files"), image.to_owned(), config.to_string()])
        .output();
    let (file, digest) = (site.path("version.tar"), site.path("digest"));
    fs::write(&file, packed.unwrap().stdout).unwrap();
    let push = format!(
        "copy --quiet --dest-tls-verify=false --digestfile {digest} oci-archive:{file} docker://{image}"
    );
    site.servers.namespace().run("skopeo", &push);
    fs::read_to_string(digest).unwrap().trim().to_owned()
}

/// Joins a node that knows the registry, and gives its name.
fn join(site: &mut Site) -> String {
    let name = format!("n{}", site.agents.len() + 1);
    site.join(&name);
    configure_registry(&site.agents.last().unwrap().data_dir(), REGISTRY, REGISTRY);
    name
}

/// Starts a pod on each node at the same time, and waits for all.
fn run_pods(site: &Site, image: &str, nodes: &[String]) {
    let containers = json!([{"name": "main", "image": image}]);
    let on = |node: &String| pod(node, json!({"nodeName": node, "containers": containers}));
    site.servers
        .submit(documents(&Vec::from_iter(nodes.iter().map(on))));
    for node in nodes {
        site.until(&format!("exec {node} -- ls /www"), "index.html");
    }
}

#[test]
fn nodes_take_each_layer_from_the_registry_once_and_go_on_without_it() {
    let count: usize = std::env::var("PONTOON_SHARING_NODES").map_or(3, |it| it.parse().unwrap());
    let mut site = Site::new();
    let registry = start_registry(&site.servers, REGISTRY);
    let image = format!("{REGISTRY}/hello:latest");
    let push = format!(
        "copy --quiet --dest-tls-verify=false oci-archive:{} docker://{image}",
        hello_archive(&site.servers)
    );
    site.servers.namespace().run("skopeo", &push);
    let nodes = Vec::from_iter((0..count).map(|_| join(&mut site)));
    run_pods(&site, &image, &nodes);
    drop(registry);
    let log = fs::read_to_string(site.path("access.log")).unwrap();
    let downloads = log.matches("GET /v2/hello/blobs/sha256").count();
    assert_eq!(downloads, 2, "the configuration and one layer:\n{log}");

    let late = join(&mut site);
    run_pods(&site, &image, &[late]);
    site.until("get events -A", "RegistryUnavailable");
}

#[test]
fn a_loaded_image_is_uploaded_once_repaired_and_reaches_nodes_that_join_later() {
    let mut site = Site::new();
    join(&mut site);
    join(&mut site);
    site.run(&format!("image load {}", hello_archive(&site.servers)));
    until_has("copied a loaded image", || site.agents[1].log());

    site.lose(0);
    site.run("delete node n1");
    join(&mut site);
    site.until("image list --node n3", HELLO);

    let late = join(&mut site);
    run_pods(&site, HELLO, &[late]);
}

#[test]
fn a_compose_service_keeps_its_digest_until_a_pull_and_undo_returns_to_it() {
    let mut site = Site::new();
    let _registry = start_registry(&site.servers, REGISTRY);
    let image = format!("{REGISTRY}/db:1");
    join(&mut site);
    let file = site.path("compose.yaml");
    let text = format!(
        "name: shop\nservices:\n  db: {{image: '{image}', restart: always, stop_grace_period: 1s}}\n"
    );
    fs::write(&file, text).unwrap();
    let runs = |version: &str, digest: &str| {
        let named = site
            .run("get -n shop deployment/db -o jsonpath={.spec.template.spec.containers[0].image}");
        assert_eq!(named.trim(), format!("{image}@{digest}"));
        site.until(
            "exec -n shop deployment/db -- busybox env",
            &format!("VERSION={version}"),
        );
    };
    let apply = format!("apply -f {file}");
    let old = push_version(&site, &image, "old");
    site.run(&apply);
    runs("old", &old);

    let new = push_version(&site, &image, "new");
    site.run(&apply);
    site.run("delete -n shop pods --all");
    runs("old", &old);
    let plan = site.ask(&format!("plan -f {file} --pull"));
    assert!(plan.stdout.contains(&new), "{plan:?}");
    runs("old", &old);

    site.run(&format!("{apply} --pull"));
    runs("new", &new);
    site.run("undo --yes");
    runs("old", &old);
    site.run("undo --yes");
    runs("new", &new);

    site.run(&format!("compose -f {file} down"));
    let pulled = push_version(&site, &image, "pulled");
    site.run(&apply);
    runs("new", &new);

    // As in Docker, a pull counts also when the registry has moved on.
    site.run(&format!("image pull {image}"));
    push_version(&site, &image, "next");
    site.run(&apply);
    runs("pulled", &pulled);
}

#[test]
fn a_new_compose_service_gets_the_last_pull_and_no_stale_tag_of_a_node() {
    let mut site = Site::new();
    let _registry = start_registry(&site.servers, REGISTRY);
    let image = format!("{REGISTRY}/web:1");
    let nodes = [join(&mut site), join(&mut site)];
    let file = site.path("compose.yaml");
    let up = |project: &str, node: &str, flags: &str| {
        let place = format!("placement: {{constraints: [node.hostname == {node}]}}");
        let text = format!("services: {{web: {{image: '{image}', deploy: {{{place}}}}}}}");
        fs::write(&file, text).unwrap();
        site.run(&format!("compose -f {file} -p {project} up {flags}"));
        site.run(&format!("compose -p {project} exec web busybox env"))
    };
    push_version(&site, &image, "old");
    assert!(up("first", &nodes[0], "-d").contains("VERSION=old"));
    push_version(&site, &image, "new");
    assert!(up("second", &nodes[1], "-d --pull always").contains("VERSION=new"));
    push_version(&site, &image, "next");
    let variables = up("third", &nodes[0], "-d");
    assert!(variables.contains("VERSION=new"), "{variables}");
}
