//! Gives [`pontoon_api::admission`] of pods and nodes the objects that it asks for.

use crate::json::meta_text;
use crate::{Review, Stop};
use pontoon_api::admission;
use pontoon_state::{Key, level};
use serde_json::Value;

pub(super) fn mutate(review: &Review<'_>, object: &mut Value) -> Result<(), Stop> {
    if review.creates("", "nodes") {
        admission::create_node(object);
    }
    if !review.writes("", "pods") {
        return Ok(());
    }
    if let Some(old) = review.old {
        admission::update(object, old);
        return Ok(());
    }
    create(review, object).map_err(|refused| {
        let mut target = review.target.clone();
        if target.name.is_empty() {
            meta_text(object, "generateName").clone_into(&mut target.name);
        }
        target.forbidden(refused.0).into()
    })
}

fn create(review: &Review<'_>, pod: &mut Value) -> Result<(), admission::Refused> {
    let namespace = &review.target.namespace;
    let has_tokens = level::of(review.view) >= level::ACCOUNT_TOKENS;
    let suffix = has_tokens.then(|| review.request.entropy().name_suffix());
    admission::service_account(pod, namespace, suffix.as_deref(), |name| {
        review.find(&Key::new("serviceaccounts", namespace, name))
    })?;
    let runtime = |name: &str| review.find(&Key::new("runtimeclasses.node.k8s.io", "", name));
    admission::create_with(pod, runtime, |name| super::classes::priority(review, name))
}
