//! What those who wait for a pull are told.

use pontoon_runtime::progress::{Progress, observe};
use std::sync::atomic::{AtomicBool, Ordering};

use super::mock::{Mock, Reply, Request, registry};
use super::*;

#[tokio::test]
async fn each_pod_of_a_shared_pull_sees_its_progress_and_a_later_one_sees_none() {
    let noise = |number: u32| Digest::of(&number.to_be_bytes()).hex().to_owned();
    let noise: String = (0..4000).map(noise).collect();
    let layer: Vec<u8> = Tar::new().file("f", noise.as_bytes()).bytes();
    let sample = Sample::new(&[layer], sample::gzip, "+gzip");
    let size = sample.layers[0].len() as u64;
    // The rest of the layer comes only when both pods have seen its first part.
    let seen = Arc::new(AtomicBool::new(false));
    let (usual, is_seen) = (registry(&sample), Arc::clone(&seen));
    let mock = Mock::start(move |request: &Request| Reply {
        cut: (!is_seen.load(Ordering::Relaxed)).then_some(100_000),
        hang: true,
        ..usual(request)
    })
    .await;
    // The node asks for the rest after this time. A stall of the machine is shorter.
    let node = Node::with_silence(Duration::from_secs(5));
    node.set_server("ex.org", &mock);
    let (one, mut first) = observe(Box::pin(node.pull("ex.org/a")));
    let (other, mut second) = observe(Box::pin(node.pull("ex.org/a")));
    let watching = async {
        let is_midway = |progress: &Option<Progress>| {
            matches!(progress, Some(Progress::Downloading { done_bytes, total_bytes })
                if (1..size).contains(done_bytes) && *total_bytes == Some(size))
        };
        first.wait_for(is_midway).await.expect("a part");
        second.wait_for(is_midway).await.expect("a part");
        seen.store(true, Ordering::Relaxed);
    };
    let (one, other, ()) = tokio::join!(one, other, watching);
    assert_eq!(one.expect("pulled"), other.expect("pulled"));
    let size_bytes: u64 = node.images.list().await.expect("listed")[0].size_bytes;
    for observer in [first, second] {
        assert_eq!(*observer.borrow(), Some(Progress::Pulled { size_bytes }));
    }
    let (again, observer) = observe(Box::pin(node.pull("ex.org/a")));
    again.await.expect("it is there");
    assert_eq!(*observer.borrow(), None);
}
