//! What an autoscaler scales.

use super::Spec;
use crate::controller::{Intent, PlanError};
use crate::{ownership, pod};
use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference as Reference, HorizontalPodAutoscaler,
};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::selector::LabelSelector;
use pontoon_objects::sleep::Sleeper;
use pontoon_objects::{Catalogue, scale};
use pontoon_state::{Key, Object, View};
use serde_json::{Value, json};
use std::sync::Arc;

/// An object with the subresource `scale`.
pub(super) struct Target {
    place: pontoon_objects::Target,
    base: Arc<Object>,
    object: Value,
    pub(super) replicas: i32,
    pub(super) selector: Option<LabelSelector>,
}

impl Target {
    /// The error is for the autoscaler's author.
    pub(super) fn find(
        view: &View,
        namespace: &str,
        reference: &Reference,
    ) -> Result<Self, String> {
        let Reference {
            kind,
            name,
            api_version,
        } = reference;
        let (catalogue, version) = (Catalogue::of(view), api_version.as_deref().unwrap_or("v1"));
        let named = catalogue.by_reference(version, kind);
        let named = named.ok_or_else(|| format!("no kind {kind} in {version} is served"))?;
        let base = view.get(&Key::new(&named.storage(), namespace, name));
        let base = base
            .ok_or_else(|| format!("{kind} {name:?} not found"))?
            .clone();
        let object = base.value().map_err(|error| error.to_string())?;
        // A custom object is scaled in the version that it is stored in.
        let stored = catalogue.by_storage(
            &base.key.resource,
            object["apiVersion"].as_str().unwrap_or(""),
        );
        let place = pontoon_objects::Target::new(stored.unwrap_or(named), namespace, name);
        if place
            .descriptor()
            .subresources
            .iter()
            .all(|part| part.name != "scale")
        {
            return Err(format!("a {kind} has no subresource scale"));
        }
        let scale = scale::of(&place, &object);
        let replicas = super::ratio::count(scale["spec"]["replicas"].as_i64().unwrap_or(0).into());
        let selector = scale["status"]["selector"]
            .as_str()
            .and_then(|text| LabelSelector::parse(text).ok());
        Ok(Self {
            place,
            base,
            object,
            replicas,
            selector: selector.filter(|it| !it.is_empty()),
        })
    }

    pub(super) fn is_asleep(&self, view: &View) -> bool {
        Sleeper::of(view, &self.base).is_some_and(|it| it.is_asleep())
    }

    /// Its pods that have not ended. `None` if it has no selector.
    pub(super) fn pods(&self, view: &View) -> Result<Option<Vec<Pod>>, PlanError> {
        let Some(selector) = &self.selector else {
            return Ok(None);
        };
        let selected = ownership::selected(view.of::<Pod>(), selector, &self.base.key.namespace);
        let mut pods: Vec<Pod> = selected.map(|pod| pod.decode()).collect::<Result<_, _>>()?;
        pods.retain(pod::is_active);
        Ok(Some(pods))
    }

    pub(super) fn scaled(self, replicas: i32) -> Result<Intent, String> {
        let Self {
            place,
            base,
            mut object,
            ..
        } = self;
        let scale = json!({"spec": {"replicas": replicas}});
        scale::apply(&place, &mut object, &scale).map_err(|error| error.to_string())?;
        Ok(Intent::update(&base, object))
    }
}

/// Whether another autoscaler has the same target. The two would undo each other's changes.
pub(super) fn has_rival(view: &View, own: &Object, target: &Reference) -> Result<bool, PlanError> {
    let autoscalers = view.of::<HorizontalPodAutoscaler>();
    for other in autoscalers.list(Some(&own.key.namespace)) {
        let counts = *other.key() != own.key && !other.meta().deleting;
        if counts && other.summary::<Spec>()?.0.scale_target_ref == *target {
            return Ok(true);
        }
    }
    Ok(false)
}
