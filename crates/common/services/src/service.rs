//! One service with its slices.

use crate::slice::Slice;
use bytes::Bytes;
use k8s_openapi::api::core::v1 as api;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_types::decode;
use pontoon_types::internal::traffic::{self, EVERY_NODE};
use pontoon_wire::internal::node::v1 as wire;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The namespace and name of a service. A clone is cheap.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(Arc<(Box<str>, Box<str>, u8)>);

impl Name {
    /// Of these parts.
    #[must_use]
    pub fn new(namespace: &str, name: &str) -> Self {
        let bucket = Sha256::digest(format!("{namespace}/{name}"))[0];
        Self(Arc::new((namespace.into(), name.into(), bucket)))
    }

    /// Its namespace.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.0.0
    }

    /// Its name in the namespace.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.1
    }

    pub(crate) fn bucket(&self) -> usize {
        self.0.2.into()
    }
}

/// A Service object without what only people and the API read. Decoded, it would take more memory than
/// its endpoints.
#[derive(Debug)]
pub struct Spec {
    json: Bytes,
    addresses: Box<[IpAddr]>,
    /// With the external policy `Local`, nodes choose an announcer among those that have an endpoint.
    needs_nodes: bool,
}

impl Spec {
    /// Reads a Service.
    ///
    /// # Errors
    /// When the JSON is none.
    pub fn read(json: &[u8]) -> serde_json::Result<Self> {
        let mut object: api::Service = decode::stored(json)?;
        let metadata = &mut object.metadata;
        metadata.managed_fields = None;
        metadata.resource_version = None;
        metadata.uid = None;
        metadata.creation_timestamp = None;
        metadata.annotations.take_if(|annotations| {
            annotations.remove(LAST_APPLIED);
            annotations.is_empty()
        });
        let json = serde_json::to_vec(&object)?.into_boxed_slice().into();
        let prefers_local = traffic::has(&object, EVERY_NODE);
        let spec = object.spec.unwrap_or_default();
        let needs_nodes = prefers_local || spec.external_traffic_policy.as_deref() == Some("Local");
        let given = object.status.and_then(|it| it.load_balancer?.ingress);
        let given = given.into_iter().flatten().filter_map(|it| it.ip);
        let addresses = given
            .chain(spec.cluster_ip)
            .filter_map(|it| it.parse().ok())
            .collect();
        Ok(Self {
            json,
            addresses,
            needs_nodes,
        })
    }
}

/// One service with its slices. Two are equal when their digests are.
#[derive(Debug)]
pub struct Service {
    spec: Arc<Spec>,
    /// Sorted by name.
    slices: Box<[(Box<str>, Arc<Slice>)]>,
    pub(crate) digest: u64,
}

impl PartialEq for Service {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Service {
    /// Of these parts. Each slice has a name of its own.
    #[must_use]
    pub fn new(spec: Arc<Spec>, mut slices: BTreeMap<Box<str>, Arc<Slice>>) -> Self {
        if spec.needs_nodes {
            slices
                .values_mut()
                .for_each(|it| *it = Arc::new(it.with_nodes()));
        }
        let mut hash = Sha256::new_with_prefix(&spec.json);
        for (name, slice) in &slices {
            hash.update([name.as_bytes(), &[0], &slice.digest().to_le_bytes()].concat());
        }
        Self {
            spec,
            slices: slices.into_iter().collect(),
            digest: crate::truncated(hash),
        }
    }

    /// Reads the JSON of a Service and of its EndpointSlices.
    ///
    /// # Errors
    /// When one of them is something else.
    pub fn read<'a>(
        service: &[u8],
        slices: impl IntoIterator<Item = &'a [u8]>,
    ) -> serde_json::Result<Self> {
        let slices = slices.into_iter().enumerate().map(|(number, json)| {
            let mut slice: EndpointSlice = decode::stored(json)?;
            let name = slice.metadata.name.take();
            let name = name.unwrap_or_else(|| number.to_string());
            Ok((name.into(), Arc::new(Slice::of(&slice))))
        });
        let slices: serde_json::Result<_> = slices.collect();
        Ok(Self::new(Arc::new(Spec::read(service)?), slices?))
    }

    /// The Service object. Cost: parses some hundred bytes.
    #[must_use]
    pub fn object(&self) -> api::Service {
        decode::stored(&self.spec.json).expect("it was encoded from this type")
    }

    /// Whether this is its cluster IP, or an address from a load balancer.
    #[must_use]
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.spec.addresses.contains(&address)
    }

    /// With their names.
    pub(crate) fn slices(&self) -> &[(Box<str>, Arc<Slice>)] {
        &self.slices
    }

    fn slice(&self, name: &str) -> Option<&Arc<Slice>> {
        let found = self.slices.binary_search_by(|(own, _)| (**own).cmp(name));
        Some(&self.slices[found.ok()?].1)
    }

    /// The slices that `other` does not share, each with the one of that name in `other`.
    pub(crate) fn slices_unlike<'a>(
        &'a self,
        other: Option<&'a Self>,
    ) -> impl Iterator<Item = (&'a str, &'a Slice, Option<&'a Slice>)> {
        self.slices.iter().filter_map(move |(name, slice)| {
            let theirs = other.and_then(|other| other.slice(name));
            let is_shared = theirs.is_some_and(|theirs| Arc::ptr_eq(theirs, slice));
            (!is_shared).then_some((&**name, &**slice, theirs.map(Arc::as_ref)))
        })
    }

    pub(crate) fn change(
        name: &Name,
        before: Option<&Self>,
        after: Option<&Self>,
    ) -> wire::ServiceChange {
        let mut change = wire::ServiceChange {
            namespace: name.namespace().to_owned(),
            name: name.name().to_owned(),
            base: before.map(|service| service.digest),
            digest: after.map(|service| service.digest),
            ..wire::ServiceChange::default()
        };
        let Some(after) = after else {
            return change;
        };
        if before.is_none_or(|before| before.spec.json != after.spec.json) {
            change.service = after.spec.json.clone();
        }
        let names = before.iter().flat_map(|it| &it.slices).map(|it| &*it.0);
        let removed = names.filter(|name| after.slice(name).is_none());
        change.removed_slices = removed.map(str::to_owned).collect();
        let none = Slice::default();
        for (name, slice, earlier) in after.slices_unlike(before) {
            if earlier.is_none_or(|earlier| earlier.digest() != slice.digest()) {
                let earlier = earlier.unwrap_or(&none);
                change.slices.push(slice.change_from(earlier, name));
            }
        }
        change
    }

    /// What a change that keeps the service makes of it. `None` when it cannot be read.
    pub(crate) fn changed(before: Option<&Self>, change: wire::ServiceChange) -> Option<Self> {
        let spec = match &*change.service {
            [] => before?.spec.clone(),
            json => Arc::new(Spec::read(json).ok()?),
        };
        let slices = before.iter().flat_map(|before| &before.slices);
        let mut slices: BTreeMap<_, _> = slices.cloned().collect();
        for name in &change.removed_slices {
            slices.remove(name.as_str());
        }
        for change in change.slices {
            let slice = slices.entry(change.name.as_str().into()).or_default();
            *slice = slice.changed(change)?;
        }
        Some(Self {
            spec,
            slices: slices.into_iter().collect(),
            digest: change.digest?,
        })
    }
}
