//! What nodes have pulled under one name, and who is downloading it. Pure.
//!
//! An offer is only a node's word. So its grants open only that node's own copy, and it speaks for a
//! tag only if the node had a pod with that tag. The last pull needs no pod: it is only a hint to a
//! node that reads the image with the workload's own logins.

use crate::fleet::Fleet;
use crate::limits::{IMAGE_CLAIM_SECONDS, IMAGE_COPIES, IMAGE_COPIES_ALIKE, IMAGE_HISTORY};
use pontoon_objects::internal::image_name::repository;
use pontoon_state::records::Record;
use pontoon_wire::internal::node::v1 as wire;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PulledName {
    /// Signs tickets. It never leaves the servers.
    secret: String,
    /// One for each node. Those of the newest digest come first.
    copies: Vec<NodeCopy>,
    claims: Vec<Claim>,
    /// The newest first. A digest outlives its holders, so that no older one takes its place.
    history: Vec<Version>,
    /// The digest of the last pull, if that could not change the order of the history.
    #[serde(rename = "setBack", skip_serializing_if = "Option::is_none")]
    set_back: Option<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    digest: String,
    /// It has had a witness, so a pod may have run it.
    is_used: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct NodeCopy {
    node: String,
    /// A revocation or a new join voids the copy.
    joined: Option<String>,
    architecture: String,
    digest: String,
    grants: Vec<String>,
    /// The node says that the registry told it the digest, and it had a pod with the name.
    is_witness: bool,
}

/// A node downloads an image for all that ask alike.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Claim {
    node: String,
    /// Digest, architecture and grant.
    subject: [String; 3],
    /// In Unix seconds.
    renewed: i64,
}

impl Record for PulledName {
    const RESOURCE: &'static str = "pulledimages.pontoon";
    const KIND: &'static str = "PulledImage";
}

impl NodeCopy {
    fn address(&self, fleet: &impl Fleet) -> Option<String> {
        fleet.machine(&self.node)?.address
    }

    /// Whether this one makes the other needless.
    fn covers(&self, other: &Self) -> bool {
        (&self.digest, &self.architecture) == (&other.digest, &other.architecture)
            && (self.is_witness || !other.is_witness)
            && other.grants.iter().all(|it| self.grants.contains(it))
    }
}

impl PulledName {
    /// `is_used` tells whether a pod of the node has the name. It is costly, and so asked last.
    pub(crate) fn offer(
        &mut self,
        fleet: &impl Fleet,
        node: &str,
        offer: &wire::ImageOffer,
        is_used: impl FnOnce() -> bool,
    ) {
        self.add_copy(fleet, node, offer, is_used);
        if offer.is_resolved {
            // Offers are repeated, so they do not make a known digest the newest.
            self.resolved(&offer.digest, || false);
        }
        let has_witness = !self.witnesses(&offer.digest).is_empty();
        if let Some(version) = self.history.iter_mut().find(|it| it.digest == offer.digest) {
            version.is_used |= has_witness;
        }
    }

    /// Whether a pull of this digest may change the record.
    pub(crate) fn is_news(&self, digest: &str) -> bool {
        self.set_back.is_some() || self.history.first().is_some_and(|it| it.digest != digest)
    }

    /// A node pulls the tag, and the registry has just named this digest.
    pub(crate) fn pulled(&mut self, digest: &str, may_set_back: impl FnOnce() -> bool) {
        self.resolved(digest, may_set_back);
        let is_first = self.history.first().is_some_and(|it| it.digest == digest);
        self.set_back = (!is_first).then(|| digest.to_owned());
    }

    /// The digest that the cluster pulled last, unless the image `current` may be newer. That is an
    /// exact name, or empty.
    pub(crate) fn last_pull(&self, current: &str) -> Option<&str> {
        let last = self
            .set_back
            .as_ref()
            .unwrap_or(&self.history.first()?.digest);
        let is_known = self.history.iter().any(|it| current.ends_with(&it.digest));
        (current.is_empty() || is_known).then_some(last.as_str())
    }

    pub(crate) fn is_on(&self, node: &str, digest: &str) -> bool {
        self.copies
            .iter()
            .any(|it| it.node == node && it.digest == digest)
    }

