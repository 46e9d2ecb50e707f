//! By how much a transaction grows the store, and how far beyond the quota it may go.

use super::capacity::Capacity;
use super::usage::{cost, used_bytes};
use crate::command::{Transaction, Write};
use crate::encoding::Encoded;
use crate::journal::Note;
use crate::key::Key;
use crate::limits::{OBJECT_BYTES, REPORT_GROWTH_BYTES, SCALE_GROWTH_BYTES, SMALL_GROWTH_BYTES};
use crate::object::{Meta, Object, PODS};
use crate::raw::RawJson;
use crate::records::{MEMBERS, REPLACEMENTS, REVOCATIONS, Record as _, TOKENS};
use crate::server_name::ServerName;
use crate::view::View;
use std::sync::Arc;

const EVENTS: &str = "events";
const NODES: &str = "nodes";
const LEASES: &str = "leases.coordination.k8s.io";
const NODE_LEASES_NAMESPACE: &str = "kube-node-lease";

/// What a write is for. Each class has more headroom than the one before, so a flood of
/// one class stops no later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    /// A client creates an object, or grows one much. It ends at the quota.
    Client,
    /// Events, new leases, and a client's small change of an object.
    Optional,
    /// A controller creates an object, or grows one much.
    Workload,
    /// Nodes' reports, statuses, bindings, leases, the cluster's records, and the scale of a workload.
    Upkeep,
    /// Deletions, and what replaces a server. It has no limit.
    Exempt,
}

/// What a transaction asks for.
#[derive(Debug)]
pub(super) struct Demand {
    pub(super) growth: u64,
    /// The first among those of the writes that grow.
    class: Class,
    /// About what the other objects of a new object's controller cost.
    sibling_bytes: u64,
}

/// One put, beside the object that it replaces.
struct Put<'a> {
    key: &'a Key,
    before: Option<Arc<Object>>,
    meta: Meta,
    cost: u64,
}

/// The growth if every put creates an object without labels.
pub(super) fn estimate(transaction: &Transaction) -> u64 {
    let sizes = transaction.writes.iter().map(|write| match write {
        Write::Put(_, object) => (object.json.len() + OBJECT_BYTES) as u64,
        Write::Delete(_) | Write::Add(..) => 0,
    });
    sizes.sum()
}

/// `apply` refuses an object whose metadata cannot be read.
pub(super) fn meta_of(key: &Key, object: &Encoded) -> Meta {
    Meta::read_from(&key.resource, RawJson::new(&object.json)).unwrap_or_default()
}

/// Whether it is one of the cluster's own records. No kind can have that group.
pub(super) fn is_record(key: &Key) -> bool {
    key.resource.ends_with(".pontoon")
}

fn can_stop_pods(resource: &str) -> bool {
    let group = resource.split_once('.').map(|(_, group)| group);
    matches!(group, Some("apps" | "batch")) || [NODES, "replicationcontrollers"].contains(&resource)
}

impl Demand {
    pub(super) fn of(view: &View, transaction: &Transaction, quota: u64) -> Self {
        let mut demand = Self {
            growth: 0,
            class: Class::Exempt,
            sibling_bytes: 0,
        };
        // Its sender must learn that it was done.
        if transaction
            .request
            .is_some_and(|it| view.done(&it.id).is_some())
        {
            return demand;
        }
        let writes = || transaction.writes.iter().filter(|it| !Note::is_in(it));
        let has_only_events = writes().all(|it| &*it.key().resource == EVENTS);
        let (mut added, mut freed) = (0_u64, 0_u64);
        for write in writes() {
            let before = view.stored(write.key()).map(crate::Stored::object);
            let old_cost = before
                .as_ref()
                .map_or(0, |it| cost(it.json.len(), &it.meta));
            let put = match write {
                Write::Put(key, object) => Put::new(view, key, object, before),
                Write::Delete(_) => {
                    freed += old_cost;
                    continue;
                }
                Write::Add(..) => continue,
            };
            added += put.cost;
            freed += old_cost;
            if put.cost <= old_cost {
                continue;
            }
            let class = match &*put.key.resource {
                EVENTS if has_only_events => Class::Optional,
                // A node's report brings its events along.
                EVENTS => Class::Upkeep,
                _ => put.class(put.cost - old_cost, transaction),
            };
            demand.class = demand.class.min(class);
            if class == Class::Workload && demand.sibling_bytes == 0 && used_bytes(view) > quota {
                demand.sibling_bytes = put.siblings(view) * put.cost;
            }
        }
        demand.growth = added.saturating_sub(freed);
        demand
    }

    /// Whether it may be proposed to a store of `used` bytes, whose headroom begins at `base`.
    pub(super) fn fits(&self, used: u64, quota: u64, base: u64, step: u64) -> bool {
        let after = used + self.growth;
        let steps = |count: u64| base.saturating_add(count * step);
        match self.class {
            _ if self.growth == 0 => true,
            Class::Client => after <= quota,
            Class::Optional => after <= steps(1),
            // The third step is for workloads that are smaller than what is left of it. So one that
            // grows without end leaves room for the replacement of others' pods.
            Class::Workload => after <= steps(2) || after + self.sibling_bytes <= steps(3),
            Class::Upkeep => after <= steps(4),
            Class::Exempt => true,
        }
    }
}

impl<'a> Put<'a> {
    fn new(view: &View, key: &'a Key, object: &Encoded, before: Option<Arc<Object>>) -> Self {
        // With the old revision's digits, an update of the same size has the same cost.
        let revision = before.as_ref().map_or(view.revision(), |it| it.revision);
        let inserted = r#""resourceVersion":"","#.len() + revision.0.max(1).ilog10() as usize + 1;
        let meta = meta_of(key, object);
        Self {
            key,
            before,
            cost: cost(object.json.len() + inserted, &meta),
            meta,
        }
    }

    fn class(&self, growth: u64, transaction: &Transaction) -> Class {
        let resource = &*self.key.resource;
        let is_controller = transaction.fence.is_some();
        let is_person = transaction.writes.last().is_some_and(Note::is_in);
        let is_small = growth <= SMALL_GROWTH_BYTES;
        let may_be_report = !is_person && growth <= REPORT_GROWTH_BYTES;
        if [
            MEMBERS,
            TOKENS,
            REPLACEMENTS,
            REVOCATIONS,
            Capacity::RESOURCE,
            ServerName::RESOURCE,
        ]
        .contains(&resource)
        {
            return Class::Exempt;
        }
        match (self.before.as_deref(), resource) {
            (Some(before), _)
                if self.meta.deleting && is_small && (is_controller || !before.meta.deleting) =>
            {
                Class::Exempt
            }
            _ if is_record(self.key) => Class::Upkeep,
            (Some(_), PODS | LEASES) | (_, NODES) if may_be_report => Class::Upkeep,
            (None, LEASES) if &*self.key.namespace == NODE_LEASES_NAMESPACE => Class::Upkeep,
            (Some(_), _) if is_small && is_controller => Class::Upkeep,
            // A workload that holds the headroom must be scaled down.
            (Some(_), _) if growth <= SCALE_GROWTH_BYTES && can_stop_pods(resource) => {
                Class::Upkeep
            }
            (Some(_), _) if is_small => Class::Optional,
            _ if is_controller => Class::Workload,
            (None, LEASES) if is_small => Class::Optional,
            _ => Class::Client,
        }
    }

    fn siblings(&self, view: &View) -> u64 {
        let controller = self.meta.owners.iter().find(|it| it.controller);
        controller.map_or(0, |it| {
            view.owned.keys(it.uid.as_bytes(), &[]).count() as u64
        })
    }
}
