//! Default classes: the PriorityClass of pods, and the IngressClass of ingresses.

use crate::json::meta_text;
use crate::{Review, Stop};
use pontoon_state::{Key, View};
use serde_json::Value;

const PRIORITY_CLASSES: &str = "priorityclasses.scheduling.k8s.io";

struct DefaultPriority(Option<Value>);

/// The PriorityClass of this name, or the default one.
pub(super) fn priority(review: &Review<'_>, name: Option<&str>) -> Option<Value> {
    match name {
        Some(name) => review.find(&Key::new(PRIORITY_CLASSES, "", name)),
        None => default_priority(review.view),
    }
}

/// Of two defaults that were created at the same moment, the lower one counts.
fn default_priority(view: &View) -> Option<Value> {
    let found = view.derived(&[PRIORITY_CLASSES], |view, _| {
        let classes = view
            .list(PRIORITY_CLASSES, None)
            .filter_map(|class| class.value().ok());
        let defaults = classes.filter(|class| class["globalDefault"] == true);
        DefaultPriority(defaults.min_by_key(|class| class["value"].as_i64()))
    });
    found.0.clone()
}

/// An Ingress that names no class gets the newest default one.
pub(super) fn mutate(review: &Review<'_>, object: &mut Value) -> Result<(), Stop> {
    if !review.creates("networking.k8s.io", "ingresses")
        || !object["spec"].is_object()
        || object["spec"]["ingressClassName"].is_string()
        || object["metadata"]["annotations"]["kubernetes.io/ingress.class"].is_string()
    {
        return Ok(());
    }
    let classes = review
        .view
        .list("ingressclasses.networking.k8s.io", None)
        .filter_map(|class| class.value().ok());
    let defaults = classes.filter(|class| {
        class["metadata"]["annotations"]["ingressclass.kubernetes.io/is-default-class"] == "true"
    });
    if let Some(class) =
        defaults.max_by_key(|class| meta_text(class, "creationTimestamp").to_owned())
    {
        object["spec"]["ingressClassName"] = meta_text(&class, "name").into();
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if !review.writes("scheduling.k8s.io", "priorityclasses") {
        return Ok(());
    }
    let target = review.target;
    if object.is_none() && target.name.starts_with("system-") {
        return Err(target
            .forbidden("a built-in priority class cannot be deleted")
            .into());
    }
    if object.is_some_and(|class| class["globalDefault"] == true)
        && let Some(other) = default_priority(review.view)
        && meta_text(&other, "name") != target.name
    {
        let other = meta_text(&other, "name");
        return Err(target
            .forbidden(format!(
                "PriorityClass {other} is the default; take its globalDefault away first"
            ))
            .into());
    }
    Ok(())
}
