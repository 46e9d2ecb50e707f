//! How nodes cross from the old authority to the new one.
//!
//! The holder of the old keys can show the certificate of any node. So only nodes that were there
//! before cross, and each keeps one certificate: a second one revokes the first. Whoever takes a
//! node's certificate puts that node out, which shows.

use super::{Rotation, failed, present, put};
use crate::certificates::kept_until;
use crate::{Registrar, RegistrarError, is_of_join};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_identity::authority::generations::{Announcement, Stage};
use pontoon_identity::{CertificateSummary, Target, pem};
use pontoon_objects::VerbError;
use pontoon_objects::access::nodes::addresses::hosts;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::records::{self, Record, Revocation, Wish};
use pontoon_state::{ObjectRef, Replica, Stored, Transaction, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// How far a node has followed. The record has the node's name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Crossing {
    generation: String,
    /// Of the certificate that it was given last.
    serial: String,
    /// The digest of the announcement that it has followed last.
    followed: String,
}

impl Record for Crossing {
    const RESOURCE: &'static str = "nodeauthorities.pontoon";
    const KIND: &'static str = "NodeAuthority";
}

impl Crossing {
    fn of(view: &View, node: &str, rotation: &Rotation) -> Self {
        let found = Self::find(view, node).map(|(crossing, _)| crossing);
        let found = found.filter(|crossing| crossing.generation == rotation.generation);
        found.unwrap_or_else(|| Self {
            generation: rotation.generation.clone(),
            ..Self::default()
        })
    }
}

/// What nodes are told. `None` before the first replacement.
pub fn announcement(view: &View) -> Option<Announcement> {
    let bundle = TrustBundle::of(view)?;
    Some(Announcement::new(
        bundle.certificates,
        bundle.old_token_keys,
    ))
}

/// Records that a node has followed the announcement with this digest.
pub async fn take_note(replica: &dyn Replica, node: &str, digest: &str) -> Result<(), VerbError> {
    let view = replica.read().await?;
    let is_newest = announcement(&view).is_some_and(|newest| newest.digest() == digest);
    let rotation = Rotation::of(&view).filter(|it| is_newest && it.stage >= Stage::Announcing);
    let Some(mut crossing) = rotation.map(|rotation| Crossing::of(&view, node, &rotation)) else {
        return Ok(());
    };
    if crossing.followed == digest {
        return Ok(());
    }
    digest.clone_into(&mut crossing.followed);
    let written = replica.propose(put(Transaction::default(), &view, node, &crossing));
    let written = written.await?.committed().map(drop);
    written.map_err(|refusal| VerbError::Unavailable(refusal.to_string()))
}

impl Registrar {
    /// Prepares the renewal of a node's certificate. Says whether [`Registrar::cross`] must follow.
    pub(crate) fn may_cross(&self, view: &View, node: &str) -> Result<bool, RegistrarError> {
        let Some(rotation) = Rotation::under_way(view).filter(|it| it.stage >= Stage::Announcing)
        else {
            return Ok(false);
        };
        let stored = view.read(&ObjectRef::<Node>::new("", node));
        let stored = stored.map_err(VerbError::from)?;
        if !stored.is_some_and(|stored| is_entitled(view, &stored, &rotation)) {
            return Err(RegistrarError::Denied(format!(
                "node {node} is revoked, or did not exist when the replacement of the CAs began: let it join again afterwards"
            )));
        }
        self.follow(&rotation).map(|()| true)
    }

