//! What brings one table to another: how a server makes it, and how a node applies it.

use crate::limits::{PART_BYTES, UNPACKED_BYTES};
use crate::local::LocalEndpoints;
use crate::service::{Name, Service};
use crate::table::{Digests, Table};
use bytes::Bytes;
use pontoon_wire::internal::node::v1::{self as wire, Fact, Facts};
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

/// The topic of the `Facts` that carry differences.
pub const TOPIC: &str = "services";

/// A difference, encoded and compressed once for all nodes that need it.
#[derive(Debug)]
pub struct Difference {
    /// The digest of the table that it leads to.
    digest: u64,
    /// At least one.
    parts: Vec<Bytes>,
}

impl Difference {
    /// For a node that has the table `before`.
    #[must_use]
    pub fn between(before: &Table, after: &Table) -> Self {
        let changes = after.changed_since(before).map(|name| {
            let [before, after] = [before, after].map(|it| it.get(name).map(Arc::as_ref));
            Service::change(name, before, after)
        });
        Self {
            digest: after.digests().sum(),
            parts: parts(changes),
        }
    }

    /// Its messages. `revision` is the one at which the new table was made.
    pub fn messages(&self, revision: u64) -> impl Iterator<Item = Facts> {
        (1..).zip(&self.parts).map(move |(number, part)| Facts {
            topic: TOPIC.to_owned(),
            entries: vec![Fact {
                key: format!("{:016x}", self.digest),
                value: part.clone(),
            }],
            more: number < self.parts.len(),
            revision,
            ..Facts::default()
        })
    }
}

/// A table for nodes that catch up. Each bucket is encoded once, whichever tables the nodes have.
#[derive(Debug)]
pub struct Buckets {
    digests: Digests,
    buckets: Vec<Bucket>,
}

#[derive(Debug, Clone, Default)]
struct Bucket {
    services: Vec<(Name, Arc<Service>)>,
    parts: OnceLock<Vec<Bytes>>,
}

impl Buckets {
    /// It encodes nothing yet.
    #[must_use]
    pub fn of(table: &Table) -> Self {
        let digests = table.digests().clone();
        let mut buckets = vec![Bucket::default(); digests.0.len()];
        for (name, service) in table.iter() {
            (buckets[name.bucket()].services).push((name.clone(), service.clone()));
        }
        Self { digests, buckets }
    }

    /// For a node of whose table only the digests are known. It replaces the buckets that differ.
    #[must_use]
    pub fn catching_up(&self, before: &Digests) -> Difference {
        let differs = |at: &u8| before.0[usize::from(*at)] != self.digests.0[usize::from(*at)];
        let cleared = (0..=u8::MAX).filter(differs);
        let mut all = vec![pack(&wire::ServiceChanges {
            cleared_buckets: cleared.clone().map(u32::from).collect(),
            changes: Vec::new(),
        })];
        let buckets = cleared.map(|at| &self.buckets[usize::from(at)]);
        for bucket in buckets.filter(|it| !it.services.is_empty()) {
            let services = bucket.services.iter();
            let changes = services.map(|(name, it)| Service::change(name, None, Some(it)));
            all.extend_from_slice(bucket.parts.get_or_init(|| parts(changes)));
        }
        Difference {
            digest: self.digests.sum(),
            parts: all,
        }
    }
}

fn parts(changes: impl Iterator<Item = wire::ServiceChange>) -> Vec<Bytes> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), wire::ServiceChanges::default(), 0);
    for change in changes {
        if bytes > PART_BYTES {
            parts.push(pack(&std::mem::take(&mut part)));
            bytes = 0;
        }
        bytes += change.encoded_len();
        part.changes.push(change);
    }
    parts.push(pack(&part));
    parts
}

fn pack(part: &wire::ServiceChanges) -> Bytes {
    let packed = zstd::bulk::compress(&part.encode_to_vec(), zstd::DEFAULT_COMPRESSION_LEVEL);
    let packed = packed.expect("compression into memory does not fail");
    packed.into_boxed_slice().into()
}

fn unpack(packed: &[u8]) -> Option<wire::ServiceChanges> {
    let (mut bytes, decoder) = (Vec::new(), zstd::Decoder::with_buffer(packed).ok()?);
    let read = decoder.take(UNPACKED_BYTES).read_to_end(&mut bytes).ok()?;
    let is_whole = (read as u64) < UNPACKED_BYTES;
    wire::ServiceChanges::decode(is_whole.then_some(bytes.as_slice())?).ok()
}