    /// The registry has named this digest. A known one means that the tag was set back.
    pub(crate) fn resolved(&mut self, digest: &str, may_set_back: impl FnOnce() -> bool) {
        if let Some(place) = self.history.iter().position(|it| it.digest == digest) {
            if may_set_back() {
                self.history[..=place].rotate_right(1);
            }
            return;
        }
        if self.history.len() >= IMAGE_HISTORY {
            let newest = self.history.iter().find(|it| it.is_used);
            let needless = self.history.iter().rposition(|it| {
                Some(it) != newest && self.copies.iter().all(|copy| copy.digest != it.digest)
            });
            if let Some(place) = needless {
                self.history.remove(place);
            }
        }
        let version = Version {
            digest: digest.to_owned(),
            is_used: false,
        };
        self.history.insert(0, version);
        self.set_back = None;
    }

    fn add_copy(
        &mut self,
        fleet: &impl Fleet,
        node: &str,
        offer: &wire::ImageOffer,
        is_used: impl FnOnce() -> bool,
    ) {
        let Some(machine) = fleet.machine(node) else {
            return;
        };
        self.drop_void(fleet);
        self.claims
            .retain(|it| it.node != node || it.subject[0] != offer.digest);
        self.copies
            .retain(|it| it.node != node || it.digest == offer.digest);
        if let Some(known) = self.copies.iter_mut().find(|it| it.node == node) {
            known.grants.clone_from(&offer.grants);
            known.is_witness = known.is_witness || (offer.is_resolved && is_used());
            return;
        }
        let mut copy = NodeCopy {
            node: node.to_owned(),
            joined: machine.joined,
            architecture: machine.architecture,
            digest: offer.digest.clone(),
            grants: offer.grants.clone(),
            is_witness: offer.is_resolved,
        };
        let alike = self
            .copies
            .iter()
            .filter(|it| it.covers(&copy) && it.address(fleet).is_some());
        if alike.count() >= IMAGE_COPIES_ALIKE {
            return;
        }
        // A late offer of an old digest does not make that the newest.
        let place = self.copies.iter().position(|it| it.digest == copy.digest);
        if self.copies.len() >= IMAGE_COPIES {
            let lost = self
                .copies
                .iter()
                .rposition(|it| it.address(fleet).is_none());
            let older = self.copies.iter().rposition(|it| it.digest != copy.digest);
            let Some(needless) = lost.or(older.filter(|it| Some(*it) > place)) else {
                return;
            };
            self.copies.remove(needless);
        }
        copy.is_witness = copy.is_witness && is_used();
        self.copies
            .insert(place.unwrap_or(0).min(self.copies.len()), copy);
    }

    pub(crate) fn withdraw(&mut self, node: &str) {
        self.copies.retain(|it| it.node != node);
        self.claims.retain(|it| it.node != node);
    }

    /// A record has a secret and a history while it has copies.
    pub(crate) fn keep_secret(&mut self, new: impl FnOnce() -> String) {
        if self.copies.is_empty() {
            self.secret.clear();
            self.history.clear();
            self.set_back = None;
        } else if self.secret.is_empty() {
            self.secret = new();
        }
    }

    pub(crate) fn locate(
        &mut self,
        fleet: &impl Fleet,
        node: &str,
        query: &wire::PulledImageQuery,
        now: i64,
    ) -> wire::ImageLocation {
        self.drop_void(fleet);
        let mut found = wire::ImageLocation::default();
        let exact = query.name.split_once('@').map(|it| it.1.to_owned());
        let known = query.digest.clone().or(exact);
        let is_remembered = known.is_none();
        let digest = known.or_else(|| self.last_digest(node));
        let (Some(digest), Some(machine)) = (digest, fleet.machine(node)) else {
            return found;
        };
        if is_remembered {
            // Also without holders, so that the node does not start an older image of its own.
            found.digest.clone_from(&digest);
            if !self.is_believed(fleet, node, &query.name, &digest) {
                return found;
            }
        }
        for grant in &query.grants {
            let usable = self.copies.iter().filter(|it| {
                it.node != node
                    && it.digest == digest
                    && it.architecture == machine.architecture
                    && it.grants.contains(grant)
            });
            found
                .holders
                .extend(usable.filter_map(|it| self.holder(fleet, it, node, &query.name)));
            if !found.holders.is_empty() {
                found.witnesses = self.witnesses(&digest);
                (found.digest, found.grant) = (digest, grant.clone());
                return found;
            }
        }
        if let (Some(_), Some(grant)) = (&query.digest, query.grants.first()) {
            let claim = Claim {
                node: node.to_owned(),
                subject: [digest, machine.architecture, grant.clone()],
                renewed: now,
            };
            found.downloader = self.downloader(claim, query.claims).unwrap_or_default();
            let downloader = fleet.machine(&found.downloader);
            found.downloader_address = downloader.and_then(|it| it.address).unwrap_or_default();
        }
        found
    }

