//! What the claims of a waiting pod ask of a node, and what must be written before the pod is
//! bound there.

use super::group::{Group, chooses_nodes};
use super::stock::Stock;
use super::{Claim, Volume, annotate, capacity, provision};
use crate::controller::{Intent, PlanError};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::Part;
use pontoon_api::volume;
use pontoon_objects::internal::operation::is_stopped;
use pontoon_objects::internal::replication::SWITCHING;
use pontoon_scheduler::volumes::{Need, Needs, Offer, Reach, only_node};
use pontoon_state::{Key, Object, View};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How far a claim has come. A pod is as far as the last of its claims.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// It has its volume.
    #[default]
    Bound,
    /// Its volume is reserved, or is being made.
    Coming,
    /// It waits for the choice of a node.
    Open,
}

/// The claims of a pod, each with its need at the same index. Further needs follow.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    claims: Vec<(Claim, Stage)>,
    pub(super) needs: Needs,
    /// See [`Group::undecided`].
    undecided: BTreeMap<Key, Arc<Object>>,
}

impl Wanted {
    /// Reads the claims of a pod. The error says why no node can take it at present.
    pub(super) fn of(view: &View, pod: &Pod) -> Result<Self, PlanError> {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or("");
        let mut claims = BTreeMap::new();
        for (source, name) in volume::claims_of(pod) {
            let claim = Claim::get(view, &Key::of::<PersistentVolumeClaim>(namespace, &name))?;
            let claim = claim.ok_or_else(|| unusable(&name, "not found"))?;
            if claim.base.meta.deleting {
                return Err(unusable(&name, "is being deleted"));
            }
            if is_stopped(&claim.object) {
                return Err(unusable(&name, "is moving to another volume"));
            }
            if source.ephemeral.is_some() && !volume::is_made_for(&claim.object, pod) {
                return Err(unusable(&name, "was not made for this pod"));
            }
            claims.insert((volume::requested(&claim.object), name), claim);
        }
        let (mut wanted, mut room) = (Self::default(), Vec::new());
        for claim in claims.into_values() {
            let (stage, offers) = offers(view, &claim)?;
            let refusal = match stage {
                Stage::Open => "node(s) didn't find available persistent volumes to bind",
                _ => "node(s) didn't match PersistentVolume's node affinity",
            };
            if stage == Stage::Open
                && let Some(reach) = capacity::reach(view, &claim)?
            {
                // A free volume needs no room.
                let free = offers.iter().filter(|it| it.free_volume.is_some());
                let reaches = free.map(|it| it.reach.clone()).chain([reach]);
                room.push(Need {
                    offers: reaches.map(Offer::at).collect(),
                    refusal: "node(s) did not have enough free storage".to_owned(),
                });
            }
            wanted.needs.0.push(Need {
                offers,
                refusal: refusal.to_owned(),
            });
            wanted.claims.push((claim, stage));
        }
        wanted.needs.0.extend(room);
        // A volume of the pod that has its node decides for the others.
        if wanted.claims.iter().all(|it| it.1 == Stage::Open) && !chooses_nodes(pod) {
            for (claim, _) in &wanted.claims {
                let group = Group::of(view, claim)?;
                wanted.needs.0.extend(group.need);
                let undecided = group.undecided.into_iter();
                wanted
                    .undecided
                    .extend(undecided.map(|it| (it.key.clone(), it)));
            }
        }
        Ok(wanted)
    }

    /// What keeps a pod from every node.
    pub(super) fn blocked(refusal: String) -> Self {
        let need = Need {
            offers: Vec::new(),
            refusal,
        };
        Self {
            needs: Needs(vec![need]),
            ..Self::default()
        }
    }

    pub(super) fn stage(&self) -> Stage {
        self.claims
            .iter()
            .map(|(_, stage)| *stage)
            .max()
            .unwrap_or_default()
    }

    /// The claims whose node is chosen, each with that node.
    pub(super) fn selected(&self) -> impl Iterator<Item = (&Claim, &str)> {
        let coming = self.claims.iter().filter(|it| it.1 == Stage::Coming);
        coming.filter_map(|(claim, _)| Some((claim, claim.selected_node()?)))
    }

