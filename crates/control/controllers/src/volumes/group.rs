//! Keeps the local volumes of a group on one node, so that a later pod can mount all of them.

use super::{Claim, Volume};
use crate::controller::PlanError;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::has_label;
use pontoon_scheduler::volumes::{Need, only_node};
use pontoon_state::{Object, View};
use pontoon_types::internal::volume_annotations::{FIRST_NODE, VOLUME_GROUP};
use std::collections::BTreeSet;
use std::sync::Arc;

const REFUSAL: &str = "node(s) didn't have the other volumes of its pontoon/volume-group";

/// What the group of an open claim asks of it.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) need: Option<Need>,
    /// The other claims without a node. The choice holds only while none of them gets one.
    pub(super) undecided: Vec<Arc<Object>>,
}

impl Group {
    pub(super) fn of(view: &View, claim: &Claim) -> Result<Self, PlanError> {
        let (mut group, mut homes) = (Self::default(), BTreeSet::new());
        let Some(name) = claim.base.meta.labels.get(VOLUME_GROUP) else {
            return Ok(group);
        };
        if claim
            .class(view)?
            .is_none_or(|it| it.provisioner != local::DRIVER)
        {
            return Ok(group);
        }
        let namespace = Some(&*claim.base.key.namespace);
        let members = view.of::<PersistentVolumeClaim>();
        for member in members.labelled(namespace, VOLUME_GROUP, name) {
            let member = Claim::of(&member.object())?;
            match home(view, &member)? {
                Some(node) => _ = homes.insert(node),
                None if member.base.key != claim.base.key => group.undecided.push(member.base),
                None => {}
            }
        }
        if let Some(host) = volume::annotation(&claim.object.metadata, FIRST_NODE)
            && homes.is_empty()
        {
            let named = view
                .of::<Node>()
                .labelled(None, "kubernetes.io/hostname", host);
            homes.extend(named.map(|it| it.key().name.to_string()));
        }
        // A lost or drained node must not hold the rest of the group back.
        homes.retain(|it| takes_volumes(view, it));
        let terms = Vec::from_iter(homes.iter().map(|it| only_node(it)));
        group.need = (!terms.is_empty()).then(|| Need::of(&terms, REFUSAL));
        Ok(group)
    }
}

/// Whether a pod says where it runs, which comes before the group. A platform is no such choice.
pub(super) fn chooses_nodes(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| {
        let mut selected = spec.node_selector.iter().flatten();
        selected.any(|it| it.0 != "kubernetes.io/arch")
            || spec
                .affinity
                .as_ref()
                .is_some_and(|it| it.node_affinity.is_some())
    })
}

/// The node that has the claim's volume, or is to make it.
fn home(view: &View, claim: &Claim) -> Result<Option<String>, PlanError> {
    let Some(key) = claim.volume_key() else {
        return Ok(claim.selected_node().map(str::to_owned));
    };
    let labels = Volume::get(view, &key)?.and_then(|it| it.object.metadata.labels);
    Ok(labels.and_then(|mut it| it.remove(local::NODE)))
}

fn takes_volumes(view: &View, node: &str) -> bool {
    let Some(stored) = view.of::<Node>().find("", node) else {
        return false;
    };
    let spec = stored.content().ok().and_then(|it| it.spec);
    let spec = spec.unwrap_or_default();
    let mut taints = spec.taints.iter().flatten();
    has_label(&stored.as_object().meta, local::NODE_KEEPS, "true")
        && spec.unschedulable != Some(true)
        && taints.all(|it| it.effect == "PreferNoSchedule")
}
