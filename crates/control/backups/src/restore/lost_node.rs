//! The restore of all volumes of a node that is gone. The PVCs exist, so it reads no objects from
//! the target. Pure.

use super::contents::Contents;
use super::items::Planner;
use super::lineage::Lineage;
use super::plan::{Action, Obstacle, Plan};
use super::{LEVEL, is_ephemeral, own_volume, replicas};
use crate::error::readable;
use crate::records::{self, ONLY, Series, Setting};
use crate::{Error, Server, catalog, claims};
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim};
use pontoon_api::Resource as _;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_objects::Request;
use pontoon_state::records::{Record as _, Revocation};
use pontoon_state::{DecodeError, Object, Summary, View, level};
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;

/// Whether the leader has found that nobody reaches a node.
struct Unreachable(bool);

impl Summary for Unreachable {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let node: Node = object.content()?;
        let is_unknown = node.has_status("Ready", "Unknown");
        Ok(Self(is_unknown || node.is_true("Suspected")))
    }
}

/// Whether a node is deleted or unreachable. Every server knows that, not only the leader.
pub(crate) fn is_lost(view: &View, node: &str) -> bool {
    let found = view.of::<Node>().find("", node);
    found.is_none_or(|it| readable(it.summary::<Unreachable>()).is_some_and(|it| it.0))
}

/// Why a lost node may still run its pods. Only the leader knows. Whoever deletes the node vouches
/// that it does not, because another machine can have its address.
pub(crate) fn sign_of_life(view: &View, server: &dyn Server, node: &str) -> Option<String> {
    view.get(&claims::node_key(node))
        .filter(|_| is_lost(view, node))?;
    let witness = server.witness_of(node)?;
    Some(format!(
        "the machine of node {node} still answers node {witness}, so its pods could run twice: \
         connect its agent again, or switch it off. If it is certain that they have ended, run \
         `{command}` first",
        command = suggest!("pontoon delete node {}", node)
    ))
}

/// Whether the node of a PVC says that its disk lacks the volume, as after a new installation.
pub(super) fn is_missing(claim: &Object) -> bool {
    readable(claim.content::<PersistentVolumeClaim>()).is_some_and(|it| it.is_true("DataMissing"))
}

/// The node of a PVC's volume, if that or its data is lost and no replica is left.
pub(super) fn lost_node_of(view: &View, claim: &Object) -> Option<String> {
    let claims::Place { node, volume } = claims::place(&own_volume(view, claim)?)?;
    ((is_lost(view, &node) || is_missing(claim)) && replicas::survivor(view, &volume).is_none())
        .then_some(node)
}

/// The lost node of a PVC and the way back, if `series` has a copy for it.
pub(crate) fn advice(
    view: &View,
    claim: &Object,
    series: &Series,
) -> Option<(String, wire::BackupProblem)> {
    let node = lost_node_of(view, claim)?;
    let lineage = Lineage::present(view, &claim.key.namespace)?;
    let cluster = records::get::<Setting>(view, ONLY)?.cluster;
    let mut copies = series.entries.iter().filter(|it| it.copy().is_some());
    copies
        .any(|it| lineage.owns(view, &cluster, claim, it))
        .then(|| wire::BackupProblem {
            summary: match is_lost(view, &node) {
                true => {
                    format!("can be restored from a backup, if its node {node} is gone for good.")
                }
                false => format!(
                    "can be restored from a backup, if the disk of node {node} is gone for good."
                ),
            },
            next: suggest!("pontoon restore node/{}", node).to_string(),
        })
        .map(|problem| (node, problem))
}

pub(super) fn plan(
    view: &View,
    cluster: &str,
    asked: &wire::RestoreRequest,
    request: &Request,
) -> Result<Plan, Error> {
    let node = &asked.lost_node;
    if level::of(view) < LEVEL {
        return Err(Error::Refused(Obstacle::OldServer.to_string()));
    }
    let claims = view.list(PersistentVolumeClaim::RESOURCE, None);
    let lost = Vec::from_iter(
        claims.filter(|it| !is_ephemeral(it) && lost_node_of(view, it).as_ref() == Some(node)),
    );
    if !is_lost(view, node) && lost.is_empty() {
        return Err(Error::Refused(format!(
            "node {node} is connected, or was within the last minute. If its machine is off, wait, or \
             run `{delete}`. Otherwise `{drain}` moves \
             its data, and `pontoon restore pvc/NAME` replaces that of one PVC",
            delete = suggest!("pontoon delete node {}", node),
            drain = suggest!("pontoon drain {} --move-volumes", node)
        )));
    }
    let (backup, _) = catalog::choose(records::backups(view), &asked.backup)?;
    let mut items = Vec::new();
    for contents in Contents::of_view(view, [cluster, &backup], lost.into_iter()) {
        let planner = Planner::new(view, &contents, asked, request);
        for claim in contents.claims() {
            let mut item = planner.item(claim, &claim.key.name)?;
            if !planner.fill(claim, &mut item) {
                (item.action, item.lacks_data) = (Action::Skip, true);
                item.notes.push("No backup has a copy of it.".into());
                item.notes.extend(planner.other_copy(claim));
            }
            items.push(item);
        }
    }
    // A join leaves this record, which tells a node that is restored already from a typing error.
    let traces = [
        claims::node_key(node),
        Revocation::key(&format!("node/{node}")),
    ];
    if items.is_empty() && traces.iter().all(|key| view.get(key).is_none()) {
        return Err(Error::Refused(format!(
            "there is no node {node}, and no PVC has a volume on it"
        )));
    }
    Ok(Plan {
        images: crate::images::release::of_cluster(view),
        backup,
        items,
        ..Plan::default()
    })
}
