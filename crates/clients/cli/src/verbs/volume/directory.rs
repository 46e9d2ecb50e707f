//! Makes plain directories images. Their node does that when a pod starts and the PVC has a size.
//!
//! It comes before the request for replicas, which cannot be taken back.

use super::{bound::BoundVolume, restart};
use crate::{
    console::Console,
    error::CliError,
    limits::EVICTION_PAUSE,
    verbs::written::{self, DryRun},
    volume_sizes,
};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::{self, CLAIMS, annotation};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;
use pontoon_types::internal::volume_annotations::ENFORCED_SIZE;
use serde_json::json;
use tokio::time::Instant;

/// A volume that was a directory at its node's last report.
pub(super) struct Directory<'a> {
    volume: &'a BoundVolume,
    claim: Found,
    /// At least the PVC's request, which cannot shrink.
    bytes: i64,
    may_be_image: bool,
}

impl<'a> Directory<'a> {
    /// Writes nothing.
    pub(super) async fn of(
        session: &Session,
        volume: &'a BoundVolume,
        size: Option<i64>,
    ) -> Result<Self, CliError> {
        let name = volume.claim();
        let claim = Box::pin(session.get(&session.builtin(CLAIMS), name)).await?;
        let typed: PersistentVolumeClaim = claim.typed()?;
        let may_be_image = annotation(&typed.metadata, ENFORCED_SIZE).is_some();
        if size.is_none() && !may_be_image {
            return Err(CliError::hinted(
                format!("PVC {name} is a plain directory, and a replicated volume needs a size"),
                "add one that holds its files, such as --size 10Gi",
            ));
        }
        let requested = volume::requested(&typed).units();
        let bytes = size.unwrap_or(requested);
        if bytes < requested {
            let requested = Quantity::from_bytes(requested);
            return Err(CliError::hinted(
                format!("PVC {name} requests {requested}, and cannot shrink"),
                format!("use --size {requested} or more"),
            ));
        }
        Ok(Self {
            volume,
            claim,
            bytes,
            may_be_image,
        })
    }

    async fn request_size(&self, session: &Session, console: &mut Console) -> Result<(), CliError> {
        let size = Quantity::from_bytes(self.bytes).to_string();
        let patch = written::merge(&json!({
            "metadata": {"annotations": {ENFORCED_SIZE: size}},
            "spec": {"resources": {"requests": {"storage": size}}},
        }));
        let claim = self.claim.clone();
        Box::pin(written::patch(session, console, claim, patch, DryRun::None)).await?;
        Ok(())
    }
}

/// The bytes of `--size`. The bound catches `500m`, which is half a byte.
pub(super) fn size(text: &str) -> Result<i64, &'static str> {
    let bytes = text.parse::<Quantity>().map_or(0, |it| it.units());
    (bytes >= 1 << 20)
        .then_some(bytes)
        .ok_or("it must be a size such as 500Mi or 10Gi")
}

/// Restarts the pods of those that are still directories.
pub(super) async fn make_images(
    session: &Session,
    console: &mut Console,
    all: &[Directory<'_>],
    end: Option<Instant>,
) -> Result<(), CliError> {
    let mut plain = Vec::new();
    for it in all {
        if !(it.may_be_image && it.volume.is_image(session, console, end).await?) {
            if !is_mounted(session, it.volume).await? {
                let name = it.volume.claim();
                return Err(CliError::hinted(
                    format!(
                        "PVC {name} is a plain directory, which gets its size when a pod restarts"
                    ),
                    "start a pod that mounts it, and run the command again",
                ));
            }
            plain.push(it.volume);
        }
        it.request_size(session, console).await?;
    }
    restart::evict(session, console, &plain, end).await?;
    for volume in plain {
        let name = volume.claim();
        let waiting = format!("PVC {name} waits for its next pod, and the copy of its files");
        console.note(&waiting);
        while !is_mounted(session, volume).await? {
            if end.is_some_and(|end| Instant::now() >= end) {
                return Err(CliError::usage(format!("timed out: {waiting}")));
            }
            tokio::time::sleep(EVICTION_PAUSE).await;
        }
        if !volume.is_image(session, console, end).await? {
            let why = Box::pin(volume_sizes::present_failures(session, volume.namespace())).await?;
            written::warn(console, &why);
            let (program, namespace) = (session.program(), volume.namespace());
            return Err(CliError::hinted(
                format!("PVC {name} did not become an image, and stays a local volume"),
                format!(
                    "`{command}` says more",
                    command = suggest!(program => "why pvc/{} -n {}", name, namespace)
                ),
            ));
        }
    }
    Ok(())
}

async fn is_mounted(session: &Session, volume: &BoundVolume) -> Result<bool, CliError> {
    let pods = restart::users(session, &[volume]).await?;
    Ok(pods
        .iter()
        .any(|it| fields::text(&it.value, "/status/phase") == "Running"))
}
