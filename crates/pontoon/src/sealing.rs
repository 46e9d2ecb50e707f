//! The keyring that what this server stores is sealed with: made with its cluster, or given by it.

use crate::server_record::ServerRecord;
use anyhow::Context as _;
use pontoon_identity::{Keyring, Vault, Wrapping};
use pontoon_storage::DataDir;
use std::path::Path;
use std::sync::Arc;

const FILE: &str = "keyring";

/// Opens the keyring of a member, or makes that of a cluster which is being founded.
pub(crate) fn open(
    directory: &Path,
    place: &ServerRecord,
    wrapping: &Wrapping,
) -> anyhow::Result<Arc<Vault>> {
    // Whether this program can read the directory at all is the better thing to say of one from
    // before there were keyrings.
    DataDir::identity(directory).context("the store cannot be opened")?;
    let (path, cluster) = (directory.join(FILE), place.cluster.as_str());
    // It is made before anything is sealed: one that is there was made by a start that went no
    // further.
    let vault = if place.founding && !path.exists() {
        Vault::create(&path, cluster, wrapping, Keyring::generate()?)
    } else {
        Vault::open(&path, cluster, wrapping)
    };
    Ok(Arc::new(vault.context("the keyring cannot be opened")?))
}

/// Keeps a copy of the keyring in `aside`, with the damaged files that were sealed with it. The
/// cluster's keyring, which takes its place, may have forgotten their keys.
pub(crate) fn keep_with(directory: &Path, aside: &Path) -> anyhow::Result<()> {
    Vault::copy(&directory.join(FILE), &aside.join(FILE))
        .context("the keyring cannot be saved beside the damaged data")
}

/// Keeps the keyring that the cluster gave.
pub(crate) fn take(
    directory: &Path,
    cluster: &str,
    wrapping: &Wrapping,
    given: &[u8],
) -> anyhow::Result<()> {
    let keyring =
        Keyring::decode(given).context("the cluster's answer has no keyring that can be used")?;
    Vault::create(&directory.join(FILE), cluster, wrapping, keyring)
        .context("the keyring cannot be kept")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::server_record;
    use pontoon_world::World;

    #[test]
    fn a_founder_makes_its_keyring_once_and_a_member_without_it_does_not_start() {
        let root = tempfile::tempdir().unwrap();
        let place = server_record::found(root.path(), &World::real()).unwrap();
        let open = |place: &ServerRecord| open(root.path(), place, &Wrapping::default());
        let made = open(&place).unwrap().keyring();
        assert_eq!(open(&place).unwrap().keyring(), made);
        std::fs::remove_file(root.path().join(FILE)).unwrap();
        let mut member = place;
        member.founding = false;
        let error = format!("{:#}", open(&member).unwrap_err());
        assert!(error.contains("restore it from a backup"), "{error}");
        assert!(!root.path().join(FILE).exists());
    }

    #[test]
    fn a_directory_from_before_there_were_keyrings_is_told_as_such() {
        let root = tempfile::tempdir().unwrap();
        let place = server_record::found(root.path(), &World::real()).unwrap();
        let older = format!(r#"{{"format":2,"cluster":"{}","node":1}}"#, place.cluster);
        std::fs::write(root.path().join("format"), older).unwrap();
        let error = open(root.path(), &place, &Wrapping::default()).unwrap_err();
        let error = format!("{error:#}");
        assert!(error.contains("format 2"), "{error}");
        assert!(!root.path().join(FILE).exists());
    }
}
