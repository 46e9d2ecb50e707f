//! Default classes: the PriorityClass of pods, and the IngressClass of ingresses.

use crate::{Review, Stop, VerbError};
use k8s_openapi::api::networking::v1::{Ingress, IngressClass};
use k8s_openapi::api::scheduling::v1::PriorityClass;
use pontoon_api::{Body, Resource as _};
use pontoon_state::View;
use serde_json::Value;
use std::sync::Arc;

const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";

struct DefaultPriority(Result<Option<Arc<str>>, VerbError>);

/// The PriorityClass of this name, or the default one.
pub(super) fn priority(
    review: &Review<'_>,
    name: Option<&str>,
) -> Result<Option<Arc<PriorityClass>>, VerbError> {
    let find = |name: &str| review.find_as("", name);
    match name {
        Some(name) => find(name),
        None => default_priority(review.view)?
            .as_deref()
            .map_or(Ok(None), find),
    }
}

/// The name of the default class. Of two that were created at the same moment, the lower one counts.
fn default_priority(view: &View) -> Result<Option<Arc<str>>, VerbError> {
    let find = || {
        let mut defaults = Vec::new();
        for stored in view.of::<PriorityClass>().list(None) {
            let class = stored.shared()?;
            if class.global_default == Some(true) {
                defaults.push((class.value, stored.key().name.clone()));
            }
        }
        Ok(defaults.into_iter().min().map(|(_, name)| name))
    };
    let found = view.derived(&[PriorityClass::RESOURCE], |_, _| DefaultPriority(find()));
    found.0.clone()
}

/// An Ingress that names no class gets the newest default one.
pub(super) fn mutate(review: &Review<'_>, object: &mut Body) -> Result<(), Stop> {
    let lacks_class = |ingress: &Ingress| {
        let mut annotations = ingress.metadata.annotations.iter();
        ingress
            .spec
            .iter()
            .any(|it| it.ingress_class_name.is_none())
            && !annotations.any(|it| it.contains_key("kubernetes.io/ingress.class"))
    };
    if !review.creates_kind::<Ingress>() || !lacks_class(review.read(object)?) {
        return Ok(());
    }
    let mut defaults = Vec::new();
    for stored in review.view.of::<IngressClass>().list(None) {
        let metadata = &stored.shared()?.metadata;
        let mark = metadata
            .annotations
            .as_ref()
            .and_then(|it| it.get(IS_DEFAULT));
        if mark.is_some_and(|mark| mark == "true") {
            defaults.push((metadata.creation_timestamp.clone(), &*stored.key().name));
        }
    }
    if let Some((_, name)) = defaults.into_iter().max() {
        review.edit(object, |it: &mut Ingress| {
            it.spec.get_or_insert_default().ingress_class_name = Some(name.into());
        })?;
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if !review.writes_kind::<PriorityClass>() {
        return Ok(());
    }
    let target = review.target;
    if object.is_none() && target.name.starts_with("system-") {
        return review.forbid("a built-in priority class cannot be deleted");
    }
    if let Some(class) = review.new_as::<PriorityClass>()?
        && class.global_default == Some(true)
        && let Some(other) = default_priority(review.view)?
        && *other != *target.name
    {
        return review.forbid(format!(
            "PriorityClass {other} is the default; take its globalDefault away first"
        ));
    }
    Ok(())
}
