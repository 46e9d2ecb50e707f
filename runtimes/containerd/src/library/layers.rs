//! Layers as snapshots, each named by all layers up to it (opencontainers/image-spec, "ChainID").

use pontoon_images::{Image, Layer, LibraryError};
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use super::node;
use crate::daemon::{CallError, Daemon, unless_absent};
use crate::limits::STEP_WAIT;
use crate::proto::services::diff::v1::ApplyRequest;
use crate::proto::services::snapshots::v1::{
    CommitSnapshotRequest, PrepareSnapshotRequest, RemoveSnapshotRequest, StatSnapshotRequest,
};
use crate::proto::types;

static NUMBER: AtomicU64 = AtomicU64::new(0);

/// The name of the snapshot that has all these layers; `None` for an image without any.
pub(crate) fn chain_id(layers: &[Layer]) -> Option<String> {
    layers.iter().fold(None, |below, layer| {
        Some(match below {
            None => layer.diff_id.to_string(),
            Some(below) => above(&below, layer),
        })
    })
}

fn above(below: &str, layer: &Layer) -> String {
    let digest = Sha256::digest(format!("{below} {}", layer.diff_id));
    format!("sha256:{}", hex::encode(digest))
}

/// Makes the snapshots that are missing.
pub(super) async fn unpack(
    daemon: &Daemon,
    snapshotter: &str,
    image: &Image,
) -> Result<(), LibraryError> {
    for count in 1..=image.layers.len() {
        let chain = chain_id(&image.layers[..count]).unwrap_or_default();
        let layer = &image.layers[count - 1];
        let request = StatSnapshotRequest {
            snapshotter: snapshotter.to_owned(),
            key: chain.clone(),
        };
        let mut client = daemon.snapshots_client();
        match daemon.call(STEP_WAIT, client.stat(request)).await {
            Ok(_) => continue,
            Err(CallError::Absent) => {}
            Err(error) => return Err(node(&layer.blob, error)),
        }
        let parent = chain_id(&image.layers[..count - 1]).unwrap_or_default();
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let key = format!("pontoon-unpack-{}-{number}-{chain}", std::process::id());
        let unpacked = apply(daemon, snapshotter, layer, [&key, &parent, &chain]).await;
        if unpacked.is_err() {
            let request = RemoveSnapshotRequest {
                snapshotter: snapshotter.to_owned(),
                key,
            };
            let removed = daemon.call(STEP_WAIT, client.remove(request)).await;
            if let Err(error) = unless_absent(removed) {
                tracing::debug!(%error, "half a layer stays until its lease ends");
            }
        }
        match unpacked {
            Err(Failure::Call(CallError::Exists)) => {}
            Err(Failure::Call(error)) => return Err(node(&layer.blob, error)),
            Err(Failure::Damaged(message)) => {
                let what = layer.blob.to_string();
                return Err(LibraryError::Damaged { what, message });
            }
            Ok(()) => {}
        }
    }
    Ok(())
}

enum Failure {
    Call(CallError),
    Damaged(String),
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::Call(error)
    }
}

async fn apply(
    daemon: &Daemon,
    snapshotter: &str,
    layer: &Layer,
    [key, parent, chain]: [&String; 3],
) -> Result<(), Failure> {
    let mut snapshots = daemon.snapshots_client();
    let request = PrepareSnapshotRequest {
        snapshotter: snapshotter.to_owned(),
        key: key.clone(),
        parent: parent.clone(),
        labels: HashMap::new(),
    };
    let prepared = daemon.call(STEP_WAIT, snapshots.prepare(request)).await?;
    let request = ApplyRequest {
        diff: Some(types::Descriptor {
            media_type: layer.media_type.clone(),
            digest: layer.blob.to_string(),
            size: i64::try_from(layer.size).unwrap_or(0),
        }),
        mounts: prepared.mounts,
    };
    let mut diff = daemon.diff_client();
    // A large layer on a slow disk takes minutes, and the daemon's pulse says whether it lives.
    let applied = daemon.wait(diff.apply(request)).await?.applied;
    let found = applied.map(|applied| applied.digest).unwrap_or_default();
    if found != layer.diff_id.as_str() {
        return Err(Failure::Damaged(format!(
            "unpacked it is {found}, and the image's configuration says {}",
            layer.diff_id
        )));
    }
    let request = CommitSnapshotRequest {
        snapshotter: snapshotter.to_owned(),
        name: chain.clone(),
        key: key.clone(),
        labels: HashMap::new(),
    };
    Ok(daemon.call(STEP_WAIT, snapshots.commit(request)).await?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_chain_is_named_as_the_specification_says() {
        let layer = |digit: char| Layer {
            blob: format!("sha256:{}", "0".repeat(64)).parse().unwrap(),
            diff_id: format!("sha256:{}", digit.to_string().repeat(64))
                .parse()
                .unwrap(),
            media_type: String::new(),
            size: 0,
        };
        assert_eq!(chain_id(&[]), None);
        let one = chain_id(&[layer('a')]).unwrap();
        assert_eq!(one, format!("sha256:{}", "a".repeat(64)));
        let text = format!("{one} sha256:{}", "b".repeat(64));
        let both = chain_id(&[layer('a'), layer('b')]).unwrap();
        assert_eq!(
            both,
            format!("sha256:{}", hex::encode(Sha256::digest(text)))
        );
    }
}
