//! get and list of `metrics.k8s.io`: nodes and pods are read as usual, and each is replaced by its
//! last measurement.

use super::{Items, Listing, Verbs};
use crate::error::VerbError;
use crate::request::{Freshness, ListOptions, Target};
use pontoon_api::{kinds, usage};
use pontoon_state::Object;
use serde_json::json;
use std::sync::Arc;

/// The nodes or pods whose usage a target asks for. `None` for a target of any other kind.
pub(super) fn measured(target: &Target) -> Option<Target> {
    let kind = Some(target.descriptor())
        .filter(|kind| kind.group == usage::GROUP && !target.kind.behaviour().custom)?;
    Some(Target::new(
        kinds::by_plural("", "v1", kind.plural)?,
        &target.namespace,
        &target.name,
    ))
}

impl Verbs {
    pub(super) async fn get_usage(
        &self,
        target: &Target,
        measured: &Target,
        freshness: Freshness,
    ) -> Result<Arc<Object>, VerbError> {
        let object = self.get_unchecked(measured, freshness).await?;
        self.usage_of(&object).ok_or_else(|| target.not_found())
    }

    pub(super) async fn list_usage(
        &self,
        measured: &Target,
        options: &ListOptions,
    ) -> Result<Listing, VerbError> {
        let listed = self.list_unchecked(measured, options).await?;
        let objects = listed
            .items
            .filter_map(|object| self.usage_of(&object))
            .collect();
        Ok(Listing {
            items: Items::new(objects, None),
            remaining: None,
            ..listed
        })
    }

    fn usage_of(&self, object: &Object) -> Option<Arc<Object>> {
        let (key, now) = (&object.key, self.world.clock().monotonic());
        let mut metadata = json!({"name": &*key.name, "labels": object.meta.labels});
        let metrics = if key.namespace.is_empty() {
            self.usage.of(&key.name, now)?.node_metrics(metadata)
        } else {
            metadata["namespace"] = json!(&*key.namespace);
            self.usage
                .of(object.meta.node.as_ref()?, now)?
                .pod_metrics(&object.meta.uid, metadata)?
        };
        Some(Arc::new(Object {
            json: metrics.to_string().into(),
            ..object.clone()
        }))
    }
}
