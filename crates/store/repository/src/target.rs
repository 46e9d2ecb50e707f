//! The place for backups: a directory or a part of an S3 bucket, with many repositories in it.

mod compat;
mod directory;
mod layout;
mod probe;
mod retry;
mod s3;

pub use probe::{TargetWarning, locate, probe};
pub use retry::{Backoff, Outage, Patience};
pub use s3::AddressStyle;

use crate::limits::NAME_PARTS_COUNT;
use crate::{Error, FileKind, Store, StoreError};
use bytes::Bytes;
use directory::Directory;
use layout::Layout;
use retry::Retry;
use s3::S3;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Where repositories are. Its serialized form holds the credentials.
#[derive(Clone, Serialize, Deserialize)]
pub struct Target {
    location: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    s3: Option<S3Access>,
    #[serde(skip)]
    connected: Arc<OnceLock<Arc<dyn Objects>>>,
    #[serde(skip)]
    fence: Option<Fence>,
    #[serde(skip)]
    retry: Retry,
}

/// Fails unless the caller may still change the target. It may block. A patient target asks again
/// after [`StoreError::Unavailable`].
type Fence = Arc<dyn Fn() -> Result<(), StoreError> + Send + Sync>;

/// How an S3 server is reached. By default, no credentials are taken from the environment or from a
/// metadata service.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct S3Access {
    /// Such as `https://s3.eu-west-1.amazonaws.com`. Without it: that of AWS in `region`.
    pub endpoint: Option<String>,
    /// Without it: the region of a known provider's endpoint, or else `us-east-1`.
    pub region: Option<String>,
    /// The public part of the credentials.
    pub access_key_id: String,
    /// The secret part of the credentials.
    pub secret_access_key: String,
    /// For temporary credentials.
    pub session_token: Option<String>,
    /// Authorities that are trusted beside those of the machine.
    pub ca_pem: Option<String>,
    /// Without it: path style, unless `locate` finds that the server needs the other.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address_style: Option<AddressStyle>,
    /// Instead of keys: each process gets and renews credentials from its own environment.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub from_server_environment: bool,
}

/// Files by their path below a target. Paths have no empty, `.` or `..` parts.
trait Objects: Send + Sync {
    /// Everything in a directory, or nothing if it does not exist. The top is "".
    fn list(&self, directory: &str, depth: Depth) -> Result<Listing, StoreError>;
    fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError>;
    fn put(&self, path: &str, contents: Bytes) -> Result<(), StoreError>;
    /// As `put`, but it fails if the file exists, where the storage can check that.
    fn put_new(&self, path: &str, contents: Bytes) -> Result<(), StoreError>;
    fn delete(&self, path: &str) -> Result<(), StoreError>;
    /// Removes what is left of a directory whose files were deleted.
    fn tidy(&self, _directory: &str) {}
    /// What the settings and the answers so far have shown.
    fn warnings(&self) -> Vec<TargetWarning> {
        Vec::new()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Depth {
    Children,
    All,
}

/// Paths are relative to the directory that was listed.
#[derive(Debug, Default)]
struct Listing {
    files: Vec<(String, u64)>,
    /// Only with [`Depth::Children`].
    directories: Vec<String>,
}

impl Target {
    /// Takes an absolute path, or `s3://BUCKET[/PREFIX]` with its `access`. It reaches neither.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn parse(location: &str, access: S3Access) -> Result<Self, Error> {
        let (location, s3) = if let Some(place) = location.strip_prefix("s3://") {
            let place = place.trim_end_matches('/');
            let access = s3::checked(place, access).map_err(Error::Invalid)?;
            (format!("s3://{place}"), Some(access))
        } else if location.starts_with('/') && !location.contains('\0') {
            let path: std::path::PathBuf = Path::new(location).components().collect();
            (path.display().to_string(), None)
        } else {
            let text = "a target is the absolute path of a directory, or s3://BUCKET/PREFIX";
            return Err(Error::Invalid(text.to_owned()));
        };
        Ok(Self {
            location,
            s3,
            connected: Arc::default(),
            fence: None,
            retry: Retry::default(),
        })
    }

    /// Whether it is in S3.
    #[must_use]
    pub fn is_s3(&self) -> bool {
        self.s3.is_some()
    }

    /// The path, or `s3://BUCKET/PREFIX`.
    #[must_use]
    pub fn location(&self) -> String {
        self.location.clone()
    }

    /// What `restic --repo` takes for a repository.
    #[must_use]
    pub fn restic_location(&self, repository: &str) -> String {
        match (&self.s3, self.location.strip_prefix("s3://")) {
            (Some(access), Some(place)) => {
                format!("s3:{}/{place}/{repository}", s3::endpoint(access))
            }
            _ => format!("{}/{repository}", self.location),
        }
    }

    /// Makes a directory a target. Call it only when a person names the target: it creates the
    /// directory, and a marker without which every other call fails. So backups never fill the
    /// mount point of a share that is gone.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn prepare(&self) -> Result<(), StoreError> {
        match self.s3 {
            Some(_) => Ok(()),
            None => Directory::new(&self.location).prepare(),
        }
    }

