//! The format of backups. An archive is one stream, which is written and read in bounded memory.
//!
//! An archive begins with a line that names the format. Frames follow:
//!
//! | frame | content |
//! |---|---|
//! | [`Header`] | the cluster, the revision, and the settings that all servers share; JSON |
//! | [`Authorities`] | the certificate authorities with their keys; JSON |
//! | objects, any number | the key, the revision and the JSON of each object, in the order of keys; protobuf |
//! | end | the number of objects; JSON |
//!
//! Each frame ends with the SHA-256 of the previous frame's sum and of the frame itself. So the
//! last sum covers the whole archive. A frame that was changed, lost or moved does not match, and
//! an archive without its end is refused. This finds damage. It does not prove who wrote the
//! archive. An archive that is [encrypted with a passphrase](seal) also proves this.
//!
//! This crate does not open files or connections, and does not interpret objects. The format number
//! is raised when older programs can no longer read what is written. Every program reads all
//! earlier formats.

mod frame;
pub mod limits;
mod reader;
pub mod seal;
mod writer;

pub use reader::{ReadError, Reader, Summary};
pub use writer::Writer;

use serde::{Deserialize, Serialize};

/// The format that this program writes. It reads this one and all earlier ones.
pub const FORMAT: u32 = 1;

/// Describes the backup. Nothing in it is secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    /// The cluster's id.
    pub cluster: String,
    /// The version of Pontoon that made it.
    pub version: String,
    /// When it was made, RFC 3339.
    pub time: String,
    /// The revision of the view in it.
    pub revision: u64,
    /// The digest of its objects, in hexadecimal.
    pub digest: String,
    /// The highest id that any member of the cluster had.
    pub last_member: u64,
    /// The settings that all servers share.
    pub settings: Settings,
}

/// The settings that all servers share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// The addresses of services.
    pub service_cidr: String,
    /// The range from which nodes get their pod ranges.
    pub pod_cidr: String,
    /// Such as `cluster.local`.
    pub cluster_domain: String,
}

/// Both certificate authorities of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorities {
    /// Signs the certificates that clients and API servers show each other.
    pub cluster: Authority,
    /// Signs the certificates that servers show each other.
    pub peers: Authority,
}

/// A certificate authority as PEM. Whoever has it can make any certificate.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// The certificate to trust.
    pub certificate: String,
    /// The key that signs.
    pub key: String,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

/// A stored object.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Object {
    /// Plural and group: `configmaps`, `deployments.apps`.
    #[prost(string, tag = "1")]
    pub resource: String,
    /// Empty for objects without a namespace.
    #[prost(string, tag = "2")]
    pub namespace: String,
    /// Its name.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The revision that wrote it.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
    /// The object as clients see it.
    #[prost(bytes = "bytes", tag = "5")]
    pub json: bytes::Bytes,
}
