//! Which digest a loaded name means, and which images lack their second copy. Pure.
//!
//! Only an administrator's load gives a name its digest. The holders are in the inventory that the
//! crate `backups` writes (ADR 47).

use crate::fleet::Fleet;
use crate::limits::{IMAGE_OFFERS, IMAGE_REPAIR_TURN_SECONDS};
use crate::records::stored;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_state::View;
use pontoon_state::records::Record;
use pontoon_wire::internal::node::v1 as wire;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LoadedName {
    /// By architecture.
    digests: BTreeMap<String, String>,
    /// The holders from which a person has removed it since.
    removed: BTreeSet<String>,
    /// The digests that nodes had at the last load. No later image is ever replaced.
    earlier: BTreeSet<String>,
    /// It came from the registry of its name, and gives way to a pull.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stand_in: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    versions: Vec<Version>,
}

#[derive(Serialize, Deserialize)]
struct Version {
    digest: String,
    nodes: BTreeSet<String>,
}

/// All records, decoded once.
struct Catalogue(Vec<(String, LoadedName, Inventory)>);

#[derive(Default)]
pub(crate) struct Repairs {
    /// The images that are on one ready node, and should be on two.
    single: Vec<Repair>,
    /// By node: its images that a load elsewhere has replaced.
    outdated: BTreeMap<String, Vec<wire::ImageTicket>>,
}

struct Repair {
    name: String,
    holder: String,
    /// The nodes that can take the second copy.
    candidates: Vec<Arc<str>>,
}

impl Record for LoadedName {
    const RESOURCE: &'static str = "loadedimages.pontoon";
    const KIND: &'static str = "LoadedImage";
}

impl Record for Inventory {
    const RESOURCE: &'static str = "backupimages.pontoon";
    const KIND: &'static str = "BackupImage";
}

impl LoadedName {
    pub(crate) fn load(&mut self, inventory: &Inventory, architecture: String, digest: &str) {
        let before = self.digests.insert(architecture, digest.to_owned());
        let held = inventory.versions.iter().map(|it| it.digest.clone());
        self.earlier = held.chain(before).collect();
        self.removed.clear();
        self.is_stand_in = false;
    }

    /// The name goes with its last holder.
    pub(crate) fn remove(&mut self, inventory: &Inventory, node: &str) {
        if inventory.lists(node) {
            self.removed.insert(node.to_owned());
        }
        if self
            .digests
            .values()
            .all(|it| self.holders(inventory, it).is_empty())
        {
            *self = Self::default();
        }
    }

    pub(crate) fn has(&self, digest: &str) -> bool {
        self.digests.values().any(|it| it == digest)
    }

    fn holders<'a>(&self, inventory: &'a Inventory, digest: &str) -> Vec<&'a String> {
        let versions = inventory.versions.iter().filter(|it| it.digest == digest);
        versions
            .flat_map(|it| &it.nodes)
            .filter(|it| !self.removed.contains(*it))
            .collect()
    }
}

impl Inventory {
    /// Whether the node has any image of the name.
    fn lists(&self, node: &str) -> bool {
        self.versions.iter().any(|it| it.nodes.contains(node))
    }
}

/// The address of a ready node of this architecture.
fn address(fleet: &impl Fleet, node: &str, architecture: &str) -> Option<String> {
    fleet
        .machine(node)
        .filter(|it| it.architecture == architecture)?
        .address
}

/// Each node that has a loaded image of the name, with its digest.
pub(crate) fn copies(view: &View, name: &str) -> Vec<(String, String)> {
    let (record, inventory): (LoadedName, Inventory) = (stored(view, name), stored(view, name));
    let mut copies = Vec::new();
    for version in &inventory.versions {
        let nodes = version.nodes.difference(&record.removed);
        copies.extend(nodes.map(|it| (it.clone(), version.digest.clone())));
    }
    copies
}

/// The digests that an administrator's load has given the name.
pub(crate) fn shared_digests(view: &View, name: &str) -> BTreeSet<String> {
    let (record, inventory): (LoadedName, Inventory) = (stored(view, name), stored(view, name));
    let digests = inventory.versions.into_iter().map(|it| it.digest);
    digests.filter(|it| record.has(it)).collect()
}

