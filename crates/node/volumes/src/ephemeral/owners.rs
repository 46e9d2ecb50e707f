//! The owners of the files in a `secret` volume, for which Kubernetes has no field.

use crate::error::{Problem, disk};
use k8s_openapi::api::core::v1::Volume;
use pontoon_lifecycle::internal::{Facts, References};
use pontoon_types::internal::volume_annotations::{FILE_OWNERS, file_owners};
use pontoon_types::volume::annotation;
use std::io::ErrorKind;
use std::os::unix::fs::lchown;
use std::path::Path;

/// Changes the files below `root`, whose paths the payload has checked.
pub(super) fn apply(root: &Path, facts: &Facts<'_>, volume: &Volume) -> Result<(), Problem> {
    let text = annotation(&facts.pod.metadata, FILE_OWNERS);
    let (Some(text), Some(source)) = (text, &volume.secret) else {
        return Ok(());
    };
    let owners = file_owners(text).map_err(Problem::Words)?;
    let name = source.secret_name.as_deref().unwrap_or_default();
    let Some(data) = facts
        .references
        .secrets
        .get(name)
        .map(References::secret_data)
    else {
        return Ok(());
    };
    let items = source.items.iter().flatten();
    let mut files = Vec::from_iter(items.map(|it| (it.key.as_str(), it.path.as_str())));
    if files.is_empty() {
        files.extend(data.keys().map(|key| (*key, *key)));
    }
    for (key, path) in files.into_iter().filter(|it| data.contains_key(it.0)) {
        let own = owners.get(format!("{}/{key}", volume.name).as_str());
        let Some(&(user, group)) = own.or(owners.get(volume.name.as_str())) else {
            continue;
        };
        match lchown(root.join(path), Some(user), Some(group)) {
            // An agent without root lacks this user, and so do its containers. The file stays root's.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::PermissionDenied
                ) => {}
            changed => changed.map_err(disk(path))?,
        }
    }
    Ok(())
}
