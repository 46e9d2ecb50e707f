//! The endpoints that run on one node, with their pods.
//!
//! Pod and node would be three quarters of what every node is sent of an endpoint. So the table that
//! all share has neither, and each node gets them for its own endpoints.

use crate::service::{Name, Service};
use crate::slice::{Conditions, Endpoint, Placement, PodId};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_wire::internal::node::v1::{self as wire, Fact};
use prost::Message as _;
use std::num::NonZeroU64;
use std::sync::Arc;

/// The endpoints of one node. A clone is cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalEndpoints(
    /// Sorted. One that two slices have is here twice.
    Arc<Vec<Local>>,
);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Local {
    endpoint: Endpoint,
    pod: Option<PodId>,
    service: Name,
}

impl LocalEndpoints {
    /// The services that have a pod as an endpoint, with what the servers say of it there.
    pub fn services_of(&self, pod: PodId) -> impl Iterator<Item = (&Name, Conditions)> {
        let own = self.0.iter().filter(move |it| it.pod == Some(pod));
        own.map(|it| (&it.service, it.endpoint.conditions))
    }

    /// The service of each endpoint that only one of the two has.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Name> {
        let changed = self.without(earlier).chain(earlier.without(self));
        changed.map(|it| &it.service)
    }

    /// Replaces those of one service by what `other` has of it.
    pub fn replace(&mut self, service: &Name, other: &Self) {
        let all = Arc::make_mut(&mut self.0);
        all.retain(|it| it.service != *service);
        all.extend(other.0.iter().filter(|it| it.service == *service).cloned());
        all.sort();
    }

    /// The slices of a service as Kubernetes' type, as `node` knows them. `adjust` gives the conditions
    /// of its pods. [`Service::read`] takes the slices back.
    pub fn expanded(
        &self,
        (name, service): (&Name, &Service),
        node: &str,
        adjust: impl Fn(PodId, Conditions) -> Conditions,
    ) -> Vec<EndpointSlice> {
        let slices = service.slices().iter().map(|(slice_name, slice)| {
            let mut all = Vec::with_capacity(slice.endpoints().len());
            for endpoint in slice.endpoints() {
                let (known, said) = (all.len(), endpoint.conditions);
                all.extend(self.pods_at(name, endpoint).map(|pod| {
                    endpoint.expanded(pod.map_or(said, |pod| adjust(pod, said)), node, pod)
                }));
                if all.len() == known {
                    all.push(endpoint.expanded(said, endpoint.node(), None));
                }
            }
            all.dedup();
            slice.expanded(slice_name, all)
        });
        slices.collect()
    }

    /// The entry that brings a node from `sent` to these, in the last message of a difference.
    #[must_use]
    pub fn change_from(&self, sent: &Self) -> Option<Fact> {
        if self == sent {
            return None;
        }
        let removed = sent
            .without(self)
            .map(|it| it.change(|slice| &mut slice.removed));
        let added = self
            .without(sent)
            .map(|it| it.change(|slice| &mut slice.added));
        let changes = wire::ServiceChanges {
            cleared_buckets: Vec::new(),
            changes: removed.chain(added).collect(),
        };
        Some(Fact {
            key: "local".to_owned(),
            value: changes.encode_to_vec().into(),
        })
    }

    /// `None` when the entry cannot be read.
    pub(crate) fn apply(&mut self, entry: &Fact) -> Option<()> {
        for change in wire::ServiceChanges::decode(&*entry.value).ok()?.changes {
            let service = Name::new(&change.namespace, &change.name);
            for slice in change.slices {
                for sent in &slice.removed {
                    self.remove(&Local::decode(&service, sent)?);
                }
                for sent in &slice.added {
                    self.insert(Local::decode(&service, sent)?);
                }
            }
        }
        Some(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, local: Local) {
        let at = self.0.partition_point(|it| *it < local);
        let all = Arc::make_mut(&mut self.0);
        all.reserve_exact(1);
        all.insert(at, local);
    }

    pub(crate) fn remove(&mut self, local: &Local) {
        if let Ok(at) = self.0.binary_search(local) {
            Arc::make_mut(&mut self.0).remove(at);
        }
    }

    /// Pods in the node's own network share an address.
    fn pods_at(&self, service: &Name, endpoint: &Endpoint) -> impl Iterator<Item = Option<PodId>> {
        let from = self.0.partition_point(|it| it.endpoint < *endpoint);
        let equal = self.0[from..]
            .iter()
            .take_while(|it| it.endpoint == *endpoint);
        equal.filter(|it| it.service == *service).map(|it| it.pod)
    }

    /// Each as often as `other` has it less.
    fn without<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Local> {
        let mut others = other.0.iter().peekable();
        self.0.iter().filter(move |own| {
            while others.next_if(|it| it != own && it < own).is_some() {}
            others.next_if_eq(own).is_none()
        })
    }
}

impl Local {
    pub(crate) fn new(service: &Name, placement: &Placement) -> Self {
        Self {
            endpoint: placement.endpoint.clone(),
            pod: placement.pod,
            service: service.clone(),
        }
    }

    fn decode(service: &Name, sent: &wire::SliceEndpoint) -> Option<Self> {
        Some(Self {
            endpoint: Endpoint::decode(sent)?,
            pod: NonZeroU64::new(sent.pod).map(PodId),
            service: service.clone(),
        })
    }

    fn change(
        &self,
        list: fn(&mut wire::SliceChange) -> &mut Vec<wire::SliceEndpoint>,
    ) -> wire::ServiceChange {
        let mut slice = wire::SliceChange::default();
        list(&mut slice).push(wire::SliceEndpoint {
            pod: self.pod.map_or(0, |PodId(id)| id.get()),
            ..self.endpoint.encode()
        });
        wire::ServiceChange {
            namespace: self.service.namespace().to_owned(),
            name: self.service.name().to_owned(),
            slices: vec![slice],
            ..wire::ServiceChange::default()
        }
    }
}
