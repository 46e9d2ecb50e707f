//! Projected volumes: files from several sources in one directory.

use super::volumes::{downward_file, file_path, items, mode};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{PodSpec, ProjectedVolumeSource, VolumeProjection};
use std::collections::BTreeSet;

pub(super) fn validate(source: &ProjectedVolumeSource, path: &Path<'_>, errors: &mut Errors) {
    mode(source.default_mode, &path.child("defaultMode"), errors);
    let (field, mut taken) = (path.child("sources"), BTreeSet::new());
    for (index, projection) in source.sources.iter().flatten().enumerate() {
        self::projection(projection, &field.index(index), errors);
        // Kubernetes leaves the source out of these paths.
        if let Some(token) = &projection.service_account_token {
            file_path(&token.path, &path.child("path"), errors);
        }
        for file in files(projection).filter(|file| !file.is_empty()) {
            if !taken.insert(file) {
                errors.invalid(path, file, "conflicting duplicate paths");
            }
        }
    }
}

/// The files that a source names.
fn files(projection: &VolumeProjection) -> impl Iterator<Item = &String> {
    let secret = projection.secret.iter().map(|it| &it.items);
    let keys = secret.chain(projection.config_map.iter().map(|it| &it.items));
    let fields = projection.downward_api.iter().map(|it| &it.items);
    let keys = keys.flatten().flatten().map(|item| &item.path);
    keys.chain(fields.flatten().flatten().map(|item| &item.path))
}

/// Kubernetes drops two sources whose gates are off. Alone they stay, so that their author is warned.
pub(super) fn drop_gated(projection: &mut VolumeProjection) {
    if projection.secret.is_some()
        || projection.config_map.is_some()
        || projection.downward_api.is_some()
        || projection.service_account_token.is_some()
    {
        projection.cluster_trust_bundle = None;
        projection.pod_certificate = None;
    }
}

fn projection(projection: &VolumeProjection, path: &Path<'_>, errors: &mut Errors) {
    let set = [
        projection.secret.is_some(),
        projection.config_map.is_some(),
        projection.downward_api.is_some(),
        projection.service_account_token.is_some(),
        projection.cluster_trust_bundle.is_some(),
        projection.pod_certificate.is_some(),
    ];
    if set.into_iter().filter(|set| *set).count() > 1 {
        let detail = "may not specify more than 1 volume type per source";
        errors.forbidden(path, detail);
    }
    let secret = projection
        .secret
        .as_ref()
        .map(|it| ("secret", &it.name, &it.items));
    let map = projection
        .config_map
        .as_ref()
        .map(|it| ("configMap", &it.name, &it.items));
    for (field, name, keys) in secret.into_iter().chain(map) {
        let path = path.child(field);
        errors.require_text(&path.child("name"), name);
        items(keys.as_deref(), &path, errors);
    }
    if let Some(downward) = &projection.downward_api {
        let path = path.child("downwardAPI");
        for file in downward.items.iter().flatten() {
            downward_file(file, &path, errors);
        }
    }
    if let Some(token) = &projection.service_account_token {
        let seconds = token.expiration_seconds.unwrap_or(3600);
        let detail = match seconds {
            ..600 => "may not specify a duration less than 10 minutes",
            600..=0x1_0000_0000 => return,
            _ => "may not specify a duration larger than 2^32 seconds",
        };
        let field = path.child("serviceAccountToken.expirationSeconds");
        errors.invalid(&field, seconds, detail);
    }
}

/// Finds volumes with a token of a service account that the pod does not name.
pub(super) fn tokens(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("volumes");
    for (index, volume) in spec.volumes.iter().flatten().enumerate() {
        let path = field.index(index);
        let path = path.child("projected");
        let field = path.child("sources");
        let sources = volume.projected.iter();
        let sources = sources.flat_map(|source| source.sources.iter().flatten());
        for (index, source) in sources.enumerate() {
            if source.service_account_token.is_some() {
                let path = field.index(index);
                let detail = "must not be specified when serviceAccountName is not set";
                let field = path.child("serviceAccountToken");
                errors.forbidden(&field, detail);
            }
        }
    }
}