/// A difference cannot be applied. The node keeps its table, and catches up in a new session.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DifferenceError {
    /// A message is not as the protocol says.
    #[error("a change of services cannot be read")]
    Unreadable,
    /// It was made for another table.
    #[error("a change of services does not fit the services that this node has")]
    OtherBase,
}

/// The tables of the nodes of one process, by digest. Only the first node that needs a table makes it.
/// A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct SharedTables(Arc<Mutex<BTreeMap<u64, Weak<Table>>>>);

impl SharedTables {
    fn tables(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<Table>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, digest: u64) -> Option<Arc<Table>> {
        self.tables().get(&digest)?.upgrade()
    }

    /// Returns the equal table of another node, if that was faster.
    fn add(&self, table: Arc<Table>) -> Arc<Table> {
        let mut tables = self.tables();
        tables.retain(|_, table| table.strong_count() > 0);
        let known = tables.entry(table.digests().sum()).or_default();
        known.upgrade().unwrap_or_else(|| {
            *known = Arc::downgrade(&table);
            table
        })
    }
}

/// A node's side of the differences of one session.
#[derive(Debug, Default)]
pub struct Incoming {
    shared: SharedTables,
    arriving: Option<Arriving>,
    local: LocalEndpoints,
}

#[derive(Debug)]
enum Arriving {
    /// With the parts so far.
    Partly(Arc<Table>),
    /// Another node has made it.
    Whole(Arc<Table>),
}

impl Incoming {
    /// At the beginning of a session.
    #[must_use]
    pub fn new(shared: SharedTables) -> Self {
        Self {
            shared,
            ..Self::default()
        }
    }

    /// The node's own endpoints in the last table that [`Incoming::take`] has returned.
    #[must_use]
    pub fn local(&self) -> LocalEndpoints {
        self.local.clone()
    }

    /// Takes a message for a node that has the table `present`. With the last part of a difference,
    /// it returns the next table.
    ///
    /// # Errors
    /// [`DifferenceError`]; the session must end.
    pub fn take(
        &mut self,
        present: &Arc<Table>,
        facts: &Facts,
    ) -> Result<Option<Arc<Table>>, DifferenceError> {
        let [Fact { key, value }, local @ ..] = facts.entries.as_slice() else {
            return Err(DifferenceError::Unreadable);
        };
        let digest = u64::from_str_radix(key, 16).map_err(|_| DifferenceError::Unreadable)?;
        let mut arriving = match (self.shared.get(digest), self.arriving.take()) {
            (Some(table), _) => Arriving::Whole(table),
            (None, begun) => begun.unwrap_or_else(|| Arriving::Partly(present.clone())),
        };
        if let Arriving::Partly(table) = &mut arriving {
            let part = unpack(value).ok_or(DifferenceError::Unreadable)?;
            apply(Arc::make_mut(table), part)?;
        }
        if facts.more {
            self.arriving = Some(arriving);
            return Ok(None);
        }
        for entry in local {
            self.local.apply(entry).ok_or(DifferenceError::Unreadable)?;
        }
        match arriving {
            Arriving::Whole(table) => Ok(Some(table)),
            Arriving::Partly(table) if table.digests().sum() == digest => {
                Ok(Some(self.shared.add(table)))
            }
            Arriving::Partly(_) => Err(DifferenceError::OtherBase),
        }
    }
}

fn apply(table: &mut Table, part: wire::ServiceChanges) -> Result<(), DifferenceError> {
    if !part.cleared_buckets.is_empty() {
        let buckets = part.cleared_buckets.iter();
        let buckets: BTreeSet<usize> = buckets.map(|bucket| *bucket as usize).collect();
        for (name, _) in table.clone().iter() {
            if buckets.contains(&name.bucket()) {
                table.set(name, None);
            }
        }
    }
    for change in part.changes {
        let name = Name::new(&change.namespace, &change.name);
        let before = table.get(&name).map(Arc::as_ref);
        if before.map(|service| service.digest) != change.base {
            return Err(DifferenceError::OtherBase);
        }
        let after = match change.digest {
            Some(_) => Some(Service::changed(before, change).ok_or(DifferenceError::Unreadable)?),
            None => None,
        };
        table.set(&name, after);
    }
    Ok(())
}
