//! Annotations that make volumes behave as Docker's do.

use crate::quantity::Quantity;
use crate::validation::format::dns_subdomain;
use std::collections::BTreeMap;

/// On a pod: the owners of the files of `secret` volumes. See [`file_owners`].
pub const FILE_OWNERS: &str = "pontoon/file-owners";
/// On the template of a ReplicaSet: its pods get [`REPLICA`], and a PVC each for the listed volumes.
pub const REPLICA_VOLUMES: &str = "pontoon/replica-volumes";
/// The label with a pod's number among its replicas, from 1.
pub const REPLICA: &str = "pontoon/replica";
/// On the PVC of a plain directory: the size that its node gives it, at most the PVC's request.
pub const ENFORCED_SIZE: &str = "pontoon/enforced-size";
/// A label of PVCs. A new local volume goes to a node that has one with the same value.
pub const VOLUME_GROUP: &str = "pontoon/volume-group";
/// On a PVC with [`VOLUME_GROUP`]: the host name of the node for the group's first volume.
pub const FIRST_NODE: &str = "pontoon/first-node";

/// The items of a list with commas.
pub fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|it| !it.is_empty())
}

/// Reads `VOLUME[/KEY]=UID:GID,...`.
///
/// # Errors
/// What is wrong, for the author.
pub fn file_owners(text: &str) -> Result<BTreeMap<&str, (u32, u32)>, String> {
    items(text)
        .map(|it| file_owner(it).ok_or_else(|| format!("{it:?} is not VOLUME[/KEY]=UID:GID")))
        .collect()
}

fn file_owner(item: &str) -> Option<(&str, (u32, u32))> {
    // chown takes the highest number for "no change".
    let id = |text: &str| text.parse::<u32>().ok().filter(|it| *it != u32::MAX);
    let (name, owner) = item.split_once('=')?;
    let (user, group) = owner.split_once(':')?;
    Some((name, (id(user)?, id(group)?)))
}

/// The bytes of a positive quantity.
#[must_use]
pub fn bytes(text: &str) -> Option<u64> {
    let units = text.parse::<Quantity>().ok()?.units();
    u64::try_from(units).ok().filter(|it| *it > 0)
}

/// Checks the value of an annotation, if it is one of these.
///
/// # Errors
/// What is wrong, for the author.
pub fn validate(name: &str, text: &str) -> Result<(), String> {
    match name {
        FILE_OWNERS => file_owners(text).map(drop),
        REPLICA_VOLUMES if items(text).any(|it| !dns_subdomain(it).is_empty()) => {
            Err("must be names of volumes, with commas".to_owned())
        }
        ENFORCED_SIZE if bytes(text).is_none() => Err("must be a size such as 10Gi".to_owned()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_values_are_refused() {
        for (name, good, bad) in [
            (FILE_OWNERS, "a=1:2, b/key=0:3", "a=postgres"),
            (FILE_OWNERS, "", "a=4294967295:0"),
            (REPLICA_VOLUMES, "", "a b"),
            (ENFORCED_SIZE, "1Gi", "-1Gi"),
        ] {
            assert_eq!(validate(name, good), Ok(()));
            assert!(validate(name, bad).is_err(), "{bad}");
        }
    }
}
