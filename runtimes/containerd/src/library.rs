//! containerd as a place where images are kept: [`Library`] over its content store, its names and
//! its snapshots.
//!
//! containerd removes what nothing refers to. So blobs say by labels what they need, and what is on
//! its way belongs to a lease until a name leads to it (containerd's `docs/garbage-collection.md`).

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use pontoon_images::{Digest, Image, Ingest, Library, LibraryError};
use prost_types::FieldMask;
use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

mod ingest;
mod layers;
mod lease;

pub(crate) use layers::chain_id;
use lease::Lease;

use crate::daemon::{CallError, Daemon};
use crate::limits::{MANIFEST_BYTES, STEP_WAIT};
use crate::proto::services::content::v1 as content;
use crate::proto::services::images::v1 as images;
use crate::proto::types;

/// The images of one namespace of containerd.
#[derive(Debug)]
pub struct ContainerdLibrary {
    daemon: Daemon,
    snapshotter: String,
    lease: Mutex<Weak<Lease>>,
}

fn node(what: impl std::fmt::Display, error: CallError) -> LibraryError {
    match error {
        CallError::Absent => LibraryError::Absent(what.to_string()),
        error => LibraryError::Node {
            what: what.to_string(),
            message: error.to_string(),
        },
    }
}

impl ContainerdLibrary {
    pub(crate) fn new(daemon: Daemon, snapshotter: String) -> Self {
        Self {
            daemon,
            snapshotter,
            lease: Mutex::default(),
        }
    }

    /// The daemon, so that what is made belongs to the lease that is held.
    fn leased(&self) -> Daemon {
        match self.lease.lock().upgrade() {
            Some(lease) => self.daemon.with_lease(lease.stamp()),
            None => self.daemon.clone(),
        }
    }

    async fn info(&self, blob: &Digest) -> Result<content::Info, CallError> {
        let request = content::InfoRequest {
            digest: blob.to_string(),
        };
        let mut client = self.daemon.content_client();
        let answer = self.daemon.call(STEP_WAIT, client.info(request)).await?;
        answer.info.ok_or(CallError::Absent)
    }

    async fn label(
        &self,
        blob: &Digest,
        labels: HashMap<String, String>,
    ) -> Result<(), LibraryError> {
        let paths = labels
            .keys()
            .map(|label| format!("labels.{label}"))
            .collect();
        let request = content::UpdateRequest {
            info: Some(content::Info {
                digest: blob.to_string(),
                labels,
                ..content::Info::default()
            }),
            update_mask: Some(FieldMask { paths }),
        };
        let mut client = self.daemon.content_client();
        let updated = self.daemon.call(STEP_WAIT, client.update(request)).await;
        updated.map(drop).map_err(|error| node(blob, error))
    }
}

#[async_trait]
impl Library for ContainerdLibrary {
    async fn hold(&self) -> Result<Box<dyn Any + Send + Sync>, LibraryError> {
        if let Some(lease) = self.lease.lock().upgrade() {
            return Ok(Box::new(lease));
        }
        let lease = Lease::take(&self.daemon)
            .await
            .map_err(|error| node("a lease", error))?;
        let mut current = self.lease.lock();
        // Somebody else may have taken one meanwhile. Ours then goes unused.
        let lease = current.upgrade().unwrap_or_else(|| Arc::new(lease));
        *current = Arc::downgrade(&lease);
        Ok(Box::new(lease))
    }

    async fn size(&self, blob: &Digest) -> Result<Option<u64>, LibraryError> {
        let info = match self.info(blob).await {
            Err(CallError::Absent) => return Ok(None),
            info => info.map_err(|error| node(blob, error))?,
        };
        let lease = self.lease.lock().upgrade();
        if let Some(lease) = lease {
            let added = lease.add(&self.daemon, blob.as_str()).await;
            added.map_err(|error| node(blob, error))?;
        }
        Ok(Some(u64::try_from(info.size).unwrap_or(0)))
    }

    async fn read(&self, blob: &Digest) -> Result<Bytes, LibraryError> {
        // To containerd, a size of zero means the whole blob.
        self.read_at(blob, 0, 0).await
    }

