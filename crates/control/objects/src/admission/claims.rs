//! Claims of storage: their default class, and whether they may grow.

use crate::{Review, Stop};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume::{self, CLAIMS, CLASSES};
use pontoon_state::{Key, View};
use serde_json::Value;

/// The name of the default storage class: the newest that is marked as such.
#[must_use]
pub fn default_class(view: &View) -> Option<String> {
    view.list(CLASSES, None)
        .filter_map(|class| {
            Some((
                class.decode::<StorageClass>().ok()?.metadata,
                class.revision,
            ))
        })
        .filter(|(metadata, _)| volume::is_default_class(metadata))
        .max_by_key(|(metadata, revision)| (metadata.creation_timestamp.clone(), *revision))
        .and_then(|(metadata, _)| metadata.name)
}

pub(super) fn mutate(review: &Review<'_>, claim: &mut Value) -> Result<(), Stop> {
    let has_none = review.creates("", CLAIMS)
        && claim["spec"].is_object()
        && claim["spec"]["storageClassName"].is_null()
        && claim["metadata"]["annotations"][volume::CLASS_ANNOTATION].is_null();
    if has_none && let Some(class) = default_class(review.view) {
        claim["spec"]["storageClassName"] = class.into();
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, claim: Option<&Value>) -> Result<(), Stop> {
    if !review.writes("", CLAIMS) {
        return Ok(());
    }
    let read = |claim: Option<&Value>| {
        serde_json::from_value::<PersistentVolumeClaim>(claim?.clone()).ok()
    };
    let (Some(new), Some(old)) = (read(claim), read(review.old)) else {
        return Ok(());
    };
    if volume::requested(&new) <= volume::requested(&old) {
        return Ok(());
    }
    let name = volume::class_of_claim(&old).unwrap_or("");
    let class = review.find(&Key::new(CLASSES, "", name));
    if class.is_some_and(|class| class["allowVolumeExpansion"] == true) {
        return Ok(());
    }
    let why = format!(
        "a claim can grow only if its storage class ({name:?}) has allowVolumeExpansion: true"
    );
    Err(review.target.forbidden(why).into())
}
