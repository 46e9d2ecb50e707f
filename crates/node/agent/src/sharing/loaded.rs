//! Gets loaded images from other nodes: for a pod, for `image load`, and as the second copy. They
//! travel as the archives that backups use, so every runtime sends and receives them.

use super::retries::Retries;
use super::{Holder, Sharing, answer, locate_loaded, parts, server};
use crate::limits::{
    IMAGE_EXPORT_START, IMAGE_LAST_HOLDER_TIMEOUT, IMAGE_REPAIR_GRACE, IMAGE_REPAIR_PERIOD,
};
use futures::{StreamExt as _, TryStreamExt as _};
use pontoon_runtime::Runtime;
use pontoon_runtime::internal::sharing::{PEER_STALL, stalled, until_stalled};
use pontoon_runtime::internal::{ImageArchive, LoadedImage, LoadedImages, NameConflict};
use pontoon_runtime::progress::{self, Progress};
use pontoon_wire::internal::node::v1 as wire;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

impl Sharing {
    /// The digests under which other nodes can get the runtime's loaded images.
    pub(crate) async fn loaded(&self, runtime: &dyn Runtime) -> Vec<LoadedImage> {
        // A load can come before the first round of repairs.
        let is_active = self.is_active.load(Ordering::Relaxed)
            || (self.has_port && self.repairs(false).await.is_ok());
        match runtime.loaded_images() {
            Some(store) if is_active => store.loaded().await.unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// Pulls `NAME:TAG@DIGEST` from other nodes, and gives `NAME:TAG`. `None` unless the cluster has
    /// loaded exactly that.
    pub(crate) async fn pull_loaded(
        &self,
        runtime: &dyn Runtime,
        image: &str,
    ) -> Option<io::Result<String>> {
        let ((name, digest), store) = (image.split_once('@')?, runtime.loaded_images()?);
        let found = self
            .locate_loaded(name)
            .await
            .filter(|it| it.digest == digest)?;
        let own = store.loaded().await.unwrap_or_default();
        if own.iter().any(|it| it.name == name && it.digest == digest) {
            return Some(Ok(name.to_owned()));
        }
        let copied = self.copy(store, name, found, NameConflict::Replace).await;
        Some(copied.map(|()| name.to_owned()))
    }

    /// Tells whether the image has arrived.
    pub(super) async fn fetch(
        &self,
        into: &dyn LoadedImages,
        name: &str,
        found: wire::ImageLocation,
        conflict: NameConflict,
    ) -> bool {
        let changed = Vec::from_iter((conflict == NameConflict::Replace).then(|| name.to_owned()));
        let copied = self.copy(into, name, found, conflict).await;
        match &copied {
            Ok(()) => self.backups.report_change(changed).await,
            Err(error) => {
                tracing::warn!(%error, "a loaded image is missing");
                self.cluster
                    .reporter
                    .node_warning("ImageCopyFailed", error.to_string());
            }
        }
        copied.is_ok()
    }

    async fn repair(
        &self,
        into: &dyn LoadedImages,
        name: &str,
        conflict: NameConflict,
        retries: &mut Retries,
    ) {
        if let Some(found) = self.locate_loaded(name).await {
            let image = format!("{name}@{}", found.digest);
            retries
                .attempt(image, Box::pin(self.fetch(into, name, found, conflict)))
                .await;
        }
    }

    pub(super) async fn keep_repairing(self: Arc<Self>) {
        let (mut synced, runtime) = (self.cluster.synced.clone(), self.host.default_runtime());
        let mut alone_since: Option<Instant> = None;
        let mut retries = Retries::default();
        while synced.wait_for(|it| *it).await.is_ok() {
            let is_overdue = alone_since.is_some_and(|it| it.elapsed() >= IMAGE_REPAIR_GRACE);
            if let Ok(repairs) = self.repairs(is_overdue).await {
                self.is_active.store(true, Ordering::Relaxed);
                alone_since =
                    (repairs.has_only_copy).then(|| alone_since.unwrap_or_else(Instant::now));
                for old in repairs.outdated {
                    Box::pin(self.replace(old, &mut retries)).await;
                }
                for name in repairs.fetch {
                    if let Some(store) = runtime.loaded_images()
                        && !store.has(&name).await.unwrap_or(true)
                    {
                        self.repair(store, &name, NameConflict::Keep, &mut retries)
                            .await;
                    }
                }
            }
            sleep(IMAGE_REPAIR_PERIOD).await;
        }
    }

    async fn replace(&self, old: wire::ImageTicket, retries: &mut Retries) {
        let old = LoadedImage {
            name: old.name,
            digest: old.digest,
        };
        for store in self.stores() {
            if store.loaded().await.unwrap_or_default().contains(&old) {
                self.repair(store, &old.name, NameConflict::Replace, retries)
                    .await;
            }
        }
    }

    async fn repairs(&self, is_overdue: bool) -> Result<wire::ImageRepairs, Status> {
        let request = wire::ImageRepairsRequest { is_overdue };
        answer(Box::pin(server(&self.cluster)?.get_repairs(request))).await
    }

    pub(super) async fn locate_loaded(&self, name: &str) -> Option<wire::ImageLocation> {
        locate_loaded(&self.cluster, name).await.ok()?
    }

    async fn copy(
        &self,
        into: &dyn LoadedImages,
        name: &str,
        found: wire::ImageLocation,
        conflict: NameConflict,
    ) -> io::Result<()> {
        let image = LoadedImage {
            name: name.to_owned(),
            digest: found.digest,
        };
        let mut failure = format!("no ready node sends the loaded image {name}");
        let mut holders = found.holders.into_iter().peekable();
        while let Some(holder) = holders.next() {
            let patience = holders
                .peek()
                .map_or(IMAGE_LAST_HOLDER_TIMEOUT, |_| PEER_STALL);
            let Some(holder) = self.holder(holder) else {
                continue;
            };
            let copied = match Box::pin(holder.export(patience)).await {
                Ok(archive) => into
                    .receive(&image, archive, conflict)
                    .await
                    .map_err(io::Error::other),
                Err(error) => Err(error),
            };
            let Err(error) = copied else {
                tracing::info!(image = name, node = holder.node, "copied a loaded image");
                return Ok(());
            };
            failure += &format!("; node {}: {error}", holder.node);
        }
        Err(io::Error::other(failure))
    }
}

impl Holder {
    async fn export(&self, patience: Duration) -> io::Result<ImageArchive> {
        let answer = timeout(patience, self.client().export(self.ticket.clone())).await;
        let archive = until_stalled(parts(answer.map_err(|_| stalled())?)?, IMAGE_EXPORT_START);
        let mut done_bytes = 0;
        let archive = archive.map_ok(move |part| {
            done_bytes += part.len() as u64;
            progress::report(Progress::Downloading {
                done_bytes,
                total_bytes: None,
            });
            part
        });
        Ok(archive.boxed())
    }
}
