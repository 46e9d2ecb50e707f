//! Tries a target that a person has named.

use super::{Depth, Target, s3};
use crate::StoreError;
use crate::backend::{hash, hex};
use bytes::Bytes;
use std::sync::Arc;

/// What a person should know of a target that works.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetWarning {
    /// It has refused to delete a new file, with this error.
    #[error(
        "the target is locked. Backups and restores work, but old backups use space until it allows their deletion: {0}"
    )]
    Locked(String),
    /// A deletion only hides a file.
    #[error(
        "the bucket keeps deleted files as hidden versions. A prune frees no space unless a lifecycle rule expires noncurrent versions"
    )]
    KeepsVersions,
    /// Nothing renews the credentials.
    #[error(
        "the session token expires, and backups then fail. Give permanent keys, or let the servers renew theirs with --from-server-environment"
    )]
    SessionToken,
}

/// The target with the endpoint, region and address style that its server accepts. It only reads.
/// What is stored is the result, so no later request guesses.
///
/// # Errors
/// A patient target waits only for a server that fails. One that refuses the connection or the
/// credentials is more likely a mistake.
pub fn locate(target: &Target) -> Result<Target, StoreError> {
    let mut located = target.clone();
    if let (Some(access), Some(place)) = (&target.s3, target.location.strip_prefix("s3://")) {
        located.s3 = Some(target.retry.run(|| s3::locate(place, access))?);
        located.connected = Arc::default();
    }
    Ok(located)
}

/// Writes, lists, reads and removes a small file. It stays in a locked bucket.
///
/// # Errors
/// The text names what is wrong.
pub fn probe(target: &Target) -> Result<Vec<TargetWarning>, StoreError> {
    let objects = target.objects()?;
    let name = hex(&hash(format!("{:?}", rustic_core::Id::random()).as_bytes()));
    let (path, contents) = (format!("probe-{}", &name[..16]), Bytes::from(name));
    let wrong = |what: &str| StoreError::Unavailable(format!("{} {what}", target.location));
    let is_listed = || {
        let files = objects.list("", Depth::Children)?.files;
        Ok::<_, StoreError>(files.contains(&(path.clone(), contents.len() as u64)))
    };
    objects.put(&path, contents.clone())?;
    let tried = (|| {
        if !is_listed()? {
            return Err(wrong("does not list a file that it has accepted"));
        }
        if objects.get(&path, None)? != contents
            || objects.get(&path, Some(3..9))? != contents.slice(3..9)
        {
            return Err(wrong("gives other bytes than it was given"));
        }
        Ok(())
    })();
    let lock = match tried.and(objects.delete(&path)) {
        Err(StoreError::Locked(why)) => Some(TargetWarning::Locked(why)),
        Err(error) => return Err(error),
        Ok(()) if is_listed()? => return Err(wrong("keeps a file that it was told to remove")),
        Ok(()) => None,
    };
    Ok(lock.into_iter().chain(objects.warnings()).collect())
}
