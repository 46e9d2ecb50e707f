//! Registries that break off, hang, lie and send too much.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::mock::{Mock, Reply, Request, registry};
use super::*;

fn is_layer(sample: &Sample) -> impl Fn(&Request) -> bool + Send + Sync + 'static {
    let layer: String = Digest::of(&sample.layers[0]).to_string();
    move |request: &Request| request.path.contains(&layer)
}

/// A node that knows one registry, whose answers for the layer are spoiled.
async fn spoiled(spoil: impl Fn(&Request, Reply) -> Reply + Send + Sync + 'static) -> (Mock, Node) {
    let sample = sample_image();
    let (usual, is_layer) = (registry(&sample), is_layer(&sample));
    served_by(move |request| match is_layer(request) {
        true => spoil(request, usual(request)),
        false => usual(request),
    })
    .await
}

#[tokio::test]
async fn a_broken_download_goes_on_where_it_stopped() {
    let (mock, node) = spoiled(|_, reply| Reply {
        cut: Some(5000),
        ..reply
    })
    .await;
    let image = node.pull("ex.org/a").await.expect("piece by piece");
    assert_eq!(node.file(&image), "contents");
    let offsets: Vec<usize> = mock.requests().iter().map(Request::offset).collect();
    let ranges: Vec<&usize> = offsets.iter().filter(|offset| **offset > 0).collect();
    assert!(ranges.len() > 1 && ranges.iter().is_sorted(), "{offsets:?}");
}

#[tokio::test]
async fn a_registry_without_ranges_begins_anew() {
    let sample = sample_image();
    let whole: Vec<u8> = sample.layers[0].clone();
    let asked = AtomicUsize::new(0);
    let (mock, node) = spoiled(move |_, _| Reply {
        cut: (asked.fetch_add(1, Ordering::Relaxed) == 0).then_some(5000),
        ..Reply::body(&whole)
    })
    .await;
    let image = node.pull("ex.org/a").await.expect("at the second time");
    assert_eq!(node.file(&image), "contents");
    assert!(mock.requests().iter().any(|request| request.offset() > 0));
}

#[tokio::test]
async fn what_is_wrong_or_too_much_is_refused_and_the_next_is_asked() {
    for (add, part) in [(0, "have the digest"), (70_000, "bytes instead of")] {
        let (liar, node) = spoiled(move |_, reply| {
            let mut body: Vec<u8> = reply.body.iter().map(|byte| !byte).collect();
            body.resize(body.len() + add, 0);
            Reply::body(&body)
        })
        .await;
        let message = node.pull("ex.org/a").await.expect_err("damaged");
        assert!(message.contains(part), "{message}");
        let honest = Mock::start(registry(&sample_image())).await;
        let hosts = format!(
            "server = \"http://{}\"\n[host.\"http://{}\"]",
            honest.address, liar.address
        );
        node.set("ex.org", &hosts);
        node.pull("ex.org/a")
            .await
            .expect("from the registry itself");
    }
}

#[tokio::test]
async fn half_a_blob_of_a_liar_does_not_spoil_the_rest() {
    let asked = AtomicUsize::new(0);
    let (liar, node) = spoiled(move |_, _| match asked.fetch_add(1, Ordering::Relaxed) {
        0 => Reply {
            cut: Some(5000),
            ..Reply::body(&[1; 9000])
        },
        _ => Reply::status(404),
    })
    .await;
    let honest = Mock::start(registry(&sample_image())).await;
    let (honest_at, liar_at) = (&honest.address, &liar.address);
    let hosts = format!("server = \"http://{honest_at}\"\n[host.\"http://{liar_at}\"]");
    node.set("ex.org", &hosts);
    node.pull("ex.org/a").await.expect("from the honest one");
    let offsets: Vec<usize> = honest.requests().iter().map(Request::offset).collect();
    assert_eq!(offsets, [5000, 0]);
}

#[tokio::test]
async fn a_registry_that_hangs_is_given_up() {
    let (mock, _) = spoiled(|_, reply| Reply {
        cut: Some(0),
        hang: true,
        ..reply
    })
    .await;
    let node = Node::with_silence(Duration::from_millis(400));
    node.set_server("ex.org", &mock);
    let message = node.pull("ex.org/a").await.expect_err("silence");
    assert!(
        message.contains("sent nothing for 0.4 seconds"),
        "{message}"
    );
    let silent = Mock::start(|_| Reply {
        hang: true,
        ..Reply::body(&[]).header("content-length", "10")
    })
    .await;
    node.set(
        "ex.org",
        &format!(
            "server = \"http://{}\"\ndial_timeout = \"100ms\"",
            silent.address
        ),
    );
    node.pull("ex.org/b").await.expect_err("silence");
}

#[tokio::test]
async fn a_local_registry_is_asked_in_plain_text_only_if_no_file_names_it() {
    let mock = Mock::start(registry(&sample_image())).await;
    let node = Node::new();
    let image = format!("{}/a", mock.address);
    node.set(&mock.address, "");
    let message = node.pull(&image).await.expect_err("no TLS");
    assert!(message.contains("https://"), "{message}");
    assert_eq!(mock.count("HEAD", "") + mock.count("GET", ""), 0);
    Node::new().pull(&image).await.expect("plain HTTP");
}

#[tokio::test]
async fn another_host_that_no_file_names_is_never_asked_in_plain_text() {
    let mock = Mock::start(registry(&sample_image())).await;
    // Linux leads this address to the mock, and it is no loopback address.
    let image = format!("{}/a", mock.address.replace("127.0.0.1", "0.0.0.0"));
    let message = Node::new().pull(&image).await.expect_err("no TLS");
    assert!(message.contains("https://"), "{message}");
    assert_eq!(mock.count("HEAD", "") + mock.count("GET", ""), 0);
}

#[tokio::test]
async fn images_for_other_machines_and_endless_documents_are_refused() {
    let mut sample = sample_image();
    let config = String::from_utf8(sample.config.clone()).expect("text");
    let other = config.replace("\"linux\"", "\"plan9\"").into_bytes();
    let manifest = String::from_utf8(sample.manifest.clone()).expect("text");
    let (old, new) = (Digest::of(&sample.config), Digest::of(&other));
    sample.manifest = manifest.replace(old.as_str(), new.as_str()).into_bytes();
    sample.config = other;
    let (mock, node) = served_by(registry(&sample)).await;
    let message = node.pull("ex.org/a").await.expect_err("another system");
    assert!(message.contains("plan9/"), "{message}");
    assert_eq!(mock.count("GET", Digest::of(&sample.layers[0]).as_str()), 0);

    let endless = Mock::start(|request: &Request| match request.method.as_str() {
        "HEAD" => Reply::status(200),
        _ => Reply::body(&vec![b' '; 5 << 20]),
    })
    .await;
    node.set_server("ex.org", &endless);
    let message = node.pull("ex.org/b").await.expect_err("too large");
    assert!(message.contains("document of more than"), "{message}");
}
