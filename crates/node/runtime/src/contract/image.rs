//! Images: what a runtime is asked for, and what it answers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;

use super::spec::PullPolicy;
use crate::error::RuntimeError;

/// An image that a container of a pod needs.
#[derive(Clone, PartialEq, Eq)]
pub struct ImageRequest {
    /// The image as the pod names it.
    pub image: String,
    /// When to fetch it.
    pub policy: PullPolicy,
    /// Files with logins for registries, as Docker writes them (`config.json` or the older
    /// `.dockercfg`). The first that has a login for the registry comes first: the pod's pull
    /// secrets, then those of its service account.
    pub logins: Vec<Bytes>,
}

impl ImageRequest {
    /// For runtimes that cannot run programs of the node: no registry is asked for `image: host`.
    ///
    /// # Errors
    /// [`RuntimeError::InvalidImageName`] for that image.
    pub fn refuse_host(&self, handler: &str) -> Result<(), RuntimeError> {
        if self.image != "host" {
            return Ok(());
        }
        Err(RuntimeError::InvalidImageName {
            image: self.image.clone(),
            message: format!(
                "the runtime {handler} cannot run programs of the node; set runtimeClassName: process"
            ),
        })
    }
}

impl fmt::Debug for ImageRequest {
    /// Logins are secrets, so only their number is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ImageRequest")
            .field("image", &self.image)
            .field("policy", &self.policy)
            .field("logins", &self.logins.len())
            .finish()
    }
}

/// The user that an image names for its programs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageUser {
    /// The runtime does not know.
    Unknown,
    /// A number. Images that name no user have 0.
    Id(u32),
    /// A name, which only the image's /etc/passwd explains.
    Name(String),
}

/// An image that is on the node and can be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageStatus {
    /// The reference by which the image is known exactly: the pod status' `imageID`.
    pub id: String,
    /// Who its programs run as when the pod names nobody.
    pub user: ImageUser,
}

/// An image that a runtime keeps on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredImage {
    /// The names by which pods find it: `docker.io/library/redis:7`. It may have none.
    pub names: Vec<String>,
    /// The digest of its manifest: `sha256:...`.
    pub digest: String,
    /// Its size in the store, in bytes.
    pub size_bytes: u64,
}