pub(crate) fn locate(view: &View, node: &str, name: &str) -> Option<wire::ImageLocation> {
    let (record, inventory): (LoadedName, Inventory) = (stored(view, name), stored(view, name));
    let architecture = view.machine(node)?.architecture;
    let digest = record.digests.get(&architecture)?;
    // A person may have pulled another image under the name on all its nodes.
    inventory.versions.iter().find(|it| it.digest == *digest)?;
    let holders = record
        .holders(&inventory, digest)
        .into_iter()
        .filter_map(|holder| {
            Some(wire::ImageHolder {
                address: address(view, holder, &architecture)?,
                node: holder.clone(),
                ticket: Some(wire::ImageTicket {
                    name: name.to_owned(),
                    digest: digest.clone(),
                    signature: String::new(),
                }),
            })
        });
    Some(wire::ImageLocation {
        digest: digest.clone(),
        holders: holders.collect(),
        ..wire::ImageLocation::default()
    })
}

impl Repairs {
    pub(crate) fn of(view: &View) -> Arc<Self> {
        let catalogue = view.derived(&[LoadedName::RESOURCE, Inventory::RESOURCE], |view, _| {
            let all = LoadedName::all(view)
                .map(|(name, record)| (name.clone(), record, stored(view, &name)));
            Catalogue(all.collect())
        });
        if catalogue.0.is_empty() {
            return Arc::default();
        }
        view.derived(
            &[LoadedName::RESOURCE, Inventory::RESOURCE, Node::RESOURCE],
            |view, _| {
                let nodes =
                    Vec::from_iter(view.of::<Node>().list(None).map(|it| it.key().name.clone()));
                let mut repairs = Self::default();
                for (name, record, inventory) in &catalogue.0 {
                    repairs.add(view, &nodes, name, record, inventory);
                }
                repairs
            },
        )
    }

    pub(crate) fn add(
        &mut self,
        fleet: &impl Fleet,
        nodes: &[Arc<str>],
        name: &str,
        record: &LoadedName,
        inventory: &Inventory,
    ) {
        for (architecture, digest) in &record.digests {
            let is_ready = |node: &str| address(fleet, node, architecture).is_some();
            let holders = record.holders(inventory, digest);
            let mut ready = holders.iter().copied().filter(|it| is_ready(it));
            let Some(holder) = ready.next() else {
                continue;
            };
            let replaced = inventory
                .versions
                .iter()
                .filter(|it| it.digest != *digest && record.earlier.contains(&it.digest));
            for version in replaced {
                for node in version
                    .nodes
                    .iter()
                    .filter(|it| is_ready(it) && !holders.contains(it))
                {
                    self.outdated
                        .entry(node.clone())
                        .or_default()
                        .push(wire::ImageTicket {
                            name: name.to_owned(),
                            digest: version.digest.clone(),
                            signature: String::new(),
                        });
                }
            }
            if ready.next().is_some() {
                continue;
            }
            let is_free = |node: &str| !inventory.lists(node) && !record.removed.contains(node);
            let candidates = Vec::from_iter(
                nodes
                    .iter()
                    .filter(|it| is_free(it) && is_ready(it))
                    .cloned(),
            );
            let is_lost = |node: &str| fleet.machine(node).is_some_and(|it| it.address.is_none());
            let mut others = inventory
                .versions
                .iter()
                .filter(|it| it.digest != *digest)
                .flat_map(|it| &it.nodes);
            let is_behind = others.any(|it| it != holder && is_ready(it));
            // A cluster of one node has nothing to repair.
            if !candidates.is_empty() || is_behind || holders.iter().any(|it| is_lost(it)) {
                self.single.push(Repair {
                    name: name.to_owned(),
                    holder: holder.clone(),
                    candidates,
                });
            }
        }
    }

    pub(crate) fn outdated_on(&self, node: &str) -> Vec<wire::ImageTicket> {
        let own = self.outdated.get(node).into_iter().flatten();
        own.take(IMAGE_OFFERS).cloned().collect()
    }

    pub(crate) fn only_on(&self, node: &str) -> Vec<String> {
        let own = self.single.iter().filter(|it| it.holder == node);
        own.map(|it| it.name.clone()).collect()
    }

    /// Candidates take turns, so one that cannot copy does not block the repair.
    pub(crate) fn due_on(&self, node: &str, now: i64) -> Vec<String> {
        let turn = (now.unsigned_abs() / IMAGE_REPAIR_TURN_SECONDS) as usize;
        let due = self.single.iter().filter(|it| {
            let first: usize = it.name.bytes().map(usize::from).sum();
            let chosen = it
                .candidates
                .get((first + turn) % it.candidates.len().max(1));
            chosen.is_some_and(|it| **it == *node)
        });
        due.map(|it| it.name.clone()).take(IMAGE_OFFERS).collect()
    }
}