    /// Writes, lists, reads and removes a small file. A bucket may forbid the removal.
    ///
    /// # Errors
    /// The text names what is wrong.
    pub fn probe(&self) -> Result<(), StoreError> {
        probe(self).map(drop)
    }

    /// The files of a repository such as `cluster` or `volumes/NAMESPACE/CLAIM`. It need not exist.
    ///
    /// # Errors
    /// The name or the credentials cannot be used.
    pub fn store(&self, repository: &str) -> Result<Arc<dyn Store>, StoreError> {
        if !is_path(repository) || repository.split('/').count() > NAME_PARTS_COUNT {
            let text = format!("{repository:?} is not the name of a repository");
            return Err(StoreError::Denied(text));
        }
        Ok(Arc::new(Layout {
            objects: self.objects()?,
            location: format!("{}/{repository}", self.location),
            repository: repository.to_owned(),
            fence: self.fence.clone(),
            retry: self.retry.clone(),
        }))
    }

    /// Removes a repository with all its backups. After a cut it can be repeated.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub fn remove_repository(&self, repository: &str) -> Result<(), StoreError> {
        use FileKind::{Config, Index, Key, Pack, Snapshot};
        self.remove_files(repository, &[Snapshot, Index, Pack, Config, Key])
    }

    fn remove_files(&self, repository: &str, kinds: &[FileKind]) -> Result<(), StoreError> {
        let store = self.store(repository)?;
        for &kind in kinds {
            for (name, _) in store.list(kind)? {
                store.remove(kind, &name)?;
            }
        }
        self.objects()?.tidy(repository);
        Ok(())
    }

    fn objects(&self) -> Result<Arc<dyn Objects>, StoreError> {
        if let Some(objects) = self.connected.get() {
            return Ok(Arc::clone(objects));
        }
        let objects: Arc<dyn Objects> = match (&self.s3, self.location.strip_prefix("s3://")) {
            (Some(access), Some(place)) => {
                Arc::new(S3::new(place, access).map_err(StoreError::Denied)?)
            }
            _ => Arc::new(Directory::new(&self.location)),
        };
        Ok(Arc::clone(self.connected.get_or_init(|| objects)))
    }
}

/// The same target, whose repositories ask `fence` before they write or remove each file.
pub fn fenced(target: &Target, fence: Fence) -> Target {
    let mut target = target.clone();
    target.fence = Some(fence);
    target
}

/// The same target, whose repositories wait while it fails.
#[must_use]
pub fn patient(target: &Target, patience: Patience) -> Target {
    let mut target = target.clone();
    target.retry.patience = Some(patience);
    target
}

/// The error for which a patient clone of this target waits. Empty if none waits.
#[must_use]
pub fn target_error(target: &Target) -> String {
    target.retry.outage.error()
}

/// Whether 0.2.0, which skips the settings that it does not know, would reach the target too.
#[must_use]
pub fn suits_older_servers(target: &Target) -> bool {
    (target.s3.as_ref()).is_none_or(|it| {
        !it.from_server_environment && it.address_style != Some(AddressStyle::Virtual)
    })
}

/// Removes all backups of a repository. Its key and `config` stay: that name alone would be used
/// again, so a delayed removal could hit the next repository.
///
/// # Errors
/// See [`StoreError`].
pub fn empty_repository(target: &Target, repository: &str) -> Result<(), StoreError> {
    use FileKind::{Index, Pack, Snapshot};
    target.remove_files(repository, &[Snapshot, Index, Pack])
}

/// Whether every part is a plain name.
fn is_path(path: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (path.split('/')).all(|part| !matches!(part, "" | "." | "..") && part.bytes().all(is_plain))
}

fn join(directory: &str, name: &str) -> String {
    match directory {
        "" => name.to_owned(),
        _ => format!("{directory}/{name}"),
    }
}

impl PartialEq for Target {
    fn eq(&self, other: &Self) -> bool {
        (&self.location, &self.s3) == (&other.location, &other.s3)
    }
}

impl Eq for Target {}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Target({})", self.location)
    }
}

impl fmt::Debug for S3Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Access")
            .field("region", &self.region)
            .finish_non_exhaustive()
    }
}