    /// Answers a query for a digest in an outage from the record of a tag of the same repository.
    /// The tickets name that tag, under which holders keep the image. The node itself may be one.
    pub(crate) fn locate_under_tag(
        mut self,
        fleet: &impl Fleet,
        node: &str,
        query: &wire::PulledImageQuery,
        tag: &str,
    ) -> Option<wire::ImageLocation> {
        let (place, digest) = query.name.split_once('@')?;
        // The grant of an image without a login is the same in all repositories.
        if repository(tag) != place {
            return None;
        }
        self.drop_void(fleet);
        let architecture = fleet.machine(node)?.architecture;
        query.grants.iter().find_map(|grant| {
            let usable = self.copies.iter().filter(|it| {
                it.digest == digest && it.architecture == architecture && it.grants.contains(grant)
            });
            let holders = Vec::from_iter(usable.filter_map(|it| self.holder(fleet, it, node, tag)));
            (!holders.is_empty()).then(|| wire::ImageLocation {
                digest: digest.to_owned(),
                grant: grant.clone(),
                witnesses: holders.iter().map(|it| it.node.clone()).collect(),
                holders,
                ..wire::ImageLocation::default()
            })
        })
    }

    /// Whether [`Self::locate`] gave `peer` this ticket for `holder`.
    pub(crate) fn honours(&self, ticket: &wire::ImageTicket, peer: &str, holder: &str) -> bool {
        let expected = self.sign(&ticket.digest, peer, holder);
        // Hashes are compared, so that the time tells nothing.
        !self.secret.is_empty() && Sha256::digest(expected) == Sha256::digest(&ticket.signature)
    }

    fn holder(
        &self,
        fleet: &impl Fleet,
        copy: &NodeCopy,
        peer: &str,
        name: &str,
    ) -> Option<wire::ImageHolder> {
        Some(wire::ImageHolder {
            node: copy.node.clone(),
            address: copy.address(fleet)?,
            ticket: Some(wire::ImageTicket {
                name: name.to_owned(),
                digest: copy.digest.clone(),
                signature: self.sign(&copy.digest, peer, &copy.node),
            }),
        })
    }

    /// The secret comes last, so a signature cannot be extended.
    fn sign(&self, digest: &str, peer: &str, holder: &str) -> String {
        let text = format!("{peer} {holder} {digest} {}", self.secret);
        hex::encode(Sha256::digest(text))
    }

    /// The newest digest of a tag that a pod may have run, or that this node has.
    fn last_digest(&self, node: &str) -> Option<String> {
        let own = self.copies.iter().find(|it| it.node == node);
        let counts = |it: &&Version| it.is_used || own.is_some_and(|own| own.digest == it.digest);
        Some(self.history.iter().find(counts)?.digest.clone())
    }

    /// A single witness does not overrule another whose pod has the tag. The pod for which `node`
    /// asks counts only if it has started.
    fn is_believed(&self, fleet: &impl Fleet, node: &str, name: &str, digest: &str) -> bool {
        let mut others = self
            .copies
            .iter()
            .filter(|it| it.is_witness && it.digest != digest);
        match self.witnesses(digest).len() {
            0 => false,
            1 => !others.any(|it| match it.node == node {
                true => fleet.has_started(node, &it.digest),
                false => fleet.images(&it.node).contains(name),
            }),
            _ => true,
        }
    }

    fn witnesses(&self, digest: &str) -> Vec<String> {
        let all = self
            .copies
            .iter()
            .filter(|it| it.is_witness && it.digest == digest);
        all.map(|it| it.node.clone()).collect()
    }

    fn downloader(&mut self, claim: Claim, wants: bool) -> Option<String> {
        // A claim from the future is of a clock that was wrong.
        self.claims
            .retain(|it| it.renewed.abs_diff(claim.renewed) < IMAGE_CLAIM_SECONDS);
        if let Some(held) = self
            .claims
            .iter_mut()
            .find(|it| it.subject == claim.subject)
        {
            if held.node == claim.node {
                held.renewed = claim.renewed;
            }
            return Some(held.node.clone());
        }
        if !wants || self.claims.len() >= IMAGE_COPIES_ALIKE {
            return None;
        }
        self.claims.push(claim.clone());
        Some(claim.node)
    }

    fn drop_void(&mut self, fleet: &impl Fleet) {
        self.copies.retain(|copy| {
            fleet
                .machine(&copy.node)
                .is_some_and(|it| it.joined == copy.joined)
        });
    }
}
