//! All services.

use crate::local::{Local, LocalEndpoints};
use crate::service::{Name, Service};
use crate::slice::Placement;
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
    /// By node, as far as the services know where their endpoints run.
    local: OrdMap<Arc<str>, LocalEndpoints>,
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

    /// The endpoints that run on a node. A table that is made of differences knows none.
    #[must_use]
    pub fn local_to(&self, node: &str) -> LocalEndpoints {
        self.local.get(node).cloned().unwrap_or_default()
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
        for placement in only_in(after, before) {
            let node = self.local.entry(Arc::from(&*placement.node));
            node.or_default().insert(Local::new(&name, placement));
        }
        for placement in only_in(before, after) {
            if let Entry::Occupied(mut node) = self.local.entry(Arc::from(&*placement.node)) {
                node.get_mut().remove(&Local::new(&name, placement));
                if node.get().is_empty() {
                    node.remove();
                }
            }
        }
    }
}

/// The endpoints on nodes that `one` has in a slice, and `other` has not.
fn only_in<'a>(
    one: Option<&'a Service>,
    other: Option<&'a Service>,
) -> impl Iterator<Item = &'a Placement> {
    let slices = one
        .into_iter()
        .flat_map(move |one| one.slices_unlike(other));
    slices.flat_map(|(_, slice, theirs)| {
        let theirs = theirs.map_or(&[][..], |it| &it.placements);
        (slice.placements.iter())
            .filter(|it| !it.node.is_empty() && theirs.binary_search(it).is_err())
    })
}
