//! All services.

use crate::service::{Name, Service};
use crate::slice::{PodId, Slice};
use imbl::OrdMap;
use imbl::ordmap::{DiffItem, Entry};
use std::sync::Arc;

const BUCKETS: usize = 256;

/// The digest of each bucket of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digests(pub(crate) [u64; BUCKETS]);

impl Default for Digests {
    fn default() -> Self {
        Self([0; BUCKETS])
    }
}

impl Digests {
    /// The digest of the table.
    #[must_use]
    pub fn sum(&self) -> u64 {
        self.0.iter().copied().fold(0, u64::wrapping_add)
    }

    /// As an agent sends them.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|it| it.to_le_bytes()).collect()
    }

    /// `None` when the bytes have another length.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (digests, []) = bytes.as_chunks() else {
            return None;
        };
        let digests: &[[u8; 8]; BUCKETS] = digests.try_into().ok()?;
        Some(Self(digests.map(u64::from_le_bytes)))
    }
}

/// All services with their endpoints. A clone is cheap, and shares what neither side changes.
#[derive(Debug, Clone, Default)]
pub struct Table {
    services: OrdMap<Name, Arc<Service>>,
    /// How many endpoints of a service each pod is. `None` only begins a range.
    behind: OrdMap<(PodId, Option<Name>), u32>,
    digests: Digests,
}

impl Table {
    /// The service of this name.
    #[must_use]
    pub fn get(&self, name: &Name) -> Option<&Arc<Service>> {
        self.services.get(name)
    }

    /// All services, in the order of their names.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Name, &Arc<Service>)> {
        self.services.iter()
    }

    /// The services of one namespace.
    pub fn in_namespace<'a>(&'a self, namespace: &str) -> impl Iterator<Item = &'a Arc<Service>> {
        let from = self.services.range(Name::new(namespace, "")..);
        from.take_while(move |(name, _)| name.namespace() == namespace)
            .map(|(_, service)| service)
    }

    /// The services that have the pod as an endpoint.
    pub fn services_of(&self, pod: PodId) -> impl Iterator<Item = &Name> {
        let from = self.behind.range((pod, None)..);
        from.map_while(move |((own, name), _)| name.as_ref().filter(|_| *own == pod))
    }

    /// What tells two tables apart.
    #[must_use]
    pub const fn digests(&self) -> &Digests {
        &self.digests
    }

    /// The services that are new, gone or different. It skips what both tables share.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Name> {
        (earlier.services.diff(&self.services)).map(|difference| match difference {
            DiffItem::Add(name, _)
            | DiffItem::Remove(name, _)
            | DiffItem::Update { new: (name, _), .. } => name,
        })
    }

    /// Adds, replaces or removes a service.
    pub fn set(&mut self, name: &Name, service: Option<Service>) {
        // All entries of a service share one name.
        let known = self.services.get_key_value(name);
        let name = known.map_or(name, |(name, _)| name).clone();
        let after = service.map(Arc::new);
        let before = match after.clone() {
            Some(service) => self.services.insert(name.clone(), service),
            None => self.services.remove(&name),
        };
        let (before, after) = (before.as_deref(), after.as_deref());
        let [removed, added] = [before, after].map(|it| it.map_or(0, |it| it.digest));
        let bucket = &mut self.digests.0[name.bucket()];
        *bucket = bucket.wrapping_sub(removed).wrapping_add(added);
        for pod in only_in(after, before) {
            *self.behind.entry((pod, Some(name.clone()))).or_insert(0) += 1;
        }
        for pod in only_in(before, after) {
            if let Entry::Occupied(mut count) = self.behind.entry((pod, Some(name.clone()))) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

/// The pod of each endpoint that `one` has in a slice, and `other` has not.
fn only_in(one: Option<&Service>, other: Option<&Service>) -> Vec<PodId> {
    let (none, mut pods) = (Slice::default(), Vec::new());
    for (_, slice, theirs) in one.into_iter().flat_map(|one| one.slices_unlike(other)) {
        let endpoints = slice.without(theirs.unwrap_or(&none));
        pods.extend(endpoints.filter_map(|endpoint| endpoint.pod));
    }
    pods
}
