//! Images from and for other nodes (ADR 50). The runtimes call this from inside their pulls.

mod loaded;
mod migration;
mod offers;
pub(crate) mod pins;
pub(crate) mod pulls;
mod retries;
mod serving;
mod unused;

use crate::cluster::{Cluster, dial::Connection};
use crate::host::Host;
use crate::ledger::Ledger;
use crate::limits::{
    IMAGE_CALL_TIMEOUT, IMAGE_CLAIM_RENEWAL, IMAGE_DOWNLOADERS_COUNT, IMAGE_POLL_FIRST,
    IMAGE_POLL_MAX, IMAGE_UPLOADS_COUNT, IMAGE_WAIT_MAX,
};
use crate::peers::{Dialer, is_reachable};
use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use pontoon_runtime::internal::sharing::{BlobSource, ImagePeers, Location, PulledImage};
use pontoon_runtime::internal::{ImageArchive, LoadedImages, NameConflict};
use pontoon_volumes::internal::ImageBackups;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};
use wire::image_sharing_client::ImageSharingClient;
use wire::peer_images_client::PeerImagesClient;

/// Stands for a tag's digest while the server gives no answer. No image of the node matches it.
const UNKNOWN_DIGEST: &str = "no server tells its digest";

pub(crate) struct Sharing {
    host: Arc<Host>,
    cluster: Arc<Cluster>,
    /// Its reports tell servers who has a loaded image.
    pub(crate) backups: Arc<ImageBackups>,
    dialer: Dialer,
    /// Without its port, the node only receives.
    has_port: bool,
    /// Whether the node has its port, and its servers are known to share images.
    is_active: AtomicBool,
    /// By name, so there is at most one for each image of the node.
    offers: Mutex<BTreeMap<String, PulledImage>>,
    has_offers: Notify,
    uploads: Arc<Semaphore>,
    unused: Mutex<unused::UnusedNames>,
}

/// One image on another node.
struct Holder {
    node: String,
    channel: Arc<Channel>,
    ticket: wire::ImageTicket,
}

impl Sharing {
    pub(crate) fn start(
        host: &Arc<Host>,
        cluster: &Arc<Cluster>,
        backups: &Arc<ImageBackups>,
        ledger: &Arc<Ledger>,
        has_port: bool,
        tasks: &mut JoinSet<()>,
    ) -> Arc<Self> {
        let sharing = Arc::new(Self {
            host: host.clone(),
            cluster: cluster.clone(),
            backups: backups.clone(),
            dialer: Dialer::new(cluster.dial.clone()),
            has_port,
            is_active: AtomicBool::new(false),
            offers: Mutex::default(),
            has_offers: Notify::new(),
            unused: Mutex::default(),
            uploads: Arc::new(Semaphore::new(IMAGE_UPLOADS_COUNT)),
        });
        for store in sharing.stores() {
            store.attach(Arc::<Self>::downgrade(&sharing));
        }
        if !sharing.stores().is_empty() {
            tasks.spawn(sharing.clone().migrate());
            tasks.spawn(sharing.clone().keep_offering());
            tasks.spawn(sharing.clone().keep_dropping_pins(ledger.clone()));
            if has_port {
                tasks.spawn(sharing.clone().keep_repairing());
            }
        }
        sharing
    }

    fn stores(&self) -> Vec<&dyn LoadedImages> {
        self.host
            .runtimes
            .values()
            .filter_map(|it| it.loaded_images())
            .collect()
    }

    fn holder(&self, holder: wire::ImageHolder) -> Option<Holder> {
        Some(Holder {
            channel: self
                .dialer
                .channel(&holder.node, holder.address.parse().ok()?),
            node: holder.node,
            ticket: holder.ticket?,
        })
    }

    /// The server first learns of the node's own image, which may be newer than all that it knows.
    async fn locate_in_outage(&self, query: wire::PulledImageQuery) -> Location {
        let is_tag = !query.name.contains('@');
        let found = match self.offer_now(&query.name).await {
            Ok(()) => locate_pulled(&self.cluster, query).await,
            Err(error) => Err(error),
        };
        match found {
            Ok(found) => self.location(found),
            Err(error) if is_tag && !is_alone(&self.cluster, &error) => Location {
                digest: UNKNOWN_DIGEST.to_owned(),
                ..Location::default()
            },
            Err(_) => Location::default(),
        }
    }

    fn location(&self, found: wire::ImageLocation) -> Location {
        let holders = found.holders.into_iter().filter_map(|it| self.holder(it));
        Location {
            digest: found.digest,
            grant: found.grant,
            witnesses: found.witnesses,
            holders: holders
                .map(|it| Arc::new(it) as Arc<dyn BlobSource>)
                .collect(),
            claim: None,
        }
    }
}