    async fn read_at(
        &self,
        blob: &Digest,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, LibraryError> {
        let request = content::ReadContentRequest {
            digest: blob.to_string(),
            offset: offset.cast_signed(),
            size: length.cast_signed(),
        };
        let failed = |error: CallError| node(blob, error);
        let mut client = self.daemon.content_client();
        let answer = self.daemon.call(STEP_WAIT, client.read(request)).await;
        let mut stream = answer.map_err(failed)?;
        let mut bytes = BytesMut::new();
        while let Some(piece) = stream
            .message()
            .await
            .map_err(|error| failed(error.into()))?
        {
            bytes.extend_from_slice(&piece.data);
            if bytes.len() > MANIFEST_BYTES {
                return Err(LibraryError::Damaged {
                    what: blob.to_string(),
                    message: format!("it is larger than {MANIFEST_BYTES} bytes"),
                });
            }
        }
        Ok(bytes.freeze())
    }

    async fn ingest(&self, blob: &Digest, size: u64) -> Result<Box<dyn Ingest>, LibraryError> {
        ingest::begin(self.leased(), blob, size).await
    }

    async fn link(&self, parent: &Digest, children: &[Digest]) -> Result<(), LibraryError> {
        let label = |(index, child): (usize, &Digest)| {
            let name = format!("containerd.io/gc.ref.content.{index}");
            (name, child.to_string())
        };
        let labels = children.iter().enumerate().map(label).collect();
        self.label(parent, labels).await
    }

    async fn unpack(&self, image: &Image) -> Result<(), LibraryError> {
        let daemon = self.leased();
        layers::unpack(&daemon, &self.snapshotter, image).await?;
        if let Some(top) = chain_id(&image.layers) {
            let name = format!("containerd.io/gc.ref.snapshot.{}", self.snapshotter);
            let labels = HashMap::from([(name, top)]);
            self.label(&image.config_digest, labels).await?;
        }
        Ok(())
    }

    async fn name(
        &self,
        name: &str,
        target: &Digest,
        media_type: &str,
    ) -> Result<(), LibraryError> {
        let failed = |error: CallError| node(name, error);
        let size = self
            .info(target)
            .await
            .map_err(|error| node(target, error))?
            .size;
        let image = images::Image {
            name: name.to_owned(),
            labels: HashMap::new(),
            target: Some(types::Descriptor {
                media_type: media_type.to_owned(),
                digest: target.to_string(),
                size,
            }),
        };
        let mut client = self.daemon.images_client();
        let request = images::CreateImageRequest {
            image: Some(image.clone()),
        };
        match self.daemon.call(STEP_WAIT, client.create(request)).await {
            Err(CallError::Exists) => {}
            created => return created.map(drop).map_err(failed),
        }
        let paths = vec!["target".to_owned()];
        let request = images::UpdateImageRequest {
            image: Some(image),
            update_mask: Some(FieldMask { paths }),
        };
        let updated = self.daemon.call(STEP_WAIT, client.update(request)).await;
        updated.map(drop).map_err(failed)
    }

    async fn names(&self) -> Result<Vec<(String, Digest)>, LibraryError> {
        let mut client = self.daemon.images_client();
        let request = images::ListImagesRequest::default();
        let answer = self.daemon.call(STEP_WAIT, client.list(request)).await;
        let found = answer.map_err(|error| node("the images", error))?.images;
        let mut names: Vec<(String, Digest)> = found
            .into_iter()
            // Digests of another kind than SHA-256 are of no use to the callers.
            .filter_map(|image| Some((image.name, image.target?.digest.parse().ok()?)))
            .collect();
        names.sort();
        Ok(names)
    }

    async fn forget(&self, name: &str) -> Result<(), LibraryError> {
        let mut client = self.daemon.images_client();
        let request = images::DeleteImageRequest {
            name: name.to_owned(),
            // The caller may look at once how much room this has made.
            sync: true,
        };
        let deleted = self.daemon.call(STEP_WAIT, client.delete(request)).await;
        deleted.map_err(|error| node(name, error))
    }
}
