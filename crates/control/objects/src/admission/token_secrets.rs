//! Warns that a token outlives its removal from its Secret. In Kubernetes, that revokes it.

use crate::{Review, Stop};
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if let Some([old, new]) = review.update_of::<Secret>()?
        && old.type_.as_deref() == Some("kubernetes.io/service-account-token")
        && token(old).is_some_and(|it| !it.is_empty() && token(new) != Some(it))
    {
        review.warn("data.token: this does not revoke the old token. To revoke it, delete the Secret and create it again without data");
    }
    Ok(())
}

fn token(secret: &Secret) -> Option<&[u8]> {
    Some(&secret.data.as_ref()?.get("token")?.0)
}
