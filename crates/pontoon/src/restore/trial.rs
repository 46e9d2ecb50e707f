//! Makes a trial of a restored server: it gets keys of its own, and loses its hold on the original's
//! nodes and storage. `pontoon_objects::internal::trial` has what a trial holds back while it runs.

use super::commit;
use anyhow::Context as _;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolume, Secret};
use k8s_openapi::api::storage::v1::VolumeAttachment;
use pontoon_api::{Resource as _, batch};
use pontoon_consensus::Consensus;
use pontoon_identity::Authorities;
use pontoon_identity::authority::generations::Generations;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_objects::internal::restored::{batches, edit, forget_nodes};
use pontoon_objects::internal::trial::{Trial, is_shared};
use pontoon_state::records::{Record as _, TOKEN_KEYS};
use pontoon_state::{Object, Replica as _, View, Write};
use pontoon_world::World;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;

/// What describes the original's keys, and its nodes' keys and disks. Finalizers are not asked, so no
/// CSI driver detaches anything.
const DROPPED: [&str; 6] = [
    TOKEN_KEYS,
    TrustBundle::RESOURCE,
    "authorities.pontoon",
    "nodeauthorities.pontoon",
    "nodekeys.pontoon",
    VolumeAttachment::RESOURCE,
];

const SNAPSHOT_CONTENTS: &str = "volumesnapshotcontents.snapshot.storage.k8s.io";

/// It can be repeated after a crash. No server may have run on the store.
pub(super) async fn make(
    directory: &Path,
    consensus: &Arc<Consensus>,
    record: &Trial,
    world: &World,
) -> anyhow::Result<()> {
    let (cluster, peers) = Authorities::generate(world)?.hand_over();
    Generations::install(&directory.join("pki"), &cluster, &peers)
        .context("the trial's certificate authorities cannot be installed")?;
    let transactions = batches(writes(&*consensus.read().await?, record));
    for transaction in transactions {
        commit(consensus, transaction).await?;
    }
    Ok(())
}

fn writes(view: &View, record: &Trial) -> Vec<Write> {
    let all = |resource: &'static str| view.list(resource, None);
    let mut writes = vec![Write::Put(
        Trial::key(Trial::NAME),
        record.encoded(Trial::NAME),
    )];
    writes.extend(forget_nodes(view));
    let dropped = DROPPED.into_iter().flat_map(all);
    writes.extend(dropped.map(|it| Write::Delete(it.key.clone())));
    writes.extend(all(Secret::RESOURCE).filter_map(|it| edit(it, remove_token)));
    // The original runs these to their end.
    let jobs = all(Job::RESOURCE).filter(|it| !is_finished(it));
    writes.extend(jobs.filter_map(|it| set(it, "suspend", true)));
    let volumes = all(PersistentVolume::RESOURCE).filter(|it| is_shared(it));
    writes.extend(volumes.filter_map(|it| set(it, "persistentVolumeReclaimPolicy", "Retain")));
    writes.extend(all(SNAPSHOT_CONTENTS).filter_map(|it| set(it, "deletionPolicy", "Retain")));
    writes
}

/// Sets a field of an object's `spec`.
fn set(object: &Object, field: &str, to: impl Into<Value>) -> Option<Write> {
    edit(object, |value| {
        value["spec"]
            .as_object_mut()?
            .insert(field.to_owned(), to.into());
        Some(())
    })
}

fn is_finished(job: &Object) -> bool {
    let status = job.decode::<Job>().ok().and_then(|it| it.status);
    status.is_some_and(|it| batch::finished(&it).is_some())
}

/// The token is valid only in the original. A controller fills in one of the trial.
fn remove_token(secret: &mut Value) -> Option<()> {
    if secret["type"] != "kubernetes.io/service-account-token" {
        return None;
    }
    secret.as_object_mut()?.remove("immutable");
    secret["data"].as_object_mut()?.remove("token").map(drop)
}
