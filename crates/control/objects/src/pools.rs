//! The pools of addresses that a cluster has.

use crate::json::meta_text;
use crate::{Review, Stop, VerbError};
use pontoon_api::pool::{self, Pool};
use pontoon_state::{Key, View};
use serde_json::Value;
use std::collections::BTreeMap;

/// The key of the ConfigMap that declares the pools.
#[must_use]
pub fn source() -> Key {
    Key::new("configmaps", pool::NAMESPACE, pool::NAME)
}

/// Whether a key is [`source`]. Allocates nothing.
#[must_use]
pub fn is_source(key: &Key) -> bool {
    (&*key.name, &*key.namespace, &*key.resource) == (pool::NAME, pool::NAMESPACE, "configmaps")
}

/// The pools by name.
#[must_use]
pub fn of(view: &View) -> BTreeMap<String, Pool> {
    let source = view.get(&source()).and_then(|found| found.value().ok());
    source
        .and_then(|source| pool::parse(&source["data"]).ok())
        .unwrap_or_default()
}

/// Refuses a wrong declaration, which would take the addresses from all services.
pub(crate) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let declares = |object: &&Value| {
        review.writes("", "configmaps")
            && review.target.namespace == pool::NAMESPACE
            && meta_text(object, "name") == pool::NAME
    };
    if let Some(object) = object.filter(declares) {
        pool::parse(&object["data"]).map_err(|error| VerbError::Invalid {
            group: String::new(),
            kind: "ConfigMap".into(),
            name: pool::NAME.into(),
            errors: vec![error],
        })?;
    }
    Ok(())
}
