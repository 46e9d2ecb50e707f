//! ResourceClaims in the life of one pod.
//!
//! A server says once which claims are reserved for the pod. The answer is kept in the pod's
//! directory, so its containers start again without a server.

use super::{DeviceError, Plugins, PodDevices};
use crate::limits::{DRA_LOOK_PERIOD, DRA_NOTE_TIMEOUT};
use pontoon_devices::claims::Claim;
use pontoon_runtime::{PodIdentity, records};
use pontoon_types::reservations::{Note, Reservation, TOPIC};
use serde::de::DeserializeOwned;
use std::sync::Arc;

pub(super) async fn tell<T: DeserializeOwned>(
    plugins: &Plugins,
    note: &Note,
) -> Result<T, DeviceError> {
    match tokio::time::timeout(DRA_NOTE_TIMEOUT, plugins.cluster.tell(TOPIC, note)).await {
        Ok(answer) => answer.map_err(|status| DeviceError::Server(Box::new(status))),
        Err(_) => Err(DeviceError::Timeout),
    }
}

impl PodDevices<'_> {
    /// Returns the CDI devices of a container, and the claims that it uses.
    pub(super) async fn prepare_claims(
        &self,
        container: &str,
    ) -> Result<(Vec<String>, Vec<Claim>), DeviceError> {
        let (pod, mut names, mut used) = (self.pod, Vec::new(), Vec::new());
        let reservations = self.reservations().await;
        for reservation in
            reservations.map_err(|why| DeviceError::Reservations { why: Box::new(why) })?
        {
            let (mut claim, mut uses) = (Claim::default(), reservation.uses);
            (claim.namespace, claim.name, claim.uid) =
                (pod.namespace.clone(), reservation.name, reservation.uid);
            uses.retain(|(user, _)| user == container);
            for part in reservation.devices {
                (claim.driver, claim.devices) = part;
                let claims = self.plugins.claims.as_ref().ok_or(DeviceError::NoDrivers)?;
                let mut devices = claims
                    .prepare(&pod.uid, &claim)
                    .await
                    .map_err(DeviceError::Claim)?;
                devices.retain(|it| uses.iter().any(|(_, request)| it.serves(request)));
                used.extend((!devices.is_empty()).then(|| claim.clone()));
                names.extend(devices.into_iter().flat_map(|it| it.cdi));
            }
        }
        Ok((names, used))
    }

    async fn reservations(&self) -> Result<Vec<Reservation>, DeviceError> {
        let PodIdentity {
            namespace,
            name,
            uid,
        } = self.pod.clone();
        let directory = self.plugins.host.pod_directory(&uid);
        let file = directory.join("reservations.json");
        let _turn = self.reserving.lock().await;
        if let Ok(Some(kept)) = records::read_record(&file) {
            return Ok(kept);
        }
        let answer = tell(
            self.plugins,
            &Note::Use {
                namespace,
                name,
                uid,
            },
        )
        .await?;
        let kept =
            std::fs::create_dir_all(directory).and_then(|()| records::write_record(&file, &answer));
        kept.map_err(|error| DeviceError::File { path: file, error })?;
        Ok(answer)
    }
}

/// Releases the claims of pods that went while no agent ran. It ends with the last pod that an
/// earlier agent has recorded.
pub(super) async fn sweep(plugins: Arc<Plugins>) {
    let Some(claims) = &plugins.claims else {
        return;
    };
    let mut pods = claims.pods();
    while !pods.is_empty() {
        tokio::time::sleep(DRA_LOOK_PERIOD).await;
        for uid in &pods {
            if matches!(
                tokio::fs::try_exists(plugins.host.pod_directory(uid)).await,
                Ok(false)
            ) && let Err(error) = claims.release(uid).await
            {
                tracing::warn!(uid, error, "a claim of a removed pod stays prepared");
            }
        }
        pods = &pods & &claims.pods();
    }
}
