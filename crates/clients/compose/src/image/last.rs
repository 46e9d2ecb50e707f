//! A PVC records the images that last ran on it, because it outlasts their workloads. A node's own
//! tag may be older, and an older program can damage the data.
//!
//! Only images of registries are recorded. A loaded name means the same on all nodes.

use super::ImageConfig;
use crate::object::{Object, annotate};
use crate::{Machine, Manifests, Model, Target};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// On a PVC: its [`LastImages`], in JSON.
const LAST_IMAGES: &str = "compose.pontoon/last-images";

/// By service: a generation, and the image's record. A PVC that the service has left keeps a lower
/// generation.
pub(crate) type LastImages = BTreeMap<String, (u64, String)>;

/// Gives each service without a workload the image that last ran on its PVCs.
pub fn recall_images(machine: &dyn Machine, model: &Model, target: &mut Target) {
    let mut absent = newest(target);
    absent.retain(|name, _| !target.stored.services.contains_key(name));
    if absent.is_empty() {
        return;
    }
    for (name, (_, record)) in &absent {
        if let Some(config) = ImageConfig::from_record(record) {
            target.image_configs.insert(name.clone(), config);
        }
    }
    // The image's VOLUME adds PVCs. The caller's own rendering reports a refusal.
    let Ok(manifests) = crate::render(machine, model, target, &mut BTreeSet::new()) else {
        return;
    };
    for (name, claim) in claim_uses(&manifests, target) {
        let stored = target.stored.claims.get(claim);
        if stored.and_then(|it| it.last_images.get(name)) == absent.get(name) {
            absent.remove(name);
        }
    }
    // These have another image name, or other data, on which a newer image may have run.
    target
        .image_configs
        .retain(|name, _| !absent.contains_key(name));
}

pub(crate) fn of_claim(claim: &Object<'_>) -> LastImages {
    let written = claim.metadata.annotations.get(LAST_IMAGES);
    written
        .and_then(|it| serde_json::from_str(it).ok())
        .unwrap_or_default()
}

/// Annotates the rendered PVCs.
pub(crate) fn record(manifests: &mut Manifests, target: &Target) {
    let newest = newest(target);
    let mut claims = BTreeMap::<String, LastImages>::new();
    for (claim, stored) in &target.stored.claims {
        // The services of inactive profiles keep their entries.
        let mut others = stored.last_images.clone();
        others.retain(|name, _| !manifests.images.contains_key(name));
        claims.insert(claim.clone(), others);
    }
    for (name, claim) in claim_uses(manifests, target) {
        let record = target.image_configs[name].record();
        let generation = newest
            .get(name)
            .map_or(1, |it| it.0.saturating_add(u64::from(it.1 != record)));
        claims
            .entry(claim.to_owned())
            .or_default()
            .insert(name.to_owned(), (generation, record));
    }
    for (object, _) in &mut manifests.objects {
        let Object { kind, metadata, .. } = Object::of(object);
        if kind == "PersistentVolumeClaim"
            && let Some(images) = claims.get(metadata.name)
            && !images.is_empty()
        {
            annotate(object, LAST_IMAGES, &json!(images).to_string());
        }
    }
}

fn newest(target: &Target) -> LastImages {
    let mut newest = LastImages::new();
    for (name, entry) in target.stored.claims.values().flat_map(|it| &it.last_images) {
        if newest.get(name).is_none_or(|it| it.0 < entry.0) {
            newest.insert(name.clone(), entry.clone());
        }
    }
    newest
}

/// Each service that runs a known image of a registry, with each PVC of its pods.
fn claim_uses<'a>(manifests: &'a Manifests, target: &Target) -> Vec<(&'a str, &'a str)> {
    let mut uses = Vec::new();
    for (workload, _) in &manifests.objects {
        let pod = Object::of(workload).spec.template;
        if let Some(name) = pod.service()
            && let Some(image) = manifests.images.get(name)
            && let Some(config) = target.image_configs.get(name)
            && config.is_of(&image.name)
            && config.reference.contains('@')
        {
            let claims = pod.spec.volumes.iter().map(|it| it.claim());
            uses.extend(claims.filter(|it| !it.is_empty()).map(|it| (name, it)));
        }
    }
    uses
}