    /// Records a node's certificate of the new authority, and revokes the one before.
    pub(crate) async fn cross(
        &self,
        view: &View,
        node: &str,
        certificate: &str,
    ) -> Result<(), RegistrarError> {
        let rotation = Rotation::of(view).ok_or_else(crate::busy)?;
        let chain =
            pem::certificates("a node's certificate", certificate.as_bytes()).map_err(failed)?;
        let serial = CertificateSummary::of(&chain[0]).map_err(failed)?.serial;
        let mut crossing = Crossing::of(view, node, &rotation);
        let earlier = std::mem::replace(&mut crossing.serial, serial);
        let mut all = put(Transaction::default(), view, node, &crossing);
        if !earlier.is_empty() && earlier != crossing.serial {
            tracing::warn!(
                node,
                earlier,
                "a node asks twice for a certificate of the new CA"
            );
            let now = self.world.now();
            let revocation = Revocation {
                before: now.to_string(),
                until: kept_until(now, None)?.to_string(),
                by: "system:apiserver".into(),
                reason: format!("node {node} asked again while the CAs were replaced"),
            };
            all = put(all, view, &Target::Serial(earlier).to_string(), &revocation);
        }
        self.commit(all).await?.ok_or_else(crate::busy)
    }
}

/// The ready nodes that have yet to follow the newest announcement.
pub(super) fn awaited<'a>(view: &'a View, rotation: &'a Rotation) -> impl Iterator<Item = &'a str> {
    let digest = announcement(view).unwrap_or_default().digest();
    let late = view.of::<Node>().list(None).filter(move |node| {
        let followed = Crossing::of(view, &node.key().name, rotation).followed;
        // One that was left behind cannot hear the last announcement.
        let is_out = followed.is_empty() && rotation.stage == Stage::Retiring;
        let is_expected = |node: Node| node.is_true("Ready") && is_entitled(view, &node, rotation);
        followed != digest && !is_out && read(*node).is_some_and(is_expected)
    });
    late.map(|node| &*node.key().name)
}

/// Fills in the lists of nodes.
pub(super) fn survey(view: &View, last: Option<&Rotation>, status: &mut wire::AuthoritiesStatus) {
    let mut of_removed: Vec<IpAddr> = Vec::new();
    for (_, member) in records::members(view)
        .iter()
        .filter(|(_, it)| it.wish == Wish::Removed)
    {
        of_removed.extend(hosts(member));
    }
    for (_, member) in present(view) {
        of_removed.retain(|address| hosts(&member).all(|host| host != *address));
    }
    for stored in view.of::<Node>().list(None) {
        let (name, node) = (&*stored.key().name, read(stored).unwrap_or_default());
        let addresses = node.status.iter().flat_map(|it| &it.addresses).flatten();
        let mut addresses = addresses.filter_map(|it| it.address.parse().ok());
        if addresses.any(|it| of_removed.contains(&it)) && !is_revoked(view, name) {
            status.nodes_of_removed_servers.push(name.to_owned());
        }
        if !node.is_true("Ready") {
            status.nodes_down.push(name.to_owned());
        }
        if last.is_some_and(|last| {
            let crossing = Crossing::of(view, name, last);
            existed(&node, &last.finished)
                && crossing.followed.is_empty()
                && crossing.serial.is_empty()
        }) {
            status.nodes_left_behind.push(name.to_owned());
        }
    }
}

/// A node that cannot be read counts as down. It must not hold up the replacement.
fn read(node: Stored<'_, Node>) -> Option<Node> {
    let node = node.content();
    if let Err(error) = &node {
        tracing::warn!(%error, cause = %error.source, "a node counts as down");
    }
    node.ok()
}

fn is_entitled(view: &View, node: &Node, rotation: &Rotation) -> bool {
    let name = node.metadata.name.as_deref().unwrap_or_default();
    existed(node, &rotation.began) && !is_revoked(view, name)
}

fn existed(node: &Node, at: &str) -> bool {
    let made = node.metadata.creation_timestamp.as_ref();
    made.map(|time| time.0) <= at.parse::<Timestamp>().ok()
}

/// Whether an administrator has revoked it since it joined last. Its date of issue proves nothing
/// here, because the holder of the old key chooses it.
fn is_revoked(view: &View, node: &str) -> bool {
    let found = Revocation::find(view, &Target::Node(node.to_owned()).to_string());
    found.is_some_and(|(revocation, _)| !is_of_join(&revocation))
}
