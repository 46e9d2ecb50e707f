//! ResourceClaims in the life of one pod.
//!
//! A server says once which claims are reserved for the pod. The answer is kept in the pod's
//! directory, so its containers start again without a server.

use crate::context::Context;
use crate::driver::Driver;
use crate::ledger::LedgerError;
use crate::limits::{DRA_LOOK_PERIOD, DRA_NOTE_TIMEOUT};
use crate::options::Options;
use crate::report::PodRef;
use pontoon_devices::claims::{Claim, Claims};
use pontoon_runtime::records;
use pontoon_types::reservations::{Note, Reservation, TOPIC};
use serde::de::DeserializeOwned;
use std::path::Path;
use std::sync::Arc;

const NO_DRIVERS: &str =
    "this node has no DRA drivers: they need `pontoon agent` as root, or with --kubelet-dir";

pub(crate) fn open(directory: &Path, options: &Options) -> Result<Option<Claims>, LedgerError> {
    if options.kubelet_dir.is_none() {
        return Ok(None);
    }
    let path = directory.join("resource-claims");
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let opened = boot.and_then(|boot| Claims::open(path.clone(), boot));
    opened
        .map(Some)
        .map_err(|source| LedgerError::Disk { path, source })
}

pub(super) async fn tell<T: DeserializeOwned>(context: &Context, note: &Note) -> Result<T, String> {
    match tokio::time::timeout(DRA_NOTE_TIMEOUT, Box::pin(context.tell(TOPIC, note))).await {
        Ok(answer) => answer.map_err(|status| pontoon_client::error::words(&status).to_string()),
        Err(_) => Err("the server did not answer in time".to_owned()),
    }
}

impl Driver {
    /// Returns the CDI devices of a container, and the claims that it uses.
    pub(super) async fn prepare_claims(
        &self,
        container: &str,
    ) -> Result<(Vec<String>, Vec<Claim>), String> {
        let (pod, mut names, mut used) = (&self.view.pod, Vec::new(), Vec::new());
        let reservations = self.reservations().await;
        for reservation in reservations.map_err(|why| format!("resourceClaims: {why}"))? {
            let (mut claim, mut uses) = (Claim::default(), reservation.uses);
            (claim.namespace, claim.name, claim.uid) =
                (pod.namespace.clone(), reservation.name, reservation.uid);
            uses.retain(|(user, _)| user == container);
            for part in reservation.devices {
                (claim.driver, claim.devices) = part;
                let claims = self.context.claims.as_ref().ok_or(NO_DRIVERS)?;
                let mut devices = claims.prepare(&pod.uid, &claim).await?;
                devices.retain(|it| uses.iter().any(|(_, request)| it.serves(request)));
                used.extend((!devices.is_empty()).then(|| claim.clone()));
                names.extend(devices.into_iter().flat_map(|it| it.cdi));
            }
        }
        Ok((names, used))
    }

    async fn reservations(&self) -> Result<Vec<Reservation>, String> {
        let PodRef {
            namespace,
            name,
            uid,
        } = self.view.pod.clone();
        let directory = self.context.pod_directory(&uid);
        let file = directory.join("reservations.json");
        let _turn = self.reserving.lock().await;
        if let Ok(Some(kept)) = records::read_record(&file) {
            return Ok(kept);
        }
        let answer = tell(
            &self.context,
            &Note::Use {
                namespace,
                name,
                uid,
            },
        )
        .await?;
        let kept =
            std::fs::create_dir_all(directory).and_then(|()| records::write_record(&file, &answer));
        kept.map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(answer)
    }

    /// The pod's containers and its directory are gone.
    pub(crate) async fn release_claims(&self) -> Result<(), String> {
        match &self.context.claims {
            Some(claims) => Box::pin(claims.release(&self.view.pod.uid)).await,
            None => Ok(()),
        }
    }
}

/// Releases the claims of pods that went while no agent ran. It ends with the last pod that an
/// earlier agent has recorded.
pub(super) async fn sweep(context: Arc<Context>) {
    let Some(claims) = &context.claims else {
        return;
    };
    let mut pods = claims.pods();
    while !pods.is_empty() {
        tokio::time::sleep(DRA_LOOK_PERIOD).await;
        for uid in &pods {
            if matches!(
                tokio::fs::try_exists(context.pod_directory(uid)).await,
                Ok(false)
            ) && let Err(error) = claims.release(uid).await
            {
                tracing::warn!(uid, error, "a claim of a removed pod stays prepared");
            }
        }
        pods = &pods & &claims.pods();
    }
}
