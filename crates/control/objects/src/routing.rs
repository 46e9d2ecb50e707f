//! The table of routes for traffic from outside, as a view gives it.

mod compat;

pub use compat::compiled;

use crate::json::meta_text;
use crate::labels::has_label;
use crate::{Origin, Review, Stop, traffic};
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::networking::v1::Ingress;
use pontoon_api::Resource as _;
use pontoon_routes::internal::Selection;
use pontoon_routes::object::{Kind, Name};
use pontoon_routes::tenancy::{self, Alias, Wish};
use pontoon_routes::{Compiled, GATEWAY_LABEL, Query, Store};
use pontoon_state::{Change, Key, Object, View};
use serde_json::Value;
use std::sync::{Arc, LazyLock};

/// The resources that [`compiled`] is made from.
pub static SOURCES: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let kinds = Kind::ALL.iter().map(|kind| kind.resource());
    kinds
        .chain([tenancy::RESOURCE, pontoon_policy::RESOURCE])
        .chain(pontoon_routes::CUSTOM_RESOURCES.iter().copied())
        .collect()
});

struct Objects<'a>(&'a View);

impl Store for Objects<'_> {
    fn answer(&self, query: &Query) -> Vec<Bytes> {
        self.select(&query.into())
    }

    fn select(&self, selection: &Selection) -> Vec<Bytes> {
        let json = |object: &Arc<Object>| object.json.clone();
        match selection {
            Selection::All(resource) => self.0.list(resource, None).map(json).collect(),
            Selection::One(name) => {
                let key = Key::new(name.kind.resource(), &name.namespace, &name.name);
                Vec::from_iter(self.0.get(&key).map(json))
            }
            Selection::Labelled(kind, namespace, label) => self
                .0
                .labelled(kind.resource(), Some(namespace), label, "true")
                .map(json)
                .collect(),
        }
    }

    fn isolation(&self, alias: &Alias) -> Option<String> {
        traffic::isolation::of(self.0, alias)
    }
}

/// The compiled Ingresses, Gateways and routes of a view. Sessions and the controller share it.
/// Its `entries` and `reports` are empty: `pontoon_routes::internal::table` gives the table.
#[doc(hidden)]
#[must_use]
pub fn compilation(view: &View) -> Arc<Compiled> {
    let shared = view.derived(
        &SOURCES,
        |view, other: Option<&Arc<Compiled>>| match other {
            Some(other) if other.is_current(&Objects(view)) => other.clone(),
            _ => Arc::new(Compiled::without_entries(
                &Objects(view),
                other.map(Arc::as_ref),
            )),
        },
    );
    Arc::clone(&shared)
}

/// Whether [`touches`] can hold. It needs no compilation.
#[must_use]
pub fn may_touch(change: &Change) -> bool {
    SOURCES.contains(&&*change.object().key.resource)
}

/// Whether a change is of something that was read for `compiled`.
#[must_use]
pub fn touches(change: &Change, compiled: &Compiled) -> bool {
    let key = &change.object().key;
    let is_labelled = |label: &str| {
        change
            .before
            .iter()
            .chain(&change.after)
            .any(|object| object.meta.labels.contains_key(label))
    };
    match &*key.resource {
        tenancy::RESOURCE => true,
        pontoon_policy::RESOURCE | Service::RESOURCE if compiled.leads_into(&key.namespace) => true,
        resource if compiled.depends_on_custom(resource) => true,
        resource => Kind::of(resource)
            .is_some_and(|kind| compiled.depends_on(kind, &key.namespace, &key.name, is_labelled)),
    }
}

/// Why an Ingress or a Gateway gets no certificate for a host.
#[must_use]
pub fn certificate_refusal(view: &View, asker: &Value, host: &str) -> Option<String> {
    let kind = if asker["kind"] == "Gateway" {
        Kind::Gateway
    } else {
        Kind::Ingress
    };
    let name = Name::new(
        kind,
        meta_text(asker, "namespace"),
        meta_text(asker, "name"),
    );
    compilation(view).tenancy.certificate_refusal(&name, host)
}

/// Whether a node has the label that chooses it as a gateway.
#[must_use]
pub fn is_chosen(node: &Object) -> bool {
    has_label(&node.meta, GATEWAY_LABEL, "true")
}

/// Whether all nodes serve, because none is chosen.
#[must_use]
pub fn all_serve(view: &View) -> bool {
    view.of::<Node>()
        .labelled(None, GATEWAY_LABEL, "true")
        .next()
        .is_none()
}

/// The step of admission that names hosts of others, and annotations of an Ingress that do not work.
pub(crate) fn warn(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if let Some(object) = object {
        warn_of_hosts(review, object);
    }
    if let Some(ingress) = object.filter(|_| review.writes_kind::<Ingress>()) {
        for warning in pontoon_routes::ingress_warnings(&Objects(review.view), ingress) {
            review.warn(warning);
        }
    }
    Ok(())
}

fn warn_of_hosts(review: &Review<'_>, object: &Value) {
    let (view, target) = (review.view, review.target);
    let is_asked = review.request.origin == Origin::Client
        && target.subresource.is_empty()
        && target.descriptor().group.ends_with("networking.k8s.io");
    let Some(kind) = is_asked.then(|| Kind::of(&target.key().resource)).flatten() else {
        return;
    };
    // Most writes meet no claim of another namespace, and need no compilation.
    let is_contested = |wish: &&Wish| {
        wish.rivals().any(|prefix| {
            let records = view.list_after(tenancy::RESOURCE, None, Some(&traffic::key(&prefix)));
            let mut namespaces = records.map_while(|it| it.key.name.strip_prefix(&prefix));
            namespaces.any(|namespace| namespace != wish.namespace())
        })
    };
    let mut found = None;
    for wish in Wish::of(&Objects(view), kind, object)
        .iter()
        .filter(is_contested)
    {
        if let Some(warning) = found
            .get_or_insert_with(|| compilation(view))
            .tenancy
            .warning(wish)
        {
            review.warn(warning);
        }
    }
}
