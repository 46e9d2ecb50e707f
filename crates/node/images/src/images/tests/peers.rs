//! Pulls with other nodes as sources.

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use pontoon_runtime::internal::sharing::{
    BlobSource, ImagePeers, Location, PulledImage, with_registry,
};
use pontoon_runtime::internal::{ImageArchive, LoadedImages};
use std::sync::atomic::{AtomicU16, Ordering};

use super::logins::config;
use super::mock::{Mock, Reply, Request, registry};
use super::*;

const IMAGE: &str = "ex.org/a:latest";

/// What a peer does with the layer.
#[derive(Clone, Copy)]
enum Habit {
    Honest,
    /// After a wrong beginning.
    Stalls,
    WrongLayer,
}

struct Peer {
    name: String,
    holder: Arc<Node>,
    image: PulledImage,
    habit: Habit,
}

struct Peers {
    all: Vec<Arc<Peer>>,
    /// The cluster's image, unless a peer sends one.
    newest: String,
}

/// A registry, a node that has pulled from it, and a new node.
struct Scene {
    mock: Mock,
    /// Unless 0, the registry's answer to everything.
    status: Arc<AtomicU16>,
    peers: Arc<Peers>,
    node: Node,
}

fn layer() -> Digest {
    Digest::of(&sample_image().layers[0])
}

#[async_trait]
impl BlobSource for Peer {
    fn node(&self) -> &str {
        &self.name
    }

    async fn read(&self, blob: &str, offset: u64) -> io::Result<ImageArchive> {
        let read = (self.holder.images).read_blob(IMAGE, &self.image.digest, blob, offset);
        let parts = read.await.map_err(io::Error::other)?;
        Ok(match self.habit {
            _ if blob != layer().as_str() => parts,
            Habit::Honest => parts,
            Habit::Stalls => stream::iter([Ok(Bytes::from("wrong"))])
                .chain(stream::pending())
                .boxed(),
            Habit::WrongLayer => parts.map_ok(|it| Bytes::from(vec![1_u8; it.len()])).boxed(),
        })
    }
}

#[async_trait]
impl ImagePeers for Peers {
    async fn locate(&self, _: &str, _: Option<&str>, grants: Vec<String>) -> Location {
        let mut location = Location::default();
        location.digest.clone_from(&self.newest);
        for peer in &self.all {
            if let Some(grant) = grants.iter().find(|it| peer.image.grants.contains(it)) {
                (location.digest, location.grant) = (peer.image.digest.clone(), grant.clone());
                location.holders.push(peer.clone());
            }
        }
        location
    }

    fn offer(&self, _: PulledImage) {}

    fn report_fallback(&self, _: &str, _: &str, _: &[String]) {}

    async fn fetch_loaded(&self, _: &dyn LoadedImages, _: &str) {}
}

impl Scene {
    /// With a login, the image is private.
    async fn new(habits: &[Habit], login: Option<&str>) -> Self {
        let (usual, status) = (registry(&sample_image()), Arc::new(AtomicU16::new(0)));
        let (forced, is_private) = (status.clone(), login.is_some());
        let mock = Mock::start(
            move |request: &Request| match forced.load(Ordering::Relaxed) {
                0 if is_private && request.header("authorization").is_empty() => {
                    Reply::status(401).header("www-authenticate", "Basic realm=\"test\"")
                }
                0 => usual(request),
                status => Reply::status(status),
            },
        )
        .await;
        let (holder, node) = (Arc::new(Node::new()), Node::new());
        for it in [&*holder, &node] {
            it.set_server("ex.org", &mock);
        }
        holder
            .ensure(IMAGE, PullPolicy::Always, login)
            .await
            .expect("pulled");
        let image = holder.images.pulled().await.expect("listed").remove(0);
        let peers = habits.iter().enumerate().map(|(number, habit)| {
            Arc::new(Peer {
                name: number.to_string(),
                holder: holder.clone(),
                image: image.clone(),
                habit: *habit,
            })
        });
        let (all, newest) = (peers.collect(), String::new());
        let peers = Arc::new(Peers { all, newest });
        node.images.attach(Arc::<Peers>::downgrade(&peers));
        Self {
            mock,
            status,
            peers,
            node,
        }
    }

    async fn starts(&self, policy: PullPolicy, login: Option<&str>) -> bool {
        let ensured = Box::pin(self.node.ensure(IMAGE, policy, login)).await;
        ensured.is_ok_and(|(image, _)| self.node.file(&image) == "contents")
    }
}