#[tonic::async_trait]
impl ImagePeers for Sharing {
    async fn locate(&self, name: &str, digest: Option<&str>, grants: Vec<String>) -> Location {
        let query = wire::PulledImageQuery {
            name: name.to_owned(),
            digest: digest.map(str::to_owned),
            grants,
            claims: self.has_port,
        };
        if digest.is_none() {
            return self.locate_in_outage(query).await;
        }
        let (began, mut awaited) = (Instant::now(), BTreeSet::new());
        while let Ok(found) = locate_pulled(&self.cluster, query.clone()).await {
            if found.downloader.is_empty() {
                if !reaches_any(&found.holders).await {
                    break;
                }
                return self.location(found);
            }
            if found.downloader == self.cluster.node.as_str() {
                let renewal = tokio::spawn(keep_claim(self.cluster.clone(), query));
                return Location {
                    claim: Some(Box::new(AbortOnDropHandle::new(renewal))),
                    ..Location::default()
                };
            }
            if awaited.insert(found.downloader.clone()) {
                if !is_reachable(&found.downloader_address).await {
                    break;
                }
                tracing::info!(
                    image = name,
                    node = found.downloader,
                    "waiting for another node to download an image"
                );
            }
            if awaited.len() > IMAGE_DOWNLOADERS_COUNT || began.elapsed() > IMAGE_WAIT_MAX {
                break;
            }
            sleep((began.elapsed() / 4).clamp(IMAGE_POLL_FIRST, IMAGE_POLL_MAX)).await;
        }
        Location::default()
    }

    fn offer(&self, image: PulledImage) {
        self.offers.lock().insert(image.name.clone(), image);
        self.has_offers.notify_one();
    }

    fn report_fallback(&self, name: &str, digest: &str, witnesses: &[String]) {
        let source = match witnesses {
            [] => "this node".to_owned(),
            nodes => format!("node {}", nodes.join(", ")),
        };
        let message = format!(
            "the registry of {name} does not answer, so the node uses {digest}, as pulled earlier by {source}"
        );
        tracing::warn!(message);
        self.cluster
            .reporter
            .node_warning("RegistryUnavailable", message);
    }

    async fn fetch_loaded(&self, into: &dyn LoadedImages, name: &str) {
        // Pods have their own back-off.
        if let Some(found) = self.locate_loaded(name).await {
            self.fetch(into, name, found, NameConflict::Keep).await;
        }
    }
}

impl Holder {
    fn client(&self) -> PeerImagesClient<Channel> {
        PeerImagesClient::new(Channel::clone(&self.channel))
    }
}

#[tonic::async_trait]
impl BlobSource for Holder {
    fn node(&self) -> &str {
        &self.node
    }

    async fn read(&self, blob: &str, offset: u64) -> io::Result<ImageArchive> {
        let request = wire::PeerBlobRequest {
            ticket: Some(self.ticket.clone()),
            blob: blob.to_owned(),
            offset,
        };
        parts(self.client().read_blob(request).await)
    }
}

/// Tries all at once, so that a firewall costs one timeout.
async fn reaches_any(holders: &[wire::ImageHolder]) -> bool {
    let mut probes = futures::stream::FuturesUnordered::new();
    for holder in holders {
        probes.push(is_reachable(&holder.address));
    }
    while let Some(is_open) = probes.next().await {
        if is_open {
            return true;
        }
    }
    false
}

fn parts(
    answer: Result<Response<Streaming<wire::PeerImagePart>>, Status>,
) -> io::Result<ImageArchive> {
    let failed = |status: Status| io::Error::other(status.message().to_owned());
    let parts = answer.map_err(failed)?.into_inner();
    Ok(parts.map_ok(|it| it.data).map_err(failed).boxed())
}

/// Fails at once without a session.
fn server(cluster: &Cluster) -> Result<ImageSharingClient<Connection>, Status> {
    let client = cluster.line.borrow().clone().map(ImageSharingClient::new);
    client.ok_or_else(|| Status::unavailable("no server is connected"))
}

/// Whether a call has failed because the node has no server that shares images.
fn is_alone(cluster: &Cluster, error: &Status) -> bool {
    error.code() == Code::Unimplemented || cluster.line.borrow().is_none()
}

/// The call is boxed, because long-lived tasks hold this future.
async fn answer<T>(
    call: futures::future::BoxFuture<'_, Result<Response<T>, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::unavailable("the server does not answer in time");
    Ok(timeout(IMAGE_CALL_TIMEOUT, call)
        .await
        .map_err(late)??
        .into_inner())
}

async fn locate_pulled(
    cluster: &Cluster,
    query: wire::PulledImageQuery,
) -> Result<wire::ImageLocation, Status> {
    answer(Box::pin(server(cluster)?.locate_pulled(query))).await
}

/// `None` if the cluster has no loaded image of the name.
async fn locate_loaded(
    cluster: &Cluster,
    name: &str,
) -> Result<Option<wire::ImageLocation>, Status> {
    let query = wire::LoadedImageQuery {
        name: name.to_owned(),
    };
    let found = answer(Box::pin(server(cluster)?.locate_loaded(query))).await?;
    Ok((!found.digest.is_empty()).then_some(found))
}

async fn keep_claim(cluster: Arc<Cluster>, query: wire::PulledImageQuery) {
    loop {
        sleep(IMAGE_CLAIM_RENEWAL).await;
        // A lost claim costs only a second download.
        let _ = locate_pulled(&cluster, query.clone()).await;
    }
}
