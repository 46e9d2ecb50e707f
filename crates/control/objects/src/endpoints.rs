//! What Endpoints hold beside addresses.

use crate::unreadable::readable;
use k8s_openapi::api::core::v1::Endpoints;
use pontoon_state::Object;

/// Begins the labels and annotations that the endpoints controller writes.
pub const OWN_PREFIX: &str = "endpoints.kubernetes.io/";

/// Whether a program keeps state in their annotations, as Patroni does. No controller makes that again.
#[must_use]
pub fn hold_state(endpoints: &Object) -> bool {
    readable(endpoints.content::<Endpoints>()).is_none_or(|it| {
        let mut names = it.metadata.annotations.into_iter().flatten();
        names.any(|(name, _)| !name.starts_with(OWN_PREFIX))
    })
}