#[tokio::test]
async fn a_peer_that_stalls_or_sends_a_wrong_layer_is_left_for_the_next() {
    let scene = Scene::new(&[Habit::WrongLayer, Habit::Stalls, Habit::Honest], None).await;
    assert!(scene.starts(PullPolicy::Always, None).await);
    assert_eq!(scene.mock.count("GET", layer().as_str()), 1);
}

#[tokio::test]
async fn the_registry_sends_what_no_peer_does() {
    let scene = Scene::new(&[Habit::WrongLayer], None).await;
    assert!(scene.starts(PullPolicy::Always, None).await);
    assert_eq!(scene.mock.count("GET", layer().as_str()), 2);
}

#[tokio::test]
async fn peers_stand_in_for_a_registry_that_is_down_but_not_for_one_that_refuses() {
    let scene = Scene::new(&[Habit::Honest], None).await;
    for (status, starts) in [(404, false), (503, true), (403, false)] {
        scene.status.store(status, Ordering::Relaxed);
        assert_eq!(
            scene.starts(PullPolicy::Always, None).await,
            starts,
            "{status}"
        );
    }
    assert!(!scene.node.images.pulled().await.expect("listed")[0].is_resolved);
}

#[tokio::test]
async fn a_node_alone_keeps_its_image_in_an_outage_unless_a_person_pulls() {
    let scene = Scene::new(&[], None).await;
    assert!(scene.starts(PullPolicy::Always, None).await);
    scene.status.store(503, Ordering::Relaxed);
    assert!(scene.starts(PullPolicy::Always, None).await);
    assert!(!with_registry(scene.starts(PullPolicy::Always, None)).await);
}

#[tokio::test]
async fn an_outage_opens_no_private_image_to_a_pod_without_its_login() {
    let (ann, bob) = (config("ex.org", "ann"), config("ex.org", "bob"));
    let scene = Scene::new(&[Habit::Honest], Some(&ann)).await;
    scene.status.store(503, Ordering::Relaxed);
    assert!(!scene.starts(PullPolicy::IfNotPresent, None).await);
    assert!(scene.starts(PullPolicy::IfNotPresent, Some(&ann)).await);
    assert!(!scene.starts(PullPolicy::IfNotPresent, Some(&bob)).await);
}

#[tokio::test]
async fn a_holder_sends_no_blob_of_another_image() {
    let scene = Scene::new(&[Habit::Honest], None).await;
    let (peer, other) = (&scene.peers.all[0], Digest::of(b"other"));
    let _hold = peer.holder.library.hold().await.expect("held");
    let mut ingest = peer.holder.library.ingest(&other, 5).await.expect("begun");
    ingest.write(Bytes::from("other")).await.expect("written");
    ingest.commit().await.expect("stored");
    assert!(peer.read(layer().as_str(), 0).await.is_ok());
    assert!(peer.read(other.as_str(), 0).await.is_err());
}

#[tokio::test]
async fn an_outage_starts_no_image_that_is_older_than_the_clusters() {
    let scene = Scene::new(&[], None).await;
    let (all, newest) = (Vec::new(), Digest::of(b"newer").to_string());
    let ahead = Arc::new(Peers { all, newest });
    assert!(scene.starts(PullPolicy::Always, None).await);
    scene.node.images.attach(Arc::<Peers>::downgrade(&ahead));
    scene.status.store(503, Ordering::Relaxed);
    let pulled = scene.node.ensure(IMAGE, PullPolicy::Always, None).await;
    let message = pulled.expect_err("its own is older").to_string();
    assert!(message.contains("starts no older one"), "{message}");
    assert!(
        scene.starts(PullPolicy::Never, None).await,
        "the image stays"
    );
}

#[tokio::test]
async fn an_open_manifest_does_not_make_protected_blobs_public() {
    let usual = registry(&sample_image());
    let (_mock, node) = served_by(move |request| {
        match request.path.contains("/blobs/") && request.header("authorization").is_empty() {
            true => Reply::status(401).header("www-authenticate", "Basic realm=\"test\""),
            false => usual(request),
        }
    })
    .await;
    let ann = config("ex.org", "ann");
    for login in [Some(ann.as_str()), None, Some(ann.as_str())] {
        let pulled = node.ensure(IMAGE, PullPolicy::Always, login).await;
        assert_eq!(pulled.is_ok(), login.is_some());
    }
    assert!(node.ensure(IMAGE, PullPolicy::Never, None).await.is_err());
    let shared = node.images.pulled().await.expect("listed");
    assert_eq!(shared[0].grants.len(), 1, "only Ann's");
}
