//! The pools of addresses that a cluster has.

use crate::outline::{self, Metadata};
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{ConfigMap, ServiceSpec};
use pontoon_api::Resource as _;
use pontoon_api::pool::{self, Pool};
use pontoon_state::{Key, View};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The key of the ConfigMap that declares the pools.
#[must_use]
pub fn source() -> Key {
    Key::of::<ConfigMap>(pool::NAMESPACE, pool::NAME)
}

/// Whether a key is [`source`]. Allocates nothing.
#[must_use]
pub fn is_source(key: &Key) -> bool {
    (&*key.name, &*key.namespace, &*key.resource)
        == (pool::NAME, pool::NAMESPACE, ConfigMap::RESOURCE)
}

/// The pools by name.
#[must_use]
pub fn of(view: &View) -> BTreeMap<String, Pool> {
    let source = view
        .get(&source())
        .and_then(|found| found.content::<ConfigMap>().ok());
    source
        .and_then(|source| pool::parse(&json!(source.data)).ok())
        .unwrap_or_default()
}

/// The name of the pool that a service asks for, which may not exist. `None` stands for the nodes.
#[must_use]
pub fn chosen<'a>(pools: &'a BTreeMap<String, Pool>, service: &'a Value) -> Option<&'a str> {
    let asked = outline::spec::<ServiceSpec>(service).load_balancer_ip;
    let named = Metadata::of(service).annotations.text(pool::ANNOTATION);
    let name = named.or_else(|| match asked.and_then(|asked| asked.parse().ok()) {
        Some(address) => {
            let found = pools.iter().find(|(_, it)| it.ranges.contains(address));
            found.map(|(name, _)| name.as_str())
        }
        None => pools.contains_key(pool::DEFAULT).then_some(pool::DEFAULT),
    });
    name.filter(|name| *name != pool::NODES)
}

/// Whether a service only holds an address for the gateway, and leads to no pods.
#[must_use]
pub fn holds_for_gateway(service: &Value) -> bool {
    let selector = || outline::spec::<ServiceSpec>(service).selector;
    Metadata::of(service).labels.contains_key(pool::GATEWAY)
        && selector().is_none_or(|all| all.is_empty())
}

/// Refuses a wrong declaration, which would take the addresses from all services.
pub(crate) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if let Some(map) = review.new_as::<ConfigMap>()?
        && review.target.namespace == pool::NAMESPACE
        && review.target.name == pool::NAME
    {
        pool::parse(&json!(map.data)).map_err(|error| review.target.invalid(error))?;
    }
    Ok(())
}
