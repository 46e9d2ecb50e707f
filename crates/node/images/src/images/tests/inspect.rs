//! Inspections, and further names.

use pontoon_runtime::internal::{ImageDetails, LoadedImages as _};

use super::mock::registry;
use super::*;

const NAME: &str = "ex.org/a/b:1";

async fn inspect(node: &Node, image: &str, policy: PullPolicy) -> ImageDetails {
    let request = ImageRequest {
        image: image.to_owned(),
        policy,
        logins: Vec::new(),
    };
    node.images.inspect(&request).await.expect("inspected")
}

#[tokio::test]
async fn an_inspection_fetches_no_layer_and_names_nothing() {
    let (mock, node) = served_by(registry(&sample_image())).await;
    let remote = inspect(&node, NAME, PullPolicy::IfNotPresent).await;
    assert_eq!(mock.count("GET", "/blobs/"), 1);
    assert!(node.images.list().await.expect("listed").is_empty());
    assert!(!String::from_utf8_lossy(&remote.config).contains("hello"));
    node.pull(NAME).await.expect("pulled");
    assert_eq!(inspect(&node, NAME, PullPolicy::Never).await, remote);
}

#[tokio::test]
async fn a_second_name_outlasts_a_load_under_the_first() {
    let node = Node::new();
    let archive = |text: &str| {
        let layer = Tar::new().file("f", text.as_bytes()).bytes();
        sample::stream(Sample::new(&[layer], sample::plain, "").layout(NAME))
    };
    node.images.load(archive("one")).await.expect("loaded");
    let first = node.images.loaded().await.expect("listed").remove(0);
    assert!(node.images.add_name(&first, "ex.org/c:1").await.is_err());
    let kept = "ex.org/a/b:kept";
    node.images.add_name(&first, kept).await.expect("named");
    node.images.load(archive("two")).await.expect("loaded");
    assert!(
        node.images
            .add_name(&first, "ex.org/a/b:late")
            .await
            .is_err()
    );
    assert!(inspect(&node, kept, PullPolicy::Never).await.is_loaded);
    assert_eq!(
        node.file(&node.images.find(kept).await.expect("kept")),
        "one"
    );
}
