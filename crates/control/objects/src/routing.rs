//! The table of routes for traffic from outside, as a view gives it.

use crate::{Review, Stop};
use bytes::Bytes;
use pontoon_routes::{Compiled, GATEWAY_LABEL, Kind, Query, Store};
use pontoon_state::{Change, Key, Object, View};
use serde_json::Value;
use std::sync::Arc;

struct Objects<'a>(&'a View);

impl Store for Objects<'_> {
    fn answer(&self, query: &Query) -> Vec<Bytes> {
        let json = |object: &Arc<Object>| object.json.clone();
        match query {
            Query::All(kind) => self.0.list(kind.resource(), None).map(json).collect(),
            Query::One(kind, namespace, name) => Vec::from_iter(
                self.0
                    .get(&Key::new(kind.resource(), namespace, name))
                    .map(json),
            ),
            Query::Labelled(kind, namespace, label) => self
                .0
                .labelled(kind.resource(), Some(namespace), label, "true")
                .map(json)
                .collect(),
        }
    }
}

/// The compiled Ingresses, Gateways and routes of a view. Sessions and the controller share it.
#[must_use]
pub fn compiled(view: &View) -> Arc<Compiled> {
    let shared = view.derived(
        &Kind::ALL.map(Kind::resource),
        |view, other: Option<&Arc<Compiled>>| match other {
            Some(other) if other.is_current(&Objects(view)) => other.clone(),
            _ => Arc::new(Compiled::of(&Objects(view), other.map(Arc::as_ref))),
        },
    );
    Arc::clone(&shared)
}

/// Whether a change is of something that was read for `compiled`.
#[must_use]
pub fn touches(change: &Change, compiled: &Compiled) -> bool {
    let key = &change.object().key;
    let has_label = |label: &str| {
        change
            .before
            .iter()
            .chain(&change.after)
            .any(|object| object.meta.labels.contains_key(label))
    };
    Kind::of(&key.resource)
        .is_some_and(|kind| compiled.depends_on(kind, &key.namespace, &key.name, has_label))
}

/// Whether a node has the label that chooses it as a gateway.
#[must_use]
pub fn is_chosen(node: &Object) -> bool {
    node.meta
        .labels
        .get(GATEWAY_LABEL)
        .is_some_and(|value| &**value == "true")
}

/// Whether all nodes serve, because none is chosen.
#[must_use]
pub fn all_serve(view: &View) -> bool {
    view.labelled("nodes", None, GATEWAY_LABEL, "true")
        .next()
        .is_none()
}

/// The step of admission that names the annotations of an Ingress that do not work.
pub(crate) fn warn(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if let Some(ingress) = object.filter(|_| review.writes("networking.k8s.io", "ingresses")) {
        for warning in pontoon_routes::ingress_warnings(&Objects(review.view), ingress) {
            review.warn(warning);
        }
    }
    Ok(())
}