    /// The claims that only one pod may use.
    pub(super) fn exclusive(&self) -> impl Iterator<Item = &Key> {
        self.claims.iter().filter_map(|(claim, _)| {
            let modes = claim.object.spec.as_ref()?.access_modes.as_ref()?;
            modes
                .iter()
                .any(|mode| mode == "ReadWriteOncePod")
                .then_some(&claim.base.key)
        })
    }

    /// The open claims for which a node would have to make a volume.
    pub(super) fn to_make(&self, node: &str, labels: &BTreeMap<String, String>) -> Vec<&Claim> {
        let offers = self.needs.assign(node, labels).unwrap_or_default();
        let claims = self.claims.iter().zip(offers);
        claims
            .filter(|((_, stage), offer)| *stage == Stage::Open && offer.free_volume.is_none())
            .map(|((claim, _), _)| claim)
            .collect()
    }

    /// The writes that give each open claim a free volume of the node, or the node for a new one.
    /// There are none if the node does not fit any more.
    pub(super) fn reserve(mut self, view: &View, node: &str) -> Result<Vec<Intent>, PlanError> {
        let mut writes = Vec::new();
        let Some(found) = view.of::<Node>().find("", node) else {
            return Ok(writes);
        };
        let labels = found.content()?.metadata.labels.unwrap_or_default();
        let offers = self.needs.assign(node, &labels).unwrap_or_default();
        for ((mut claim, stage), offer) in self.claims.into_iter().zip(offers) {
            self.undecided.remove(&claim.base.key);
            if let Some(name) = &offer.free_volume
                && let Some(mut volume) = Volume::get(view, &Key::of::<PersistentVolume>("", name))?
            {
                volume.reserve(&claim);
                writes.extend([volume.update(Part::Main)?, Intent::Unchanged(claim.base)]);
            } else if stage == Stage::Open {
                annotate(&mut claim.object.metadata, volume::SELECTED_NODE, node);
                writes.push(claim.update(Part::Main)?);
            }
        }
        if !writes.is_empty() {
            writes.extend(self.undecided.into_values().map(Intent::Unchanged));
        }
        Ok(writes)
    }
}

fn unusable(claim: &str, why: &str) -> PlanError {
    PlanError::Impossible(format!("persistentvolumeclaim {claim:?} {why}"))
}

fn offers(view: &View, claim: &Claim) -> Result<(Stage, Vec<Offer>), PlanError> {
    let name = &claim.base.key.name;
    if let Some(key) = claim.volume_key() {
        let volume = Volume::get(view, &key)?.filter(|volume| volume.is_for(claim));
        let volume =
            volume.ok_or_else(|| unusable(name, "is not bound to the volume that it names"))?;
        if volume::annotation(&volume.object.metadata, SWITCHING).is_some() {
            return Err(unusable(name, "is switching over to another node"));
        }
        let stage = volume::bound_volume(&claim.object).map_or(Stage::Coming, |_| Stage::Bound);
        return Ok((stage, vec![Offer::at(volume.reach())]));
    }
    let class = claim.class(view)?.filter(provision::waits_for_pod);
    let class = class.ok_or_else(|| unusable(name, "is not bound yet"))?;
    if let Some(node) = claim.selected_node() {
        return Ok((
            Stage::Coming,
            vec![Offer::at(Reach::of(&[only_node(node)]))],
        ));
    }
    let stock = Stock::of(view);
    if let Some(volume) = stock.reserved_for(claim) {
        return Ok((Stage::Coming, vec![Offer::at(volume.reach())]));
    }
    if stock.has_pending_for(claim) {
        return Err(unusable(name, "waits for a new volume to become Available"));
    }
    let free = stock.free_for(claim).into_iter().map(|volume| Offer {
        free_volume: Some(volume.base.key.name.clone()),
        reach: volume.reach(),
    });
    Ok((
        Stage::Open,
        free.chain(provision::reach(view, &class, claim).map(Offer::at))
            .collect(),
    ))
}
