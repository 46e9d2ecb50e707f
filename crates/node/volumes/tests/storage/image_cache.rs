//! Unused container images beside volumes.

use crate::node::{Node, Ports};
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use pontoon_volumes::internal::ImageCache;
use serde_json::json;
use std::sync::Arc;

/// More than any disk has.
const UNUSED_BYTES: u64 = 1 << 60;

struct Images {
    ports: Arc<Ports>,
    /// For each removal, how many kept volumes were given up before it.
    removals: Mutex<Vec<usize>>,
}

impl ImageCache for Images {
    fn unused_bytes(&self, _: u64) -> u64 {
        UNUSED_BYTES
    }

    fn shrink<'a>(&'a self, _: u64, _: &'a (dyn Fn() -> bool + Sync)) -> BoxFuture<'a, ()> {
        self.removals.lock().push(self.ports.calls("GiveUp").len());
        Box::pin(ready(()))
    }
}

#[tokio::test]
async fn unused_images_count_as_space_and_go_before_kept_data() {
    let node = Node::leaving_free("99%");
    let images = Arc::new(Images {
        ports: node.ports.clone(),
        removals: Mutex::default(),
    });
    node.storage.set_image_cache(&images);
    node.make("old", 0).await;
    node.ports
        .publish("volumes", &json!({"old": {"keptSince": 1}}));
    node.storage.give_up_kept().await;
    assert_eq!(*images.removals.lock(), [0]);
    assert_eq!(node.ports.calls("GiveUp").len(), 1);
    node.ports.synced.send_replace(true);
    let report = node.ports.await_call("Report").await;
    assert!(report["space"].as_u64().unwrap() > UNUSED_BYTES / 2);
}
