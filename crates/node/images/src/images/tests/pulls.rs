//! Pulls that work.

use futures::future::join_all;

use super::mock::{Mock, Reply, registry};
use super::*;

#[tokio::test]
async fn all_pods_that_want_an_image_at_once_share_one_pull() {
    let (mock, node) = served_by(registry(&sample_image())).await;
    let pulled = join_all((0..10).map(|_| node.pull("ex.org/a/b:1"))).await;
    for image in &pulled {
        assert_eq!(node.file(image.as_ref().expect("pulled")), "contents");
    }
    assert_eq!(mock.count("HEAD", "/v2/a/b/manifests/1"), 1);
    assert_eq!(mock.count("GET", "/blobs/"), 2);

    let policy = PullPolicy::Always;
    let (image, status) = node
        .ensure("ex.org/a/b:1", policy, None)
        .await
        .expect("there");
    assert_eq!(status.id, format!("ex.org/a/b@{}", image.target));
    assert_eq!(status.user, ImageUser::Id(1000));
    assert_eq!(mock.count("HEAD", ""), 2, "the registry is asked each time");
    assert_eq!(mock.count("GET", ""), 4, "nothing is fetched twice");
    let listed = node.images.list().await.expect("listed");
    assert_eq!(listed[0].names, ["ex.org/a/b:1"]);
    assert_eq!(listed[0].digest, image.target.to_string());
}

#[tokio::test]
async fn mirrors_are_asked_in_order_and_settings_need_no_restart() {
    let sample = sample_image();
    let empty = Mock::start(|_| Reply::status(404)).await;
    let full = Mock::start(registry(&sample)).await;
    let node = Node::new();
    let hosts = |last: &str| {
        format!(
            "server = \"http://{}\"\n[host.\"http://{}\"]\n{last}",
            empty.address, empty.address
        )
    };
    node.set("docker.io", &hosts(""));
    let message = node.pull("redis").await.expect_err("nobody has it");
    assert!(
        message.matches("redis").count() == 1 && message.contains("/v2: not found"),
        "{message}"
    );
    node.set(
        "docker.io",
        &hosts(&format!("[host.\"http://{}\"]", full.address)),
    );
    node.pull("redis").await.expect("the second mirror has it");
    let asked = full.requests().remove(0);
    assert_eq!(
        asked.path,
        "/v2/library/redis/manifests/latest?ns=docker.io"
    );
    assert_eq!(
        empty.count("HEAD", ""),
        3,
        "two before, and the first mirror again"
    );
}

#[tokio::test]
async fn a_mirror_that_must_not_resolve_serves_only_what_has_a_digest() {
    let sample = sample_image();
    let (mirror, own) = (
        Mock::start(registry(&sample)).await,
        Mock::start(registry(&sample)).await,
    );
    let node = Node::new();
    let hosts = format!(
        "server = \"http://{}\"\n[host.\"http://{}\"]\ncapabilities = [\"pull\"]",
        own.address, mirror.address
    );
    node.set("ex.org", &hosts);
    node.pull("ex.org/a").await.expect("pulled");
    assert_eq!((mirror.count("HEAD", ""), own.count("HEAD", "")), (0, 1));
    assert_eq!((mirror.count("GET", ""), own.count("GET", "")), (4, 0));
}

#[tokio::test]
async fn layers_count_as_free_space_only_when_no_needed_name_has_them() {
    let mock = Mock::start(registry(&sample_image())).await;
    let node = Node::new();
    for registry in ["ex.org", "other.org"] {
        node.set_server(registry, &mock);
    }
    let image = node.pull("ex.org/a/b:1").await.expect("pulled");
    node.pull("other.org/a/b:1").await.expect("pulled");
    let free = async |needed: &[String]| {
        let unused = node.images.unused(needed, Duration::ZERO).await;
        let measured = node
            .library
            .collectable_bytes(Vec::new(), unused.expect("names"));
        let least = node.images.unused_bytes(needed, Duration::ZERO);
        (least.await.expect("bytes"), measured.await.expect("bytes"))
    };
    assert_eq!(free(&["other.org/a/b:1".to_owned()]).await, (0, 0));
    let (least, measured) = free(&[]).await;
    assert_eq!(least, 2 * image.layers[0].size);
    assert!(measured > image.layers[0].size + 32_000, "{measured}");
}

#[tokio::test]
async fn an_image_keeps_its_layers_when_it_is_listed_during_a_collection() {
    let (_mock, node) = served_by(registry(&sample_image())).await;
    let image = node.pull("ex.org/a/b:1").await.expect("pulled");
    let _hold = node.library.hold().await.expect("held");
    node.images.list().await.expect("listed");
    let collected = node.library.collect(&[]).await.expect("collected");
    assert_eq!((collected.blobs, collected.layers), (0, 0));
    assert_eq!(node.file(&image), "contents");
}
